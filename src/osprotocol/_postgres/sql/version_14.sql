-- Schema version 14: the changes of version 17 of SQLite. Workers of versions 2 to 13 may be running.

ALTER TABLE {schema}.runs ADD COLUMN started_in text COLLATE "C";
CREATE INDEX runs_started_in ON {schema}.runs (started_in) WHERE started_in IS NOT NULL;
CREATE INDEX requests_decided ON {schema}.requests (key) WHERE kind <> 'message' AND closed_at IS NOT NULL;
