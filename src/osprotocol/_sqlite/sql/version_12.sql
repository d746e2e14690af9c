-- Schema version 12.

-- The format that a worker must know to execute a run, and the newest one that a worker knows.
ALTER TABLE runs ADD COLUMN format INTEGER NOT NULL DEFAULT 1;
ALTER TABLE workers ADD COLUMN format INTEGER NOT NULL DEFAULT 1;

-- The step whose abandoned thread keeps the run's slot under a limit.
ALTER TABLE runs ADD COLUMN abandoned_step TEXT;
