-- The tables of runs, as a new file gets them; those of people and of other systems are in books.sql. Files of older
-- versions come here by version_2.sql and what follows it.
--
-- runs          One row a run: where it stands now (the journal may be ahead of `event`: steps do not touch the row). Every
--               row is the outcome of the pure function decide(); the columns after "derived" are computed by it too and
--               exist to be indexed. A worker claims a row that is ready_at, becomes its owner and raises the epoch; a write
--               under an older epoch is refused. `successor` is the run that was made from this one last, by retry or fork.
--               A run with a limit stands in a `line`, begins when it has a place there, and keeps it to its end. `chapter`
--               is the number of the event with which a run began again with other input: replay reads from there on, and
--               events that are far before it are deleted, but for the first.
-- labels        The labels of runs, by which they are found. Triggers keep it; the title of a run, which is a label without a
--               name, is not in it.
-- journal       Append-only: everything that happened, in the order of commits. `id` is the cursor of live streams and
--               grows by one with each row; `number` counts in the run, from 1, without gaps. Rows with a `position` are
--               what replay reads. A row of `runs` never changes without a row here, so a process that sees no new id knows
--               that nothing has changed. Deleting runs leaves one tombstone, so ids never come back. `title` is that of a
--               step, if it has one; nothing compares it, and no checksum covers it.
-- requests      One row a question to a person, or a wait for a message on a `topic`. It closes once; the row tells how.
--               `channels` are further ways to vote, where a program could do so without asking a person. `rules` say who
--               may not decide, who decides for whom, and who may as well after a while. `at_sign` says what an
--               approver such as "@ann" is: the first release had no groups.
-- inboxes       The open requests by the names in them; see _engine/views/inbox_index.py. Triggers keep it equal to
--               the view inbox_entries.
-- logs          Lines of the runs' logs, bounded per run. `position` is that of the step which `step` names.
-- parts         What running steps send out. Rows of a step are there while it runs and a minute longer. `number` is
--               that of the first part in the JSON list `data`; a row without one says that the step has ended. Nothing else
--               depends on this table. In the run's stream, a row follows `event`; without one, it is not in the stream.
-- kept_parts    What the steps of a run with keep_stream have sent, up to part `number`; see _store/kept_parts.py.
--               Of other runs, the markers that deleted parts leave; see _store/expired_parts.py.
-- large_values  JSON that is too large for a record, in parts, by the SHA-256 of the whole: what is the same is there
--               once.
-- large_uses    Which run has which of them; a message is a negative number. A value goes with its last use.
-- hooks         Which event of a run the functions in its workflow's options were last called for: the process that raises
--               the number calls them, so no two do.
-- workers       One row a process that works, or worked, here. It is alive while it holds its lock. `ended_at` is when
--               it left, or when its runs were taken from it. For `capacity`, see _store/worker_capacity.py.
-- deleted_starts
--               When deleted runs and the tries of steps began, for as long as that counts against the rate of their limit.
-- step_limits   One row for each limit and key of steps that is paused or that tries wait for. It has the numbers that the
--               last try asked with. No waiting try comes before `turn` and `queued_at`. A timer fills it at `due_at`.
-- step_waits    The tries that wait for such a limit, in the order of `turn` and `queued_at`. One whose run was woken has
--               left that order, and room is kept for it until `reserved_until`; see _engine/runs/step_queue.py.
-- step_slots    The tries that execute under such a limit. A row belongs to its worker, and may outlast its run.
--               `awaited_run` is the id of a run for which the step's code has been waiting for a while.
-- checkpoints   How far each unfinished step has got, by its idempotency key. `event` is the newest of its run at the time:
--               what has run since may have undone the work. See _store/checkpoints.py for the other columns.
-- joined_keys   The idempotency key of each start that joined another run, for as long as that run exists.
-- messages      Append-only, until they are older than a week and than the work of every run that can still execute.
--               `sent_as` stands for the id that the sender gave to it: with the same topic, it is the same message.
--               `is_shared` is 1 if it was sent to a key, and not to one run.
-- taken         Which run had which message, and at which position of its code; without one it was passed over.
-- schedules     One row a schedule: what it starts, when, and how far its ticks are dealt with. A tick, its run and the next
--               tick are one commit, made by any worker that knows the workflow. `set_by` is who started its runs.
-- deleted_ticks Ticks whose runs were deleted, and which never start again: every `step` from `first_at` to `last_at`.
-- receivers     Where webhooks of other services come in. The secret is here as it is: what it signs is computed with it.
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
  successor TEXT,
  line TEXT,
  placed_at INTEGER,
  head_start INTEGER NOT NULL DEFAULT 0,
  chapter INTEGER NOT NULL DEFAULT 1,
  limit_source TEXT,
  when_full TEXT,
  trace_context TEXT,
  format INTEGER NOT NULL DEFAULT 1,
  abandoned_step TEXT,
  queue TEXT,
  expires_at INTEGER,
  keep_us INTEGER,
  retrying TEXT,
  started_in TEXT,
  has_declared_timeout INTEGER,
  has_timed_ancestor INTEGER,
  children_paused_at INTEGER,
  active_periods TEXT,
  start_functions TEXT,
  saga TEXT,
  has_own_cleanup_timeout INTEGER,
  has_unnamed_starter INTEGER,
  is_cleanup INTEGER,
  CHECK ((ended_at IS NOT NULL) = (status = 'completed' OR status = 'failed' OR status = 'cancelled')),
  CHECK (ended_at IS NULL OR (owner IS NULL AND executing = 0 AND open_requests = 0)),
  CHECK (executing = 0 OR owner IS NOT NULL)
) STRICT;
CREATE INDEX runs_ready ON runs ((workflow || coalesce(' ' || queue, '')), deaths, ready_at) WHERE ready_at IS NOT NULL;
CREATE INDEX runs_ready_children ON runs ((workflow || coalesce(' ' || queue, '')), deaths, ready_at)
  WHERE ready_at IS NOT NULL AND parent IS NOT NULL;
CREATE INDEX runs_expiring ON runs (expires_at) WHERE expires_at IS NOT NULL AND started_at IS NULL AND ended_at IS NULL;
CREATE INDEX runs_kept ON runs ((ended_at + keep_us)) WHERE keep_us IS NOT NULL AND ended_at IS NOT NULL;
CREATE INDEX runs_due ON runs (due_at) WHERE due_at IS NOT NULL;
CREATE INDEX runs_owner ON runs (owner) WHERE owner IS NOT NULL;
CREATE INDEX runs_parent ON runs (parent) WHERE parent IS NOT NULL;
CREATE INDEX runs_started_in ON runs (started_in) WHERE started_in IS NOT NULL;
-- A key leads to the newest run that has it: a retry takes the key of its run over.
CREATE INDEX runs_idempotency ON runs (workflow, idempotency_key) WHERE idempotency_key IS NOT NULL;
-- What still runs is found page by page, however much there was before.
CREATE INDEX runs_unfinished ON runs (key) WHERE ended_at IS NULL;
-- The runs of a workflow, page by page.
CREATE INDEX runs_workflow ON runs (workflow);
-- Failures of the last day.
CREATE INDEX runs_failed ON runs (ended_at) WHERE status = 'failed';
-- Places in a line are counted from rows, never kept in a counter; only runs with a limit are in these indexes.
CREATE INDEX runs_line ON runs (line, created_at - head_start) WHERE line IS NOT NULL AND placed_at IS NULL AND ended_at IS NULL;
CREATE INDEX runs_places ON runs (line, ended_at, placed_at) WHERE line IS NOT NULL AND placed_at IS NOT NULL;
CREATE INDEX runs_next ON runs (line, created_at - head_start, key)
  WHERE line IS NOT NULL AND placed_at IS NULL AND ended_at IS NULL AND wake_at IS NULL AND pause_at IS NULL;
CREATE INDEX runs_starts ON runs (line, placed_at, started_at) WHERE line IS NOT NULL AND placed_at IS NOT NULL;
-- Where a deadlock can begin.
CREATE INDEX runs_holding ON runs (line) WHERE placed_at IS NOT NULL AND ended_at IS NULL AND children_moving > 0;
-- Where a pause or downtime concerns a timeout.
CREATE INDEX runs_timed_parents ON runs (key)
  WHERE children_moving > 0 AND ended_at IS NULL AND (has_timed_ancestor = 1 OR policy LIKE '%"timeout_ms"%');
-- How many runs ended when is counted in this index alone. Children, of which there may be thousands, are not in it.
CREATE INDEX runs_ended ON runs (workflow, status, ended_at, successor, parent)
  WHERE ended_at IS NOT NULL AND parent IS NULL;
-- What did not go well, page by page.
CREATE INDEX runs_unsuccessful ON runs (key) WHERE ended_at IS NOT NULL AND status <> 'completed';

CREATE TABLE labels (
  name TEXT NOT NULL,
  value TEXT NOT NULL,
  run INTEGER NOT NULL,
  PRIMARY KEY (name, value, run)
) STRICT, WITHOUT ROWID;
CREATE TRIGGER label_accepted AFTER INSERT ON runs WHEN new.labels <> '{}' BEGIN
  INSERT INTO labels SELECT key, value, new.key FROM json_each(iif(json_valid(new.labels), new.labels, '{}'))
  WHERE key <> '';
END;
CREATE TRIGGER label_deleted AFTER DELETE ON runs WHEN old.labels <> '{}' BEGIN
  DELETE FROM labels WHERE run = old.key
  AND (name, value) IN (SELECT key, value FROM json_each(iif(json_valid(old.labels), old.labels, '{}')));
END;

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
  checksum INTEGER NOT NULL,
  title TEXT
) STRICT;
-- It also holds that no number of a run is given twice.
CREATE UNIQUE INDEX journal_run ON journal (run, number);
CREATE INDEX journal_published ON journal (run, name, number) WHERE type = 'state.published';

CREATE TABLE requests (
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
  topic TEXT,
  channels TEXT NOT NULL DEFAULT '[]',
  rules TEXT NOT NULL DEFAULT '{}',
  at_sign TEXT NOT NULL DEFAULT 'group' CHECK (at_sign = 'group' OR at_sign = 'person' OR at_sign = 'either'),
  is_from_interrupt INTEGER,
  CHECK ((status = 'open') = (closed_at IS NULL)),
  CHECK ((kind = 'message') = (topic IS NOT NULL))
) STRICT;
CREATE INDEX requests_run ON requests (run, position);
CREATE INDEX requests_open ON requests (run, key, opened_at, expires_at) WHERE status = 'open';
-- Each worker that joins looks for runs that no code fitted so far.
CREATE INDEX requests_attention ON requests (key) WHERE status = 'open' AND kind = 'attention';
CREATE INDEX requests_topic ON requests (topic) WHERE status = 'open' AND topic IS NOT NULL;
CREATE INDEX requests_decided ON requests (key) WHERE kind <> 'message' AND closed_at IS NOT NULL;

CREATE TABLE inboxes (
  name TEXT NOT NULL,
  workflow TEXT NOT NULL,
  kind TEXT NOT NULL,
  request INTEGER NOT NULL,
  PRIMARY KEY (name, workflow, kind, request)
) STRICT, WITHOUT ROWID;
-- Among the names of a request, 1 stands for ALL and 0 for ANYBODY.
CREATE VIEW inbox_entries AS
SELECT CASE
  WHEN n.type <> 'text' THEN iif(n.value = 1, 'ALL', 'ANYBODY')
  WHEN length(n.value) > 200 THEN 'ANYBODY'
  WHEN n.value GLOB '*[^ -~]*' OR json_quote(n.value || '') GLOB '*\*' THEN json_quote(n.value || '')
  ELSE lower(replace(n.value, ' ', ''))
END AS name, w.value AS workflow, q.kind, q.key AS request
FROM requests q CROSS JOIN json_each(json_array('', ifnull((SELECT workflow FROM runs WHERE key = q.run), ''))) w
CROSS JOIN json_each((
  SELECT json_group_array(value) FROM (
    SELECT 1 AS value
    UNION ALL SELECT 0 WHERE NOT (
      json_valid(q.approvers) AND json_valid(q.rules) AND json_valid(q.responses)
      AND q.approvers GLOB '[[]"*' AND q.rules GLOB '{*' AND q.responses GLOB '[[]*'
    )
    UNION ALL SELECT value FROM json_each(iif(json_valid(q.approvers), q.approvers, '[]'))
    UNION ALL SELECT iif(type = 'array', value ->> 1, 0) FROM json_each(iif(json_valid(q.rules), q.rules, '{}'), '$.handed')
  )
)) n
WHERE q.status = 'open' AND q.kind <> 'message';
CREATE TRIGGER inbox_opened AFTER INSERT ON requests WHEN new.status = 'open' AND new.kind <> 'message' BEGIN
  INSERT INTO inboxes SELECT * FROM inbox_entries WHERE request = new.key ON CONFLICT DO NOTHING;
END;
CREATE TRIGGER inbox_changing BEFORE UPDATE ON requests WHEN old.status = 'open' AND old.kind <> 'message' BEGIN
  DELETE FROM inboxes WHERE (name, workflow, kind, request) IN (SELECT * FROM inbox_entries WHERE request = old.key);
END;
CREATE TRIGGER inbox_changed AFTER UPDATE ON requests WHEN new.status = 'open' AND new.kind <> 'message' BEGIN
  INSERT INTO inboxes SELECT * FROM inbox_entries WHERE request = new.key ON CONFLICT DO NOTHING;
END;
CREATE TRIGGER inbox_deleting BEFORE DELETE ON requests WHEN old.status = 'open' AND old.kind <> 'message' BEGIN
  DELETE FROM inboxes WHERE (name, workflow, kind, request) IN (SELECT * FROM inbox_entries WHERE request = old.key);
END;

CREATE TABLE logs (
  id INTEGER PRIMARY KEY,
  run INTEGER NOT NULL,
  at INTEGER NOT NULL,
  level TEXT NOT NULL,
  message TEXT NOT NULL,
  attempt INTEGER NOT NULL,
  step TEXT,
  fields TEXT,
  position TEXT
) STRICT;
CREATE INDEX logs_run ON logs (run);

CREATE TABLE parts (
  run INTEGER NOT NULL,
  number INTEGER NOT NULL,
  position TEXT NOT NULL,
  name TEXT NOT NULL,
  attempt INTEGER NOT NULL,
  sent_before INTEGER NOT NULL,
  data TEXT,
  chapter INTEGER,
  event INTEGER,
  PRIMARY KEY (run, number)
) STRICT;

CREATE TABLE kept_parts (
  run INTEGER NOT NULL,
  number INTEGER NOT NULL,
  size INTEGER NOT NULL,
  data TEXT NOT NULL,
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
  workflows TEXT NOT NULL,
  accepts TEXT,
  abandoned_threads INTEGER,
  stopped_at INTEGER,
  limits TEXT,
  format INTEGER NOT NULL DEFAULT 1,
  queues TEXT,
  ended_at INTEGER,
  celery TEXT,
  capacity TEXT
) STRICT;

CREATE TABLE deleted_starts (
  line TEXT NOT NULL,
  at INTEGER NOT NULL,
  expires_at INTEGER NOT NULL
) STRICT;
CREATE INDEX deleted_starts_line ON deleted_starts (line, at);
CREATE INDEX deleted_starts_expiry ON deleted_starts (expires_at);

CREATE TABLE step_limits (
  line TEXT PRIMARY KEY,
  name TEXT NOT NULL,
  runs INTEGER,
  starts INTEGER,
  per_ms INTEGER NOT NULL,
  turn INTEGER NOT NULL,
  queued_at INTEGER NOT NULL,
  paused_until INTEGER,
  due_at INTEGER
) STRICT;
CREATE INDEX step_limits_due ON step_limits (due_at) WHERE due_at IS NOT NULL;

CREATE TABLE step_waits (
  run INTEGER NOT NULL,
  position TEXT NOT NULL,
  step TEXT NOT NULL,
  line TEXT NOT NULL,
  tenant TEXT NOT NULL,
  since INTEGER NOT NULL,
  turn INTEGER NOT NULL,
  queued_at INTEGER NOT NULL,
  reserved_until INTEGER,
  PRIMARY KEY (run, position)
) STRICT;
CREATE INDEX step_waits_next ON step_waits (line, turn, queued_at, run) WHERE reserved_until IS NULL;
CREATE INDEX step_waits_tenant ON step_waits (tenant, line, turn) WHERE reserved_until IS NULL;
CREATE INDEX step_waits_reserved ON step_waits (line, reserved_until) WHERE reserved_until IS NOT NULL;

CREATE TABLE step_slots (
  run INTEGER NOT NULL,
  epoch INTEGER NOT NULL,
  number INTEGER NOT NULL,
  position TEXT NOT NULL,
  step TEXT NOT NULL,
  line TEXT NOT NULL,
  worker INTEGER NOT NULL,
  awaited_run TEXT,
  PRIMARY KEY (run, epoch, number)
) STRICT;
CREATE INDEX step_slots_line ON step_slots (line);
CREATE INDEX step_slots_worker ON step_slots (worker);

CREATE TABLE checkpoints (
  step_key TEXT NOT NULL,
  call_key TEXT NOT NULL,
  run INTEGER NOT NULL,
  epoch INTEGER NOT NULL,
  event INTEGER NOT NULL,
  position TEXT NOT NULL,
  step TEXT NOT NULL,
  arguments TEXT NOT NULL,
  defaults TEXT NOT NULL,
  saved_at INTEGER NOT NULL,
  value TEXT NOT NULL,
  PRIMARY KEY (step_key, call_key)
) STRICT;
CREATE INDEX checkpoints_run ON checkpoints (run);

CREATE TABLE joined_keys (
  workflow TEXT NOT NULL,
  idempotency_key TEXT NOT NULL,
  input_digest TEXT NOT NULL,
  run INTEGER NOT NULL,
  PRIMARY KEY (workflow, idempotency_key)
) STRICT, WITHOUT ROWID;
CREATE INDEX joined_keys_run ON joined_keys (run);

-- How many ended runs there are, counted in the commit of each change: nobody looks at all of them to know.
-- Only the sum of `runs` over all buckets has a meaning. The buckets above 0 are those of DURATION_BOUNDS_S: `timed` runs
-- have ever ended in each, after `timed_ms` in all. Deleting a run lowers neither.
CREATE TABLE ended_runs (
  workflow TEXT NOT NULL,
  status TEXT NOT NULL,
  continued INTEGER NOT NULL CHECK (continued BETWEEN 0 AND 1),
  bucket INTEGER NOT NULL,
  runs INTEGER NOT NULL,
  timed INTEGER NOT NULL,
  timed_ms INTEGER NOT NULL,
  PRIMARY KEY (workflow, status, continued, bucket)
) STRICT, WITHOUT ROWID;
CREATE TRIGGER count_accepted AFTER INSERT ON runs WHEN new.ended_at IS NOT NULL BEGIN
  INSERT INTO ended_runs VALUES (new.workflow, new.status, ifnull(new.successor, '') <> '', 0, 1, 0, 0)
  ON CONFLICT DO UPDATE SET runs = runs + excluded.runs;
END;
CREATE TRIGGER count_changed AFTER UPDATE OF ended_at, successor ON runs
WHEN new.ended_at IS NOT NULL AND (old.ended_at IS NULL OR ifnull(old.successor, '') <> ifnull(new.successor, ''))
BEGIN
  UPDATE ended_runs SET runs = runs - 1 WHERE old.ended_at IS NOT NULL AND (workflow, status, continued, bucket) = (
    SELECT workflow, status, continued, bucket FROM ended_runs
    WHERE workflow = old.workflow AND status = old.status AND continued = (ifnull(old.successor, '') <> '')
  );
  INSERT INTO ended_runs VALUES (new.workflow, new.status, ifnull(new.successor, '') <> '', CASE
    WHEN new.started_at IS NULL OR old.ended_at IS NOT NULL THEN 0
    WHEN new.ended_at - new.started_at <= 10000 THEN 1 WHEN new.ended_at - new.started_at <= 50000 THEN 2
    WHEN new.ended_at - new.started_at <= 100000 THEN 3 WHEN new.ended_at - new.started_at <= 250000 THEN 4
    WHEN new.ended_at - new.started_at <= 500000 THEN 5 WHEN new.ended_at - new.started_at <= 1000000 THEN 6
    WHEN new.ended_at - new.started_at <= 2500000 THEN 7 WHEN new.ended_at - new.started_at <= 5000000 THEN 8
    WHEN new.ended_at - new.started_at <= 10000000 THEN 9 WHEN new.ended_at - new.started_at <= 30000000 THEN 10
    WHEN new.ended_at - new.started_at <= 60000000 THEN 11 WHEN new.ended_at - new.started_at <= 300000000 THEN 12
    WHEN new.ended_at - new.started_at <= 1800000000 THEN 13 WHEN new.ended_at - new.started_at <= 7200000000 THEN 14
    WHEN new.ended_at - new.started_at <= 86400000000 THEN 15
    ELSE 16
  END, 1, 1, ifnull(max(0, new.ended_at - new.started_at + 500) / 1000, 0))
  ON CONFLICT DO UPDATE SET runs = runs + 1, timed = timed + 1, timed_ms = timed_ms + excluded.timed_ms;
END;
CREATE TRIGGER count_deleted AFTER DELETE ON runs WHEN old.ended_at IS NOT NULL BEGIN
  INSERT INTO ended_runs VALUES (old.workflow, old.status, ifnull(old.successor, '') <> '', 0, -1, 0, 0)
  ON CONFLICT DO UPDATE SET runs = runs + excluded.runs;
END;

CREATE TABLE messages (
  key INTEGER PRIMARY KEY,
  sent_as TEXT UNIQUE,
  topic TEXT NOT NULL,
  value TEXT NOT NULL,
  by TEXT NOT NULL,
  at INTEGER NOT NULL,
  event INTEGER NOT NULL,
  is_shared INTEGER,
  answer TEXT
) STRICT;
CREATE INDEX messages_topic ON messages (topic);
-- The retries and forks of a run that is deleted, and the messages to a run that ends.
CREATE INDEX runs_seed ON runs (seed) WHERE origin IS NOT NULL;
CREATE INDEX messages_key ON messages (substr(topic, instr(topic, ',')));

CREATE TABLE taken (
  run INTEGER NOT NULL,
  message INTEGER NOT NULL,
  position TEXT,
  PRIMARY KEY (run, message)
) STRICT, WITHOUT ROWID;
CREATE INDEX taken_position ON taken (run, position) WHERE position IS NOT NULL;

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
  created_at INTEGER NOT NULL,
  set_by TEXT,
  skipped_in_a_row INTEGER NOT NULL DEFAULT 0,
  error TEXT,
  has_own_cleanup_timeout INTEGER
) STRICT;
CREATE INDEX schedules_next ON schedules (workflow, next_at) WHERE next_at IS NOT NULL;
CREATE INDEX runs_scheduled ON runs (iif(json_valid(labels), labels ->> 'schedule', NULL), created_at)
  WHERE ended_at IS NULL AND labels LIKE '%"scheduled-at"%';

CREATE TABLE deleted_ticks (
  schedule TEXT NOT NULL,
  first_at INTEGER NOT NULL,
  last_at INTEGER NOT NULL,
  step INTEGER NOT NULL CHECK (step > 0),
  PRIMARY KEY (schedule, last_at, first_at)
) STRICT, WITHOUT ROWID;

CREATE TABLE receivers (
  name TEXT PRIMARY KEY CHECK (length(name) BETWEEN 1 AND 128),
  scheme TEXT NOT NULL,
  secret TEXT NOT NULL,
  key_path TEXT,
  workflow TEXT,
  created_at INTEGER NOT NULL
) STRICT;
