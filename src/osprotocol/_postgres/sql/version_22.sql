-- Schema version 22: the changes of version 23 of SQLite. Workers of versions 2 to 21 may be running.

CREATE TABLE {schema}.step_limits (
  line text COLLATE "C" PRIMARY KEY,
  name text NOT NULL,
  runs bigint,
  starts bigint,
  per_ms bigint NOT NULL,
  turn bigint NOT NULL,
  queued_at bigint NOT NULL,
  paused_until bigint,
  due_at bigint
);
CREATE INDEX step_limits_due ON {schema}.step_limits (due_at) WHERE due_at IS NOT NULL;

CREATE TABLE {schema}.step_waits (
  run bigint NOT NULL,
  position text NOT NULL,
  step text NOT NULL,
  line text COLLATE "C" NOT NULL,
  tenant text COLLATE "C" NOT NULL,
  since bigint NOT NULL,
  turn bigint NOT NULL,
  queued_at bigint NOT NULL,
  reserved_until bigint,
  PRIMARY KEY (run, position)
);
CREATE INDEX step_waits_next ON {schema}.step_waits (line, turn, queued_at, run) WHERE reserved_until IS NULL;
CREATE INDEX step_waits_tenant ON {schema}.step_waits (tenant, line, turn) WHERE reserved_until IS NULL;
CREATE INDEX step_waits_reserved ON {schema}.step_waits (line, reserved_until) WHERE reserved_until IS NOT NULL;

CREATE TABLE {schema}.step_slots (
  run bigint NOT NULL,
  epoch bigint NOT NULL,
  number bigint NOT NULL,
  position text NOT NULL,
  step text NOT NULL,
  line text COLLATE "C" NOT NULL,
  worker bigint NOT NULL,
  awaited_run text,
  PRIMARY KEY (run, epoch, number)
);
CREATE INDEX step_slots_line ON {schema}.step_slots (line);
CREATE INDEX step_slots_worker ON {schema}.step_slots (worker);

-- As in version 9, with the new tables.
CREATE OR REPLACE FUNCTION {schema}.replan_if_grown(known text) RETURNS text LANGUAGE plpgsql SET lock_timeout = '1ms' AS $$
DECLARE
  sizes text;
BEGIN
  SELECT string_agg(floor(ln(pg_relation_size(one) + 1) / ln(2))::text, ' ') INTO sizes FROM unnest(ARRAY[
    '{schema}.runs', '{schema}.journal', '{schema}.requests', '{schema}.messages', '{schema}.taken', '{schema}.logs',
    '{schema}.labels', '{schema}.parts', '{schema}.deliveries', '{schema}.notifications', '{schema}.schedules',
    '{schema}.replies', '{schema}.audit', '{schema}.large_uses', '{schema}.joined_keys', '{schema}.deleted_starts',
    '{schema}.step_limits', '{schema}.step_waits', '{schema}.step_slots'
  ]::regclass[]) AS one;
  IF sizes <> known THEN
    DISCARD PLANS;
  END IF;
  RETURN sizes;
EXCEPTION WHEN lock_not_available THEN
  RETURN known;
END $$;
