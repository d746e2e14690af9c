-- Schema version 21: what Celery's worker says of itself, as JSON. It is NULL without --celery, and in earlier releases.

ALTER TABLE workers ADD COLUMN celery TEXT;
