-- Schema version 10.

-- Runs whose workers died are claimed apart from the others, and are found without reading those.
DROP INDEX runs_ready;
CREATE INDEX runs_ready ON runs (workflow, deaths, ready_at) WHERE ready_at IS NOT NULL;
DROP INDEX runs_ready_children;
CREATE INDEX runs_ready_children ON runs (workflow, deaths, ready_at) WHERE ready_at IS NOT NULL AND parent IS NOT NULL;

-- The open requests by the names in them.
CREATE TABLE inboxes (
  name TEXT NOT NULL,
  workflow TEXT NOT NULL,
  kind TEXT NOT NULL,
  request INTEGER NOT NULL,
  PRIMARY KEY (name, workflow, kind, request)
) STRICT, WITHOUT ROWID;
-- Among the names of a request, 1 stands for ALL and 0 for ANYBODY.
CREATE VIEW inbox_entries AS
SELECT CASE
  WHEN n.type <> 'text' THEN iif(n.value = 1, 'ALL', 'ANYBODY')
  WHEN length(n.value) > 200 THEN 'ANYBODY'
  WHEN n.value GLOB '*[^ -~]*' OR json_quote(n.value || '') GLOB '*\*' THEN json_quote(n.value || '')
  ELSE lower(replace(n.value, ' ', ''))
END AS name, w.value AS workflow, q.kind, q.key AS request
FROM requests q CROSS JOIN json_each(json_array('', ifnull((SELECT workflow FROM runs WHERE key = q.run), ''))) w
CROSS JOIN json_each((
  SELECT json_group_array(value) FROM (
    SELECT 1 AS value
    UNION ALL SELECT 0 WHERE NOT (
      json_valid(q.approvers) AND json_valid(q.rules) AND json_valid(q.responses)
      AND q.approvers GLOB '[[]"*' AND q.rules GLOB '{*' AND q.responses GLOB '[[]*'
    )
    UNION ALL SELECT value FROM json_each(iif(json_valid(q.approvers), q.approvers, '[]'))
    UNION ALL SELECT iif(type = 'array', value ->> 1, 0) FROM json_each(iif(json_valid(q.rules), q.rules, '{}'), '$.handed')
  )
)) n
WHERE q.status = 'open' AND q.kind <> 'message';
CREATE TRIGGER inbox_opened AFTER INSERT ON requests WHEN new.status = 'open' AND new.kind <> 'message' BEGIN
  INSERT INTO inboxes SELECT * FROM inbox_entries WHERE request = new.key ON CONFLICT DO NOTHING;
END;
CREATE TRIGGER inbox_changing BEFORE UPDATE ON requests WHEN old.status = 'open' AND old.kind <> 'message' BEGIN
  DELETE FROM inboxes WHERE (name, workflow, kind, request) IN (SELECT * FROM inbox_entries WHERE request = old.key);
END;
CREATE TRIGGER inbox_changed AFTER UPDATE ON requests WHEN new.status = 'open' AND new.kind <> 'message' BEGIN
  INSERT INTO inboxes SELECT * FROM inbox_entries WHERE request = new.key ON CONFLICT DO NOTHING;
END;
CREATE TRIGGER inbox_deleting BEFORE DELETE ON requests WHEN old.status = 'open' AND old.kind <> 'message' BEGIN
  DELETE FROM inboxes WHERE (name, workflow, kind, request) IN (SELECT * FROM inbox_entries WHERE request = old.key);
END;
INSERT INTO inboxes SELECT DISTINCT * FROM inbox_entries;

-- Limits: the next in line, without those that are paused or not yet due; a rate is judged in its index alone.
CREATE INDEX runs_next ON runs (line, created_at - head_start, key)
  WHERE line IS NOT NULL AND placed_at IS NULL AND ended_at IS NULL AND wake_at IS NULL AND pause_at IS NULL;
DROP INDEX runs_starts;
CREATE INDEX runs_starts ON runs (line, placed_at, started_at) WHERE line IS NOT NULL AND placed_at IS NOT NULL;

-- A worker finds the schedules of its own workflows, and a schedule its own runs.
DROP INDEX schedules_next;
DROP INDEX runs_scheduled;
CREATE INDEX schedules_next ON schedules (workflow, next_at) WHERE next_at IS NOT NULL;
CREATE INDEX runs_scheduled ON runs (iif(json_valid(labels), labels ->> 'schedule', NULL), created_at)
  WHERE ended_at IS NULL AND labels LIKE '%"scheduled-at"%';

-- The message that a run took at a position, without reading all that it took before.
CREATE INDEX taken_position ON taken (run, position) WHERE position IS NOT NULL;

-- A run finds its open requests, and the one at a position, without reading its closed ones.
DROP INDEX requests_run;
CREATE INDEX requests_run ON requests (run, position);
DROP INDEX requests_open;
CREATE INDEX requests_open ON requests (run, key, opened_at, expires_at) WHERE status = 'open';

-- Where a deadlock can begin.
CREATE INDEX runs_holding ON runs (line) WHERE placed_at IS NOT NULL AND ended_at IS NULL AND children_moving > 0;
