-- Schema version 8: the changes of version 12 of SQLite. Workers of versions 2 to 7 may be running.

-- The step whose abandoned thread keeps the run's slot under a limit.
ALTER TABLE {schema}.runs ADD COLUMN abandoned_step text;

-- The format that a worker must know to execute a run. Without a default, it is NULL in what older releases insert.
ALTER TABLE {schema}.runs ADD COLUMN format bigint NOT NULL DEFAULT 1, DROP CONSTRAINT runs_deaths_check;
ALTER TABLE {schema}.runs ALTER COLUMN format DROP DEFAULT;

-- Older releases know no formats. But their workers search only for runs with `deaths` >= 0, and claim a run in the
-- commit that makes it ready only if that is 0. So each format above the first lowers the column by 1024, and the count
-- is `deaths & 1023`. They can still store votes, messages, timers and crashes. Two things get past this and are rejected:
-- a retry or fork, which copies only the records that they know, and a claim after they have reset the count.
CREATE FUNCTION {schema}.guard_format() RETURNS trigger LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  source text;
BEGIN
  IF new.format IS NULL AND new.origin IS NOT NULL THEN
    SELECT id INTO source FROM {schema}.runs WHERE id = new.origin::json ->> 'runId' AND format > 1;
    IF FOUND THEN
      RAISE 'run % has records of a newer osprotocol; retry or fork it with that release', source;
    END IF;
  END IF;
  IF old.format > 1 AND old.owner IS NULL AND new.owner IS NOT NULL THEN
    IF old.format > (SELECT format FROM {schema}.workers WHERE key = new.owner) THEN
      RAISE 'run % has records of a newer osprotocol; answer it with that release', new.id;
    END IF;
  END IF;
  new.format := greatest(new.format, old.format, 1);
  new.deaths := (new.deaths & 1023) - 1024 * (new.format - 1);
  RETURN new;
END $$;

CREATE TRIGGER format_accepted BEFORE INSERT ON {schema}.runs
FOR EACH ROW WHEN (new.format IS DISTINCT FROM 1) EXECUTE FUNCTION {schema}.guard_format();
CREATE TRIGGER format_changed BEFORE UPDATE OF format, deaths ON {schema}.runs
FOR EACH ROW WHEN (greatest(old.format, new.format) > 1) EXECUTE FUNCTION {schema}.guard_format();

-- The next attempt of a parent copies the journal of its unsuccessful child, or of that child's last retry. An older
-- worker would be rejected there again and again, so the parent needs the format too, whichever release ends the child.
CREATE FUNCTION {schema}.pass_format_up() RETURNS trigger LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  UPDATE {schema}.runs SET format = new.format WHERE format < new.format AND key = ANY(ARRAY(
    SELECT parent FROM {schema}.runs WHERE id = new.seed
    UNION SELECT parent FROM {schema}.runs WHERE seed = new.seed AND origin IS NOT NULL
  ));
  RETURN NULL;
END $$;

CREATE TRIGGER format_ended AFTER UPDATE ON {schema}.runs
FOR EACH ROW WHEN (new.format > 1 AND new.status IN ('failed', 'cancelled')) EXECUTE FUNCTION {schema}.pass_format_up();

-- The newest format that a worker knows. Keep this last: no worker can show that it lives while its table is locked.
ALTER TABLE {schema}.workers ADD COLUMN format bigint NOT NULL DEFAULT 1;
