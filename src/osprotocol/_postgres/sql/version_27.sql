-- Schema version 27: the changes of version 28 of SQLite. Workers of versions 24 to 26 may be running.

ALTER TABLE {schema}.runs ADD COLUMN is_cleanup bigint;
