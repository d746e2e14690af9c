-- Schema version 24: the changes of version 25 of SQLite. Workers of versions 2 to 23 may be running.

ALTER TABLE {schema}.workers ADD COLUMN capacity text;
