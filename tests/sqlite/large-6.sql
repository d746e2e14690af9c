-- A run that waits, as schema version 6 keeps it: its input and the result of its step are large values.
PRAGMA application_id = 1330860114;
PRAGMA user_version = 6;
CREATE TABLE runs (
  key INTEGER PRIMARY KEY,
  id TEXT NOT NULL UNIQUE CHECK (length(id) BETWEEN 1 AND 128),
  workflow TEXT NOT NULL CHECK (length(workflow) BETWEEN 1 AND 128),
  version TEXT,
  status TEXT NOT NULL
    CHECK (status = 'pending' OR status = 'in-progress' OR status = 'awaiting' OR status = 'completed'
      OR status = 'failed' OR status = 'cancelled'),
  attempt INTEGER NOT NULL CHECK (attempt >= 0),
  epoch INTEGER NOT NULL CHECK (epoch >= 0),
  owner INTEGER REFERENCES workers (key),
  event INTEGER NOT NULL CHECK (event >= 1),
  executing INTEGER NOT NULL CHECK (executing BETWEEN 0 AND 1),
  wake INTEGER NOT NULL CHECK (wake >= 0),
  -- derived
  ready_at INTEGER CHECK (ready_at IS NULL OR (owner IS NULL AND ended_at IS NULL)),
  due_at INTEGER CHECK (due_at IS NULL OR ended_at IS NULL),
  -- timers and clocks
  wake_at INTEGER,
  retry_at INTEGER,
  active_us INTEGER NOT NULL,
  active_since INTEGER,
  attempt_at INTEGER,
  timed_out INTEGER NOT NULL CHECK (timed_out BETWEEN 0 AND 1),
  -- pause
  pause_at INTEGER,
  pause_settled_at INTEGER CHECK (pause_settled_at IS NULL OR pause_at IS NOT NULL),
  pause_by TEXT,
  pause_reason TEXT,
  paused_us INTEGER NOT NULL CHECK (paused_us >= 0),
  -- cancel
  cancel TEXT NOT NULL CHECK (cancel = 'none' OR cancel = 'asked' OR cancel = 'cancelling'),
  cancel_at INTEGER,
  cancel_deadline INTEGER,
  cancel_by TEXT,
  cancel_reason TEXT,
  judged INTEGER NOT NULL CHECK (judged BETWEEN 0 AND 1),
  deaths INTEGER NOT NULL CHECK (deaths >= 0),
  -- family
  parent INTEGER,
  parent_id TEXT,
  position TEXT,
  depth INTEGER NOT NULL,
  children_moving INTEGER NOT NULL CHECK (children_moving >= 0),
  children_waiting INTEGER NOT NULL CHECK (children_waiting >= 0),
  open_requests INTEGER NOT NULL CHECK (open_requests >= 0),
  -- what it was started with
  policy TEXT NOT NULL,
  labels TEXT NOT NULL,
  idempotency_key TEXT,
  input_digest TEXT NOT NULL,
  origin TEXT,
  seed TEXT NOT NULL,
  -- what it tells
  progress_current INTEGER NOT NULL,
  progress_total INTEGER NOT NULL,
  progress_message TEXT,
  error TEXT,
  created_at INTEGER NOT NULL,
  started_at INTEGER,
  updated_at INTEGER NOT NULL,
  ended_at INTEGER, successor TEXT, line TEXT, placed_at INTEGER, head_start INTEGER NOT NULL DEFAULT 0,
  CHECK ((ended_at IS NOT NULL) = (status = 'completed' OR status = 'failed' OR status = 'cancelled')),
  CHECK (ended_at IS NULL OR (owner IS NULL AND executing = 0 AND open_requests = 0)),
  CHECK (executing = 0 OR owner IS NOT NULL)
) STRICT;
CREATE INDEX runs_ready ON runs (workflow, ready_at) WHERE ready_at IS NOT NULL;
CREATE INDEX runs_due ON runs (due_at) WHERE due_at IS NOT NULL;
CREATE INDEX runs_owner ON runs (owner) WHERE owner IS NOT NULL;
CREATE INDEX runs_parent ON runs (parent) WHERE parent IS NOT NULL;
CREATE TABLE journal (
  id INTEGER PRIMARY KEY,
  run INTEGER NOT NULL,
  number INTEGER NOT NULL,
  at INTEGER NOT NULL,
  type TEXT NOT NULL,
  status TEXT,
  position TEXT,
  name TEXT,
  digest TEXT,
  started_at INTEGER,
  value TEXT,
  checksum INTEGER NOT NULL
) STRICT;
CREATE UNIQUE INDEX journal_run ON journal (run, number);
CREATE TABLE logs (
  id INTEGER PRIMARY KEY,
  run INTEGER NOT NULL,
  at INTEGER NOT NULL,
  level TEXT NOT NULL,
  message TEXT NOT NULL,
  attempt INTEGER NOT NULL,
  step TEXT,
  fields TEXT
) STRICT;
CREATE INDEX logs_run ON logs (run);
CREATE TABLE hooks (
  run INTEGER PRIMARY KEY,
  number INTEGER NOT NULL
) STRICT;
CREATE TABLE workers (
  key INTEGER PRIMARY KEY,
  id TEXT NOT NULL UNIQUE,
  name TEXT NOT NULL,
  status TEXT NOT NULL CHECK (status = 'alive' OR status = 'dead' OR status = 'evicted' OR status = 'stopped'),
  started_at INTEGER NOT NULL,
  seen_at INTEGER NOT NULL,
  workflows TEXT NOT NULL
) STRICT;
CREATE TABLE users (
  key INTEGER PRIMARY KEY,
  name TEXT NOT NULL CHECK (length(name) BETWEEN 1 AND 128),
  identity TEXT NOT NULL UNIQUE,
  roles TEXT NOT NULL,
  password TEXT,
  created_at INTEGER NOT NULL,
  disabled_at INTEGER, groups TEXT NOT NULL DEFAULT '[]', deputy TEXT, away_until INTEGER, account TEXT, issuer TEXT, subject TEXT
) STRICT;
CREATE INDEX users_deputy ON users (deputy) WHERE deputy IS NOT NULL;
CREATE UNIQUE INDEX users_address ON users (account);
CREATE UNIQUE INDEX users_account ON users (issuer, subject);
CREATE TABLE tokens (
  id TEXT PRIMARY KEY,
  person INTEGER NOT NULL REFERENCES users (key),
  label TEXT NOT NULL,
  hash TEXT NOT NULL,
  roles TEXT NOT NULL,
  workflows TEXT,
  created_at INTEGER NOT NULL,
  expires_at INTEGER,
  used_at INTEGER,
  revoked_at INTEGER
) STRICT;
CREATE TABLE sessions (
  hash TEXT PRIMARY KEY,
  person INTEGER NOT NULL REFERENCES users (key),
  created_at INTEGER NOT NULL,
  seen_at INTEGER NOT NULL,
  expires_at INTEGER NOT NULL
) STRICT;
CREATE TABLE links (
  hash TEXT PRIMARY KEY,
  person INTEGER NOT NULL REFERENCES users (key),
  expires_at INTEGER NOT NULL,
  used_at INTEGER, request TEXT NOT NULL DEFAULT ''
) STRICT;
CREATE INDEX links_expires_at ON links (expires_at);
CREATE TABLE replies (
  key TEXT PRIMARY KEY,
  digest TEXT NOT NULL,
  run TEXT,
  at INTEGER NOT NULL,
  status INTEGER,
  body TEXT
) STRICT;
CREATE INDEX replies_at ON replies (at);
CREATE TABLE audit (
  id INTEGER PRIMARY KEY,
  at INTEGER NOT NULL,
  by TEXT NOT NULL,
  via TEXT NOT NULL,
  action TEXT NOT NULL,
  run TEXT,
  request TEXT,
  detail TEXT NOT NULL,
  hash TEXT NOT NULL
) STRICT;
CREATE TABLE settings (
  name TEXT PRIMARY KEY,
  value TEXT NOT NULL
) STRICT;
CREATE INDEX audit_run ON audit (run) WHERE run IS NOT NULL;
CREATE TRIGGER audit_grows BEFORE INSERT ON audit WHEN EXISTS (SELECT 1 FROM audit WHERE id >= NEW.id)
BEGIN SELECT RAISE(ABORT, 'the audit log is append-only'); END;
CREATE TRIGGER audit_stays BEFORE UPDATE ON audit BEGIN SELECT RAISE(ABORT, 'the audit log is append-only'); END;
CREATE TRIGGER audit_keeps BEFORE DELETE ON audit BEGIN SELECT RAISE(ABORT, 'the audit log is append-only'); END;
CREATE INDEX runs_idempotency ON runs (workflow, idempotency_key) WHERE idempotency_key IS NOT NULL;
CREATE INDEX runs_unfinished ON runs (key) WHERE ended_at IS NULL;
CREATE INDEX runs_workflow ON runs (workflow);
CREATE INDEX runs_failed ON runs (ended_at) WHERE status = 'failed';
CREATE TABLE ended_runs (
  workflow TEXT NOT NULL,
  status TEXT NOT NULL,
  continued INTEGER NOT NULL CHECK (continued BETWEEN 0 AND 1),
  runs INTEGER NOT NULL,
  PRIMARY KEY (workflow, status, continued)
) STRICT;
CREATE TRIGGER count_accepted AFTER INSERT ON runs WHEN new.ended_at IS NOT NULL BEGIN
  INSERT INTO ended_runs VALUES (new.workflow, new.status, ifnull(new.successor, '') <> '', 1)
  ON CONFLICT DO UPDATE SET runs = runs + 1;
END;
CREATE TRIGGER count_changed AFTER UPDATE OF ended_at, successor ON runs
WHEN new.ended_at IS NOT NULL AND (old.ended_at IS NULL OR ifnull(old.successor, '') <> ifnull(new.successor, ''))
BEGIN
  UPDATE ended_runs SET runs = runs - 1 WHERE old.ended_at IS NOT NULL AND workflow = old.workflow
  AND status = old.status AND continued = (ifnull(old.successor, '') <> '');
  INSERT INTO ended_runs VALUES (new.workflow, new.status, ifnull(new.successor, '') <> '', 1)
  ON CONFLICT DO UPDATE SET runs = runs + 1;
END;
CREATE TRIGGER count_deleted AFTER DELETE ON runs WHEN old.ended_at IS NOT NULL BEGIN
  UPDATE ended_runs SET runs = runs - 1
  WHERE workflow = old.workflow AND status = old.status AND continued = (ifnull(old.successor, '') <> '');
END;
CREATE TABLE "requests" (
  key INTEGER PRIMARY KEY,
  id TEXT NOT NULL UNIQUE,
  run INTEGER NOT NULL,
  kind TEXT NOT NULL CHECK (kind = 'approval' OR kind = 'input' OR kind = 'attention' OR kind = 'message'),
  position TEXT,
  status TEXT NOT NULL
    CHECK (status = 'open' OR status = 'approved' OR status = 'rejected' OR status = 'expired' OR status = 'answered'
      OR status = 'cancelled'),
  prompt TEXT NOT NULL,
  payload TEXT,
  digest TEXT NOT NULL,
  revision INTEGER NOT NULL CHECK (revision >= 1),
  schema TEXT,
  approvers TEXT NOT NULL,
  required INTEGER NOT NULL CHECK (required >= 1),
  threshold INTEGER NOT NULL CHECK (threshold >= 1),
  auto_approve INTEGER NOT NULL CHECK (auto_approve BETWEEN 0 AND 1),
  on_reject TEXT NOT NULL CHECK (on_reject = 'return' OR on_reject = 'cancel' OR on_reject = 'continue'),
  opened_at INTEGER NOT NULL,
  expires_at INTEGER,
  closed_at INTEGER,
  responses TEXT NOT NULL,
  answer TEXT,
  message TEXT,
  topic TEXT, channels TEXT NOT NULL DEFAULT '[]', rules TEXT NOT NULL DEFAULT '{}',
  CHECK ((status = 'open') = (closed_at IS NULL)),
  CHECK ((kind = 'message') = (topic IS NOT NULL))
) STRICT;
CREATE INDEX requests_run ON requests (run);
CREATE INDEX requests_open ON requests (key) WHERE status = 'open';
CREATE INDEX requests_attention ON requests (key) WHERE status = 'open' AND kind = 'attention';
CREATE INDEX requests_topic ON requests (topic) WHERE status = 'open' AND topic IS NOT NULL;
CREATE TABLE messages (
  key INTEGER PRIMARY KEY,
  sent_as TEXT UNIQUE,
  topic TEXT NOT NULL,
  value TEXT NOT NULL,
  by TEXT NOT NULL,
  at INTEGER NOT NULL,
  event INTEGER NOT NULL
) STRICT;
CREATE INDEX messages_topic ON messages (topic);
CREATE TABLE taken (
  run INTEGER NOT NULL,
  message INTEGER NOT NULL,
  position TEXT,
  PRIMARY KEY (run, message)
) STRICT, WITHOUT ROWID;
CREATE INDEX runs_line ON runs (line, created_at - head_start) WHERE line IS NOT NULL AND placed_at IS NULL AND ended_at IS NULL;
CREATE INDEX runs_places ON runs (line, ended_at, placed_at) WHERE line IS NOT NULL AND placed_at IS NOT NULL;
CREATE INDEX runs_starts ON runs (line, placed_at) WHERE line IS NOT NULL AND placed_at IS NOT NULL;
CREATE TABLE schedules (
  name TEXT PRIMARY KEY CHECK (length(name) BETWEEN 1 AND 128),
  workflow TEXT NOT NULL,
  rule TEXT NOT NULL,
  zone TEXT NOT NULL,
  input TEXT NOT NULL,
  options TEXT NOT NULL,
  overlap TEXT NOT NULL CHECK (overlap = 'skip' OR overlap = 'allow' OR overlap = 'cancel'),
  since INTEGER NOT NULL,
  settled_at INTEGER NOT NULL,
  next_at INTEGER CHECK (next_at IS NULL OR paused_at IS NULL),
  run TEXT,
  skipped INTEGER NOT NULL,
  skipped_for TEXT,
  missed INTEGER NOT NULL,
  paused_at INTEGER,
  paused_by TEXT,
  created_at INTEGER NOT NULL, set_by TEXT
) STRICT;
CREATE INDEX schedules_next ON schedules (next_at) WHERE next_at IS NOT NULL;
CREATE TABLE receivers (
  name TEXT PRIMARY KEY CHECK (length(name) BETWEEN 1 AND 128),
  scheme TEXT NOT NULL,
  secret TEXT NOT NULL,
  key_path TEXT,
  workflow TEXT,
  created_at INTEGER NOT NULL
) STRICT;
CREATE TABLE parts (
  run INTEGER NOT NULL,
  number INTEGER NOT NULL,
  position TEXT NOT NULL,
  name TEXT NOT NULL,
  attempt INTEGER NOT NULL,
  sent_before INTEGER NOT NULL,
  data TEXT,
  PRIMARY KEY (run, number)
) STRICT;
CREATE TABLE large_values (
  digest TEXT NOT NULL,
  part INTEGER NOT NULL CHECK (part >= 0),
  data BLOB NOT NULL,
  PRIMARY KEY (digest, part)
) STRICT;
CREATE TABLE large_uses (
  holder INTEGER NOT NULL,
  digest TEXT NOT NULL,
  PRIMARY KEY (holder, digest)
) STRICT, WITHOUT ROWID;
CREATE INDEX large_uses_digest ON large_uses (digest);
INSERT INTO workers (key, id, name, status, started_at, seen_at, workflows) VALUES (1, '1mag8pdx8wjh74m8c5kn', 'somewhere:1', 'stopped', 1797989808041050, 1797989808041050, '{"large.pages":"d0be470db1aa","large.waits":"34d71414ab68"}');
INSERT INTO runs (key, id, workflow, version, status, attempt, epoch, owner, event, executing, wake, ready_at, due_at, wake_at, retry_at, active_us, active_since, attempt_at, timed_out, pause_at, pause_settled_at, pause_by, pause_reason, paused_us, cancel, cancel_at, cancel_deadline, cancel_by, cancel_reason, judged, deaths, parent, parent_id, position, depth, children_moving, children_waiting, open_requests, policy, labels, idempotency_key, input_digest, origin, seed, progress_current, progress_total, progress_message, error, created_at, started_at, updated_at, ended_at, successor, line, placed_at, head_start) VALUES (1, '1mag8pdxq140922mtr0m', 'large.waits', NULL, 'awaiting', 1, 1, NULL, 5, 0, 0, NULL, NULL, NULL, NULL, 44440, NULL, 1797989808057254, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 1, '{}', '{}', NULL, 'named:2ef0262c439973fed4ef7db261b25e331605fac9589d376962b626da0b1b250a', NULL, '1mag8pdxq140922mtr0m', 0, 0, NULL, NULL, 1797989808057254, 1797989808057254, 1797989808101694, NULL, NULL, NULL, NULL, 0);
INSERT INTO journal (id, run, number, at, type, status, position, name, digest, started_at, value, checksum) VALUES (1, 1, 1, 1797989808057254, 'run.started', 'pending', NULL, 'large.waits', NULL, NULL, ' {"digest":"2ef0262c439973fed4ef7db261b25e331605fac9589d376962b626da0b1b250a","size":70012,"preview":{"given":"xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxx"}}', 2113714292);
INSERT INTO journal (id, run, number, at, type, status, position, name, digest, started_at, value, checksum) VALUES (2, 1, 2, 1797989808057254, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1,"code":"34d71414ab68"}', 3572359261);
INSERT INTO journal (id, run, number, at, type, status, position, name, digest, started_at, value, checksum) VALUES (3, 1, 3, 1797989808101694, 'step.completed', NULL, '1', 'load', '6b86b273ff34fce1', 1797989808073583, ' {"digest":"f688bc25dfa204d9f0d64550ce0677b90867975df3a1b30f163401c239620b3c","size":100002,"preview":"ééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééééé"}', 808247067);
INSERT INTO journal (id, run, number, at, type, status, position, name, digest, started_at, value, checksum) VALUES (4, 1, 4, 1797989808101694, 'request.opened', NULL, '2', 'approval', '9306a2b1890ee01f771ae00000283dcea2aff1f4dbd6dd8f9.7e515c474da51c75', NULL, '{"requestId":"1mag8pdxq140922mtr0m-4","kind":"approval","prompt":"go?","digest":"6702c2e23674ee6d50851cee6d7bc13dc7d2a79e94e856da7f04424bfaa2a26f","expiresAt":null,"gate":false}', 668262974);
INSERT INTO journal (id, run, number, at, type, status, position, name, digest, started_at, value, checksum) VALUES (5, 1, 5, 1797989808101694, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 3793677169);
INSERT INTO requests (key, id, run, kind, position, status, prompt, payload, digest, revision, schema, approvers, required, threshold, auto_approve, on_reject, opened_at, expires_at, closed_at, responses, answer, message, topic, channels) VALUES (1, '1mag8pdxq140922mtr0m-4', 1, 'approval', '2', 'open', 'go?', NULL, '6702c2e23674ee6d50851cee6d7bc13dc7d2a79e94e856da7f04424bfaa2a26f', 1, NULL, '[]', 1, 1, 0, 'return', 1797989808101694, NULL, NULL, '[]', NULL, NULL, NULL, '[]');
INSERT INTO large_uses (holder, digest) VALUES (1, '2ef0262c439973fed4ef7db261b25e331605fac9589d376962b626da0b1b250a');
INSERT INTO large_uses (holder, digest) VALUES (1, 'f688bc25dfa204d9f0d64550ce0677b90867975df3a1b30f163401c239620b3c');
INSERT INTO large_values (digest, part, data) VALUES ('2ef0262c439973fed4ef7db261b25e331605fac9589d376962b626da0b1b250a', 0, CAST('{"given":"' || replace(hex(zeroblob(35000)), '0', 'x') || '"}' AS BLOB));
INSERT INTO large_values (digest, part, data) VALUES ('f688bc25dfa204d9f0d64550ce0677b90867975df3a1b30f163401c239620b3c', 0, CAST('"' || replace(hex(zeroblob(25000)), '0', 'é') || '"' AS BLOB));
ALTER TABLE runs ADD COLUMN chapter INTEGER NOT NULL DEFAULT 1;
CREATE TABLE webhooks (
  name TEXT PRIMARY KEY CHECK (length(name) BETWEEN 1 AND 128),
  url TEXT NOT NULL,
  events TEXT NOT NULL,
  private INTEGER NOT NULL CHECK (private BETWEEN 0 AND 1),
  secret TEXT NOT NULL,
  old_secret TEXT,
  old_until INTEGER,
  place INTEGER NOT NULL CHECK (place >= 0),
  failures INTEGER NOT NULL CHECK (failures >= 0),
  failing_since INTEGER,
  next_at INTEGER NOT NULL,
  off_at INTEGER,
  off_reason TEXT,
  created_at INTEGER NOT NULL
) STRICT;

CREATE TABLE deliveries (
  webhook TEXT NOT NULL,
  event INTEGER NOT NULL,
  run INTEGER NOT NULL,
  id TEXT NOT NULL,
  at INTEGER NOT NULL,
  body TEXT NOT NULL,
  tries INTEGER NOT NULL CHECK (tries >= 0),
  failing_since INTEGER,
  next_at INTEGER,
  problem TEXT,
  PRIMARY KEY (webhook, run, event)
) STRICT, WITHOUT ROWID;
CREATE INDEX deliveries_due ON deliveries (webhook, next_at, event) WHERE next_at IS NOT NULL;
ALTER TABLE journal ADD COLUMN title TEXT;
ALTER TABLE logs ADD COLUMN position TEXT;

CREATE TABLE devices (
  id TEXT PRIMARY KEY,
  owner TEXT NOT NULL,
  name TEXT NOT NULL,
  endpoint TEXT NOT NULL,
  public_key TEXT NOT NULL,
  auth TEXT NOT NULL,
  created_at INTEGER NOT NULL
) STRICT;
CREATE INDEX devices_owner ON devices (owner);

CREATE TABLE reach (
  owner TEXT PRIMARY KEY,
  addresses TEXT NOT NULL
) STRICT;

CREATE TABLE addresses (
  address TEXT PRIMARY KEY,
  next_at INTEGER NOT NULL,
  gap INTEGER NOT NULL CHECK (gap >= 0),
  failures INTEGER NOT NULL CHECK (failures >= 0),
  failing_since INTEGER,
  problem TEXT
) STRICT;

CREATE TABLE notifications (
  run INTEGER NOT NULL,
  request INTEGER NOT NULL,
  address TEXT NOT NULL,
  revision INTEGER NOT NULL CHECK (revision >= 0),
  due_at INTEGER,
  told_at INTEGER,
  PRIMARY KEY (run, request, address)
) STRICT, WITHOUT ROWID;
CREATE INDEX notifications_due ON notifications (address, due_at) WHERE due_at IS NOT NULL;
