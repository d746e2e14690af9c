-- Schema version 24: the checkpoints of steps. runs.sql describes the table.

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
