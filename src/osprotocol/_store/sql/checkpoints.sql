-- Named queries for the checkpoints of steps. See queries.sql for the format.

-- name: checkpoints_of_step
SELECT step_key, call_key, run, epoch, event, position, step, arguments, defaults, saved_at, value FROM checkpoints
WHERE step_key = ?;

-- name: checkpoints_of_run
SELECT step_key, call_key, run, epoch, event, position, step, arguments, defaults, saved_at, value FROM checkpoints
WHERE run = ?;

-- A worker that has lost the run does not overwrite what a later one has saved.
-- name: put_checkpoint
INSERT INTO checkpoints (step_key, call_key, run, epoch, event, position, step, arguments, defaults, saved_at, value)
VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9, ?10, ?11)
ON CONFLICT (step_key, call_key) DO UPDATE SET
  run = excluded.run, epoch = excluded.epoch, event = excluded.event, position = excluded.position, step = excluded.step,
  arguments = excluded.arguments, defaults = excluded.defaults, saved_at = excluded.saved_at, value = excluded.value
WHERE (checkpoints.run, checkpoints.epoch) <= (excluded.run, excluded.epoch);

-- name: delete_checkpoints_of_step
DELETE FROM checkpoints WHERE step_key = ?;

-- name: delete_checkpoints_of_run
DELETE FROM checkpoints WHERE run = ?;

-- name: delete_all_checkpoints
DELETE FROM checkpoints;

-- The events that tell what a run has executed since a checkpoint. Results and errors are left out, as they may be long.
-- So are the steps of a fan-out (?3) outside one of its branches (?4), as they may be many.
-- name: work_since
SELECT number, at, type, NULL, position, name, NULL, started_at,
  CASE WHEN type IN ('steps.running', 'child.started', 'attempt.late-result', 'run.cancelled', 'run.failed')
    THEN value END, NULL
FROM journal WHERE run = ?1 AND number > ?2 AND type IN (
  'step.started', 'step.retrying', 'step.completed', 'step.failed', 'steps.running', 'child.started', 'child.completed',
  'attempt.late-result', 'saga.rolling-back', 'cancel.delivered', 'run.claimed', 'run.recovered', 'run.retrying',
  'run.offered', 'run.cancelling', 'run.cancelled', 'run.failed'
)
AND (position IS NULL OR position NOT LIKE ?3 OR position LIKE ?4 OR type = 'saga.rolling-back') ORDER BY number;
