-- Schema version 17: the run in which a run was started.

ALTER TABLE runs ADD COLUMN started_in TEXT;
CREATE INDEX runs_started_in ON runs (started_in) WHERE started_in IS NOT NULL;
