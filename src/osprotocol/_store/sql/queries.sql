-- Named queries in what SQLite and PostgreSQL both understand: "-- name: x" begins one. Column lists that must match a
-- tuple are filled in by the loader. Where a store needs other words, its own sql/queries.sql has a query by that name.
-- The comment "indexed" before a condition is a hint for PostgreSQL: see _postgres/queries.py.

-- name: load_run
SELECT {runs_now} FROM runs WHERE key = ?;

-- name: load_run_by_id
SELECT {runs_now} FROM runs WHERE id = ?;

-- The newest run with the key, or else the one that a start with the key joined. The sum keeps the planner from
-- walking the primary key.
-- name: load_run_by_key
SELECT {runs_now} FROM runs WHERE key = coalesce(
  (SELECT max(key + 0) FROM runs WHERE workflow = ?1 AND idempotency_key = ?2),
  (SELECT run FROM joined_keys WHERE workflow = ?1 AND idempotency_key = ?2)
);

-- name: find_ids
SELECT id FROM runs WHERE id >= ?1 AND id < ?1 || '~' ORDER BY id LIMIT 6;

-- Two ways, each by its own index: a run may have any number of closed requests.
-- name: open_requests
SELECT {requests} FROM requests WHERE run = ?1 AND status = 'open'
UNION ALL SELECT {requests} FROM requests WHERE id = ?2 AND run + 0 = ?1 AND status <> 'open' ORDER BY key;

-- name: requests_of_run
SELECT {requests} FROM requests WHERE run = ? ORDER BY key;

-- The newest: ids end in the number of the event that opened the request, and clocks of several machines differ.
-- name: request_at
SELECT {requests} FROM requests WHERE run = ? AND position = ? ORDER BY length(id) DESC, id DESC LIMIT 1;

-- name: stopped_runs
SELECT r.key, r.workflow, r.queue, q.payload FROM requests q JOIN runs r ON r.key = q.run
WHERE q.status = 'open' AND q.kind = 'attention' AND q.position IS NULL AND r.format <= {newest_format} ORDER BY q.key;

-- name: asking_rollbacks
SELECT r.key FROM requests q JOIN runs r ON r.key = q.run
WHERE q.status = 'open' AND q.kind = 'attention' AND r.saga = 'undoing' AND r.format <= {newest_format} ORDER BY q.key;

-- name: find_request
SELECT id FROM requests WHERE id >= ?1 AND id < ?1 || '~' ORDER BY id LIMIT 6;

-- name: request_with_run
SELECT {requests}, (SELECT id FROM runs WHERE key = requests.run), (SELECT workflow FROM runs WHERE key = requests.run)
FROM requests WHERE id = ?;

-- name: request_by_id
SELECT {requests} FROM requests WHERE id = ?;

-- name: events_of_run
SELECT id, run, number, at, type, status, position, name, digest, started_at, value, title, checksum FROM journal
WHERE run = ? AND number > ? ORDER BY number LIMIT ?;

-- name: input_of_run
SELECT value FROM journal WHERE run = ? AND number = 1;

-- name: start_of_input
SELECT substr(value, 1, CAST(?2 AS int)), substr(value, length(rtrim(value, CAST(?3 AS text))) + 1)
FROM journal WHERE run = ?1 AND number = 1;

-- name: last_at
SELECT at FROM journal WHERE run = ? ORDER BY number DESC LIMIT 1;

-- name: final_event
SELECT number, at, type, status, position, name, digest, started_at, value, title, checksum FROM journal
WHERE run = ? AND type IN ('run.completed', 'run.failed') ORDER BY number DESC LIMIT 1;

-- name: next_ready_lane
SELECT {lane}, id, {ready_since} AS since FROM runs WHERE {place} IS NOT NULL AND {lane} > ?
ORDER BY {lane}, deaths, {place} LIMIT 1;

-- name: count_ready
SELECT count(*) FROM runs WHERE {place} IS NOT NULL AND {lane} = ?;

-- The runs that need a worker of the queue that their start chose.
-- name: count_by_chosen_queue
SELECT workflow || '', queue, count(*) FROM runs
WHERE /* indexed */ (ended_at IS NULL) AND queue IS NOT NULL AND status <> 'awaiting' GROUP BY 1, 2;

-- name: due_runs
SELECT key, event FROM runs WHERE due_at <= ?1 AND (owner IS NULL OR owner = ?2 OR due_at <= ?3) ORDER BY due_at LIMIT ?4;

-- The next timer of a run, and the first expiry, deletion and timer of a step's limit, which may be past.
-- name: next_due
SELECT (SELECT due_at FROM runs WHERE due_at > ? ORDER BY due_at LIMIT 1),
       (SELECT expires_at FROM runs WHERE {may_expire} ORDER BY expires_at LIMIT 1),
       (SELECT {delete_at} FROM runs WHERE {is_kept} ORDER BY ended_at + keep_us LIMIT 1),
       {step_limit_due_at};

-- name: outlived_runs
SELECT key FROM runs WHERE {is_kept} AND ended_at + keep_us <= ? ORDER BY ended_at + keep_us LIMIT ?;

-- By a tenth of its age, so that a run that stays needed is read ever less often.
-- name: keep_longer
UPDATE runs SET keep_us = (?2 - ended_at) / 10 * 11 WHERE key = ?1;

-- name: due_elsewhere
SELECT min(due_at) FROM runs WHERE due_at > ?1 AND due_at <= ?2 AND coalesce(owner, ?3) <> ?3;

-- name: children
SELECT key FROM runs WHERE parent = ? AND /* indexed */ (parent IS NOT NULL) AND ended_at IS NULL;

-- name: waiting_children
SELECT {runs_now} FROM runs WHERE parent = ? AND status = 'awaiting';

-- name: attention_below
WITH RECURSIVE above (request, run) AS (
  SELECT key, run FROM requests WHERE status = 'open' AND /* indexed */ (kind = 'attention')
  UNION ALL SELECT above.request, r.parent FROM above JOIN runs r ON r.key = above.run WHERE r.status || '' = 'awaiting'
)
SELECT (SELECT id FROM runs WHERE key = q.run), q.id, q.prompt FROM requests q
WHERE q.key IN (SELECT request FROM above WHERE run = ?1) AND q.run + 0 <> ?1 ORDER BY q.key;

-- name: requests_of_waiting_children
SELECT {requests} FROM requests WHERE status = 'open'
AND run IN (SELECT key FROM runs WHERE parent = ? AND status = 'awaiting') ORDER BY key;

-- name: owned_runs
SELECT key FROM runs WHERE owner = ?;

-- name: add_worker
-- The row exists if the first try was committed but not acknowledged. It owns no run yet.
INSERT INTO workers (id, name, status, started_at, seen_at, workflows, format) VALUES (?, ?, 'alive', ?, ?, ?, {newest_format})
ON CONFLICT (id) DO UPDATE SET status = 'alive' RETURNING key;

-- name: touch_worker
UPDATE workers SET seen_at = ?2, abandoned_threads = ?3, capacity = ?4 WHERE key = ?1 AND status = 'alive';

-- name: describe_worker
UPDATE workers SET workflows = ?2, accepts = ?3 WHERE key = ?1 AND status = 'alive';

-- name: set_worker_queues
UPDATE workers SET queues = ?2 WHERE key = ?1;

-- name: set_worker_celery
UPDATE workers SET celery = ?2 WHERE key = ?1;

-- name: stop_worker
UPDATE workers SET seen_at = ?2, stopped_at = ?2 WHERE key = ?1 AND status = 'alive';

-- name: stopping_worker
SELECT key FROM workers WHERE key = ? AND stopped_at IS NOT NULL;

-- name: end_worker
UPDATE workers SET status = ?2, ended_at = ?3 WHERE key = ?1 AND status = 'alive';

-- name: living_workers
SELECT key, id, seen_at, workflows, accepts, abandoned_threads, stopped_at, format, queues FROM workers
WHERE status = 'alive' ORDER BY key;

-- name: orphans
SELECT DISTINCT owner FROM runs
WHERE owner IS NOT NULL AND owner NOT IN (SELECT key FROM workers WHERE status = 'alive')
UNION SELECT worker FROM step_slots WHERE worker NOT IN (SELECT key FROM workers WHERE status = 'alive');

-- name: all_workers
SELECT w.key, w.id, w.name, w.status, w.started_at, w.seen_at, w.workflows, w.accepts, w.abandoned_threads, w.stopped_at,
       w.queues, (SELECT count(*) FROM runs WHERE owner = w.key), (SELECT min(updated_at) FROM runs WHERE owner = w.key)
FROM workers w WHERE w.status = 'alive' OR w.key IN (SELECT key FROM workers ORDER BY key DESC LIMIT ?) ORDER BY w.key DESC;

-- name: worker_details
SELECT id, accepts, capacity, stopped_at, ended_at FROM workers w
WHERE w.status = 'alive' OR w.key IN (SELECT key FROM workers ORDER BY key DESC LIMIT ?);

-- name: runs_of_worker
SELECT key, id, workflow, executing FROM runs WHERE owner = (SELECT key FROM workers WHERE id = ?);

-- name: worker_status
SELECT status FROM workers WHERE key = ?;

-- name: worker_status_and_pauses
SELECT (SELECT status FROM workers WHERE key = ?), (SELECT value FROM settings WHERE name = 'pauses');

-- name: pauses
SELECT value FROM settings WHERE name = 'pauses';

-- name: put_pauses
INSERT INTO settings (name, value) VALUES ('pauses', ?) ON CONFLICT (name) DO UPDATE SET value = excluded.value;

-- name: worker_name
SELECT name FROM workers WHERE key = ?;

-- name: forget_workers
DELETE FROM workers WHERE status <> 'alive' AND key NOT IN (SELECT owner FROM runs WHERE owner IS NOT NULL)
AND key NOT IN (SELECT key FROM workers ORDER BY key DESC LIMIT 100)
AND key NOT IN (SELECT key FROM workers WHERE ended_at IS NOT NULL ORDER BY ended_at DESC, key DESC LIMIT 100);

-- name: logs_of_run
SELECT id, at, level, message, attempt, step, fields, position FROM logs WHERE run = ? AND id > ? ORDER BY id LIMIT ?;

-- name: newest_logs
SELECT id, at, level, message, attempt, step, fields, position FROM logs WHERE run = ? ORDER BY id DESC LIMIT ?;

-- name: log_with_message
SELECT id FROM logs WHERE run = ? AND message = ? LIMIT 1;

-- name: count_logs
SELECT count(*), coalesce(sum(length(message) + coalesce(length(fields), 0)), 0) FROM logs WHERE run = ?;

-- name: in_past_chapter
SELECT key FROM runs r WHERE key = ? AND {in_past_chapter};

-- The newest child that ended before an instant, of the runs with several chapters.
-- name: last_child_of_chapters
SELECT coalesce(max((SELECT max(key + 0) FROM runs WHERE parent = above.parent AND ended_at + 0 < ?)), 0)
FROM (SELECT min(parent) AS parent FROM runs WHERE parent > 0 GROUP BY runs.parent) AS above
WHERE (SELECT chapter FROM runs WHERE key = above.parent) > 1;

-- name: family
WITH RECURSIVE family (key) AS (SELECT CAST(?1 AS bigint) UNION ALL SELECT r.key FROM runs r JOIN family f ON r.parent = f.key)
SELECT key, id, ended_at FROM runs WHERE key IN (SELECT key FROM family);

-- The highest format in a run's family, and how many of its descendants are unfinished, cancelled or continued.
-- name: family_summary
WITH RECURSIVE family (key) AS (SELECT CAST(?1 AS bigint) UNION ALL SELECT r.key FROM runs r JOIN family f ON r.parent = f.key)
SELECT max(format), count(*) FILTER (WHERE key <> ?1 AND (ended_at IS NULL OR status = 'cancelled' OR successor IS NOT NULL))
FROM runs WHERE key IN (SELECT key FROM family);

-- The records of `ctx.start`: see START_STEP.
-- name: starts_by
SELECT value FROM journal WHERE run = ? AND type = 'step.started' AND substr(name, 1, 6) = 'start ';

-- name: marker_of_run
SELECT number FROM journal WHERE run = (SELECT key FROM runs WHERE id = ?) AND type = 'patch.taken' AND name = ? LIMIT 1;

-- name: seed_of_run
SELECT seed FROM runs WHERE id = ?;

-- name: seeds_started_in
SELECT seed FROM runs WHERE started_in = ?;

-- name: move_starts
UPDATE runs SET started_in = ?2 WHERE started_in = ?1;

-- name: delete_run
DELETE FROM runs WHERE key = ?;

-- name: delete_journal
DELETE FROM journal WHERE run = ?;

-- name: delete_requests
DELETE FROM requests WHERE run = ?;

-- name: delete_logs
DELETE FROM logs WHERE run = ?;

-- name: claim_hook
INSERT INTO hooks (run, number) VALUES (?1, ?2) ON CONFLICT (run)
DO UPDATE SET number = excluded.number WHERE hooks.number < excluded.number;

-- name: claimed_hook
SELECT coalesce((SELECT number FROM hooks WHERE run = ?1), 0) FROM runs WHERE key = ?1;

-- name: delete_hook
DELETE FROM hooks WHERE run = ?;

-- name: worker_by_id
SELECT key, id, seen_at FROM workers WHERE id >= ?1 AND id < ?1 || '~' AND status = 'alive' LIMIT 6;

-- name: find_reply
SELECT digest, run, status, body FROM replies WHERE key = ? AND at > ?;

-- name: answer_reply
INSERT INTO replies (key, digest, at, status, body, run) VALUES (?, ?, ?, ?, ?, ?)
ON CONFLICT (key) DO UPDATE SET status = excluded.status, body = excluded.body, run = coalesce(replies.run, excluded.run)
WHERE replies.digest = excluded.digest;

-- The key stays, so that a repeated request is not executed again.
-- name: erase_replies
UPDATE replies SET body = NULL WHERE run = ? AND body IS NOT NULL;

-- name: forget_replies
DELETE FROM replies WHERE at <= ?;

-- name: newest_audit
SELECT id, hash FROM audit ORDER BY id DESC LIMIT ?;

-- name: add_audit
INSERT INTO audit (id, at, by, via, action, run, request, detail, hash) VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?);

-- A log whose end was cut off gives numbers again, and must not stop all votes.
-- name: add_audit_text
INSERT INTO audit_texts (id, run, text) VALUES (?, ?, ?) ON CONFLICT (id) DO UPDATE SET run = excluded.run, text = excluded.text;

-- name: delete_audit_texts
DELETE FROM audit_texts WHERE run = ?;

-- Each record that has the digest of a text, with the text and whether its run still exists.
-- name: whole_audit_texts
SELECT id, detail, (SELECT text FROM audit_texts WHERE id = audit.id),
       EXISTS (SELECT 1 FROM runs WHERE id = audit.run AND created_at < audit.at)
FROM audit WHERE detail LIKE '%"textDigest":%' ORDER BY id;

-- name: count_failed
SELECT count(*) FROM runs WHERE status = 'failed' AND coalesce(successor, '') = '' AND ended_at >= ?;

-- name: count_requests
SELECT count(*), min(opened_at), count(CASE WHEN expires_at <= ? THEN 1 END) FROM requests WHERE status = 'open';

-- Grouped by an expression, or the database would read all runs in the order of their workflows.
-- name: count_failed_by_workflow
SELECT workflow || '', count(*) FROM runs WHERE status = 'failed' AND coalesce(successor, '') = '' AND ended_at >= ? GROUP BY 1;

-- name: count_requests_by_workflow
SELECT r.workflow || '', count(*), min(q.opened_at), count(CASE WHEN q.expires_at <= ? THEN 1 END)
FROM requests q JOIN runs r ON r.key = q.run WHERE q.status = 'open' GROUP BY 1;

-- name: events_with
SELECT type, name FROM journal WHERE run = (SELECT key FROM runs WHERE id = ?) AND value LIKE ?;

-- name: owned_workflows
SELECT (SELECT id FROM workers WHERE key = r.owner), r.workflow FROM runs r WHERE r.owner IS NOT NULL;

-- name: newest_answers
SELECT r.workflow, q.opened_at, q.closed_at FROM requests q JOIN runs r ON r.key = q.run
WHERE q.kind <> 'message' AND q.closed_at IS NOT NULL
AND q.status IN ('approved', 'rejected', 'answered') ORDER BY q.key DESC LIMIT ?;

-- name: newest_decisions
SELECT r.workflow, q.status, q.closed_at - q.opened_at FROM requests q JOIN runs r ON r.key = q.run
WHERE q.kind <> 'message' AND q.closed_at IS NOT NULL
AND q.status IN ('approved', 'rejected', 'answered', 'expired') ORDER BY q.key DESC LIMIT ?;

-- name: count_late
SELECT count(*) FROM requests WHERE status = 'open' AND ?1 - opened_at > expires_at - ?1;

-- name: newest_lengths
SELECT workflow, (ended_at - started_at) / 1000 FROM (
  SELECT workflow, status, started_at, ended_at FROM runs ORDER BY key DESC LIMIT ?
) s WHERE status = 'completed';

-- name: newest_events_of_run
SELECT id, run, number, at, type, status, position, name, digest, started_at, value, title FROM journal
WHERE run = ? ORDER BY number DESC LIMIT ?;

-- name: all_users
SELECT key, name, roles, password IS NOT NULL, created_at, disabled_at, groups, deputy, away_until, account, workflows FROM users ORDER BY identity;

-- name: find_user
SELECT key, name, roles, password IS NOT NULL, created_at, disabled_at, groups, deputy, away_until, account, workflows FROM users WHERE identity = ?;

-- name: user_by_key
SELECT key, name, roles, password IS NOT NULL, created_at, disabled_at, groups, deputy, away_until, account, workflows FROM users WHERE key = ?;

-- name: password_of
SELECT password FROM users WHERE identity = ?;

-- name: add_user
INSERT INTO users (name, identity, roles, groups, password, created_at) VALUES (?, ?, ?, ?, ?, ?);

-- name: set_roles
UPDATE users SET roles = ?2 WHERE key = ?1;

-- name: set_groups
UPDATE users SET groups = ?2 WHERE key = ?1;

-- name: set_workflows
UPDATE users SET workflows = ?2 WHERE key = ?1;

-- name: user_with_account
SELECT key, name FROM users WHERE issuer = ? AND subject = ?;

-- name: user_with_address
SELECT key, issuer FROM users WHERE account = ?;

-- name: connect_user
UPDATE users SET account = ?2, issuer = ?3, subject = ?4 WHERE key = ?1;

-- name: set_account
UPDATE users SET account = ?2 WHERE key = ?1;

-- name: set_away
UPDATE users SET deputy = ?2, away_until = ?3 WHERE key = ?1;

-- name: set_password
UPDATE users SET password = ?2 WHERE key = ?1;

-- name: set_disabled
UPDATE users SET disabled_at = ?2 WHERE key = ?1;

-- name: all_tokens
SELECT t.id, u.name, t.label, t.roles, t.workflows, u.workflows, t.created_at, t.expires_at, t.used_at, t.revoked_at
FROM tokens t JOIN users u ON u.key = t.person ORDER BY t.created_at, t.id;

-- name: find_token
SELECT t.hash, u.roles, u.disabled_at, t.id, u.name, t.label, t.roles, t.workflows, u.workflows, t.created_at, t.expires_at, t.used_at, t.revoked_at
FROM tokens t JOIN users u ON u.key = t.person WHERE t.id = ?;

-- name: add_token
INSERT INTO tokens (id, person, label, hash, roles, workflows, created_at, expires_at) VALUES (?, ?, ?, ?, ?, ?, ?, ?);

-- name: revoke_token
UPDATE tokens SET revoked_at = ?2 WHERE id = ?1 AND revoked_at IS NULL;

-- name: touch_token
UPDATE tokens SET used_at = ?2 WHERE id = ?1;

-- name: find_session
SELECT person, created_at, seen_at, expires_at FROM sessions WHERE hash = ? AND expires_at > ?;

-- name: add_session
INSERT INTO sessions (hash, person, created_at, seen_at, expires_at) VALUES (?, ?, ?, ?, ?);

-- name: touch_session
UPDATE sessions SET seen_at = ?2 WHERE hash = ?1;

-- name: close_session
DELETE FROM sessions WHERE hash = ?;

-- name: close_sessions
DELETE FROM sessions WHERE person = ?;

-- name: forget_sessions
DELETE FROM sessions WHERE expires_at <= ?;

-- name: find_link
SELECT person FROM links WHERE hash = ? AND request = ? AND expires_at > ? AND used_at IS NULL;

-- name: add_link
INSERT INTO links (hash, person, expires_at, request) VALUES (?, ?, ?, ?);

-- name: use_link
UPDATE links SET used_at = ?2 WHERE hash = ?1;

-- name: close_links
DELETE FROM links WHERE person = ?;

-- name: close_answer_links
DELETE FROM links WHERE person = ? AND request <> '';

-- name: forget_links
DELETE FROM links WHERE expires_at <= ?;

-- name: find_setting
SELECT value FROM settings WHERE name = ?;

-- name: put_setting
INSERT INTO settings (name, value) VALUES (?, ?) ON CONFLICT (name) DO UPDATE SET value = excluded.value;

-- name: forget_setting
DELETE FROM settings WHERE name = ?;

-- name: find_two_settings
SELECT name, value FROM settings WHERE name IN (?, ?);

-- name: under_way
SELECT key FROM runs WHERE key > ? AND created_at <= ? AND ended_at IS NULL ORDER BY key LIMIT ?;

-- name: newest_unfinished
SELECT max(updated_at) FROM runs WHERE ended_at IS NULL;

-- A request that its timeout would approve may have been rejected since the backup, so it becomes a veto.
-- So does an edited approval: the edit has turned `auto_approve` off, but a retry would turn it on again.
-- name: warn_of_restore
UPDATE requests SET message = CASE WHEN message LIKE ?5 THEN ''
  WHEN auto_approve <> 0 OR (kind = 'approval' AND revision > 1 AND expires_at IS NOT NULL) THEN CAST(?4 AS TEXT)
  ELSE '' END
  || coalesce(message || '. ', '') || CAST(?1 AS TEXT), auto_approve = 0,
expires_at = CASE WHEN auto_approve = 0 THEN expires_at END
WHERE status = 'open' AND topic IS NULL AND coalesce(message, '') NOT LIKE ?2 AND opened_at <= ?3;

-- name: unfinished_runs
SELECT key, id, workflow FROM runs WHERE ended_at IS NULL AND key > ?1 AND (CAST(?2 AS TEXT) IS NULL OR workflow = ?2)
ORDER BY key LIMIT ?3;

-- name: add_setting
INSERT INTO settings (name, value) VALUES (?, ?) ON CONFLICT (name) DO NOTHING;

-- name: audit_page
SELECT {audit} FROM audit a
WHERE id < ?1 AND (CAST(?2 AS TEXT) IS NULL OR by = ?2) ORDER BY id DESC LIMIT ?3;

-- name: audit_of_run
SELECT {audit} FROM audit a
WHERE run = ?2 AND id < ?1 AND (CAST(?3 AS TEXT) IS NULL OR by = ?3) AND (CAST(?4 AS TEXT) IS NULL OR request = ?4) ORDER BY id DESC LIMIT ?5;

-- Attention that nobody answered was withdrawn by the engine.
-- name: closed_between
SELECT q.closed_at, q.id, r.workflow FROM requests q JOIN runs r ON r.key = q.run
WHERE q.closed_at >= ? AND q.closed_at < ? AND (q.kind IN ('approval', 'input') OR q.kind = 'attention' AND q.status = 'answered');

-- Requests that are open or deleted, by their last vote.
-- name: voted_between
SELECT max(a.at), a.request, CASE WHEN q.id IS NOT NULL THEN r.workflow END FROM audit a
LEFT JOIN runs r ON r.id = a.run AND r.created_at <= a.at LEFT JOIN requests q ON q.id = a.request AND q.run = r.key
WHERE a.action IN ('request.vote', 'request.respond') AND a.request IS NOT NULL AND a.at >= ? AND q.closed_at IS NULL
GROUP BY 2, 3 HAVING max(a.at) < ?;

-- name: whole_audit
SELECT id, at, by, via, action, run, request, detail, hash FROM audit ORDER BY id;

-- name: audit_hash
SELECT hash FROM audit WHERE id = ?;

-- Here and in next_message, a bare parameter would make SQLite plan the query again for each value.
-- name: waits_for
SELECT {requests} FROM requests WHERE topic = ? || '' AND /* indexed */ (topic IS NOT NULL) AND status = 'open' ORDER BY key;

-- name: next_message
SELECT key, value, by, at, (
  SELECT j.number FROM journal j WHERE j.run = ?4 + 0 AND j.number > ?5 + 0 AND j.id <= messages.event ORDER BY j.number DESC LIMIT 1
) FROM messages WHERE topic = ?1 || '' AND key > ?6 + 0 AND event >= ?2 AND event < ?3
AND NOT EXISTS (SELECT 1 FROM taken WHERE run = ?4 AND message = messages.key) ORDER BY key LIMIT 1;

-- name: first_event
SELECT id FROM journal WHERE run = ? AND number = 1;

-- name: take_message
INSERT INTO taken (run, message, position) VALUES (?, ?, ?) ON CONFLICT (run, message) DO UPDATE SET position = excluded.position;

-- name: taken_by
SELECT message, position FROM taken WHERE run = ?;

-- name: taken_at
SELECT message, (SELECT topic FROM messages WHERE key = message) FROM taken WHERE run = ? AND position = ?;

-- name: return_messages
DELETE FROM taken WHERE run = ? AND position = ?;

-- name: delete_taken
DELETE FROM taken WHERE run = ?;

-- The topic is an expression, so that the index of the ids is used.
-- name: sent_message
SELECT key FROM messages WHERE sent_as IN (?1, ?2) AND topic || '' = ?3 AND event < ?4;

-- The row stays until it expires, so that SQLite gives no key twice. Its event is before the scope of every run.
-- A shared message keeps its id, or other runs would receive a repetition.
-- name: erase_message
UPDATE messages SET value = 'null', answer = NULL, sent_as = CASE WHEN is_shared = 1 THEN sent_as END, event = -1 WHERE key = ?;

-- name: withdraw_message
UPDATE messages SET value = 'null', answer = NULL, sent_as = NULL, event = -1 WHERE key = ?;

-- name: answer_message
UPDATE messages SET answer = ?3 WHERE key = ?1 AND topic || '' = ?2 AND answer IS NULL;

-- name: sent_call
SELECT key, answer, event FROM messages WHERE sent_as IN (?1, ?2) AND topic || '' = ?3;

-- name: find_taken
SELECT message FROM taken WHERE run = ? AND message = ?;

-- What the waits of a run have returned to its code since a message was sent.
-- name: messages_read_since
SELECT value FROM journal WHERE run = ?1 AND id + 0 > (SELECT event FROM messages WHERE key = ?2)
AND type = 'request.completed' AND name = 'message';

-- The newest event before a number, for each name of a run's state. It jumps from one name to the next.
-- name: published_events
WITH RECURSIVE newest(number) AS (
  SELECT (
    SELECT number FROM journal WHERE run = ?1 AND type = 'state.published' AND number + 0 < ?2
    ORDER BY name DESC, number DESC LIMIT 1
  ) UNION ALL SELECT (
    SELECT j.number FROM journal j WHERE j.run = ?1 AND j.type = 'state.published' AND j.number + 0 < ?2
    AND j.name < (SELECT k.name FROM journal k WHERE k.run = ?1 AND k.number = newest.number)
    ORDER BY j.name DESC, j.number DESC LIMIT 1
  ) FROM newest WHERE number IS NOT NULL
) SELECT id, run, number, at, type, status, position, name, digest, started_at, value, title, checksum FROM journal
WHERE number /* probed */ IN (SELECT number FROM newest)
AND run = ?1;

-- name: oldest_message
SELECT at FROM messages WHERE key > 0 ORDER BY key LIMIT 1;

-- The newest stays, so that SQLite gives no key twice.
-- name: forget_messages
DELETE FROM messages WHERE key IN (SELECT key FROM messages ORDER BY key LIMIT 100)
AND at < ? AND event < ? AND key < (SELECT max(key) FROM messages);

-- Of the runs at the top of those that can still execute: the first, and all that were made from another.
-- name: retryable_roots
WITH RECURSIVE above (key, parent, origin) AS (
  SELECT key, parent, origin FROM (
    SELECT key, parent, origin FROM runs WHERE ended_at IS NULL
    UNION ALL SELECT key, parent, origin FROM runs WHERE ended_at IS NOT NULL AND status <> 'completed'
  ) AS retryable
  UNION SELECT r.key, r.parent, r.origin FROM runs r JOIN above a ON r.key = a.parent
)
SELECT key FROM above WHERE parent IS NULL AND (origin IS NOT NULL OR key = (
  SELECT j.run FROM above a JOIN journal j ON j.run = a.key AND j.number = 1 WHERE a.parent IS NULL ORDER BY j.id LIMIT 1
));

-- name: topics_of_run
SELECT DISTINCT topic FROM requests WHERE run = ? AND topic IS NOT NULL;

-- name: origin_of_run
SELECT origin FROM runs WHERE key = ?;

-- name: set_origin
UPDATE runs SET origin = ?2 WHERE key = ?1;

-- name: runs_from_seed
SELECT key, id, origin FROM runs WHERE seed = ? AND origin IS NOT NULL;

-- name: runs_from_or_of_seed
SELECT key, id, ended_at, parent FROM runs WHERE id = ?1
UNION ALL SELECT key, id, ended_at, parent FROM runs WHERE seed = ?1 AND origin IS NOT NULL;

-- name: find_schedule
SELECT {schedules_read} FROM schedules WHERE name = ?;

-- name: all_schedules
SELECT {schedules_read} FROM schedules ORDER BY name;

-- name: schedules_set_by
SELECT name FROM schedules WHERE set_by = ?;

-- name: put_schedule
INSERT INTO schedules ({schedules}) VALUES ({schedules_values}) ON CONFLICT (name) DO UPDATE SET {schedules_taken};

-- name: delete_schedule
DELETE FROM schedules WHERE name = ?;

-- name: deleted_ticks_between
SELECT first_at, last_at, step FROM deleted_ticks WHERE schedule = ?1 AND last_at >= ?2 AND first_at <= ?3;

-- name: deleted_ticks_before
SELECT first_at, last_at, step FROM deleted_ticks WHERE schedule = ? AND last_at < ? ORDER BY last_at DESC LIMIT 1;

-- name: extend_deleted_ticks
UPDATE deleted_ticks SET step = ?4 - last_at, last_at = ?4 WHERE schedule = ?1 AND first_at = ?2 AND last_at = ?3;

-- name: add_deleted_tick
INSERT INTO deleted_ticks (schedule, first_at, last_at, step) VALUES (?1, ?2, ?2, 1);

-- name: all_receivers
SELECT name, scheme, secret, key_path, workflow, created_at FROM receivers ORDER BY name;

-- name: find_receiver
SELECT name, scheme, secret, key_path, workflow, created_at FROM receivers WHERE name = ?;

-- name: put_receiver
INSERT INTO receivers (name, scheme, secret, key_path, workflow, created_at) VALUES (?, ?, ?, ?, ?, ?)
ON CONFLICT (name) DO UPDATE SET scheme = excluded.scheme, secret = excluded.secret, key_path = excluded.key_path,
workflow = excluded.workflow, created_at = excluded.created_at;

-- name: delete_receiver
DELETE FROM receivers WHERE name = ?;

-- name: stream_events
SELECT number, at, type, status, position, name, digest, started_at,
       CASE WHEN type IN ('request.opened', 'request.changed', 'request.reopened', 'request.closed', 'state.published',
         'run.completed', 'run.failed', 'run.cancelled') THEN value END, NULL
FROM journal WHERE run = ? AND number > ? ORDER BY number LIMIT ?;

-- name: find_value
SELECT digest FROM large_values WHERE digest = ? AND part = 0;

-- name: add_value
INSERT INTO large_values (digest, part, data) VALUES (?, ?, ?);

-- name: value_parts
SELECT data FROM large_values WHERE digest = ? ORDER BY part;

-- name: value_part
SELECT data FROM large_values WHERE digest = ? AND part = ?;

-- name: count_values
SELECT count(DISTINCT digest), coalesce(sum(length(data)), 0) FROM large_values;

-- name: next_value
SELECT digest FROM large_values WHERE part = 0 AND digest > ? ORDER BY digest LIMIT 1;

-- name: use_value
INSERT INTO large_uses (holder, digest) VALUES (?, ?) ON CONFLICT DO NOTHING;

-- name: find_use
SELECT digest FROM large_uses WHERE holder = ? AND digest = ?;

-- name: delete_uses_of_messages
DELETE FROM large_uses WHERE holder < 0 AND NOT EXISTS (SELECT 1 FROM messages WHERE key = -holder) RETURNING digest;

-- name: delete_unused_value
DELETE FROM large_values WHERE digest = ?1 AND NOT EXISTS (SELECT 1 FROM large_uses WHERE digest = ?1);

-- name: leave_requests
UPDATE requests SET position = '-' || position WHERE run = ? AND position = ?;

-- name: settle_messages
UPDATE taken SET position = NULL WHERE run = ? AND position IS NOT NULL;

-- name: shorten_log
DELETE FROM logs WHERE run = ?1 AND id <= (SELECT id FROM logs WHERE run = ?1 ORDER BY id DESC LIMIT 1 OFFSET ?2);

-- name: forget_events
DELETE FROM journal WHERE run = ? AND number >= ? AND number < ?;

-- A request that goes on in this chapter keeps its id, which ends in the number of the event that opened it.
-- name: forget_requests
DELETE FROM requests WHERE run = ?1 AND status <> 'open' AND substr(position, 1, 1) <> '@'
AND CAST(substr(id, CAST(?2 AS int)) AS bigint) < ?3;

-- name: forget_read_messages
DELETE FROM messages WHERE at < ?2 AND topic LIKE ?3 AND key IN (SELECT message FROM taken WHERE run = ?1 AND position IS NULL);

-- name: forget_taken
DELETE FROM taken WHERE run = ? AND NOT EXISTS (SELECT 1 FROM messages WHERE key = taken.message);

-- name: uses_of
SELECT digest FROM large_uses WHERE holder = ?;

-- name: delete_use
DELETE FROM large_uses WHERE holder = ? AND digest = ?;

-- name: large_texts
SELECT value FROM journal WHERE run = ?1 AND substr(value, 1, 1) = ' '
UNION ALL SELECT answer FROM requests WHERE run = ?1 AND substr(answer, 1, 1) = ' ';

-- name: payloads_with_files
SELECT payload FROM requests WHERE run = ?1 AND replace(payload, '"$file":', '') <> payload;

-- name: heads_since
SELECT id, run, number, at, type FROM journal WHERE id > ? ORDER BY id LIMIT ?;

-- Also those that `heads_since` holds back, because an event before them may still be committed.
-- name: visible_heads_since
SELECT id, run, number, at, type FROM journal WHERE id > ? ORDER BY id LIMIT ?;

-- name: types_of_run_since
SELECT DISTINCT type FROM journal WHERE run = ? AND id > ? AND number < ?;

-- name: first_event_at
SELECT min(id) FROM journal WHERE at >= ?;

-- name: named_run
SELECT id, workflow FROM runs WHERE key = ?;

-- name: started_run
SELECT parent, policy FROM runs WHERE key = ?;

-- name: move_setting
UPDATE settings SET value = ?3 WHERE name = ?1 AND value = ?2;
