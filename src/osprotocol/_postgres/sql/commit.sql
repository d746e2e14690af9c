-- The parts of the one statement that a commit is; `commits/statement.py` puts those together that have rows.
-- {rows} are arrays, taken apart as `d`, or the values of one row. {runs_taken} and {requests_taken} set each column to
-- what was sent.

-- Whoever changes the same runs waits here, at their rows, which all lock in the order of their keys.
-- Unlike `=`, ANY allows no hash or merge join, which would read the whole table.
-- name: changed
UPDATE runs r SET {runs_taken} FROM {rows} WHERE r.key = ANY(ARRAY[d.key]) RETURNING 1;

-- name: made
INSERT INTO runs ({columns}) SELECT * FROM {rows};

-- The transaction has its own number before its events have theirs: `Watermark` stands on that.
-- name: events
INSERT INTO journal (id, {columns})
SELECT nextval('{schema}.journal_ids'), d.* FROM {rows} WHERE (SELECT pg_current_xact_id()) IS NOT NULL;

-- name: requests
INSERT INTO requests ({columns}) SELECT * FROM {rows} ON CONFLICT (key) DO UPDATE SET {requests_taken};

-- name: logs
INSERT INTO logs ({columns}) SELECT * FROM {rows};

-- name: replies
INSERT INTO replies ({columns}) SELECT * FROM {rows}
ON CONFLICT (key) DO UPDATE SET digest = excluded.digest, run = excluded.run, at = excluded.at;

-- A run that was deleted has no events left to collide with. Then fewer rows are there than were meant, this divides by
-- zero, and nothing of the statement is done.
-- name: only_if_all_are_there
SELECT 1 / ({changed} + ({still}) = {meant}::bigint)::int;

-- name: count_still
SELECT count((SELECT 1 FROM runs WHERE key = one)) FROM unnest({keys}::bigint[]) AS one;
