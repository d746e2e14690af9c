-- Schema version 17: the run in which a run was started, and the requests that people have decided.

ALTER TABLE runs ADD COLUMN started_in TEXT;
CREATE INDEX runs_started_in ON runs (started_in) WHERE started_in IS NOT NULL;
CREATE INDEX requests_decided ON requests (key) WHERE kind <> 'message' AND closed_at IS NOT NULL;
