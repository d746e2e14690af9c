-- Schema version 5: the changes of version 9 of SQLite. Workers of versions 2 to 4 may be running.

-- For a worker that executes a workflow only as the child of another.
CREATE INDEX runs_ready_children ON {schema}.runs (workflow, ready_at) WHERE ready_at IS NOT NULL AND parent IS NOT NULL;

-- Ticks whose runs were deleted. Earlier releases pruned without a record, so every instant counts from the creation of
-- a schedule to the last prune, or to the end of a run that this left.
CREATE TABLE {schema}.deleted_ticks (
  schedule text COLLATE "C" NOT NULL,
  first_at bigint NOT NULL,
  last_at bigint NOT NULL,
  step bigint NOT NULL CHECK (step > 0),
  PRIMARY KEY (schedule, last_at, first_at)
);
INSERT INTO {schema}.deleted_ticks
SELECT s.name, s.created_at, least(s.settled_at, p.at, coalesce((
  SELECT min(r.ended_at) FROM {schema}.labels l JOIN {schema}.runs r ON r.key = l.run WHERE l.name = 'schedule' AND l.value = s.name
), p.at)), 1
FROM {schema}.schedules s, (SELECT max(at) AS at FROM {schema}.audit WHERE action = 'runs.prune') p
WHERE s.run IS NOT NULL AND p.at > s.created_at;

-- The retries and forks of a run that is deleted, and the messages to a run that ends.
CREATE INDEX runs_seed ON {schema}.runs (seed) WHERE origin IS NOT NULL;
CREATE INDEX messages_key ON {schema}.messages (substr(topic, strpos(topic, ',')));

-- The runs that are in the way of a schedule, and why it starts none.
CREATE INDEX runs_scheduled ON {schema}.runs (created_at) WHERE ended_at IS NULL AND labels LIKE '%"scheduled-at"%';
ALTER TABLE {schema}.schedules ADD COLUMN skipped_in_a_row bigint NOT NULL DEFAULT 0;
ALTER TABLE {schema}.schedules ADD COLUMN error text;

-- Limits: where that of a run came from, and the starts of deleted runs that still count against a rate.
ALTER TABLE {schema}.runs ADD COLUMN limit_source text, ADD COLUMN when_full text;
CREATE TABLE {schema}.deleted_starts (
  line text COLLATE "C" NOT NULL,
  at bigint NOT NULL,
  expires_at bigint NOT NULL
);
CREATE INDEX deleted_starts_line ON {schema}.deleted_starts (line, at);
CREATE INDEX deleted_starts_expiry ON {schema}.deleted_starts (expires_at);

-- The idempotency keys of starts that joined another run.
CREATE TABLE {schema}.joined_keys (
  workflow text NOT NULL,
  idempotency_key text NOT NULL,
  input_digest text NOT NULL,
  run bigint NOT NULL,
  PRIMARY KEY (workflow, idempotency_key)
);
CREATE INDEX joined_keys_run ON {schema}.joined_keys (run);

-- The only workflows that a user can use, as a JSON list; NULL means all.
ALTER TABLE {schema}.users ADD COLUMN workflows text;

-- These triggers also fire in a caller's own transaction, under its search path.
ALTER FUNCTION {schema}.count_ended() SET search_path = pg_catalog, pg_temp;
ALTER FUNCTION {schema}.keep_labels() SET search_path = pg_catalog, pg_temp;

-- Workers say what their code accepts, how many threads they have abandoned, and when they stopped if they keep runs
-- until their process has ended. All are NULL for earlier releases.
-- Keep this last: no worker can show that it lives while its table is locked.
ALTER TABLE {schema}.workers ADD COLUMN accepts text, ADD COLUMN abandoned_threads bigint, ADD COLUMN stopped_at bigint,
  ADD COLUMN limits text;
