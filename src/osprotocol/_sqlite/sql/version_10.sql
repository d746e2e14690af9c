-- Schema version 10.

-- Runs whose workers died are claimed apart from the others, and are found without reading those.
DROP INDEX runs_ready;
CREATE INDEX runs_ready ON runs (workflow, deaths, ready_at) WHERE ready_at IS NOT NULL;
DROP INDEX runs_ready_children;
CREATE INDEX runs_ready_children ON runs (workflow, deaths, ready_at) WHERE ready_at IS NOT NULL AND parent IS NOT NULL;
