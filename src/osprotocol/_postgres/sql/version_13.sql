-- Schema version 13: the changes of version 16 of SQLite. Workers of versions 2 to 12 may be running.

-- Those workers delete runs without knowing this table, hence the foreign key.
CREATE TABLE {schema}.kept_parts (
  run bigint NOT NULL REFERENCES {schema}.runs (key) ON DELETE CASCADE,
  number bigint NOT NULL,
  size bigint NOT NULL,
  data text NOT NULL,
  PRIMARY KEY (run, number)
);

ALTER TABLE {schema}.parts ADD COLUMN chapter bigint, ADD COLUMN event bigint;
