-- Schema version 19: the changes of version 21 of SQLite. Workers of versions 2 to 18 may be running.

ALTER TABLE {schema}.workers ADD COLUMN celery text;
