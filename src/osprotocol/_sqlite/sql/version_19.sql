-- Schema version 19: whether a run has a saga that is open or rolling back.

ALTER TABLE runs ADD COLUMN saga TEXT;
