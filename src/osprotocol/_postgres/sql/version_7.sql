-- Schema version 7: the changes of version 11 of SQLite. Workers of versions 2 to 6 may be running.

-- The span under which the spans of a run are recorded, as W3C Trace Context.
ALTER TABLE {schema}.runs ADD COLUMN trace_context text;
