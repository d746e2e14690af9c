-- Schema version 10: the changes of version 13 of SQLite. Workers of versions 2 to 9 may be running.

ALTER TABLE {schema}.runs ADD COLUMN queue text COLLATE "C", ADD COLUMN expires_at bigint, ADD COLUMN keep_us bigint;

-- Those workers still claim through runs_ready and runs_ready_children. With nullif, the planner cannot take those
-- indexes for our claims, nor these for theirs.
CREATE INDEX runs_lane ON {schema}.runs ((workflow || coalesce(' ' || queue, '')), deaths, nullif(ready_at, 0))
  WHERE nullif(ready_at, 0) IS NOT NULL;
CREATE INDEX runs_lane_children ON {schema}.runs ((workflow || coalesce(' ' || queue, '')), deaths, nullif(ready_at, 0))
  WHERE nullif(ready_at, 0) IS NOT NULL AND parent IS NOT NULL;
CREATE INDEX runs_expiring ON {schema}.runs (expires_at) WHERE expires_at IS NOT NULL AND started_at IS NULL AND ended_at IS NULL;
CREATE INDEX runs_kept ON {schema}.runs ((ended_at + keep_us)) WHERE keep_us IS NOT NULL AND ended_at IS NOT NULL;

-- Keep this last: no worker can show that it lives while its table is locked.
ALTER TABLE {schema}.workers ADD COLUMN queues text;
