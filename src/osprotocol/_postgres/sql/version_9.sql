-- Schema version 9: plans that hold under stale statistics, and cheaper commits. It reads no table and changes no index.
-- Workers of versions 2 to 8 may be running.

-- Never executed: it makes the planner avoid the wrong indexes. See `_INDEXED` in queries.py.
CREATE FUNCTION {schema}.costly(bigint) RETURNS boolean LANGUAGE plpgsql IMMUTABLE COST 1e9 AS 'BEGIN RETURN false; END';

-- A session keeps the plan for a small table until the next ANALYZE. This drops its plans, also those of triggers, if
-- the size of a table has passed a power of two since the call that returned `known`.
CREATE FUNCTION {schema}.replan_if_grown(known text) RETURNS text LANGUAGE plpgsql SET lock_timeout = '1ms' AS $$
DECLARE
  sizes text;
BEGIN
  SELECT string_agg(floor(ln(pg_relation_size(one) + 1) / ln(2))::text, ' ') INTO sizes FROM unnest(ARRAY[
    '{schema}.runs', '{schema}.journal', '{schema}.requests', '{schema}.messages', '{schema}.taken', '{schema}.logs',
    '{schema}.labels', '{schema}.parts', '{schema}.deliveries', '{schema}.notifications', '{schema}.schedules',
    '{schema}.replies', '{schema}.audit', '{schema}.large_uses', '{schema}.joined_keys', '{schema}.deleted_starts'
  ]::regclass[]) AS one;
  IF sizes <> known THEN
    DISCARD PLANS;
  END IF;
  RETURN sizes;
EXCEPTION WHEN lock_not_available THEN
  RETURN known;
END $$;

-- The checks of version 1 as one. Each statement parses a table's checks again, but a session parses a function once.
CREATE FUNCTION {schema}.is_valid_run(r {schema}.runs) RETURNS boolean LANGUAGE plpgsql IMMUTABLE AS $$
BEGIN
  RETURN pg_catalog.length(r.id) BETWEEN 1 AND 128 AND pg_catalog.length(r.workflow) BETWEEN 1 AND 128 AND r.event >= 1
  AND least(r.attempt, r.epoch, r.wake, r.paused_us, r.children_moving, r.children_waiting, r.open_requests) >= 0
  AND (r.executing | r.timed_out | r.judged) IN (0, 1) AND r.cancel IN ('none', 'asked', 'cancelling')
  AND (r.pause_settled_at IS NULL OR r.pause_at IS NOT NULL)
  AND CASE WHEN r.owner IS NULL THEN r.executing = 0 ELSE r.ready_at IS NULL END
  AND CASE WHEN r.ended_at IS NULL THEN r.status IN ('pending', 'in-progress', 'awaiting')
    ELSE r.status IN ('completed', 'failed', 'cancelled') AND coalesce(r.owner, r.ready_at, r.due_at) IS NULL AND r.open_requests = 0
  END;
END $$;

-- NOT VALID skips only the stored rows, which have passed the same checks.
ALTER TABLE {schema}.runs ADD CONSTRAINT runs_valid CHECK ({schema}.is_valid_run(runs)) NOT VALID,
  DROP CONSTRAINT runs_attempt_check, DROP CONSTRAINT runs_cancel_check, DROP CONSTRAINT runs_check,
  DROP CONSTRAINT runs_check1, DROP CONSTRAINT runs_check2, DROP CONSTRAINT runs_check3, DROP CONSTRAINT runs_check4,
  DROP CONSTRAINT runs_check5, DROP CONSTRAINT runs_children_moving_check, DROP CONSTRAINT runs_children_waiting_check,
  DROP CONSTRAINT runs_epoch_check, DROP CONSTRAINT runs_event_check, DROP CONSTRAINT runs_executing_check,
  DROP CONSTRAINT runs_id_check, DROP CONSTRAINT runs_judged_check, DROP CONSTRAINT runs_open_requests_check,
  DROP CONSTRAINT runs_paused_us_check, DROP CONSTRAINT runs_status_check, DROP CONSTRAINT runs_timed_out_check,
  DROP CONSTRAINT runs_wake_check, DROP CONSTRAINT runs_workflow_check;

GRANT EXECUTE ON FUNCTION {schema}.costly, {schema}.replan_if_grown, {schema}.is_valid_run TO PUBLIC;

-- Labels are deleted one by one, so that the whole primary key is used whatever the statistics say.
CREATE OR REPLACE FUNCTION {schema}.keep_labels() RETURNS trigger LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  entry record;
BEGIN
  IF TG_OP = 'INSERT' THEN
    INSERT INTO {schema}.labels SELECT key, value, new.key FROM json_each_text(new.labels::json) WHERE key <> '';
  ELSE
    FOR entry IN SELECT * FROM json_each_text(old.labels::json) LOOP
      DELETE FROM {schema}.labels WHERE name = entry.key AND value = entry.value AND run = old.key;
    END LOOP;
  END IF;
  RETURN NULL;
END $$;
