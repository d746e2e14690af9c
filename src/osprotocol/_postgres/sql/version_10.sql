-- Schema version 10: the changes of version 13 of SQLite. Workers of versions 2 to 9 may be running.

ALTER TABLE {schema}.runs ADD COLUMN queue text COLLATE "C", ADD COLUMN expires_at bigint, ADD COLUMN keep_us bigint;

-- Those workers still claim through runs_ready and runs_ready_children. With nullif, the planner cannot take those
-- indexes for our claims, nor these for theirs.
CREATE INDEX runs_lane ON {schema}.runs ((workflow || coalesce(' ' || queue, '')), deaths, nullif(ready_at, 0))
  WHERE nullif(ready_at, 0) IS NOT NULL;
CREATE INDEX runs_lane_children ON {schema}.runs ((workflow || coalesce(' ' || queue, '')), deaths, nullif(ready_at, 0))
  WHERE nullif(ready_at, 0) IS NOT NULL AND parent IS NOT NULL;
CREATE INDEX runs_expiring ON {schema}.runs (expires_at) WHERE expires_at IS NOT NULL AND started_at IS NULL AND ended_at IS NULL;
CREATE INDEX runs_kept ON {schema}.runs ((ended_at + keep_us)) WHERE keep_us IS NOT NULL AND ended_at IS NOT NULL;

-- The label '=' names the inherited labels.
CREATE OR REPLACE VIEW {schema}.runs_view AS
SELECT r.id, r.workflow, r.version, r.status, r.attempt, r.labels::jsonb - '' - '=' AS labels, r.idempotency_key, r.parent_id,
       r.progress_current, r.progress_total, r.progress_message,
       (SELECT value::json FROM {schema}.journal WHERE run = r.key AND number = 1) AS input,
       CASE WHEN r.status = 'completed' THEN
         (SELECT value::json FROM {schema}.journal WHERE run = r.key AND type = 'run.completed' ORDER BY number DESC LIMIT 1)
       END AS result,
       r.error::json AS error, r.cancel_by, r.cancel_reason, r.successor AS continued_by,
       w.name AS worker,
       {schema}.instant(r.created_at) AS created_at, {schema}.instant(r.started_at) AS started_at,
       {schema}.instant(r.updated_at) AS updated_at, {schema}.instant(r.ended_at) AS ended_at,
       r.labels::json ->> '' AS title, r.queue
FROM {schema}.runs r LEFT JOIN {schema}.workers w ON w.key = r.owner;

-- Keep this last: no worker can show that it lives while its table is locked.
ALTER TABLE {schema}.workers ADD COLUMN queues text;
