-- Schema version 9.

-- Workers say what their code accepts, how many threads they have abandoned, and when they stopped if they keep runs
-- until their process has ended. All are NULL for earlier releases.
ALTER TABLE workers ADD COLUMN accepts TEXT;
ALTER TABLE workers ADD COLUMN abandoned_threads INTEGER;
ALTER TABLE workers ADD COLUMN stopped_at INTEGER;

-- For a worker that executes a workflow only as the child of another.
CREATE INDEX runs_ready_children ON runs (workflow, ready_at) WHERE ready_at IS NOT NULL AND parent IS NOT NULL;

-- Ticks whose runs were deleted. Earlier releases pruned without a record, so every instant counts from the creation of
-- a schedule to the last prune, or to the end of a run that this left.
CREATE TABLE deleted_ticks (
  schedule TEXT NOT NULL,
  first_at INTEGER NOT NULL,
  last_at INTEGER NOT NULL,
  step INTEGER NOT NULL CHECK (step > 0),
  PRIMARY KEY (schedule, last_at, first_at)
) STRICT, WITHOUT ROWID;
INSERT INTO deleted_ticks
SELECT s.name, s.created_at, min(s.settled_at, p.at, coalesce((
  SELECT min(r.ended_at) FROM labels l JOIN runs r ON r.key = l.run WHERE l.name = 'schedule' AND l.value = s.name
), p.at)), 1
FROM schedules s, (SELECT max(at) AS at FROM audit WHERE action = 'runs.prune') p
WHERE s.run IS NOT NULL AND p.at > s.created_at;

-- The runs that are in the way of a schedule, and why it starts none.
CREATE INDEX runs_scheduled ON runs (created_at) WHERE ended_at IS NULL AND labels LIKE '%"scheduled-at"%';
ALTER TABLE schedules ADD COLUMN skipped_in_a_row INTEGER NOT NULL DEFAULT 0;
ALTER TABLE schedules ADD COLUMN error TEXT;

-- The retries and forks of a run that is deleted, and the messages to a run that ends.
CREATE INDEX runs_seed ON runs (seed) WHERE origin IS NOT NULL;
CREATE INDEX messages_key ON messages (substr(topic, instr(topic, ',')));

-- Limits: where that of a run came from, which ones a worker has, and the starts of deleted runs that still count.
ALTER TABLE runs ADD COLUMN limit_source TEXT;
ALTER TABLE runs ADD COLUMN when_full TEXT;
ALTER TABLE workers ADD COLUMN limits TEXT;
CREATE TABLE deleted_starts (
  line TEXT NOT NULL,
  at INTEGER NOT NULL,
  expires_at INTEGER NOT NULL
) STRICT;
CREATE INDEX deleted_starts_line ON deleted_starts (line, at);
CREATE INDEX deleted_starts_expiry ON deleted_starts (expires_at);

-- The idempotency keys of starts that joined another run.
CREATE TABLE joined_keys (
  workflow TEXT NOT NULL,
  idempotency_key TEXT NOT NULL,
  input_digest TEXT NOT NULL,
  run INTEGER NOT NULL,
  PRIMARY KEY (workflow, idempotency_key)
) STRICT, WITHOUT ROWID;
CREATE INDEX joined_keys_run ON joined_keys (run);

-- The only workflows that a user can use, as a JSON list; NULL means all.
ALTER TABLE users ADD COLUMN workflows TEXT;
