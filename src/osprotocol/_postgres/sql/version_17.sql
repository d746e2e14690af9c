-- Schema version 17: the changes of version 19 of SQLite. Workers of versions 2 to 16 may be running.

ALTER TABLE {schema}.runs ADD COLUMN saga text;

-- Older releases do not know the column. When they cancel or answer such a run, they give its cleanup a deadline, at which
-- any worker would end it without its undos. When they end it by force, they leave the column set, and log nothing.
CREATE FUNCTION {schema}.guard_saga() RETURNS trigger LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  new.due_at := nullif(new.due_at, new.cancel_deadline);
  new.cancel_deadline := NULL;
  IF new.ended_at IS NOT NULL THEN
    new.saga := NULL;
    INSERT INTO {schema}.logs (run, at, level, attempt, message) VALUES (
      new.key, new.ended_at, 'warning', new.attempt,
      'an older osprotocol ended the run inside a saga; a newer one lists the skipped undos with: osp show ' || new.id
    );
  END IF;
  RETURN new;
END $$;

CREATE TRIGGER saga_changed BEFORE UPDATE ON {schema}.runs FOR EACH ROW
WHEN (new.saga IS NOT NULL AND (new.cancel_deadline IS NOT NULL OR new.ended_at IS NOT NULL))
EXECUTE FUNCTION {schema}.guard_saga();
