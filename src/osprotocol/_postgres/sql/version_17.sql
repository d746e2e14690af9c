-- Schema version 17: the changes of version 19 of SQLite. Workers of versions 2 to 16 may be running.

ALTER TABLE {schema}.runs ADD COLUMN saga text;
