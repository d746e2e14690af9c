-- What the views and the search for deadlocks read of the limits of steps. A row whose run was woken is no wait.

-- name: step_waits_by_line
SELECT line, step, min(since) FROM step_waits WHERE run = ? AND reserved_until IS NULL GROUP BY line, step;

-- name: step_limit_state
SELECT {step_limit_state} FROM step_limits l WHERE line = ?;

-- name: limited_steps
SELECT workflow, queue, steps, since, {step_limit_state} FROM (
  SELECT r.workflow || '' AS workflow, r.queue, w.line, count(*) AS steps, min(w.since) AS since
  FROM runs r CROSS JOIN step_waits w
  WHERE /* indexed */ (ended_at IS NULL) AND r.pause_at IS NULL AND w.run = r.key AND w.reserved_until IS NULL GROUP BY 1, 2, 3
) AS waiting JOIN step_limits l ON l.line = waiting.line;

-- A slot of a step that may still execute. The others belong to threads that have outlasted their steps.
-- name: step_slot_in_use
SELECT run FROM step_slots s WHERE line = ?
AND (SELECT epoch FROM runs WHERE key = s.run AND owner IS NOT NULL AND executing = 1) = s.epoch LIMIT 1;

-- name: step_slot_without_wait
SELECT run FROM step_slots WHERE line = ? AND awaited_run IS NULL LIMIT 1;

-- name: step_slot_holders
SELECT run, step, worker FROM step_slots WHERE line = ? ORDER BY run, number;

-- name: runs_awaited_in_slots
SELECT awaited_run FROM step_slots WHERE run = ? AND epoch = ?;

-- name: awaiting_slots_of_worker
SELECT run, epoch, number, awaited_run FROM step_slots WHERE worker = ? AND awaited_run IS NOT NULL;

-- name: set_awaited_run
UPDATE step_slots SET awaited_run = ?4 WHERE run = ?1 AND epoch = ?2 AND number = ?3;
