-- Schema version 6: the changes of version 10 of SQLite. Workers of versions 2 to 5 may be running.

-- Runs whose workers died are claimed apart from the others, and are found without reading those.
DROP INDEX {schema}.runs_ready, {schema}.runs_ready_children;
CREATE INDEX runs_ready ON {schema}.runs (workflow, deaths, ready_at) WHERE ready_at IS NOT NULL;
CREATE INDEX runs_ready_children ON {schema}.runs (workflow, deaths, ready_at)
  WHERE ready_at IS NOT NULL AND parent IS NOT NULL;
