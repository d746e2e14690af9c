-- Schema version 15: the changes of version 18 of SQLite. Workers of versions 2 to 14 may be running.

ALTER TABLE {schema}.runs ADD COLUMN has_declared_timeout bigint;
ALTER TABLE {schema}.runs ADD COLUMN has_timed_ancestor bigint;
ALTER TABLE {schema}.runs ADD COLUMN children_paused_at bigint;
ALTER TABLE {schema}.runs ADD COLUMN active_periods text;
ALTER TABLE {schema}.runs ADD COLUMN start_functions text;
ALTER TABLE {schema}.workers ADD COLUMN ended_at bigint;
CREATE INDEX runs_timed_parents ON {schema}.runs (key)
  WHERE children_moving > 0 AND ended_at IS NULL AND (has_timed_ancestor = 1 OR policy LIKE '%"timeout_ms"%');
