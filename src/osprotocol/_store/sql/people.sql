-- Named queries for who may answer requests. See queries.sql for the format.

-- name: covered_by
SELECT name FROM users WHERE deputy = ? AND away_until > ? AND disabled_at IS NULL AND roles LIKE '%"approver"%';

-- name: other_approvers
SELECT DISTINCT workflows FROM users WHERE identity <> ? AND disabled_at IS NULL AND roles LIKE '%"approver"%';

-- name: users_called
SELECT key, name, roles, password IS NOT NULL, created_at, disabled_at, groups, deputy, away_until, account, workflows FROM users
WHERE identity IN (?1, ?2, (SELECT value FROM settings WHERE name = ?3)) OR account IN (?1, ?2);

-- name: any_user
SELECT 1 FROM users WHERE roles LIKE ? LIMIT 1;

-- name: workflow_of_run
SELECT workflow FROM runs WHERE key = ?;

-- The sum keeps the planner from walking the primary key, which has the closed ones too.
-- name: open_for_people
SELECT {requests}, (SELECT workflow FROM runs WHERE runs.key = requests.run) FROM requests
WHERE status = 'open' AND kind IN ('approval', 'input') ORDER BY key + 0;

-- name: some_members
SELECT name FROM users WHERE lower(groups) LIKE ? AND disabled_at IS NULL AND roles LIKE '%"approver"%' LIMIT 200;

-- Each name that is kept as a JSON string, once: one step in the index from each to the next.
-- name: quoted_inbox_names
WITH RECURSIVE quoted (name) AS (
  SELECT min(name) FROM inboxes WHERE name > '"' AND name < '#'
  UNION ALL SELECT (SELECT min(name) FROM inboxes WHERE name > quoted.name AND name < '#') FROM quoted WHERE name IS NOT NULL
)
SELECT name FROM quoted WHERE name IS NOT NULL;

-- name: decision_of_deleted_run
SELECT id FROM audit WHERE run = ? AND action IN ('request.vote', 'decisions.delete') LIMIT 1;

-- name: requests_below_past_chapters
WITH RECURSIVE family (key) AS (
  SELECT key FROM runs r WHERE parent = ? AND /* indexed */ (parent IS NOT NULL) AND {in_past_chapter}
  UNION ALL SELECT r.key FROM runs r JOIN family f ON r.parent = f.key
)
SELECT {requests} FROM requests WHERE run IN (SELECT key FROM family) AND kind IN ('approval', 'input');

-- name: children_of_call
SELECT key FROM runs r WHERE parent = ? AND /* indexed */ (parent IS NOT NULL) AND ended_at + 0 > 0 AND workflow || '' = ?
AND (position = ? OR input_digest = ?) AND NOT ({in_past_chapter});

-- name: interrupted_approvals
SELECT {requests} FROM requests WHERE run = ? AND kind = 'approval' AND responses <> '[]'
AND (status = 'cancelled' OR message LIKE ?);

-- Rejections, and the requests that have repeated one and got no approval: the run with the rejection may be deleted.
-- name: vetoes_of_run
SELECT {requests} FROM requests WHERE run = ?
AND (status = 'rejected' OR (status <> 'approved' AND message LIKE ?)) ORDER BY key;
