-- What the views of queues and durations, and the survey of incidents, read: unfinished runs, counters, and recent ends.

-- One row for the runs that the same workers can execute. Grouped by an expression, or the database would read all runs
-- in the order of their workflows.
-- name: unfinished_groups
SELECT name, queue, owner, max(key), count(*), count(since), min(since), count(limited), min(limited),
  count(moving), count(failing), count(step_limited), min(step_limited) FROM (
  SELECT workflow || '' AS name, queue, owner, key, format,
    CASE WHEN parent IS NOT NULL THEN (SELECT workflow FROM runs WHERE key = r.parent) END AS above,
    CASE WHEN ready_at IS NOT NULL THEN {ready_since} WHEN due_at <= ? AND owner IS NULL AND pause_at IS NULL THEN due_at END AS since,
    CASE WHEN line IS NOT NULL AND placed_at IS NULL AND wake_at IS NULL AND pause_at IS NULL THEN updated_at END AS limited,
    CASE WHEN status <> 'awaiting' AND pause_at IS NULL THEN 1 END AS moving,
    CASE WHEN {is_retrying} THEN 1 END AS failing,
    CASE WHEN pause_at IS NULL THEN {step_waits_since} END AS step_limited
  FROM runs r WHERE /* indexed */ (ended_at IS NULL)
) AS unfinished GROUP BY name, queue, owner, format, above;

-- Only the numbers at the beginning of the column: an error may be long.
-- name: retrying_runs
SELECT workflow, queue, key, paused_us, substr(retrying, 1, 80) FROM runs r WHERE /* indexed */ (ended_at IS NULL) AND {is_retrying};

-- name: open_attention
SELECT (SELECT workflow FROM runs WHERE key = q.run), (SELECT queue FROM runs WHERE key = q.run), opened_at, id, run
FROM requests q WHERE status = 'open' AND /* indexed */ (kind = 'attention');

-- name: ended_workflows
SELECT workflow FROM ended_runs GROUP BY workflow HAVING sum(runs) > 0;

-- name: count_runs_of_workflow
SELECT workflow, status, CAST(sum(runs) AS bigint), CAST(sum(runs * continued) AS bigint) FROM (
  SELECT workflow, status, runs, continued FROM ended_runs WHERE workflow = ?
  UNION ALL SELECT workflow || '', status, 1, 0 FROM runs WHERE /* indexed */ (ended_at IS NULL) AND workflow || '' = ?
) AS counted GROUP BY workflow, status HAVING sum(runs) > 0;

-- name: ended_workflow
SELECT workflow FROM ended_runs WHERE workflow = ? GROUP BY workflow HAVING sum(runs) > 0;

-- name: duration_buckets
SELECT workflow, status, bucket, sum(timed), sum(timed_ms) FROM ended_runs
WHERE bucket > 0 AND status <> 'cancelled' GROUP BY workflow, status, bucket;

-- name: ended_in_span
SELECT key, queue, ended_at, ended_at - started_at FROM runs
WHERE workflow = ? AND status = ? AND ended_at >= ? AND ended_at < ? AND /* indexed */ (parent IS NULL)
ORDER BY ended_at DESC LIMIT ?;

-- name: count_in_span
SELECT count(*) FROM runs WHERE workflow = ? AND status = ? AND ended_at >= ? AND ended_at < ? AND parent IS NULL;

-- name: newest_of_workflow
SELECT key, queue, ended_at, ended_at - started_at, status, parent, created_at FROM runs
WHERE workflow = ? AND key < ? ORDER BY key DESC LIMIT ?;

-- The steps among the first and the last events of a run.
-- name: step_lengths
SELECT name, at, at - started_at FROM (
  SELECT type, name, at, started_at FROM journal WHERE run = ?1 AND number <= 100
  UNION ALL SELECT * FROM (
    SELECT type, name, at, started_at FROM journal WHERE run = ?1 AND number > 100 ORDER BY number DESC LIMIT 100
  ) AS newest
) AS ends WHERE type IN ('step.completed', 'step.failed') AND started_at IS NOT NULL;

-- Runs that failed, or that a deadline cancelled, and that nobody has retried.
-- name: recent_losses
SELECT CASE WHEN status = 'cancelled' THEN cancel_by END, min(ended_at), max(ended_at), count(*) FROM runs
WHERE workflow = ? AND status = ? AND ended_at > ? AND /* indexed */ (parent IS NULL) AND coalesce(successor, '') = ''
AND (status = 'failed' OR cancel_by IN ('expiry', 'timeout')) GROUP BY 1;

-- name: unsuccessful_workflows
SELECT workflow, status FROM ended_runs WHERE status <> 'completed' GROUP BY workflow, status HAVING sum(runs) > 0;

-- Executing runs without an event or a new checkpoint since an instant.
-- name: silent_runs
SELECT key, id, workflow, worker, abandoned_step, saga, last_at, saved_at FROM (
  SELECT key, id, workflow, (SELECT id FROM workers WHERE key = r.owner) AS worker, abandoned_step, saga,
    (SELECT at FROM journal WHERE run = r.key ORDER BY number DESC LIMIT 1) AS last_at,
    (SELECT coalesce(max(saved_at), 0) FROM checkpoints WHERE run = r.key) AS saved_at
  FROM runs r WHERE /* indexed */ (owner IS NOT NULL) AND (executing = 1 OR abandoned_step IS NOT NULL)
) AS owned WHERE last_at <= ?1 AND saved_at <= ?1;

-- Runs that have been cancelling since an instant or longer.
-- name: slow_cleanups
SELECT key, parent, cancel_at FROM runs WHERE /* indexed */ (ended_at IS NULL) AND cancel = 'cancelling' AND cancel_at <= ?;

-- name: last_events
SELECT type, j.position, CASE WHEN type = 'steps.running' THEN value END FROM journal j
WHERE run = ? ORDER BY number DESC LIMIT ?;

-- One of the open requests that the same people can answer, and their number. The largest groups come first.
-- name: alike_requests
SELECT min(id), workflow, count(*), min(opened_at) FROM (
  SELECT id, (SELECT workflow FROM runs WHERE key = q.run) AS workflow, opened_at, kind, approvers, required, threshold,
    rules, responses, at_sign
  FROM requests q WHERE status = 'open' AND kind IN ('approval', 'input')
) AS asked GROUP BY workflow, kind, approvers, required, threshold, rules, responses, at_sign ORDER BY 3 DESC, 4 LIMIT ?;

-- What the Celery bridge answers to monitors: see views/celery_monitoring.py.
-- name: celery_of_workers
SELECT id, celery, stopped_at FROM workers WHERE status = 'alive';

-- name: executing_inputs
SELECT r.id, r.labels, r.updated_at, (SELECT value FROM journal WHERE run = r.key AND number = 1)
FROM workers w JOIN runs r ON r.owner = w.key WHERE w.id = ? AND r.queue IS NOT NULL AND r.executing = 1;

-- name: waiting_in_queue
SELECT workflow || '', count(*) FROM runs
WHERE /* indexed */ (ended_at IS NULL) AND queue = ?1 AND (owner IS NULL OR executing = 0) AND open_requests = 0
  AND (started_at IS NOT NULL OR coalesce(wake_at, 0) <= ?2) GROUP BY 1;
