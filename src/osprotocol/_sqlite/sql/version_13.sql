-- Schema version 13: the options queue, expires and keep of a run, and the queues of a worker.

ALTER TABLE runs ADD COLUMN queue TEXT;
ALTER TABLE runs ADD COLUMN expires_at INTEGER;
ALTER TABLE runs ADD COLUMN keep_us INTEGER;
ALTER TABLE workers ADD COLUMN queues TEXT;

DROP INDEX runs_ready;
DROP INDEX runs_ready_children;
CREATE INDEX runs_ready ON runs ((workflow || coalesce(' ' || queue, '')), deaths, ready_at) WHERE ready_at IS NOT NULL;
CREATE INDEX runs_ready_children ON runs ((workflow || coalesce(' ' || queue, '')), deaths, ready_at)
  WHERE ready_at IS NOT NULL AND parent IS NOT NULL;
CREATE INDEX runs_expiring ON runs (expires_at) WHERE expires_at IS NOT NULL AND started_at IS NULL AND ended_at IS NULL;
CREATE INDEX runs_kept ON runs ((ended_at + keep_us)) WHERE keep_us IS NOT NULL AND ended_at IS NOT NULL;
