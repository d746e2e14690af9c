-- Schema version 25: a worker's slots, threads and processes, as JSON. It is NULL in the rows of earlier releases.

ALTER TABLE workers ADD COLUMN capacity TEXT;
