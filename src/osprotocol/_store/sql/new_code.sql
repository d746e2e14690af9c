-- Named queries for runs that meet new code. See queries.sql for the format.

-- name: last_claim
SELECT value FROM journal WHERE run = ? AND type = 'run.claimed' ORDER BY number DESC LIMIT 1;

-- name: cause_of_wake
SELECT value FROM journal WHERE run = ? AND number = ? AND type = 'run.woken';

-- The runs that have a key, given as JSON, as their id, or wait for it under another name than in a topic. Many may
-- share it, so only the topic's first message since a worker joined looks for waits, in one step for each of 100 names.
-- It is asked before that message is stored. The first head is empty, with the collation of topics.
-- name: runs_of_key
WITH RECURSIVE names (head, number) AS (
  SELECT coalesce((SELECT substr(topic, 1, 0) FROM requests WHERE key = 0), ''), 0
  WHERE coalesce((SELECT at FROM messages WHERE topic = ?2 || '' ORDER BY key DESC LIMIT 1), 0)
    <= (SELECT started_at FROM workers WHERE key = (SELECT max(key) FROM workers))
  UNION ALL SELECT (
    SELECT substr(topic, 1, {instr}(topic, ',')) FROM requests
    WHERE topic > head || '#' AND /* indexed */ (topic IS NOT NULL) AND status = 'open' ORDER BY topic LIMIT 1
  ), number + 1 FROM names WHERE head IS NOT NULL AND number < 100
)
SELECT run FROM requests WHERE topic /* probed */ IN (SELECT nullif(head || ?1 || ']', ?2) FROM names)
AND /* indexed */ (topic IS NOT NULL) AND status = 'open'
UNION SELECT key FROM runs WHERE id = replace(?1, '"', '');

-- A page of the unfinished runs, and for each whether it may be parked with an unread message.
-- name: parked_with_messages
SELECT key, owner IS NULL AND attempt > 0 AND (origin IS NOT NULL OR EXISTS (
  SELECT 1 FROM (
    SELECT ',"' || r.id || '"]' AS tail
    UNION SELECT substr(topic, {instr}(topic, ',')) FROM requests WHERE run = r.key AND status = 'open'
  ) AS awaited WHERE (
    SELECT 1 FROM messages m WHERE substr(topic, {instr}(topic, ',')) = tail
    AND (SELECT 1 FROM taken WHERE run = r.key AND message = m.key) IS NULL LIMIT 1
  ) = 1
)) FROM runs r WHERE ended_at IS NULL AND key > ? ORDER BY key LIMIT ?;
