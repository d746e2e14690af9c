-- Schema version 20: whether a graph's interrupt() has opened a request. It is NULL in those of earlier releases.

ALTER TABLE requests ADD COLUMN is_from_interrupt INTEGER;
