-- Schema version 28: whether a cleanup of its parent has started a child run. NULL means no.

ALTER TABLE runs ADD COLUMN is_cleanup INTEGER;
