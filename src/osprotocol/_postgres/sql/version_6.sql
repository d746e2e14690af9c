-- Schema version 6: the changes of version 10 of SQLite. Workers of versions 2 to 5 may be running.

-- Runs whose workers died are claimed apart from the others, and are found without reading those.
DROP INDEX {schema}.runs_ready, {schema}.runs_ready_children;
CREATE INDEX runs_ready ON {schema}.runs (workflow, deaths, ready_at) WHERE ready_at IS NOT NULL;
CREATE INDEX runs_ready_children ON {schema}.runs (workflow, deaths, ready_at)
  WHERE ready_at IS NOT NULL AND parent IS NOT NULL;

-- The open requests by the names in them; _engine/inboxes.py describes the rows. Triggers keep it, whoever writes.
-- JSON is read with patterns, because PostgreSQL's JSON operators reject a document that contains an escaped NUL.
CREATE TABLE {schema}.inboxes (
  name text COLLATE "C" NOT NULL,
  workflow text COLLATE "C" NOT NULL,
  kind text COLLATE "C" NOT NULL,
  request bigint NOT NULL,
  PRIMARY KEY (name, workflow, kind, request)
);

CREATE FUNCTION {schema}.inbox_names(approvers text, rules text, responses text) RETURNS SETOF text
LANGUAGE sql IMMUTABLE AS $$
  SELECT 'ALL'
  UNION SELECT 'ANYBODY' WHERE NOT (approvers LIKE '["%"]' AND rules LIKE '{%}' AND responses LIKE '[%]')
  UNION SELECT CASE
    WHEN length(found[1]) > 500 THEN 'ANYBODY'
    WHEN found[1] COLLATE "C" ~ '[^ -~]|\\' THEN '"' || found[1] || '"'
    ELSE lower(replace(found[1], ' ', '') COLLATE "C")
  END FROM (
    SELECT regexp_matches(approvers, '"((?:[^"\\]|\\.)*)"', 'g')
    UNION ALL SELECT regexp_matches(
      substring(rules FROM '"handed":(.*)'), '\["(?:[^"\\]|\\.)*","((?:[^"\\]|\\.)*)",(?:null|"(?:[^"\\]|\\.)*")\]', 'g'
    )
  ) AS names (found)
$$;

CREATE FUNCTION {schema}.keep_inboxes() RETURNS trigger LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp SET standard_conforming_strings = on SET enable_seqscan = off AS $$
DECLARE
  workflows text[] := ARRAY['', coalesce((SELECT workflow FROM {schema}.runs WHERE key = coalesce(new.run, old.run)), '')];
  entry record;
BEGIN
  IF old.status = 'open' THEN
    -- One by one, so that the whole primary key is used whatever the statistics say.
    FOR entry IN SELECT n, w FROM {schema}.inbox_names(old.approvers, old.rules, old.responses) n, unnest(workflows) w LOOP
      DELETE FROM {schema}.inboxes WHERE name = entry.n AND workflow = entry.w AND kind = old.kind AND request = old.key;
    END LOOP;
  END IF;
  IF new.status = 'open' THEN
    INSERT INTO {schema}.inboxes SELECT n, w, new.kind, new.key
    FROM {schema}.inbox_names(new.approvers, new.rules, new.responses) n, unnest(workflows) w ON CONFLICT DO NOTHING;
  END IF;
  RETURN NULL;
END $$;
CREATE TRIGGER inbox_opened AFTER INSERT ON {schema}.requests
FOR EACH ROW WHEN (new.status = 'open' AND new.kind <> 'message') EXECUTE FUNCTION {schema}.keep_inboxes();
CREATE TRIGGER inbox_changed AFTER UPDATE ON {schema}.requests
FOR EACH ROW WHEN ('open' IN (old.status, new.status) AND new.kind <> 'message') EXECUTE FUNCTION {schema}.keep_inboxes();
CREATE TRIGGER inbox_deleted AFTER DELETE ON {schema}.requests
FOR EACH ROW WHEN (old.status = 'open' AND old.kind <> 'message') EXECUTE FUNCTION {schema}.keep_inboxes();

INSERT INTO {schema}.inboxes SELECT n, w, q.kind, q.key
FROM {schema}.requests q JOIN {schema}.runs r ON r.key = q.run,
  {schema}.inbox_names(q.approvers, q.rules, q.responses) n, unnest(ARRAY['', r.workflow]) w
WHERE q.status = 'open' AND q.kind <> 'message';

-- Limits: the next in line, without those that are paused or not yet due; a rate is judged in its index alone.
CREATE INDEX runs_next ON {schema}.runs (line, (created_at - head_start), key)
  WHERE line IS NOT NULL AND placed_at IS NULL AND ended_at IS NULL AND wake_at IS NULL AND pause_at IS NULL;
DROP INDEX {schema}.runs_starts;
CREATE INDEX runs_starts ON {schema}.runs (line, placed_at, started_at) WHERE line IS NOT NULL AND placed_at IS NOT NULL;

-- A worker finds the schedules of its own workflows, and a schedule its own runs.
DROP INDEX {schema}.runs_scheduled;
CREATE INDEX schedules_next ON {schema}.schedules (workflow, next_at) WHERE next_at IS NOT NULL;
CREATE INDEX runs_scheduled ON {schema}.runs ((labels::json ->> 'schedule'), created_at)
  WHERE ended_at IS NULL AND labels LIKE '%"scheduled-at"%';

-- The message that a run took at a position, without reading all that it took before.
CREATE INDEX taken_position ON {schema}.taken (run, position) WHERE position IS NOT NULL;

-- A run finds its open requests, and the one at a position, without reading its closed ones.
DROP INDEX {schema}.requests_run;
CREATE INDEX requests_run ON {schema}.requests (run, position);
DROP INDEX {schema}.requests_open;
CREATE INDEX requests_open ON {schema}.requests (run, key, opened_at, expires_at) WHERE status = 'open';

-- Where a deadlock can begin.
CREATE INDEX runs_holding ON {schema}.runs (line) WHERE placed_at IS NOT NULL AND ended_at IS NULL AND children_moving > 0;

-- Most statements end no run and change none that has ended. To see that costs less than to insert nothing.
CREATE OR REPLACE FUNCTION {schema}.count_ended() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
  IF TG_OP <> 'DELETE' THEN
    IF EXISTS (SELECT FROM runs_after WHERE ended_at IS NOT NULL) THEN
      INSERT INTO {schema}.ended_runs AS known
      SELECT workflow, status, (coalesce(successor, '') <> '')::int AS continued, pg_backend_pid() % 64, count(*)
      FROM runs_after WHERE ended_at IS NOT NULL GROUP BY workflow, status, continued ORDER BY workflow, status, continued
      ON CONFLICT (workflow, status, continued, part) DO UPDATE SET runs = known.runs + excluded.runs;
    END IF;
  END IF;
  IF TG_OP <> 'INSERT' THEN
    IF EXISTS (SELECT FROM runs_before WHERE ended_at IS NOT NULL) THEN
      INSERT INTO {schema}.ended_runs AS known
      SELECT workflow, status, (coalesce(successor, '') <> '')::int AS continued, pg_backend_pid() % 64, -count(*)
      FROM runs_before WHERE ended_at IS NOT NULL GROUP BY workflow, status, continued ORDER BY workflow, status, continued
      ON CONFLICT (workflow, status, continued, part) DO UPDATE SET runs = known.runs + excluded.runs;
    END IF;
  END IF;
  RETURN NULL;
END $$;
