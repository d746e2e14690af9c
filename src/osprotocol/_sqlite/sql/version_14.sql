-- Schema version 14: the last failed try of a run, and ended runs counted by their duration.

ALTER TABLE runs ADD COLUMN retrying TEXT;

-- Parked runs whose last record is a failed try. Any other run shows its next one.
WITH failed AS MATERIALIZED (
  SELECT key AS run, (
    SELECT CASE WHEN type IN ('step.retrying', 'run.retrying') THEN '[' || r.epoch || ',' || at || ',' || at || ','
      || (coalesce(r.retry_at, r.wake_at) - r.paused_us) || ',' || json_quote(name) || ',' || value || ']' END
    FROM journal j WHERE run = r.key AND (j.position IS NOT NULL OR type = 'run.retrying') ORDER BY number DESC LIMIT 1
  ) AS shown FROM runs r WHERE due_at > 0 AND owner IS NULL AND status = 'in-progress'
)
UPDATE runs SET retrying = shown FROM failed WHERE key = run AND shown IS NOT NULL;

DROP TRIGGER count_accepted;
DROP TRIGGER count_changed;
DROP TRIGGER count_deleted;
ALTER TABLE ended_runs RENAME TO ended_before;
CREATE TABLE ended_runs (
  workflow TEXT NOT NULL,
  status TEXT NOT NULL,
  continued INTEGER NOT NULL CHECK (continued BETWEEN 0 AND 1),
  bucket INTEGER NOT NULL,
  runs INTEGER NOT NULL,
  timed INTEGER NOT NULL,
  timed_ms INTEGER NOT NULL,
  PRIMARY KEY (workflow, status, continued, bucket)
) STRICT, WITHOUT ROWID;
INSERT INTO ended_runs SELECT workflow, status, continued, 0, runs, 0, 0 FROM ended_before;
DROP TABLE ended_before;
CREATE TRIGGER count_accepted AFTER INSERT ON runs WHEN new.ended_at IS NOT NULL BEGIN
  INSERT INTO ended_runs VALUES (new.workflow, new.status, ifnull(new.successor, '') <> '', 0, 1, 0, 0)
  ON CONFLICT DO UPDATE SET runs = runs + excluded.runs;
END;
CREATE TRIGGER count_changed AFTER UPDATE OF ended_at, successor ON runs
WHEN new.ended_at IS NOT NULL AND (old.ended_at IS NULL OR ifnull(old.successor, '') <> ifnull(new.successor, ''))
BEGIN
  UPDATE ended_runs SET runs = runs - 1 WHERE old.ended_at IS NOT NULL AND (workflow, status, continued, bucket) = (
    SELECT workflow, status, continued, bucket FROM ended_runs
    WHERE workflow = old.workflow AND status = old.status AND continued = (ifnull(old.successor, '') <> '')
  );
  INSERT INTO ended_runs VALUES (new.workflow, new.status, ifnull(new.successor, '') <> '', CASE
    WHEN new.started_at IS NULL OR old.ended_at IS NOT NULL THEN 0
    WHEN new.ended_at - new.started_at <= 10000 THEN 1 WHEN new.ended_at - new.started_at <= 50000 THEN 2
    WHEN new.ended_at - new.started_at <= 100000 THEN 3 WHEN new.ended_at - new.started_at <= 250000 THEN 4
    WHEN new.ended_at - new.started_at <= 500000 THEN 5 WHEN new.ended_at - new.started_at <= 1000000 THEN 6
    WHEN new.ended_at - new.started_at <= 2500000 THEN 7 WHEN new.ended_at - new.started_at <= 5000000 THEN 8
    WHEN new.ended_at - new.started_at <= 10000000 THEN 9 WHEN new.ended_at - new.started_at <= 30000000 THEN 10
    WHEN new.ended_at - new.started_at <= 60000000 THEN 11 WHEN new.ended_at - new.started_at <= 300000000 THEN 12
    WHEN new.ended_at - new.started_at <= 1800000000 THEN 13 WHEN new.ended_at - new.started_at <= 7200000000 THEN 14
    WHEN new.ended_at - new.started_at <= 86400000000 THEN 15
    ELSE 16
  END, 1, 1, ifnull(max(0, new.ended_at - new.started_at + 500) / 1000, 0))
  ON CONFLICT DO UPDATE SET runs = runs + 1, timed = timed + 1, timed_ms = timed_ms + excluded.timed_ms;
END;
CREATE TRIGGER count_deleted AFTER DELETE ON runs WHEN old.ended_at IS NOT NULL BEGIN
  INSERT INTO ended_runs VALUES (old.workflow, old.status, ifnull(old.successor, '') <> '', 0, -1, 0, 0)
  ON CONFLICT DO UPDATE SET runs = runs + excluded.runs;
END;
