-- Named queries for the limits of steps. See queries.sql for the format.

-- name: find_step_limit
SELECT name, runs, starts, per_ms, turn, queued_at, paused_until, due_at FROM step_limits WHERE line = ?;

-- name: put_step_limit
INSERT INTO step_limits (line, name, runs, starts, per_ms, turn, queued_at, paused_until, due_at)
VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8, ?9)
ON CONFLICT (line) DO UPDATE SET runs = ?3, starts = ?4, per_ms = ?5, turn = ?6, queued_at = ?7, paused_until = ?8, due_at = ?9;

-- name: delete_step_limit
DELETE FROM step_limits WHERE line = ?;

-- name: due_step_limits
SELECT line, due_at FROM step_limits WHERE due_at IS NOT NULL ORDER BY due_at LIMIT ?;

-- name: step_limits_after
SELECT line FROM step_limits WHERE line > ? ORDER BY line LIMIT ?;

-- name: find_step_wait
SELECT line, since, reserved_until FROM step_waits WHERE run = ? AND position = ?;

-- name: step_waits_of_run
SELECT position, line, since, reserved_until FROM step_waits WHERE run = ?;

-- It begins at the last known head: PostgreSQL keeps the index entries of those that have left until a vacuum.
-- name: next_step_waits
SELECT run, position, step, turn, queued_at FROM step_waits
WHERE line = ?1 AND reserved_until IS NULL AND (turn, queued_at) >= (?2, ?3) ORDER BY turn, queued_at, run LIMIT ?4;

-- name: last_turn_of_tenant
SELECT turn FROM step_waits WHERE tenant = ?1 AND line = ?2 AND reserved_until IS NULL AND turn >= ?3 ORDER BY turn DESC LIMIT 1;

-- name: step_reservations
SELECT run, position, reserved_until FROM step_waits WHERE line = ? AND reserved_until > ?;

-- name: put_step_wait
INSERT INTO step_waits (run, position, step, line, tenant, since, turn, queued_at) VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8)
ON CONFLICT (run, position) DO UPDATE SET step = ?3, turn = ?7, queued_at = ?8, reserved_until = NULL;

-- name: reserve_for_step
UPDATE step_waits SET reserved_until = ?3 WHERE run = ?1 AND position = ?2;

-- name: delete_step_wait
DELETE FROM step_waits WHERE run = ? AND position = ?;

-- name: delete_step_waits
DELETE FROM step_waits WHERE run = ?;

-- name: count_step_slots
SELECT count(*) FROM step_slots WHERE line = ?;

-- name: find_step_slot
SELECT worker FROM step_slots WHERE run = ? AND epoch = ? AND number = ?;

-- name: step_slots_of_worker
SELECT run, epoch, number, line FROM step_slots WHERE worker = ?;

-- name: put_step_slot
INSERT INTO step_slots (run, epoch, number, position, step, line, worker) VALUES (?1, ?2, ?3, ?4, ?5, ?6, ?7)
ON CONFLICT (run, epoch, number) DO UPDATE SET worker = ?7;

-- name: delete_step_slot
DELETE FROM step_slots WHERE run = ? AND epoch = ? AND number = ?;
