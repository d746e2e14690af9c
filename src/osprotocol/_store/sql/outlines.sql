-- What a parent shows of its children, and the way back from the short id that it shows.

-- From the index of unfinished runs, between the first and the last child: most children of a long run have ended.
-- name: outlines_of_unfinished_children
SELECT {outline} FROM runs r
WHERE /* indexed */ (ended_at IS NULL) AND parent_id = ?1
AND key >= (SELECT min(key) FROM runs WHERE /* indexed */ (parent IS NOT NULL) AND parent = (SELECT key FROM runs WHERE id = ?1))
AND key <= (SELECT max(key) FROM runs WHERE /* indexed */ (parent IS NOT NULL) AND parent = (SELECT key FROM runs WHERE id = ?1))
ORDER BY key LIMIT ?2;

-- name: newest_child_ids
SELECT id FROM runs WHERE /* indexed */ (parent IS NOT NULL) AND parent = (SELECT key FROM runs WHERE id = ?)
ORDER BY key DESC LIMIT ?;

-- name: find_ids_by_ending
SELECT id FROM runs WHERE id LIKE '%' || ? LIMIT 6;
