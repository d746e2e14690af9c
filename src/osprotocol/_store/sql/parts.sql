-- Named queries for the parts that steps stream. See queries.sql for the format.

-- name: parts_of_run
SELECT number, position, name, attempt, sent_before, data FROM parts WHERE run = ? AND number > ? ORDER BY number LIMIT ?;

-- A deploy may change keep_stream, so a run can have both kinds.
-- name: stream_parts
SELECT number, event, chapter, position, name, attempt, data FROM parts WHERE run = ?1 AND number > ?2 AND event IS NOT NULL
UNION ALL SELECT number, NULL, NULL, NULL, NULL, NULL, data FROM kept_parts WHERE run = ?1 AND number > ?2
ORDER BY number LIMIT ?3;

-- name: keep_parts
INSERT INTO kept_parts (run, number, size, data) VALUES (?, ?, ?, ?);

-- name: has_kept_parts
SELECT number FROM kept_parts WHERE run = ? AND number >= ? ORDER BY number LIMIT 1;

-- name: kept_sizes
SELECT number, size FROM kept_parts WHERE run = ? ORDER BY number;

-- name: kept_parts_after
SELECT data FROM kept_parts WHERE run = ? AND number > ? ORDER BY number LIMIT ?;

-- name: drop_kept_parts
DELETE FROM kept_parts WHERE run = ? AND number BETWEEN ? AND ?;

-- name: delete_kept_parts
DELETE FROM kept_parts WHERE run = ?;

-- name: ended_parts
SELECT position, max(number) FROM parts WHERE run = ? AND data IS NULL GROUP BY position;

-- name: delete_parts
DELETE FROM parts WHERE run = ?;

-- name: drop_parts
DELETE FROM parts WHERE run = ?1 AND position = coalesce(?2, position) AND number <= ?3;

-- Of the rows that drop_parts takes from the stream: the ends, the discards, and the last one with parts.
-- name: parts_to_mark
SELECT number, event, chapter, position, name, attempt, data FROM parts
WHERE run = ?1 AND position = coalesce(?2, position) AND number <= ?3 AND event IS NOT NULL
AND (data IS NULL OR data = '[]' OR number = (
  SELECT max(number) FROM parts
  WHERE run = ?1 AND position = coalesce(?2, position) AND number <= ?3 AND event IS NOT NULL AND data <> '[]'
)) ORDER BY number;

-- name: keep_marker
INSERT INTO kept_parts (run, number, size, data) SELECT key, ?2, ?3, ?4 FROM runs WHERE key = ?1
ON CONFLICT (run, number) DO NOTHING;

-- The size of a marker is that of its data: a gap or an end has none.
-- name: drop_markers
DELETE FROM kept_parts WHERE run = ? AND number < ? AND size = 0;

-- The argument is how many numbers a claim has. The subqueries keep PostgreSQL from reading all runs.
-- name: leftover_parts
SELECT run, min(oldest), max(newest), coalesce((SELECT updated_at FROM runs WHERE key = claims.run), 0)
FROM (SELECT run, min(number) AS oldest, max(number) AS newest FROM parts GROUP BY run, number / ?1) AS claims
WHERE newest / ?1 <> coalesce((SELECT epoch FROM runs WHERE key = claims.run AND owner IS NOT NULL), 0)
GROUP BY run ORDER BY run;
