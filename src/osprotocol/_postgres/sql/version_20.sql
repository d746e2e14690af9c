-- Schema version 20: the changes of version 22 of SQLite. Workers of versions 2 to 19 may be running.

ALTER TABLE {schema}.runs ADD COLUMN has_own_cleanup_timeout bigint;
ALTER TABLE {schema}.schedules ADD COLUMN has_own_cleanup_timeout bigint;
