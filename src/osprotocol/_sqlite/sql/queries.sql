-- What SQLite says in words of its own, and what only this store asks. The other queries are in _store/sql/queries.sql.

-- name: insert_run
INSERT INTO runs ({runs}) VALUES ({runs_values});

-- name: update_run
UPDATE runs SET {runs_assign} WHERE key = ?;

-- name: append
INSERT INTO journal (id, run, number, at, type, status, position, name, digest, started_at, value, title, checksum)
VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?);

-- name: put_request
INSERT INTO requests ({requests}) VALUES ({requests_values}) ON CONFLICT (key) DO UPDATE SET {requests_taken};

-- name: add_log
INSERT INTO logs (id, run, at, level, message, attempt, step, fields, position) VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?);

-- name: last_ids
SELECT (SELECT ifnull(max(id), 0) FROM journal),
       max((SELECT ifnull(max(key), 0) FROM runs),
           (SELECT ifnull(max(json_extract(value, '$.highestRun')), 0) FROM journal WHERE run = 0)),
       (SELECT ifnull(max(key), 0) FROM requests), (SELECT ifnull(max(id), 0) FROM logs);

-- name: last_event
SELECT ifnull(max(id), 0) FROM journal;

-- name: next_message_key
SELECT ifnull(max(key), 0) + 1 FROM messages;

-- With the second id if another message has the first.
-- name: add_message
INSERT INTO messages (key, sent_as, topic, value, by, at, event, is_shared) VALUES (
  ?1, iif(EXISTS (SELECT 1 FROM messages WHERE sent_as = ?2), ?3, ?2), ?4, ?5, ?6, ?7, (SELECT ifnull(max(id), 0) FROM journal), ?8
);

-- name: journal_row
SELECT id, run, number, checksum FROM journal WHERE id = ?;

-- name: events_since
SELECT id, run, number, at, type, status, position, name, digest, started_at, value, title FROM journal
WHERE id > ? ORDER BY id LIMIT ?;

-- name: runs_since
SELECT run FROM journal WHERE id > ?;

-- name: runs_with_status_since
SELECT run FROM journal WHERE id > ? AND status IN (SELECT value FROM json_each(?));

-- Those among some keys and ids. It reads one event of each, however many the journal has.
-- name: watched_runs_since
SELECT value FROM json_each(?2) WHERE (SELECT id FROM journal WHERE run = json_each.value ORDER BY number DESC LIMIT 1) > ?1
UNION ALL SELECT key FROM runs WHERE id IN (SELECT value FROM json_each(?3))
AND (SELECT id FROM journal WHERE run = runs.key ORDER BY number DESC LIMIT 1) > ?1;

-- name: first_instant_since
SELECT at FROM journal WHERE id > ? ORDER BY id LIMIT 1;

-- Begins each search for ready runs, with the marks of `queries.py`. `heads` hops through the index from lane to lane,
-- so workflows without ready runs cost nothing.
-- name: with_ready_lanes
WITH RECURSIVE heads (key) AS (
  SELECT (SELECT key FROM runs WHERE {is_ready} AND {lane} >= '' ORDER BY {lane}, deaths LIMIT 1)
  UNION ALL
  SELECT coalesce(
    (SELECT key FROM runs WHERE {is_ready} AND {lane} = h.lane AND deaths > h.deaths ORDER BY deaths LIMIT 1),
    (SELECT key FROM runs WHERE {is_ready} AND {lane} > h.lane ORDER BY {lane}, deaths LIMIT 1)
  ) FROM heads JOIN (SELECT key, {lane} AS lane, deaths FROM runs) h USING (key)
), queues AS MATERIALIZED (
  SELECT {lane} AS lane, workflow, queue, deaths FROM heads JOIN runs USING (key) WHERE CASE
    WHEN queue IS NULL THEN workflow IN (SELECT value FROM json_each(?1))
    ELSE (?6 = 'null' OR queue IN (SELECT value FROM json_each(?6))) AND workflow IN (SELECT value FROM json_each(?7))
  END
);

-- The `Ready` of `ready_runs.py`.
-- name: ready_runs
{with_ready_lanes}, oldest AS MATERIALIZED (
  SELECT r.ready_at, r.key FROM queues CROSS JOIN runs r WHERE queues.deaths BETWEEN ?2 AND ?3 AND r.key IN (
    SELECT key FROM runs c WHERE {is_ready} AND {lane} = queues.lane AND deaths = queues.deaths AND format <= {newest_format}
    AND key NOT IN (SELECT value FROM json_each(?4)) {and_is_selected} ORDER BY ready_at LIMIT ?5 + 1
  ) ORDER BY r.ready_at, r.key LIMIT ?5 + 1
), chosen AS (
  SELECT * FROM oldest ORDER BY ready_at, key LIMIT ?5
)
SELECT (SELECT json_group_array(json_array(ready_at, key)) FROM chosen),
       (SELECT count(*) > ?5 FROM oldest), EXISTS (SELECT 1 FROM queues WHERE deaths > ?3);

-- As `ready_runs`, but in rounds: the oldest run of each queue in the order of ?8, then the second oldest, and so on.
-- ?9 has the queue that each workflow declares. A run is returned as its round, the index of its queue, and its key.
-- name: ready_in_turn
{with_ready_lanes}, turns AS MATERIALIZED (
  SELECT lane, deaths, (
    SELECT key FROM json_each(?8) WHERE value = coalesce(queue, (SELECT value FROM json_each(?9) WHERE key = workflow))
  ) AS turn FROM queues WHERE deaths BETWEEN ?2 AND ?3
), oldest AS MATERIALIZED (
  SELECT row_number() OVER (PARTITION BY turn ORDER BY r.ready_at, r.key) AS round, turn, r.key
  FROM turns CROSS JOIN runs r WHERE r.key IN (
    SELECT key FROM runs WHERE {is_ready} AND {lane} = turns.lane AND deaths = turns.deaths AND format <= {newest_format}
    AND key NOT IN (SELECT value FROM json_each(?4)) ORDER BY ready_at LIMIT ?5 + 1
  )
), chosen AS (
  SELECT * FROM oldest ORDER BY round, turn LIMIT ?5
)
SELECT (SELECT json_group_array(json_array(round, turn, key)) FROM chosen),
       (SELECT count(*) > ?5 FROM oldest), EXISTS (SELECT 1 FROM queues WHERE deaths > ?3);

-- As `next_in_line`, without runs that have a request or have expired, or that are in or below one of some lanes.
-- name: next_unheld_in_line
SELECT key FROM runs c INDEXED BY runs_next WHERE line = ?1 AND placed_at IS NULL AND ended_at IS NULL
AND wake_at IS NULL AND pause_at IS NULL AND NOT {lane} IN (SELECT value FROM json_each(?3))
AND open_requests = 0 AND (expires_at IS NULL OR expires_at > ?4) AND (parent IS NULL OR NOT EXISTS (
  WITH RECURSIVE above (parent, lane) AS (
    SELECT p.parent, {lane} FROM runs p WHERE p.key = c.parent
    UNION ALL SELECT p.parent, {lane} FROM above a JOIN runs p ON p.key = a.parent
  )
  SELECT 1 FROM above WHERE lane IN (SELECT value FROM json_each(?3))
)) ORDER BY created_at - head_start, key LIMIT ?2;

-- name: and_is_selected
AND EXISTS (
  WITH RECURSIVE above (parent, workflow) AS (
    SELECT p.parent, p.workflow FROM runs p WHERE p.key = c.parent
    UNION ALL SELECT p.parent, p.workflow FROM above a JOIN runs p ON p.key = a.parent
  )
  SELECT 1 FROM above WHERE workflow IN (SELECT value FROM json_each(?8))
);

-- name: expiring_runs
SELECT key, expires_at FROM runs WHERE {may_expire} ORDER BY expires_at LIMIT ?2;

-- A batch of ready runs is counted with those that other workers have taken already.
-- name: left_to_do
SELECT iif(count(ready_at), count(ready_at) + count(owner), 0), min(CASE
  WHEN ended_at IS NOT NULL THEN {delete_at}
  WHEN started_at IS NULL THEN coalesce(min(due_at, expires_at), due_at, expires_at) ELSE due_at
END), {step_limit_due_at} FROM runs WHERE key IN (SELECT value FROM json_each(?));

-- name: events_of_run_since
SELECT number, at, type, status, position, name, digest, started_at, value, title FROM journal WHERE run = ? AND id > ?
ORDER BY number;

-- name: heads_of_run
SELECT number, at, type, status, position, name, started_at,
       CASE WHEN type IN ('run.started', 'run.continued', 'run.completed', 'step.completed', 'request.completed',
         'request.changed', 'value.recorded', 'state.published', 'call.answered', 'patch.taken') THEN NULL
            WHEN type = 'child.completed' AND json_valid(value)
              THEN json_object('status', value ->> '$.status', 'runId', value ->> '$.runId')
            ELSE value END, title
FROM journal WHERE run = ? AND number > ? ORDER BY number LIMIT ?;

-- name: add_reply
INSERT OR REPLACE INTO replies (key, digest, run, at) VALUES (?, ?, ?, ?);

-- name: delete_tombstones
DELETE FROM journal WHERE run = 0;

-- name: count_runs
SELECT workflow, status, sum(runs), sum(runs * continued) FROM (
  SELECT workflow, status, runs, continued FROM ended_runs
  UNION ALL SELECT workflow, status, count(*), 0 FROM runs INDEXED BY runs_unfinished WHERE ended_at IS NULL
  GROUP BY workflow, status
) GROUP BY workflow, status HAVING sum(runs) > 0;

-- name: newest_events
SELECT id, run, number, at, type, status, position, name, digest, started_at, value, title FROM journal
ORDER BY id DESC LIMIT ?;

-- name: add_parts
INSERT INTO parts (run, number, position, name, attempt, sent_before, data, chapter, event)
SELECT value ->> 0, value ->> 1, value ->> 2, value ->> 3, value ->> 4, value ->> 5, value ->> 6, value ->> 7, value ->> 8
FROM json_each(?);

-- The writer holds the whole file.
-- name: hold_run
SELECT 1 WHERE ? IS NULL;

-- name: hold_runs
SELECT NULL, NULL WHERE ? IS NULL;

-- The key of a message is in its topic, from the first comma on.
-- name: count_unread
SELECT topic, count(*) FROM messages m WHERE substr(topic, instr(topic, ',')) = ?1 AND event >= ?2 AND event < ?3
AND NOT EXISTS (SELECT 1 FROM taken WHERE run = ?4 AND message = m.key) GROUP BY topic;

-- name: messages_with_key
SELECT key, is_shared FROM messages WHERE substr(topic, instr(topic, ',')) = ',"' || ?1 || '"]';

-- Those of some runs that have ended, each with its final event. The sum keeps the planner to the index of the ids.
-- name: ended_among
SELECT {runs_now}, j.number, j.at, j.type, j.status, j.position, j.name, j.digest, j.started_at, j.value, j.title, j.checksum
FROM runs LEFT JOIN journal j ON j.run = runs.key AND j.number = (
  SELECT number FROM journal WHERE run = runs.key AND type IN ('run.completed', 'run.failed') ORDER BY number DESC LIMIT 1
) WHERE runs.id IN (SELECT value FROM json_each(?)) AND runs.ended_at + 0 IS NOT NULL;

-- Those of some runs that may have unread messages.
-- name: runs_with_messages
SELECT key FROM runs r WHERE key IN (SELECT value FROM json_each(?)) AND (
  origin IS NOT NULL
  OR EXISTS (SELECT 1 FROM messages WHERE substr(topic, instr(topic, ',')) = ',"' || r.id || '"]')
  OR EXISTS (SELECT 1 FROM requests WHERE run = r.key AND topic IS NOT NULL)
);

-- The oldest requests above a key in some inboxes, which are a JSON list of [name, workflow, kind].
-- name: requests_in_inboxes
SELECT {requests}, (SELECT id FROM runs WHERE key = requests.run), (SELECT workflow FROM runs WHERE key = requests.run)
FROM requests WHERE key IN (
  SELECT DISTINCT q.key FROM json_each(?1) CROSS JOIN requests q ON q.key IN (
    SELECT request FROM inboxes WHERE name = value ->> 0 AND workflow = value ->> 1 AND kind = value ->> 2
    AND request > ?2 ORDER BY request LIMIT ?3
  ) ORDER BY q.key LIMIT ?3
) ORDER BY key;

-- Of the workflows in a JSON list: the schedules that are due, and without a name when the next one is.
-- `scheduled` hops through the index, so workflows without a schedule cost no lookup. Names have no quotes or
-- commas, so the list can be searched as text.
-- name: coming_schedules
WITH RECURSIVE scheduled (value) AS (
  SELECT (SELECT workflow FROM schedules WHERE next_at IS NOT NULL AND workflow > '' ORDER BY workflow LIMIT 1)
  UNION ALL SELECT (SELECT workflow FROM schedules WHERE next_at IS NOT NULL AND workflow > value ORDER BY workflow LIMIT 1)
  FROM scheduled WHERE value IS NOT NULL
), known AS MATERIALIZED (
  SELECT value FROM scheduled WHERE value IS NOT NULL AND instr(?1, json_quote(value))
)
SELECT next_at, name FROM schedules WHERE workflow IN (SELECT value FROM known) AND next_at <= ?2
UNION ALL SELECT min((SELECT min(next_at) FROM schedules WHERE workflow = value AND next_at > ?2)), NULL FROM known;

-- name: unfinished_scheduled_runs
SELECT key, id, seed, labels FROM runs WHERE ended_at IS NULL AND labels LIKE '%"scheduled-at"%'
AND iif(json_valid(labels), labels ->> 'schedule', NULL) = ? ORDER BY created_at;

-- name: all_unfinished_scheduled_runs
SELECT key, id, seed, labels FROM runs INDEXED BY runs_scheduled
WHERE ended_at IS NULL AND labels LIKE '%"scheduled-at"%' ORDER BY created_at;

-- name: runs_among
SELECT {runs_now} FROM runs WHERE id IN (SELECT value FROM json_each(?));

-- name: next_in_line
SELECT key FROM runs INDEXED BY runs_next WHERE line = ? AND placed_at IS NULL AND ended_at IS NULL
AND wake_at IS NULL AND pause_at IS NULL ORDER BY created_at - head_start, key LIMIT ?;

-- These three take the keys of runs as a JSON list.
-- name: ids_of_runs
SELECT key, id FROM runs WHERE key IN (SELECT value FROM json_each(?));

-- name: outlines_of_runs
SELECT {outline} FROM runs r WHERE id IN (SELECT value FROM json_each(?));

-- name: open_questions_of_runs
SELECT run, key, revision, approvers, rules, kind FROM requests
WHERE run IN (SELECT value FROM json_each(?)) AND status = 'open' AND kind <> 'message';

-- name: notifications_of_runs
SELECT run, request, address, revision, due_at FROM notifications WHERE run IN (SELECT value FROM json_each(?));

-- The ids are a JSON list.
-- name: requests_by_ids
SELECT {requests} FROM requests WHERE id IN (SELECT value FROM json_each(?));
