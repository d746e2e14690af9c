-- Schema version 21: SQLite has no counterpart. Workers of versions 2 to 20 may be running.

-- Under a publication, PostgreSQL rejects a DELETE from a table without a replica identity. This one has no key,
-- because two starts can be equal.
ALTER TABLE {schema}.deleted_starts REPLICA IDENTITY FULL;
