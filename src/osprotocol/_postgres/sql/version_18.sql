-- Schema version 18: the changes of version 20 of SQLite. Workers of versions 2 to 17 may be running.

ALTER TABLE {schema}.requests ADD COLUMN is_from_interrupt bigint;
