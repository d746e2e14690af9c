-- Named queries for the timeouts of parents. See queries.sql for the format.

-- name: timed_parents
SELECT key FROM runs WHERE key > ? AND /* indexed */ (children_moving > 0) AND ended_at IS NULL
AND (has_timed_ancestor = 1 OR policy LIKE '%"timeout_ms"%') ORDER BY key LIMIT ?;

-- name: any_unpaused_child
SELECT key FROM runs WHERE parent = ? AND {is_unpaused_child} LIMIT 1;

-- One for each workflow and queue, since their pauses are not in the rows of runs.
-- name: unpaused_children
SELECT min(key) FROM runs WHERE parent = ? AND {is_unpaused_child} GROUP BY {lane};

-- From `key` on, the columns are those of living_workers.
-- name: worker_history
SELECT status, started_at, ended_at, key, id, seen_at, workflows, accepts, abandoned_threads, stopped_at, format, queues
FROM workers ORDER BY key;
