-- Schema version 22: whether the program has set a graceful_timeout_ms that equals the default. NULL means no.

ALTER TABLE runs ADD COLUMN has_own_cleanup_timeout INTEGER;
ALTER TABLE schedules ADD COLUMN has_own_cleanup_timeout INTEGER;
