-- Schema version 11: the changes of version 14 of SQLite. Workers of versions 2 to 10 may be running.

ALTER TABLE {schema}.runs ADD COLUMN retrying text;

-- Parked runs whose last record is a failed try. Any other run shows its next one.
WITH failed AS MATERIALIZED (
  SELECT key AS run, (
    SELECT CASE WHEN type IN ('step.retrying', 'run.retrying') THEN '[' || r.epoch || ',' || at || ',' || at || ','
      || (coalesce(r.retry_at, r.wake_at) - r.paused_us) || ',' || coalesce(to_json(name)::text, 'null') || ',' || value || ']' END
    FROM {schema}.journal j WHERE run = r.key AND (j.position IS NOT NULL OR type = 'run.retrying') ORDER BY number DESC LIMIT 1
  ) AS shown FROM {schema}.runs r WHERE due_at > 0 AND owner IS NULL AND status = 'in-progress'
)
UPDATE {schema}.runs SET retrying = shown FROM failed WHERE key = run AND shown IS NOT NULL;

ALTER TABLE {schema}.ended_runs ADD COLUMN bucket bigint NOT NULL DEFAULT 0, ADD COLUMN timed bigint NOT NULL DEFAULT 0,
  ADD COLUMN timed_ms bigint NOT NULL DEFAULT 0, DROP CONSTRAINT ended_runs_pkey,
  ADD PRIMARY KEY (workflow, status, continued, bucket, part);

-- Copied and deleted runs count in bucket 0, so the others never fall. A change of an ended run cancels out.
CREATE OR REPLACE FUNCTION {schema}.count_ended() RETURNS trigger LANGUAGE plpgsql AS $$
DECLARE
  bounds CONSTANT bigint[] := ARRAY[
    10000, 50000, 100000, 250000, 500000, 1000000, 2500000, 5000000, 10000000, 30000000,
    60000000, 300000000, 1800000000, 7200000000, 86400000000
  ];
BEGIN
  IF TG_OP <> 'DELETE' THEN
    IF EXISTS (SELECT FROM runs_after WHERE ended_at IS NOT NULL) THEN
      INSERT INTO {schema}.ended_runs AS known (workflow, status, continued, bucket, part, runs, timed, timed_ms)
      SELECT workflow, status, (coalesce(successor, '') <> '')::int,
             CASE WHEN TG_OP = 'UPDATE' THEN coalesce(width_bucket(ended_at - started_at - 1, bounds) + 1, 0) ELSE 0 END,
             pg_backend_pid() % 64, count(*), count(*), sum(greatest(0, ended_at - started_at + 500) / 1000)
      FROM runs_after WHERE ended_at IS NOT NULL GROUP BY 1, 2, 3, 4 ORDER BY 1, 2, 3, 4
      ON CONFLICT (workflow, status, continued, bucket, part) DO UPDATE
      SET runs = known.runs + excluded.runs, timed = known.timed + excluded.timed, timed_ms = known.timed_ms + excluded.timed_ms;
    END IF;
  END IF;
  IF TG_OP <> 'INSERT' THEN
    IF EXISTS (SELECT FROM runs_before WHERE ended_at IS NOT NULL) THEN
      INSERT INTO {schema}.ended_runs AS known (workflow, status, continued, bucket, part, runs, timed, timed_ms)
      SELECT workflow, status, (coalesce(successor, '') <> '')::int,
             CASE WHEN TG_OP = 'UPDATE' THEN coalesce(width_bucket(ended_at - started_at - 1, bounds) + 1, 0) ELSE 0 END,
             pg_backend_pid() % 64, -count(*), -count(*), -sum(greatest(0, ended_at - started_at + 500) / 1000)
      FROM runs_before WHERE ended_at IS NOT NULL GROUP BY 1, 2, 3, 4 ORDER BY 1, 2, 3, 4
      ON CONFLICT (workflow, status, continued, bucket, part) DO UPDATE
      SET runs = known.runs + excluded.runs, timed = known.timed + excluded.timed, timed_ms = known.timed_ms + excluded.timed_ms;
    END IF;
  END IF;
  RETURN NULL;
END $$;
