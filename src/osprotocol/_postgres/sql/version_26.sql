-- Schema version 26: the changes of version 27 of SQLite. Workers of versions 24 and 25 may be running.

ALTER TABLE {schema}.runs ADD COLUMN has_unnamed_starter bigint;
