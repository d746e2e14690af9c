-- Named queries for webhooks and notifications. See queries.sql for the format.

-- name: all_webhooks
SELECT name, url, events, private, secret, old_secret, old_until, place, failures, failing_since, next_at, off_at,
off_reason, created_at FROM webhooks ORDER BY name;

-- name: find_webhook
SELECT name, url, events, private, secret, old_secret, old_until, place, failures, failing_since, next_at, off_at,
off_reason, created_at FROM webhooks WHERE name = ?;

-- name: add_webhook
INSERT INTO webhooks (name, url, events, private, secret, old_secret, old_until, place, failures, failing_since, next_at,
off_at, off_reason, created_at) VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?);

-- name: change_webhook
UPDATE webhooks SET url = ?2, events = ?3, private = ?4 WHERE name = ?1;

-- name: rotate_webhook
UPDATE webhooks SET old_secret = secret, old_until = ?3, secret = ?2 WHERE name = ?1;

-- name: stop_webhook
UPDATE webhooks SET off_at = ?2, off_reason = ?3 WHERE name = ?1 AND off_at IS NULL;

-- name: stop_webhooks
UPDATE webhooks SET off_at = ?1, off_reason = ?2 WHERE off_at IS NULL;

-- name: resume_webhook
UPDATE webhooks SET off_at = NULL, off_reason = NULL, failures = 0, failing_since = NULL, next_at = 0 WHERE name = ?;

-- name: move_webhook
UPDATE webhooks SET place = ?3 WHERE name = ?1 AND place = ?2;

-- name: note_failures
UPDATE webhooks SET failures = ?2, failing_since = ?3, next_at = ?4 WHERE name = ?1;

-- name: delete_webhook
DELETE FROM webhooks WHERE name = ?;

-- name: add_delivery
INSERT INTO deliveries (webhook, event, run, id, at, body, tries, next_at) VALUES (?, ?, ?, ?, ?, ?, 0, ?)
ON CONFLICT (webhook, run, event) DO NOTHING;

-- The first of each run: the others wait for it.
-- name: due_deliveries
SELECT event, run, id, at, body, tries, failing_since, next_at, problem FROM deliveries d
WHERE webhook = ?1 AND next_at <= ?2 AND event <= (
  SELECT e.event FROM deliveries e WHERE e.webhook = ?1 AND e.run = d.run AND e.next_at + 0 IS NOT NULL ORDER BY e.event LIMIT 1
) ORDER BY next_at, event LIMIT ?3;

-- name: failed_deliveries
SELECT event, run, id, at, body, tries, failing_since, next_at, problem FROM deliveries
WHERE webhook = ? AND problem IS NOT NULL ORDER BY event DESC LIMIT ?;

-- name: count_deliveries
SELECT count(*), min(at) FROM deliveries WHERE webhook = ? AND next_at IS NOT NULL;

-- name: claim_delivery
UPDATE deliveries SET tries = ?4 + 1, next_at = ?5 WHERE webhook = ?1 AND run = ?2 AND event = ?3 AND tries = ?4;

-- name: release_delivery
UPDATE deliveries SET next_at = ?5 WHERE webhook = ?1 AND run = ?2 AND event = ?3 AND tries = ?4;

-- name: fail_delivery
UPDATE deliveries SET failing_since = ?5, next_at = ?6, problem = ?7
WHERE webhook = ?1 AND run = ?2 AND event = ?3 AND tries = ?4;

-- name: hurry_deliveries
UPDATE deliveries SET next_at = ?3 WHERE webhook = ?1 AND failing_since >= ?2 AND next_at > ?3;

-- name: restart_deliveries
UPDATE deliveries SET failing_since = NULL, next_at = ?2 WHERE webhook = ?1 AND next_at IS NOT NULL;

-- name: revive_deliveries
UPDATE deliveries SET failing_since = NULL, next_at = ?3 WHERE webhook = ?1 AND event > ?2 AND next_at IS NULL;

-- name: delete_delivery
DELETE FROM deliveries WHERE webhook = ? AND run = ? AND event = ?;

-- name: forget_deliveries
DELETE FROM deliveries WHERE webhook = ? AND next_at IS NULL AND failing_since < ?;

-- name: delete_abandoned_deliveries
DELETE FROM deliveries WHERE webhook IN (SELECT name FROM webhooks) AND run = ? AND next_at IS NULL;

-- Those that were given up after their run was deleted.
-- name: forget_orphaned_deliveries
DELETE FROM deliveries WHERE next_at IS NULL AND NOT EXISTS (SELECT 1 FROM runs WHERE key = deliveries.run);

-- name: delete_deliveries
DELETE FROM deliveries WHERE webhook = ?;

-- name: all_devices
SELECT owner, id FROM devices;

-- name: devices_of
SELECT id, owner, name, endpoint, public_key, auth, created_at FROM devices WHERE owner = ? ORDER BY created_at, id;

-- name: put_device
INSERT INTO devices (id, owner, name, endpoint, public_key, auth, created_at) VALUES (?, ?, ?, ?, ?, ?, ?)
ON CONFLICT (id) DO UPDATE SET owner = excluded.owner, name = excluded.name, public_key = excluded.public_key,
auth = excluded.auth, created_at = excluded.created_at;

-- name: delete_device
DELETE FROM devices WHERE id = ? AND owner = ?;

-- name: find_reach
SELECT addresses FROM reach WHERE owner = ?;

-- name: all_reach
SELECT owner, addresses FROM reach ORDER BY owner;

-- name: put_reach
INSERT INTO reach (owner, addresses) VALUES (?, ?) ON CONFLICT (owner) DO UPDATE SET addresses = excluded.addresses;

-- name: all_addresses
SELECT address, next_at, gap, failures, failing_since, problem FROM addresses;

-- name: find_address
SELECT next_at, gap, failures, failing_since, problem FROM addresses WHERE address = ?;

-- name: claim_address
INSERT INTO addresses (address, next_at, gap, failures) VALUES (?1, ?3, 0, 0)
ON CONFLICT (address) DO UPDATE SET next_at = excluded.next_at, gap = 0 WHERE addresses.next_at = ?2;

-- name: release_address
UPDATE addresses SET next_at = ?3, gap = ?4, failures = ?5, failing_since = ?6, problem = ?7
WHERE address = ?1 AND next_at = ?2;

-- name: delete_address
DELETE FROM addresses WHERE address = ?;

-- name: open_questions
SELECT run, key, revision, approvers, rules, kind FROM requests WHERE status = 'open' AND kind <> 'message';

-- name: all_notifications
SELECT run, request, address, revision, due_at FROM notifications;

-- name: due_notifications
SELECT n.run, n.request, n.revision, n.due_at, n.told_at, r.id, r.workflow, r.labels, r.status,
{questions}
FROM notifications n JOIN runs r ON r.key = n.run LEFT JOIN requests q ON q.key = n.request
WHERE n.address = ? AND n.due_at <= ? ORDER BY n.due_at, n.request = 0, n.request LIMIT ?;

-- When the first request that an address holds back from ?2 to ?3 has lost a tenth of its time. That time ends with the
-- next timer of its run or of a run above it: an expiry, an escalation, a timeout, or a sleep that may win a race.
-- name: urgent_notification_at
WITH RECURSIVE held (since, run) AS (
  SELECT CASE WHEN due_at > ?2 THEN due_at ELSE ?2 END, run FROM notifications
  WHERE address = ?1 AND due_at < ?3 AND revision > 0
  UNION ALL SELECT since, (SELECT parent FROM runs WHERE key = held.run) FROM held WHERE run IS NOT NULL
)
SELECT min((SELECT CASE WHEN due_at > since THEN since + (due_at - since) / 10 END FROM runs WHERE key = held.run))
FROM held WHERE run IS NOT NULL;

-- name: add_notification
INSERT INTO notifications (run, request, address, revision, due_at) VALUES (?, ?, ?, ?, ?)
ON CONFLICT (run, request, address) DO UPDATE SET revision = excluded.revision, due_at = excluded.due_at
WHERE excluded.revision = 0 OR excluded.revision > notifications.revision;

-- name: settle_notification
UPDATE notifications SET due_at = ?5, told_at = coalesce(?6, told_at)
WHERE run = ?1 AND request = ?2 AND address = ?3 AND revision = ?4;

-- name: delete_notification
DELETE FROM notifications WHERE run = ? AND request = ? AND address = ? AND revision = ?;

-- Of closed requests, but for what came of them.
-- name: forget_notifications
DELETE FROM notifications WHERE run = ?1 AND revision > 0
AND request NOT IN (SELECT key FROM requests WHERE run = ?1 AND status = 'open');

-- When the first is due at each address: one step in the index from each to the next.
-- name: next_notifications
WITH RECURSIVE a (address) AS (
  SELECT min(address) FROM notifications WHERE due_at IS NOT NULL
  UNION ALL SELECT (SELECT min(address) FROM notifications WHERE due_at IS NOT NULL AND address > a.address)
  FROM a WHERE address IS NOT NULL
)
SELECT address, (SELECT min(due_at) FROM notifications WHERE due_at IS NOT NULL AND address = a.address)
FROM a WHERE address IS NOT NULL;

-- name: runs_of_events_after
SELECT run FROM journal WHERE id > ? ORDER BY id LIMIT ?;

-- name: delete_notifications
DELETE FROM notifications WHERE run = ?;
