-- Schema version 23: the limits of steps. runs.sql describes the tables.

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
