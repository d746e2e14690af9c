-- Schema version 11.

-- The span under which the spans of a run are recorded, as W3C Trace Context.
ALTER TABLE runs ADD COLUMN trace_context TEXT;

-- What people wrote in a record of the audit log, which has only its digest. It is deleted with its run.
CREATE TABLE audit_texts (
  id INTEGER PRIMARY KEY,
  run TEXT NOT NULL,
  text TEXT NOT NULL
) STRICT;

CREATE INDEX audit_texts_run ON audit_texts (run);

-- The body of a reply is deleted with its run.
CREATE INDEX replies_run ON replies (run) WHERE run IS NOT NULL;

-- 1 if a message was sent to a key, for any run that waits for it, and not to one run.
ALTER TABLE messages ADD COLUMN is_shared INTEGER;
