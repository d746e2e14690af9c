-- Schema version 16: the order of parts among events, and the parts that keep_stream keeps.

ALTER TABLE parts ADD COLUMN chapter INTEGER;
ALTER TABLE parts ADD COLUMN event INTEGER;

CREATE TABLE kept_parts (
  run INTEGER NOT NULL,
  number INTEGER NOT NULL,
  size INTEGER NOT NULL,
  data TEXT NOT NULL,
  PRIMARY KEY (run, number)
) STRICT;
