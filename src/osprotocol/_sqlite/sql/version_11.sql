-- Schema version 11.

-- The span under which the spans of a run are recorded, as W3C Trace Context.
ALTER TABLE runs ADD COLUMN trace_context TEXT;
