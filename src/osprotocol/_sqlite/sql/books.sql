-- The books, as a new file gets them: who may act, what people did, and who is told of what happens.
--
-- users         One row a person. `identity` is the name as it is compared, so that no two look alike. `groups` is a JSON
--               list of names. Until `away_until`, the person named `deputy` may vote for this one. `account` is the address
--               of the account elsewhere with which the person signs in, `issuer` and `subject` are that account since the
--               first time. `workflows` is a JSON list of the only workflows that the person can use; NULL means all.
-- tokens        For programs of a person. Only a hash of the secret is here. They may have fewer roles than their person.
-- sessions      Browsers that are signed in; only a hash of the cookie is here.
-- links         Sign-in links that work once. With the id of a `request`, a link lets the person answer it and signs
--               nobody in; it works more than once. With `slack/` and a member ID, it confirms that Slack account once.
-- replies       What a request with an Idempotency-Key was answered. The row is made in the commit of the change, its status
--               and body come after it; a row without them tells that the change happened.
-- audit         Append-only: every change made by a person, written in the commit of the change. `hash` covers the row and
--               the hash before it.
-- audit_texts   The reason and the changes in a record of `audit`, with a salt. The record has only their digest, so they
--               can be deleted with their run.
-- settings      What a server keeps about itself.
-- webhooks      Other systems that are told what happens. Each has read the journal up to `place`. `failures` counts those
--               in a row, since `failing_since`; then no try is made before `next_at`.
-- deliveries    What a webhook has read and has yet to be told. `next_at` is when the next try may be made, also by another
--               process if the one that makes it now dies; without it the delivery was given up, and is only listed.
-- devices       Browsers that show notifications to a person: their address at a push service, and what messages to them
--               are encrypted with.
-- reach         Where a person, a group (`@finance`) or, for requests that name nobody, `*` wants to be notified, as JSON.
-- addresses     Each address that was used. Nothing is sent there before `next_at`, nor more often than every `gap`
--               microseconds. `failures` counts those in a row, since `failing_since`.
-- notifications What an address is notified of: a `revision` of a request, or as revision 0 what came of it; `request` 0 is
--               the run itself. It is sent at `due_at`, and was last sent at `told_at`.

CREATE TABLE users (
  key INTEGER PRIMARY KEY,
  name TEXT NOT NULL CHECK (length(name) BETWEEN 1 AND 128),
  identity TEXT NOT NULL UNIQUE,
  roles TEXT NOT NULL,
  password TEXT,
  created_at INTEGER NOT NULL,
  disabled_at INTEGER,
  groups TEXT NOT NULL DEFAULT '[]',
  deputy TEXT,
  away_until INTEGER,
  account TEXT,
  issuer TEXT,
  subject TEXT,
  workflows TEXT
) STRICT;
CREATE UNIQUE INDEX users_address ON users (account);
CREATE UNIQUE INDEX users_account ON users (issuer, subject);
CREATE INDEX users_deputy ON users (deputy) WHERE deputy IS NOT NULL;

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
  used_at INTEGER,
  request TEXT NOT NULL DEFAULT ''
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
CREATE INDEX replies_run ON replies (run) WHERE run IS NOT NULL;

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
CREATE INDEX audit_run ON audit (run) WHERE run IS NOT NULL;
CREATE TRIGGER audit_grows BEFORE INSERT ON audit WHEN EXISTS (SELECT 1 FROM audit WHERE id >= NEW.id)
BEGIN SELECT RAISE(ABORT, 'the audit log is append-only'); END;
CREATE TRIGGER audit_stays BEFORE UPDATE ON audit BEGIN SELECT RAISE(ABORT, 'the audit log is append-only'); END;
CREATE TRIGGER audit_keeps BEFORE DELETE ON audit BEGIN SELECT RAISE(ABORT, 'the audit log is append-only'); END;

CREATE TABLE audit_texts (
  id INTEGER PRIMARY KEY,
  run TEXT NOT NULL,
  text TEXT NOT NULL
) STRICT;

CREATE INDEX audit_texts_run ON audit_texts (run);

CREATE TABLE settings (
  name TEXT PRIMARY KEY,
  value TEXT NOT NULL
) STRICT;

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
