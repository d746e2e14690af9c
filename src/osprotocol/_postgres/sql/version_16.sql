-- Schema version 16: runs_view also hides the declared queue. Workers of versions 2 to 15 may be running.

-- The hidden names are those of RunLabels. Replacing the view keeps its grants, and the views that users built on it.
CREATE OR REPLACE VIEW {schema}.runs_view AS
SELECT r.id, r.workflow, r.version, r.status, r.attempt, r.labels::jsonb - '' - '=' - '=queue' AS labels,
       r.idempotency_key, r.parent_id,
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
