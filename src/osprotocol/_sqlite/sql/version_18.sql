-- Schema version 18: which options a start gave, and the time that a parent's timeout does not count.

ALTER TABLE runs ADD COLUMN has_declared_timeout INTEGER;
ALTER TABLE runs ADD COLUMN has_timed_ancestor INTEGER;
ALTER TABLE runs ADD COLUMN children_paused_at INTEGER;
ALTER TABLE runs ADD COLUMN active_periods TEXT;
ALTER TABLE runs ADD COLUMN start_functions TEXT;
ALTER TABLE workers ADD COLUMN ended_at INTEGER;
CREATE INDEX runs_timed_parents ON runs (key)
  WHERE children_moving > 0 AND ended_at IS NULL AND (has_timed_ancestor = 1 OR policy LIKE '%"timeout_ms"%');
