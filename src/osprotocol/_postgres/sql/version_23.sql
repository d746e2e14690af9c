-- Schema version 23: the changes of version 24 of SQLite. Workers of versions 2 to 22 may be running.

CREATE TABLE {schema}.checkpoints (
  step_key text COLLATE "C" NOT NULL,
  call_key text COLLATE "C" NOT NULL,
  run bigint NOT NULL,
  epoch bigint NOT NULL,
  event bigint NOT NULL,
  position text NOT NULL,
  step text NOT NULL,
  arguments text NOT NULL,
  defaults text NOT NULL,
  saved_at bigint NOT NULL,
  value text NOT NULL,
  PRIMARY KEY (step_key, call_key)
);
CREATE INDEX checkpoints_run ON {schema}.checkpoints (run);

-- As in version 22, with the new table.
CREATE OR REPLACE FUNCTION {schema}.replan_if_grown(known text) RETURNS text LANGUAGE plpgsql SET lock_timeout = '1ms' AS $$
DECLARE
  sizes text;
BEGIN
  SELECT string_agg(floor(ln(pg_relation_size(one) + 1) / ln(2))::text, ' ') INTO sizes FROM unnest(ARRAY[
    '{schema}.runs', '{schema}.journal', '{schema}.requests', '{schema}.messages', '{schema}.taken', '{schema}.logs',
    '{schema}.labels', '{schema}.parts', '{schema}.deliveries', '{schema}.notifications', '{schema}.schedules',
    '{schema}.replies', '{schema}.audit', '{schema}.large_uses', '{schema}.joined_keys', '{schema}.deleted_starts',
    '{schema}.step_limits', '{schema}.step_waits', '{schema}.step_slots', '{schema}.checkpoints'
  ]::regclass[]) AS one;
  IF sizes <> known THEN
    DISCARD PLANS;
  END IF;
  RETURN sizes;
EXCEPTION WHEN lock_not_available THEN
  RETURN known;
END $$;
