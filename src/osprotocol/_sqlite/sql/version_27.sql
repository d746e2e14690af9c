-- Schema version 27: whether Python code started a run without `by`. It is NULL in the rows of earlier releases.

ALTER TABLE runs ADD COLUMN has_unnamed_starter INTEGER;
