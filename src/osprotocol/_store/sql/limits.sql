-- Named queries for limits. See queries.sql for the format.

-- name: count_places
SELECT count(*) FROM runs WHERE line = ? AND /* indexed */ (placed_at IS NOT NULL) AND ended_at IS NULL;

-- name: places
SELECT key, id FROM runs WHERE line = ? AND /* indexed */ (placed_at IS NOT NULL) AND ended_at IS NULL ORDER BY placed_at LIMIT ?;

-- name: next_in_line
SELECT key FROM runs WHERE line = ? AND placed_at IS NULL AND ended_at IS NULL
AND /* indexed */ (wake_at IS NULL) AND pause_at IS NULL ORDER BY created_at - head_start, key LIMIT ?;

-- name: count_before
SELECT count(*) FROM (
  SELECT 1 FROM runs WHERE line = ?1 AND /* indexed */ (placed_at IS NULL) AND ended_at IS NULL AND created_at - head_start <= ?2
  AND (created_at - head_start, key) < (?2, ?3) ORDER BY created_at - head_start LIMIT ?4
) AS ahead;

-- Of a line and its side line, newest first.
-- name: starts_in_line
SELECT placed_at FROM runs WHERE line = ?1 AND placed_at > ?3
UNION ALL SELECT placed_at FROM runs WHERE line = ?2 AND placed_at > ?3
UNION ALL SELECT at FROM deleted_starts WHERE line = ?1 AND at > ?3
ORDER BY 1 DESC LIMIT ?4 OFFSET ?5;

-- The same, without runs that have a place but have not begun.
-- name: begun_in_line
SELECT placed_at FROM runs WHERE line = ?1 AND placed_at > ?3 AND started_at IS NOT NULL
UNION ALL SELECT placed_at FROM runs WHERE line = ?2 AND placed_at > ?3 AND started_at IS NOT NULL
UNION ALL SELECT at FROM deleted_starts WHERE line = ?1 AND at > ?3
ORDER BY 1 DESC LIMIT ?4 OFFSET ?5;

-- name: add_deleted_start
INSERT INTO deleted_starts (line, at, expires_at) VALUES (?, ?, ?);

-- name: forget_deleted_starts
DELETE FROM deleted_starts WHERE expires_at <= ?;

-- name: find_joined_key
SELECT run, input_digest FROM joined_keys WHERE workflow = ? AND idempotency_key = ?;

-- A row is only there already if a release deleted its run.
-- name: put_joined_key
INSERT INTO joined_keys (workflow, idempotency_key, input_digest, run) VALUES (?1, ?2, ?3, ?4)
ON CONFLICT (workflow, idempotency_key) DO UPDATE SET input_digest = ?3, run = ?4;

-- name: delete_joined_keys
DELETE FROM joined_keys WHERE run = ?;

-- name: active_with_place
SELECT key FROM runs WHERE line = ?1 AND /* indexed */ (placed_at IS NOT NULL) AND ended_at IS NULL AND cancel = 'none'
AND (CAST(?2 AS TEXT) IS NULL OR workflow = ?2) ORDER BY created_at, key LIMIT ?3;

-- name: active_in_line
SELECT key FROM runs WHERE line = ?1 AND /* indexed */ (placed_at IS NULL) AND ended_at IS NULL AND (wake_at IS NULL OR wake_at <= ?4)
AND (CAST(?2 AS TEXT) IS NULL OR workflow = ?2) ORDER BY created_at - head_start, key LIMIT ?3;

-- Children that are queued in one line wait for the same runs, so the first stands for all of them.
-- name: awaited_children
SELECT min(key) FROM runs WHERE parent = ? AND /* indexed */ (parent IS NOT NULL) AND ended_at IS NULL
GROUP BY CASE WHEN line IS NOT NULL AND placed_at IS NULL AND wake_at IS NULL THEN line ELSE id END;

-- name: unfinished_sleep
SELECT position FROM journal WHERE run = ?1 AND number >= ?2 AND type = 'sleep.started'
EXCEPT SELECT position FROM journal WHERE run = ?1 AND number >= ?2 AND type = 'sleep.completed';

-- name: holder_without_children
SELECT key FROM runs WHERE line = ? AND /* indexed */ (placed_at IS NOT NULL) AND ended_at IS NULL AND children_moving = 0 LIMIT 1;

-- One for each line in which runs are queued.
-- name: holders_with_children
SELECT min(key) FROM runs h WHERE line > '' AND ended_at IS NULL AND placed_at IS NOT NULL AND /* indexed */ (children_moving > 0)
AND (SELECT 1 FROM runs WHERE line = h.line AND /* indexed */ (placed_at IS NULL) AND ended_at IS NULL LIMIT 1) = 1
GROUP BY line;

-- name: put_worker_limits
UPDATE workers SET limits = ?2 WHERE key = ?1 AND coalesce(limits, '') <> ?2;

-- name: limits_of_workers
SELECT status, accepts, limits FROM workers WHERE limits IS NOT NULL ORDER BY key;

-- name: code_of_workers
SELECT status, accepts FROM workers ORDER BY key;

-- name: deployed_limits
SELECT name, value FROM settings WHERE substr(name, 1, 6) = 'limit ';

-- Those whose queued runs have the limit of the workflow, and not one of their own. Here and below, the expression
-- on `workflow` keeps the planner from the index of that column, which has all runs that there ever were.
-- name: workflows_in_line
SELECT DISTINCT workflow || '' FROM runs WHERE line IS NOT NULL AND /* indexed */ (placed_at IS NULL) AND ended_at IS NULL
AND limit_source <> 'start';

-- name: lines_of_workflow
SELECT DISTINCT line FROM runs WHERE line > ? AND /* indexed */ (placed_at IS NULL) AND ended_at IS NULL AND workflow || '' = ?
ORDER BY line LIMIT ?;

-- name: lines_with_queued_runs
SELECT DISTINCT line FROM runs WHERE line > ? AND /* indexed */ (placed_at IS NULL) AND ended_at IS NULL ORDER BY line LIMIT ?;

-- name: limits_of_unfinished
SELECT key, workflow, limit_source, policy FROM runs WHERE ended_at IS NULL AND key > ?
AND CASE WHEN attempt > 0 THEN 1 ELSE 0 END = ? ORDER BY key LIMIT ?;
