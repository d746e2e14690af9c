-- Schema version 12: the changes of version 15 of SQLite. Workers of versions 2 to 11 may be running.

ALTER TABLE {schema}.messages ADD COLUMN answer text;
CREATE INDEX journal_published ON {schema}.journal (run, name, number) WHERE type = 'state.published';
