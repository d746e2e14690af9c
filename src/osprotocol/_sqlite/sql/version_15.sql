-- Schema version 15: the answers to calls, and published state.

ALTER TABLE messages ADD COLUMN answer TEXT;
CREATE INDEX journal_published ON journal (run, name, number) WHERE type = 'state.published';
