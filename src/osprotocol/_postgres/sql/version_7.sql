-- Schema version 7: the changes of version 11 of SQLite. Workers of versions 2 to 6 may be running.

-- The span under which the spans of a run are recorded, as W3C Trace Context.
ALTER TABLE {schema}.runs ADD COLUMN trace_context text;

-- What people wrote in a record of the audit log, which has only its digest. It is deleted with its run.
CREATE TABLE {schema}.audit_texts (
  id bigint PRIMARY KEY,
  run text COLLATE "C" NOT NULL,
  text text NOT NULL
);
CREATE INDEX audit_texts_run ON {schema}.audit_texts (run);

-- The body of a reply is deleted with its run.
CREATE INDEX replies_run ON {schema}.replies (run) WHERE run IS NOT NULL;

-- 1 if a message was sent to a key, for any run that waits for it, and not to one run.
ALTER TABLE {schema}.messages ADD COLUMN is_shared bigint;
