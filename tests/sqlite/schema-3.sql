-- The story of this database.
--
-- runs     One row a run: where it stands now (the journal may be ahead of `event`: steps do not touch the row). Every row is the outcome of the pure function decide(); the columns
--          after "derived" are computed by it too and exist to be indexed. A worker claims a row that is ready_at,
--          becomes its owner and raises the epoch; a write under an older epoch is refused.
-- journal  Append-only: everything that happened, in the order of commits. `id` is the cursor of live streams and
--          grows by one with each row; `number` counts in the run, from 1, without gaps. Rows with a `position` are
--          what replay reads. A row of `runs` never changes without a row here, so a process that sees no new id
--          knows that nothing has changed. Deleting runs leaves one tombstone, so ids never come back.
-- requests One row a question to a person. It closes once; the row tells how.
-- hooks    Which events the callbacks of workflow options were called for.
-- logs     Lines of the runs' logs, bounded per run.
-- workers  One row a process that works, or worked, here. It is alive while it holds its lock.
--
-- Instants are integer microseconds since 1970 UTC. Booleans are 0 and 1. JSON is text.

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
  ended_at INTEGER,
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

-- The only index of the hot table; it also holds that no number of a run is given twice.
CREATE UNIQUE INDEX journal_run ON journal (run, number);

CREATE TABLE requests (
  key INTEGER PRIMARY KEY,
  id TEXT NOT NULL UNIQUE,
  run INTEGER NOT NULL,
  kind TEXT NOT NULL CHECK (kind = 'approval' OR kind = 'input' OR kind = 'attention'),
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
  CHECK ((status = 'open') = (closed_at IS NULL))
) STRICT;

CREATE INDEX requests_run ON requests (run);
CREATE INDEX requests_open ON requests (opened_at) WHERE status = 'open';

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

-- Which event of a run the functions in its workflow's options were last called for: the process that
-- raises the number calls them, so no two do.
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
-- The books: who may act through a server, and what people did. Schema version 2; the runs themselves are in schema.sql.
--
-- users     One row a person. `identity` is the name as it is compared, so that no two look alike.
-- tokens    For programs of a person. Only a hash of the secret is here. They may have fewer roles than their person.
-- sessions  Browsers that are signed in; only a hash of the cookie is here.
-- links     Sign-in links that work once.
-- replies   What a request with an Idempotency-Key was answered. The row is made in the commit of the change, its
--           status and body come after it; a row without them tells that the change happened.
-- audit     Append-only: every change made by a person, written in the commit of the change. `hash` covers the row
--           and the hash before it.
-- settings  What a server keeps about itself.

CREATE TABLE users (
  key INTEGER PRIMARY KEY,
  name TEXT NOT NULL CHECK (length(name) BETWEEN 1 AND 128),
  identity TEXT NOT NULL UNIQUE,
  roles TEXT NOT NULL,
  password TEXT,
  created_at INTEGER NOT NULL,
  disabled_at INTEGER
) STRICT;

CREATE TABLE tokens (
  id TEXT PRIMARY KEY,
  user INTEGER NOT NULL REFERENCES users (key),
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
  user INTEGER NOT NULL REFERENCES users (key),
  created_at INTEGER NOT NULL,
  seen_at INTEGER NOT NULL,
  expires_at INTEGER NOT NULL
) STRICT;

CREATE TABLE links (
  hash TEXT PRIMARY KEY,
  user INTEGER NOT NULL REFERENCES users (key),
  expires_at INTEGER NOT NULL,
  used_at INTEGER
) STRICT;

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
-- Schema version 3: what it adds to the tables of schema.sql and books.sql.

-- The run that was made from this one last, by retry or fork.
ALTER TABLE runs ADD COLUMN successor TEXT;
-- A key leads to the newest run that has it: a retry takes the key of its run over.
CREATE INDEX runs_idempotency ON runs (workflow, idempotency_key) WHERE idempotency_key IS NOT NULL;
-- What people look at most, what still runs and what waits for them, is found page by page however much there was before.
CREATE INDEX runs_unfinished ON runs (key) WHERE ended_at IS NULL;
DROP INDEX requests_open;
CREATE INDEX requests_open ON requests (key) WHERE status = 'open';
-- Each worker that joins looks for runs that no code fitted so far.
CREATE INDEX requests_attention ON requests (key) WHERE status = 'open' AND kind = 'attention';
-- The runs of a workflow, page by page.
CREATE INDEX runs_workflow ON runs (workflow);
-- Failures of the last day.
CREATE INDEX runs_failed ON runs (ended_at) WHERE status = 'failed';

-- How many ended runs there are, counted in the commit of each change: nobody looks at all of them to know.
CREATE TABLE ended_runs (
  workflow TEXT NOT NULL,
  status TEXT NOT NULL,
  continued INTEGER NOT NULL CHECK (continued BETWEEN 0 AND 1),
  runs INTEGER NOT NULL,
  PRIMARY KEY (workflow, status, continued)
) STRICT;
INSERT INTO ended_runs
SELECT workflow, status, ifnull(successor, '') <> '', count(*) FROM runs WHERE ended_at IS NOT NULL GROUP BY 1, 2, 3;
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
