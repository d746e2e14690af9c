SET statement_timeout = 0;
SET lock_timeout = 0;
SET idle_in_transaction_session_timeout = 0;
SET client_encoding = 'UTF8';
SET standard_conforming_strings = on;
SELECT pg_catalog.set_config('search_path', '', false);
SET check_function_bodies = false;
SET xmloption = content;
SET client_min_messages = warning;
SET row_security = off;
CREATE SCHEMA recorded_release;
CREATE FUNCTION recorded_release.costly(bigint) RETURNS boolean
    LANGUAGE plpgsql IMMUTABLE COST 1e+09
    AS $$BEGIN RETURN false; END$$;
CREATE FUNCTION recorded_release.count_ended() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
DECLARE
  bounds CONSTANT bigint[] := ARRAY[
    10000, 50000, 100000, 250000, 500000, 1000000, 2500000, 5000000, 10000000, 30000000,
    60000000, 300000000, 1800000000, 7200000000, 86400000000
  ];
BEGIN
  IF TG_OP <> 'DELETE' THEN
    IF EXISTS (SELECT FROM runs_after WHERE ended_at IS NOT NULL) THEN
      INSERT INTO "recorded_release".ended_runs AS known (workflow, status, continued, bucket, part, runs, timed, timed_ms)
      SELECT workflow, status, (coalesce(successor, '') <> '')::int,
             CASE WHEN TG_OP = 'UPDATE' THEN coalesce(width_bucket(ended_at - started_at - 1, bounds) + 1, 0) ELSE 0 END,
             pg_backend_pid() % 64, count(*), count(*), sum(greatest(0, ended_at - started_at + 500) / 1000)
      FROM runs_after WHERE ended_at IS NOT NULL GROUP BY 1, 2, 3, 4 ORDER BY 1, 2, 3, 4
      ON CONFLICT (workflow, status, continued, bucket, part) DO UPDATE
      SET runs = known.runs + excluded.runs, timed = known.timed + excluded.timed, timed_ms = known.timed_ms + excluded.timed_ms;
    END IF;
  END IF;
  IF TG_OP <> 'INSERT' THEN
    IF EXISTS (SELECT FROM runs_before WHERE ended_at IS NOT NULL) THEN
      INSERT INTO "recorded_release".ended_runs AS known (workflow, status, continued, bucket, part, runs, timed, timed_ms)
      SELECT workflow, status, (coalesce(successor, '') <> '')::int,
             CASE WHEN TG_OP = 'UPDATE' THEN coalesce(width_bucket(ended_at - started_at - 1, bounds) + 1, 0) ELSE 0 END,
             pg_backend_pid() % 64, -count(*), -count(*), -sum(greatest(0, ended_at - started_at + 500) / 1000)
      FROM runs_before WHERE ended_at IS NOT NULL GROUP BY 1, 2, 3, 4 ORDER BY 1, 2, 3, 4
      ON CONFLICT (workflow, status, continued, bucket, part) DO UPDATE
      SET runs = known.runs + excluded.runs, timed = known.timed + excluded.timed, timed_ms = known.timed_ms + excluded.timed_ms;
    END IF;
  END IF;
  RETURN NULL;
END $$;
CREATE FUNCTION recorded_release.guard_format() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
DECLARE
  source text;
BEGIN
  IF new.format IS NULL AND new.origin IS NOT NULL THEN
    SELECT id INTO source FROM "recorded_release".runs WHERE id = new.origin::json ->> 'runId' AND format > 1;
    IF FOUND THEN
      RAISE 'run % has records of a newer osprotocol; retry or fork it with that release', source;
    END IF;
  END IF;
  IF old.format > 1 AND old.owner IS NULL AND new.owner IS NOT NULL THEN
    IF old.format > (SELECT format FROM "recorded_release".workers WHERE key = new.owner) THEN
      RAISE 'run % has records of a newer osprotocol; answer it with that release', new.id;
    END IF;
  END IF;
  new.format := greatest(new.format, old.format, 1);
  new.deaths := (new.deaths & 1023) - 1024 * (new.format - 1);
  RETURN new;
END $$;
CREATE FUNCTION recorded_release.inbox_names(approvers text, rules text, responses text) RETURNS SETOF text
    LANGUAGE sql IMMUTABLE
    AS $$
  SELECT 'ALL'
  UNION SELECT 'ANYBODY' WHERE NOT (approvers LIKE '["%"]' AND rules LIKE '{%}' AND responses LIKE '[%]')
  UNION SELECT CASE
    WHEN length(found[1]) > 500 THEN 'ANYBODY'
    WHEN found[1] COLLATE "C" ~ '[^ -~]|\\' THEN '"' || found[1] || '"'
    ELSE lower(replace(found[1], ' ', '') COLLATE "C")
  END FROM (
    SELECT regexp_matches(approvers, '"((?:[^"\\]|\\.)*)"', 'g')
    UNION ALL SELECT regexp_matches(
      substring(rules FROM '"handed":(.*)'), '\["(?:[^"\\]|\\.)*","((?:[^"\\]|\\.)*)",(?:null|"(?:[^"\\]|\\.)*")\]', 'g'
    )
  ) AS names (found)
$$;
CREATE FUNCTION recorded_release.instant(at bigint) RETURNS timestamp with time zone
    LANGUAGE sql IMMUTABLE STRICT PARALLEL SAFE
    RETURN (to_timestamp((0)::double precision) + ((at)::double precision * '00:00:00.000001'::interval));
SET default_tablespace = '';
SET default_table_access_method = heap;
CREATE TABLE recorded_release.runs (
    key bigint NOT NULL,
    id text NOT NULL COLLATE pg_catalog."C",
    workflow text NOT NULL COLLATE pg_catalog."C",
    version text,
    status text NOT NULL,
    attempt bigint NOT NULL,
    epoch bigint NOT NULL,
    owner bigint,
    event bigint NOT NULL,
    executing bigint NOT NULL,
    wake bigint NOT NULL,
    ready_at bigint,
    due_at bigint,
    wake_at bigint,
    retry_at bigint,
    active_us bigint NOT NULL,
    active_since bigint,
    attempt_at bigint,
    timed_out bigint NOT NULL,
    pause_at bigint,
    pause_settled_at bigint,
    pause_by text,
    pause_reason text,
    paused_us bigint NOT NULL,
    cancel text NOT NULL,
    cancel_at bigint,
    cancel_deadline bigint,
    cancel_by text,
    cancel_reason text,
    judged bigint NOT NULL,
    deaths bigint NOT NULL,
    parent bigint,
    parent_id text,
    "position" text,
    depth bigint NOT NULL,
    children_moving bigint NOT NULL,
    children_waiting bigint NOT NULL,
    open_requests bigint NOT NULL,
    policy text NOT NULL,
    labels text NOT NULL,
    idempotency_key text,
    input_digest text NOT NULL,
    origin text,
    seed text NOT NULL,
    progress_current bigint NOT NULL,
    progress_total bigint NOT NULL,
    progress_message text,
    error text,
    created_at bigint NOT NULL,
    started_at bigint,
    updated_at bigint NOT NULL,
    ended_at bigint,
    successor text,
    line text COLLATE pg_catalog."C",
    placed_at bigint,
    head_start bigint NOT NULL,
    chapter bigint DEFAULT 1 NOT NULL,
    limit_source text,
    when_full text,
    trace_context text,
    abandoned_step text,
    format bigint NOT NULL,
    queue text COLLATE pg_catalog."C",
    expires_at bigint,
    keep_us bigint,
    retrying text,
    started_in text COLLATE pg_catalog."C"
)
WITH (fillfactor='85', autovacuum_vacuum_scale_factor='0.05');
CREATE FUNCTION recorded_release.is_valid_run(r recorded_release.runs) RETURNS boolean
    LANGUAGE plpgsql IMMUTABLE
    AS $$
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
CREATE FUNCTION recorded_release.keep_audit() RETURNS trigger
    LANGUAGE plpgsql
    AS $$
BEGIN RAISE EXCEPTION 'the audit log is append-only'; END $$;
CREATE FUNCTION recorded_release.keep_inboxes() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    SET standard_conforming_strings TO 'on'
    SET enable_seqscan TO 'off'
    AS $$
DECLARE
  workflows text[] := ARRAY['', coalesce((SELECT workflow FROM "recorded_release".runs WHERE key = coalesce(new.run, old.run)), '')];
  entry record;
BEGIN
  IF old.status = 'open' THEN
    -- One by one, so that the whole primary key is used whatever the statistics say.
    FOR entry IN SELECT n, w FROM "recorded_release".inbox_names(old.approvers, old.rules, old.responses) n, unnest(workflows) w LOOP
      DELETE FROM "recorded_release".inboxes WHERE name = entry.n AND workflow = entry.w AND kind = old.kind AND request = old.key;
    END LOOP;
  END IF;
  IF new.status = 'open' THEN
    INSERT INTO "recorded_release".inboxes SELECT n, w, new.kind, new.key
    FROM "recorded_release".inbox_names(new.approvers, new.rules, new.responses) n, unnest(workflows) w ON CONFLICT DO NOTHING;
  END IF;
  RETURN NULL;
END $$;
CREATE FUNCTION recorded_release.keep_labels() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
DECLARE
  entry record;
BEGIN
  IF TG_OP = 'INSERT' THEN
    INSERT INTO "recorded_release".labels SELECT key, value, new.key FROM json_each_text(new.labels::json) WHERE key <> '';
  ELSE
    FOR entry IN SELECT * FROM json_each_text(old.labels::json) LOOP
      DELETE FROM "recorded_release".labels WHERE name = entry.key AND value = entry.value AND run = old.key;
    END LOOP;
  END IF;
  RETURN NULL;
END $$;
CREATE FUNCTION recorded_release.pass_format_up() RETURNS trigger
    LANGUAGE plpgsql
    SET search_path TO 'pg_catalog', 'pg_temp'
    AS $$
BEGIN
  UPDATE "recorded_release".runs SET format = new.format WHERE format < new.format AND key = ANY(ARRAY(
    SELECT parent FROM "recorded_release".runs WHERE id = new.seed
    UNION SELECT parent FROM "recorded_release".runs WHERE seed = new.seed AND origin IS NOT NULL
  ));
  RETURN NULL;
END $$;
CREATE FUNCTION recorded_release.replan_if_grown(known text) RETURNS text
    LANGUAGE plpgsql
    SET lock_timeout TO '1ms'
    AS $$
DECLARE
  sizes text;
BEGIN
  SELECT string_agg(floor(ln(pg_relation_size(one) + 1) / ln(2))::text, ' ') INTO sizes FROM unnest(ARRAY[
    '"recorded_release".runs', '"recorded_release".journal', '"recorded_release".requests', '"recorded_release".messages', '"recorded_release".taken', '"recorded_release".logs',
    '"recorded_release".labels', '"recorded_release".parts', '"recorded_release".deliveries', '"recorded_release".notifications', '"recorded_release".schedules',
    '"recorded_release".replies', '"recorded_release".audit', '"recorded_release".large_uses', '"recorded_release".joined_keys', '"recorded_release".deleted_starts'
  ]::regclass[]) AS one;
  IF sizes <> known THEN
    DISCARD PLANS;
  END IF;
  RETURN sizes;
EXCEPTION WHEN lock_not_available THEN
  RETURN known;
END $$;
CREATE TABLE recorded_release.addresses (
    address text NOT NULL COLLATE pg_catalog."C",
    next_at bigint NOT NULL,
    gap bigint NOT NULL,
    failures bigint NOT NULL,
    failing_since bigint,
    problem text,
    CONSTRAINT addresses_failures_check CHECK ((failures >= 0)),
    CONSTRAINT addresses_gap_check CHECK ((gap >= 0))
);
CREATE TABLE recorded_release.audit (
    id bigint NOT NULL,
    at bigint NOT NULL,
    by text NOT NULL,
    via text NOT NULL,
    action text NOT NULL,
    run text,
    request text,
    detail text NOT NULL,
    hash text NOT NULL
);
CREATE TABLE recorded_release.audit_texts (
    id bigint NOT NULL,
    run text NOT NULL COLLATE pg_catalog."C",
    text text NOT NULL
);
CREATE TABLE recorded_release.deleted_starts (
    line text NOT NULL COLLATE pg_catalog."C",
    at bigint NOT NULL,
    expires_at bigint NOT NULL
);
CREATE TABLE recorded_release.deleted_ticks (
    schedule text NOT NULL COLLATE pg_catalog."C",
    first_at bigint NOT NULL,
    last_at bigint NOT NULL,
    step bigint NOT NULL,
    CONSTRAINT deleted_ticks_step_check CHECK ((step > 0))
);
CREATE TABLE recorded_release.deliveries (
    webhook text NOT NULL COLLATE pg_catalog."C",
    event bigint NOT NULL,
    run bigint NOT NULL,
    id text NOT NULL,
    at bigint NOT NULL,
    body text NOT NULL,
    tries bigint NOT NULL,
    failing_since bigint,
    next_at bigint,
    problem text,
    CONSTRAINT deliveries_tries_check CHECK ((tries >= 0))
);
CREATE TABLE recorded_release.devices (
    id text NOT NULL COLLATE pg_catalog."C",
    owner text NOT NULL COLLATE pg_catalog."C",
    name text NOT NULL,
    endpoint text NOT NULL,
    public_key text NOT NULL,
    auth text NOT NULL,
    created_at bigint NOT NULL
);
CREATE TABLE recorded_release.ended_runs (
    workflow text NOT NULL COLLATE pg_catalog."C",
    status text NOT NULL,
    continued bigint NOT NULL,
    part bigint NOT NULL,
    runs bigint NOT NULL,
    bucket bigint DEFAULT 0 NOT NULL,
    timed bigint DEFAULT 0 NOT NULL,
    timed_ms bigint DEFAULT 0 NOT NULL,
    CONSTRAINT ended_runs_continued_check CHECK (((continued >= 0) AND (continued <= 1)))
);
CREATE TABLE recorded_release.hooks (
    run bigint NOT NULL,
    number bigint NOT NULL
);
CREATE TABLE recorded_release.inboxes (
    name text NOT NULL COLLATE pg_catalog."C",
    workflow text NOT NULL COLLATE pg_catalog."C",
    kind text NOT NULL COLLATE pg_catalog."C",
    request bigint NOT NULL
);
CREATE TABLE recorded_release.joined_keys (
    workflow text NOT NULL,
    idempotency_key text NOT NULL,
    input_digest text NOT NULL,
    run bigint NOT NULL
);
CREATE TABLE recorded_release.journal (
    id bigint NOT NULL,
    run bigint NOT NULL,
    number bigint NOT NULL,
    at bigint NOT NULL,
    type text NOT NULL,
    status text,
    "position" text,
    name text,
    digest text,
    started_at bigint,
    value text,
    checksum bigint NOT NULL,
    title text
);
CREATE SEQUENCE recorded_release.journal_ids
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1;
CREATE TABLE recorded_release.kept_parts (
    run bigint NOT NULL,
    number bigint NOT NULL,
    size bigint NOT NULL,
    data text NOT NULL
);
CREATE TABLE recorded_release.labels (
    name text NOT NULL COLLATE pg_catalog."C",
    value text NOT NULL COLLATE pg_catalog."C",
    run bigint NOT NULL
);
CREATE TABLE recorded_release.large_uses (
    holder bigint NOT NULL,
    digest text NOT NULL COLLATE pg_catalog."C"
);
CREATE TABLE recorded_release.large_values (
    digest text NOT NULL COLLATE pg_catalog."C",
    part bigint NOT NULL,
    data bytea NOT NULL,
    CONSTRAINT large_values_part_check CHECK ((part >= 0))
);
CREATE TABLE recorded_release.links (
    hash text NOT NULL,
    person bigint NOT NULL,
    expires_at bigint NOT NULL,
    used_at bigint,
    request text DEFAULT ''::text NOT NULL
);
CREATE TABLE recorded_release.logs (
    id bigint NOT NULL,
    run bigint NOT NULL,
    at bigint NOT NULL,
    level text NOT NULL,
    message text NOT NULL,
    attempt bigint NOT NULL,
    step text,
    fields text,
    "position" text
);
ALTER TABLE recorded_release.logs ALTER COLUMN id ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME recorded_release.logs_id_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE recorded_release.messages (
    key bigint NOT NULL,
    sent_as text COLLATE pg_catalog."C",
    topic text NOT NULL COLLATE pg_catalog."C",
    value text NOT NULL,
    by text NOT NULL,
    at bigint NOT NULL,
    event bigint NOT NULL,
    is_shared bigint,
    answer text
);
ALTER TABLE recorded_release.messages ALTER COLUMN key ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME recorded_release.messages_key_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE recorded_release.migrations (
    version bigint NOT NULL,
    oldest bigint NOT NULL,
    at timestamp with time zone DEFAULT now() NOT NULL
);
CREATE TABLE recorded_release.notifications (
    run bigint NOT NULL,
    request bigint NOT NULL,
    address text NOT NULL COLLATE pg_catalog."C",
    revision bigint NOT NULL,
    due_at bigint,
    told_at bigint,
    CONSTRAINT notifications_revision_check CHECK ((revision >= 0))
);
CREATE UNLOGGED TABLE recorded_release.parts (
    run bigint NOT NULL,
    number bigint NOT NULL,
    "position" text NOT NULL,
    name text NOT NULL,
    attempt bigint NOT NULL,
    sent_before bigint NOT NULL,
    data text,
    chapter bigint,
    event bigint
);
CREATE TABLE recorded_release.reach (
    owner text NOT NULL COLLATE pg_catalog."C",
    addresses text NOT NULL
);
CREATE TABLE recorded_release.receivers (
    name text NOT NULL COLLATE pg_catalog."C",
    scheme text NOT NULL,
    secret text NOT NULL,
    key_path text,
    workflow text,
    created_at bigint NOT NULL,
    CONSTRAINT receivers_name_check CHECK (((length(name) >= 1) AND (length(name) <= 128)))
);
CREATE TABLE recorded_release.replies (
    key text NOT NULL,
    digest text NOT NULL,
    run text,
    at bigint NOT NULL,
    status bigint,
    body text
);
CREATE TABLE recorded_release.requests (
    key bigint NOT NULL,
    id text NOT NULL COLLATE pg_catalog."C",
    run bigint NOT NULL,
    kind text NOT NULL,
    "position" text,
    status text NOT NULL,
    prompt text NOT NULL,
    payload text,
    digest text NOT NULL,
    revision bigint NOT NULL,
    schema text,
    approvers text NOT NULL,
    required bigint NOT NULL,
    threshold bigint NOT NULL,
    auto_approve bigint NOT NULL,
    on_reject text NOT NULL,
    opened_at bigint NOT NULL,
    expires_at bigint,
    closed_at bigint,
    responses text NOT NULL,
    answer text,
    message text,
    topic text COLLATE pg_catalog."C",
    channels text DEFAULT '[]'::text NOT NULL,
    rules text DEFAULT '{}'::text NOT NULL,
    at_sign text DEFAULT 'group'::text NOT NULL,
    CONSTRAINT requests_at_sign_check CHECK ((at_sign = ANY (ARRAY['group'::text, 'person'::text, 'either'::text]))),
    CONSTRAINT requests_auto_approve_check CHECK (((auto_approve >= 0) AND (auto_approve <= 1))),
    CONSTRAINT requests_check CHECK (((status = 'open'::text) = (closed_at IS NULL))),
    CONSTRAINT requests_check1 CHECK (((kind = 'message'::text) = (topic IS NOT NULL))),
    CONSTRAINT requests_kind_check CHECK (((kind = 'approval'::text) OR (kind = 'input'::text) OR (kind = 'attention'::text) OR (kind = 'message'::text))),
    CONSTRAINT requests_on_reject_check CHECK (((on_reject = 'return'::text) OR (on_reject = 'cancel'::text) OR (on_reject = 'continue'::text))),
    CONSTRAINT requests_required_check CHECK ((required >= 1)),
    CONSTRAINT requests_revision_check CHECK ((revision >= 1)),
    CONSTRAINT requests_status_check CHECK (((status = 'open'::text) OR (status = 'approved'::text) OR (status = 'rejected'::text) OR (status = 'expired'::text) OR (status = 'answered'::text) OR (status = 'cancelled'::text))),
    CONSTRAINT requests_threshold_check CHECK ((threshold >= 1))
);
CREATE VIEW recorded_release.requests_view AS
 SELECT q.id,
    r.id AS run_id,
    r.workflow,
    q.kind,
    q.status,
    q.prompt,
    (q.payload)::json AS payload,
    (q.approvers)::jsonb AS approvers,
    q.required AS required_approvals,
    (q.responses)::json AS responses,
    (q.answer)::json AS answer,
    recorded_release.instant(q.opened_at) AS opened_at,
    recorded_release.instant(q.expires_at) AS expires_at,
    recorded_release.instant(q.closed_at) AS closed_at
   FROM (recorded_release.requests q
     JOIN recorded_release.runs r ON ((r.key = q.run)));
CREATE TABLE recorded_release.workers (
    key bigint NOT NULL,
    id text NOT NULL COLLATE pg_catalog."C",
    name text NOT NULL,
    status text NOT NULL,
    started_at bigint NOT NULL,
    seen_at bigint NOT NULL,
    workflows text NOT NULL,
    beats bigint DEFAULT 1 NOT NULL,
    accepts text,
    abandoned_threads bigint,
    stopped_at bigint,
    limits text,
    format bigint DEFAULT 1 NOT NULL,
    queues text,
    CONSTRAINT workers_status_check CHECK (((status = 'alive'::text) OR (status = 'dead'::text) OR (status = 'evicted'::text) OR (status = 'stopped'::text)))
)
WITH (fillfactor='50');
CREATE VIEW recorded_release.runs_view AS
 SELECT r.id,
    r.workflow,
    r.version,
    r.status,
    r.attempt,
    (((r.labels)::jsonb - ''::text) - '='::text) AS labels,
    r.idempotency_key,
    r.parent_id,
    r.progress_current,
    r.progress_total,
    r.progress_message,
    ( SELECT (journal.value)::json AS value
           FROM recorded_release.journal
          WHERE ((journal.run = r.key) AND (journal.number = 1))) AS input,
        CASE
            WHEN (r.status = 'completed'::text) THEN ( SELECT (journal.value)::json AS value
               FROM recorded_release.journal
              WHERE ((journal.run = r.key) AND (journal.type = 'run.completed'::text))
              ORDER BY journal.number DESC
             LIMIT 1)
            ELSE NULL::json
        END AS result,
    (r.error)::json AS error,
    r.cancel_by,
    r.cancel_reason,
    r.successor AS continued_by,
    w.name AS worker,
    recorded_release.instant(r.created_at) AS created_at,
    recorded_release.instant(r.started_at) AS started_at,
    recorded_release.instant(r.updated_at) AS updated_at,
    recorded_release.instant(r.ended_at) AS ended_at,
    ((r.labels)::json ->> ''::text) AS title,
    r.queue
   FROM (recorded_release.runs r
     LEFT JOIN recorded_release.workers w ON ((w.key = r.owner)));
CREATE TABLE recorded_release.schedules (
    name text NOT NULL COLLATE pg_catalog."C",
    workflow text NOT NULL,
    rule text NOT NULL,
    zone text NOT NULL,
    input text NOT NULL,
    options text NOT NULL,
    overlap text NOT NULL,
    since bigint NOT NULL,
    settled_at bigint NOT NULL,
    next_at bigint,
    run text,
    skipped bigint NOT NULL,
    skipped_for text,
    missed bigint NOT NULL,
    paused_at bigint,
    paused_by text,
    created_at bigint NOT NULL,
    set_by text,
    skipped_in_a_row bigint DEFAULT 0 NOT NULL,
    error text,
    CONSTRAINT schedules_check CHECK (((next_at IS NULL) OR (paused_at IS NULL))),
    CONSTRAINT schedules_name_check CHECK (((length(name) >= 1) AND (length(name) <= 128))),
    CONSTRAINT schedules_overlap_check CHECK (((overlap = 'skip'::text) OR (overlap = 'allow'::text) OR (overlap = 'cancel'::text)))
);
CREATE TABLE recorded_release.sessions (
    hash text NOT NULL,
    person bigint NOT NULL,
    created_at bigint NOT NULL,
    seen_at bigint NOT NULL,
    expires_at bigint NOT NULL
);
CREATE TABLE recorded_release.settings (
    name text NOT NULL,
    value text NOT NULL
);
CREATE VIEW recorded_release.steps_view AS
 SELECT r.id AS run_id,
    r.workflow,
    j."position" AS key,
    j.name,
        CASE j.type
            WHEN 'step.completed'::text THEN 'completed'::text
            ELSE 'failed'::text
        END AS status,
        CASE j.type
            WHEN 'step.completed'::text THEN (j.value)::json
            ELSE NULL::json
        END AS result,
        CASE j.type
            WHEN 'step.failed'::text THEN (j.value)::json
            ELSE NULL::json
        END AS error,
    recorded_release.instant(j.started_at) AS started_at,
    recorded_release.instant(j.at) AS ended_at,
    j.title
   FROM (recorded_release.journal j
     JOIN recorded_release.runs r ON ((r.key = j.run)))
  WHERE (j.type = ANY (ARRAY['step.completed'::text, 'step.failed'::text]));
CREATE TABLE recorded_release.taken (
    run bigint NOT NULL,
    message bigint NOT NULL,
    "position" text
);
CREATE TABLE recorded_release.tokens (
    id text NOT NULL,
    person bigint NOT NULL,
    label text NOT NULL,
    hash text NOT NULL,
    roles text NOT NULL,
    workflows text,
    created_at bigint NOT NULL,
    expires_at bigint,
    used_at bigint,
    revoked_at bigint
);
CREATE TABLE recorded_release.users (
    key bigint NOT NULL,
    name text NOT NULL,
    identity text NOT NULL COLLATE pg_catalog."C",
    roles text NOT NULL,
    password text,
    created_at bigint NOT NULL,
    disabled_at bigint,
    groups text DEFAULT '[]'::text NOT NULL,
    deputy text,
    away_until bigint,
    account text COLLATE pg_catalog."C",
    issuer text COLLATE pg_catalog."C",
    subject text COLLATE pg_catalog."C",
    workflows text,
    CONSTRAINT users_name_check CHECK (((length(name) >= 1) AND (length(name) <= 128)))
);
ALTER TABLE recorded_release.users ALTER COLUMN key ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME recorded_release.users_key_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
CREATE TABLE recorded_release.webhooks (
    name text NOT NULL COLLATE pg_catalog."C",
    url text NOT NULL,
    events text NOT NULL,
    private bigint NOT NULL,
    secret text NOT NULL,
    old_secret text,
    old_until bigint,
    place bigint NOT NULL,
    failures bigint NOT NULL,
    failing_since bigint,
    next_at bigint NOT NULL,
    off_at bigint,
    off_reason text,
    created_at bigint NOT NULL,
    CONSTRAINT webhooks_failures_check CHECK ((failures >= 0)),
    CONSTRAINT webhooks_name_check CHECK (((length(name) >= 1) AND (length(name) <= 128))),
    CONSTRAINT webhooks_place_check CHECK ((place >= 0)),
    CONSTRAINT webhooks_private_check CHECK (((private >= 0) AND (private <= 1)))
);
ALTER TABLE recorded_release.workers ALTER COLUMN key ADD GENERATED ALWAYS AS IDENTITY (
    SEQUENCE NAME recorded_release.workers_key_seq
    START WITH 1
    INCREMENT BY 1
    NO MINVALUE
    NO MAXVALUE
    CACHE 1
);
INSERT INTO recorded_release.audit VALUES
	(1, 1717200001758376, 'ann', 'local', 'workflow.pause', NULL, NULL, '{"workflow":"beat.shop.pulse"}', 'e3bc6ecf1702a475ad6566a1c9f51c16d04989f4eebd03deb0a88bd9d5bd7807'),
	(2, 1717200005645941, 'schedule:declared', 'local', 'schedule.set', NULL, NULL, '{"schedule":"beat.shop.pulse","workflow":"beat.shop.pulse","rule":"every 2"}', 'cdc329afc4f42cde39933f99900bf608f01e486ea391b3b7f835414fe988d943'),
	(3, 1717200007699098, 'ann', 'local', 'schedule.pause', NULL, NULL, '{"schedule":"beat.shop.pulse"}', 'f90f91a3b0b4cce8155823e73dbb0d903d1af073d714fbe35894f8d5b8eb6889'),
	(4, 1717200008400263, 'ann', 'local', 'run.cancel', 'hvf5ht22nn5k1fpsehfj', NULL, '{}', '3cb19333b44aeb2d292b18134841e6cb4f68ba0d0b2f4aabb3c6aa1ec337eb95'),
	(5, 1717200008630730, 'root', 'local', 'run.pause', 'skpq3w65cq8gfqqtpmnn', NULL, '{"textDigest":"4f9b3cac6b0c69a8f68b0d8070a69b6a517df3d5b76bd0aebbe03ebf54ce3f15"}', 'f477d872de59e3b35328508a0e401419b088e711f6ab5f3c1eac19aab8462533'),
	(6, 1717200008655432, 'root', 'local', 'run.cancel', 'skpq3w65cq8gfqqtpmnn', NULL, '{"textDigest":"d9d01e98e64c5652e3490ef770b5bcc9cdec26730d946b07247d8760d78c51dc"}', '05421f0e45494639c7da078ffa6fb36a77b42cba3a143f70ccf0c85f45d48131');
INSERT INTO recorded_release.audit_texts VALUES
	(5, 'skpq3w65cq8gfqqtpmnn', '{"reason":"revoked","salt":"0xxyw9a9b2040wfasbvdsj22e39t4a1mv070z08af5dyfev3jq6g"}'),
	(6, 'skpq3w65cq8gfqqtpmnn', '{"reason":"revoked","salt":"09m73y560sw7vtxd8x6d7hag7wyc9c543ap4smb9h1sbe7260mqb"}');
INSERT INTO recorded_release.ended_runs VALUES
	('shop.add', 'failed', 0, 16, 1, 3, 1, 95),
	('shop.add', 'completed', 0, 16, 1, 4, 1, 140),
	('shop.add', 'cancelled', 0, 10, 1, 0, 1, 0);
INSERT INTO recorded_release.journal VALUES
	(1, 17612807829616976, 1, 1717200007646110, 'run.started', 'pending', NULL, 'beat.shop.pulse', NULL, NULL, '{"is_due":true}', 4179640850, NULL),
	(2, 17612808023113162, 1, 1717200007835071, 'run.started', 'pending', NULL, 'shop.add', NULL, NULL, '{"args":"(1, ''broken'', ''failed'')","kwargs":"{}","message":"{\"body\": \"W1sxLCAiYnJva2VuIiwgImZhaWxlZCJdLCB7fSwgeyJjYWxsYmFja3MiOiBudWxsLCAiZXJyYmFja3MiOiBudWxsLCAiY2hhaW4iOiBbeyJ0YXNrIjogInNob3AuYWRkIiwgImFyZ3MiOiBbImFmdGVyIGJyb2tlbiJdLCAia3dhcmdzIjoge30sICJvcHRpb25zIjogeyJ0YXNrX2lkIjogImFmdGVyLWJyb2tlbiIsICJyZXBseV90byI6ICI3N2MzZDJkMC01OWI2LTNhNGItYWE4OS0zZDgyN2ZjNDM2OTMifSwgInN1YnRhc2tfdHlwZSI6IG51bGwsICJpbW11dGFibGUiOiBmYWxzZX1dLCAiY2hvcmQiOiBudWxsfV0=\", \"content-encoding\": \"utf-8\", \"content-type\": \"application/json\", \"headers\": {\"lang\": \"py\", \"task\": \"shop.add\", \"id\": \"broken\", \"shadow\": null, \"eta\": null, \"expires\": null, \"group\": null, \"group_index\": null, \"retries\": 0, \"timelimit\": [null, null], \"root_id\": \"broken\", \"parent_id\": null, \"argsrepr\": \"(1, ''broken'', ''failed'')\", \"kwargsrepr\": \"{}\", \"origin\": \"gen29872@somewhere\", \"ignore_result\": false, \"replaced_task_nesting\": 0, \"stamped_headers\": null, \"stamps\": {}}, \"properties\": {\"correlation_id\": \"broken\", \"reply_to\": \"77c3d2d0-59b6-3a4b-aa89-3d827fc43693\", \"delivery_mode\": 2, \"delivery_info\": {\"exchange\": \"\", \"routing_key\": \"celery\"}, \"priority\": 0, \"body_encoding\": \"base64\", \"delivery_tag\": \"234374da-1361-4579-9f37-92b8ab2b6de2\", \"osp_key\": \"234374da-1361-4579-9f37-92b8ab2b6de2\"}}"}	 		  	 	   			       		  		   		  	  	 	   	 		 	 	  	  	  	 				      			   	      	 	  	     		 			 	 	   	 	  	  	 		  		  		 	 	  	 		      	 				  		 			  		 	 	  			   	 			   	 		   	  				 	   	 	 	 	   	    	 		  	 	 				      	    		 	  		  	     						  	 				     			 		 	 	  				  	  	 		 	   	                    ', 3748531174, NULL),
	(3, 17612808023113162, 2, 1717200007852833, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":2,"code":"da5f6bdb2bb1","format":3}', 3796176129, NULL),
	(4, 17612808023113162, 3, 1717200007870957, 'step.started', NULL, '1', 'shop.add', 'a31e1aee5bc231e41ad5bc4bef9771ae00000483dce9e7dfa89444a2aff1f4dbd8a74da~c95a3b12/3fdaf8b1@(args kwargs message after=', NULL, NULL, 1307166619, NULL),
	(5, 17612808023113162, 4, 1717200007940693, 'step.completed', NULL, '1', 'shop.add', 'a31e1aee5bc231e41ad5bc4bef9771ae00000483dce9e7dfa89444a2aff1f4dbd8a74da~c95a3b12/3fdaf8b1@(args kwargs message after=', 1717200007875318, '{"state":"FAILURE","text":"no answer","error":"ConnectionError","traceback":"Traceback (most recent call last):\n  File \"/tmp/release-ep4p_h_7/site-packages/celery/app/trace.py\", line 564, in trace_task\n    R = retval = fun(*args, **kwargs)\n                 ^^^^^^^^^^^^^^^^^^^^\n  File \"/tmp/release-ep4p_h_7/site-packages/celery/app/trace.py\", line 883, in __protected_call__\n    return self.run(*args, **kwargs)\n           ^^^^^^^^^^^^^^^^^^^^^^^^^\n  File \"/tmp/release-ep4p_h_7/programs/fifth_release/celery_app.py\", line 42, in _add\n    raise ConnectionError(\"no answer\")\nConnectionError: no answer\n","run":"68teq6ymcz6xgeg1z26s"}', 2276327554, NULL),
	(6, 17612808023113162, 5, 1717200007947735, 'run.failed', 'failed', NULL, NULL, NULL, NULL, '{"type":"ConnectionError","message":"no answer","traceback":"Traceback (most recent call last):\n  File \"/tmp/release-ep4p_h_7/site-packages/celery/app/trace.py\", line 564, in trace_task\n    R = retval = fun(*args, **kwargs)\n                 ^^^^^^^^^^^^^^^^^^^^\n  File \"/tmp/release-ep4p_h_7/site-packages/celery/app/trace.py\", line 883, in __protected_call__\n    return self.run(*args, **kwargs)\n           ^^^^^^^^^^^^^^^^^^^^^^^^^\n  File \"/tmp/release-ep4p_h_7/programs/fifth_release/celery_app.py\", line 42, in _add\n    raise ConnectionError(\"no answer\")\nConnectionError: no answer\n\n\nThe above exception was the direct cause of the following exception:\n\nTraceback (most recent call last):\n  File \"/tmp/release-ep4p_h_7/site-packages/celery/exceptions.py\", line 112, in reraise\n    raise value\nConnectionError: no answer"}', 4146076352, NULL),
	(7, 17612808158627274, 1, 1717200007967409, 'run.started', 'pending', NULL, 'shop.add', NULL, NULL, '{"args":"(1, ''retried'', ''retry'')","kwargs":"{}","message":"{\"body\": \"W1sxLCAicmV0cmllZCIsICJyZXRyeSJdLCB7fSwgeyJjYWxsYmFja3MiOiBudWxsLCAiZXJyYmFja3MiOiBudWxsLCAiY2hhaW4iOiBbeyJ0YXNrIjogInNob3AuYWRkIiwgImFyZ3MiOiBbImFmdGVyIHJldHJpZWQiXSwgImt3YXJncyI6IHt9LCAib3B0aW9ucyI6IHsidGFza19pZCI6ICJhZnRlci1yZXRyaWVkIiwgInJlcGx5X3RvIjogIjc3YzNkMmQwLTU5YjYtM2E0Yi1hYTg5LTNkODI3ZmM0MzY5MyJ9LCAic3VidGFza190eXBlIjogbnVsbCwgImltbXV0YWJsZSI6IGZhbHNlfV0sICJjaG9yZCI6IG51bGx9XQ==\", \"content-encoding\": \"utf-8\", \"content-type\": \"application/json\", \"headers\": {\"lang\": \"py\", \"task\": \"shop.add\", \"id\": \"retried\", \"shadow\": null, \"eta\": null, \"expires\": null, \"group\": null, \"group_index\": null, \"retries\": 0, \"timelimit\": [null, null], \"root_id\": \"retried\", \"parent_id\": null, \"argsrepr\": \"(1, ''retried'', ''retry'')\", \"kwargsrepr\": \"{}\", \"origin\": \"gen29872@somewhere\", \"ignore_result\": false, \"replaced_task_nesting\": 0, \"stamped_headers\": null, \"stamps\": {}}, \"properties\": {\"correlation_id\": \"retried\", \"reply_to\": \"77c3d2d0-59b6-3a4b-aa89-3d827fc43693\", \"delivery_mode\": 2, \"delivery_info\": {\"exchange\": \"\", \"routing_key\": \"celery\"}, \"priority\": 0, \"body_encoding\": \"base64\", \"delivery_tag\": \"c1874850-9d44-443d-8adb-9e9978e4f802\", \"osp_key\": \"c1874850-9d44-443d-8adb-9e9978e4f802\"}}"}	 		  	 	   			       		  		   		  	  	 	   	 		 	 	  	  	  	 				      			   	      	 	  	     		 			 	 	   	 	  	  	 		  		  		 	 	  	 		      	 				  		 			  		 	 	  			   	 			   	 		   	  				 	   	 	 	 	   	    	 		  	 	 				      	    		 	  		  	     						  	 				     			 		 	 	  				  	  	 		 	   	                    ', 2664423543, NULL),
	(8, 17612808158627274, 2, 1717200007975951, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":2,"code":"da5f6bdb2bb1","format":3}', 1647197945, NULL),
	(9, 17612808158627274, 3, 1717200007991444, 'step.started', NULL, '1', 'shop.add', '239427e139dae2f71ad5b63a629771ae00000483dce9e7dfa89444a2aff1f4dbd57e989~c95a3b12/3fdaf8b1@(args kwargs message after=', NULL, NULL, 95102275, NULL),
	(11, 17612808158627274, 4, 1717200008115584, 'step.completed', NULL, '1', 'shop.add', '239427e139dae2f71ad5b63a629771ae00000483dce9e7dfa89444a2aff1f4dbd57e989~c95a3b12/3fdaf8b1@(args kwargs message after=', 1717200007997241, '"Celery reports RETRY: Retry at 2024-06-02 00:00:00+00:00"', 1903383970, NULL),
	(12, 17612808158627274, 5, 1717200008115584, 'run.completed', 'completed', NULL, NULL, NULL, NULL, '"RETRY: Retry at 2024-06-02 00:00:00+00:00"', 147563157, NULL),
	(14, 17612808335185354, 2, 1717200008151693, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":2,"code":"da5f6bdb2bb1","format":3}', 2736620817, NULL),
	(16, 17612808392959434, 2, 1717200008203680, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":2,"code":"da5f6bdb2bb1","format":3}', 704728503, NULL),
	(17, 17612808392959434, 3, 1717200008214139, 'step.started', NULL, '1', 'shop.add', 'b54d3cad82a97de81ad5bf9f255771ae00000483dce9e7dfa89444a2aff1f4dbdd84b74~c95a3b12/3fdaf8b1@(args kwargs message after=', NULL, NULL, 1343777824, NULL),
	(19, 17612808450867658, 2, 1717200008260304, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":2,"code":"da5f6bdb2bb1","format":3}', 941902732, NULL),
	(20, 17612808450867658, 3, 1717200008273101, 'step.started', NULL, '1', 'shop.add', 'd1c3878940e977901ad5b62f4ec771ae00000483dce9e7dfa89444a2aff1f4dbdf32ca6~c95a3b12/3fdaf8b1@(args kwargs message after=', NULL, NULL, 429476288, NULL),
	(22, 17612808483571146, 2, 1717200008295699, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":2,"code":"da5f6bdb2bb1","format":3}', 2074885055, NULL),
	(10, 17612808273781202, 1, 1717200008079864, 'run.started', 'pending', NULL, 'shop.add', NULL, NULL, '{"args":"(1, ''retried'', ''retry'')","kwargs":"{}","message":"{\"body\": \"W1sxLCAicmV0cmllZCIsICJyZXRyeSJdLCB7fSwgeyJjYWxsYmFja3MiOiBudWxsLCAiZXJyYmFja3MiOiBudWxsLCAiY2hhaW4iOiBbeyJ0YXNrIjogInNob3AuYWRkIiwgImFyZ3MiOiBbImFmdGVyIHJldHJpZWQiXSwgImt3YXJncyI6IHt9LCAib3B0aW9ucyI6IHsidGFza19pZCI6ICJhZnRlci1yZXRyaWVkIiwgInJlcGx5X3RvIjogIjc3YzNkMmQwLTU5YjYtM2E0Yi1hYTg5LTNkODI3ZmM0MzY5MyJ9LCAic3VidGFza190eXBlIjogbnVsbCwgImltbXV0YWJsZSI6IGZhbHNlfV0sICJjaG9yZCI6IG51bGx9XQ==\", \"content-encoding\": \"utf-8\", \"content-type\": \"application/json\", \"headers\": {\"lang\": \"py\", \"task\": \"shop.add\", \"id\": \"retried\", \"shadow\": null, \"eta\": \"2024-06-02T00:00:00+00:00\", \"expires\": null, \"group\": null, \"group_index\": null, \"retries\": 1, \"timelimit\": [null, null], \"root_id\": \"retried\", \"parent_id\": \"retried\", \"argsrepr\": \"(1, ''retried'', ''retry'')\", \"kwargsrepr\": \"{}\", \"origin\": \"gen29872@somewhere\", \"ignore_result\": false, \"replaced_task_nesting\": 0, \"stamped_headers\": null, \"stamps\": {}}, \"properties\": {\"correlation_id\": \"retried\", \"reply_to\": \"77c3d2d0-59b6-3a4b-aa89-3d827fc43693\", \"origin\": \"gen29872@somewhere\", \"delivery_mode\": 2, \"delivery_info\": {\"exchange\": \"\", \"routing_key\": \"celery\"}, \"priority\": 0, \"body_encoding\": \"base64\", \"delivery_tag\": \"560fcbe5-cf2b-4628-87f4-8a83f2510bb4\", \"osp_key\": \"560fcbe5-cf2b-4628-87f4-8a83f2510bb4\"}}"}	 		  	 	   			       		  		   		  	  	 	   	 		 	 	  	  	  	 				      			   	      	 	  	     		 			 	 	   	 	  	  	 		  		  		 	 	  	 		      	 				  		 			  		 	 	  			   	 			   	 		   	  				 	   	 	 	 	   	    	 		  	 	 				      	    		 	  		  	     						  	 				     			 		 	 	  				  	  	 		 	   	                    ', 3469458322, NULL),
	(13, 17612808335185354, 1, 1717200008139829, 'run.started', 'pending', NULL, 'shop.add_late', NULL, NULL, '{"args":"(1, ''late'', ''in flight'')","kwargs":"{}","message":"{\"body\": \"W1sxLCAibGF0ZSIsICJpbiBmbGlnaHQiXSwge30sIHsiY2FsbGJhY2tzIjogbnVsbCwgImVycmJhY2tzIjogbnVsbCwgImNoYWluIjogW3sidGFzayI6ICJzaG9wLmFkZCIsICJhcmdzIjogWyJhZnRlciBsYXRlIl0sICJrd2FyZ3MiOiB7fSwgIm9wdGlvbnMiOiB7InRhc2tfaWQiOiAiYWZ0ZXItbGF0ZSIsICJyZXBseV90byI6ICI3N2MzZDJkMC01OWI2LTNhNGItYWE4OS0zZDgyN2ZjNDM2OTMifSwgInN1YnRhc2tfdHlwZSI6IG51bGwsICJpbW11dGFibGUiOiBmYWxzZX1dLCAiY2hvcmQiOiBudWxsfV0=\", \"content-encoding\": \"utf-8\", \"content-type\": \"application/json\", \"headers\": {\"lang\": \"py\", \"task\": \"shop.add_late\", \"id\": \"late\", \"shadow\": null, \"eta\": null, \"expires\": null, \"group\": null, \"group_index\": null, \"retries\": 0, \"timelimit\": [null, null], \"root_id\": \"late\", \"parent_id\": null, \"argsrepr\": \"(1, ''late'', ''in flight'')\", \"kwargsrepr\": \"{}\", \"origin\": \"gen29872@somewhere\", \"ignore_result\": false, \"replaced_task_nesting\": 0, \"stamped_headers\": null, \"stamps\": {}}, \"properties\": {\"correlation_id\": \"late\", \"reply_to\": \"77c3d2d0-59b6-3a4b-aa89-3d827fc43693\", \"delivery_mode\": 2, \"delivery_info\": {\"exchange\": \"\", \"routing_key\": \"celery\"}, \"priority\": 0, \"body_encoding\": \"base64\", \"delivery_tag\": \"f97d0911-8b09-4e0c-a227-e660e1b679e7\", \"osp_key\": \"f97d0911-8b09-4e0c-a227-e660e1b679e7\"}}"}	 		  	 	   			       		  		   		  	  	 	   	 		 	 	  	  	  	 				      			   	      	 	  	     		 			 	 	   	 	  	  	 		  		  		 	 	  	 		      	 				  		 			  		 	 	  			   	 			   	 		   	  				 	   	 	 	 	   	    	 		  	 	 				      	    		 	  		  	     						  	 				     			 		 	 	  				  	  	 		 	   	                    ', 2478223848, NULL),
	(15, 17612808392959434, 1, 1717200008196249, 'run.started', 'pending', NULL, 'shop.add', NULL, NULL, '{"args":"(1, ''repeated'', ''in flight'')","kwargs":"{}","message":"{\"body\": \"W1sxLCAicmVwZWF0ZWQiLCAiaW4gZmxpZ2h0Il0sIHt9LCB7ImNhbGxiYWNrcyI6IG51bGwsICJlcnJiYWNrcyI6IG51bGwsICJjaGFpbiI6IFt7InRhc2siOiAic2hvcC5hZGQiLCAiYXJncyI6IFsiYWZ0ZXIgcmVwZWF0ZWQiXSwgImt3YXJncyI6IHt9LCAib3B0aW9ucyI6IHsidGFza19pZCI6ICJhZnRlci1yZXBlYXRlZCIsICJyZXBseV90byI6ICI3N2MzZDJkMC01OWI2LTNhNGItYWE4OS0zZDgyN2ZjNDM2OTMifSwgInN1YnRhc2tfdHlwZSI6IG51bGwsICJpbW11dGFibGUiOiBmYWxzZX1dLCAiY2hvcmQiOiBudWxsfV0=\", \"content-encoding\": \"utf-8\", \"content-type\": \"application/json\", \"headers\": {\"lang\": \"py\", \"task\": \"shop.add\", \"id\": \"repeated\", \"shadow\": null, \"eta\": null, \"expires\": null, \"group\": null, \"group_index\": null, \"retries\": 0, \"timelimit\": [null, null], \"root_id\": \"repeated\", \"parent_id\": null, \"argsrepr\": \"(1, ''repeated'', ''in flight'')\", \"kwargsrepr\": \"{}\", \"origin\": \"gen29872@somewhere\", \"ignore_result\": false, \"replaced_task_nesting\": 0, \"stamped_headers\": null, \"stamps\": {}}, \"properties\": {\"correlation_id\": \"repeated\", \"reply_to\": \"77c3d2d0-59b6-3a4b-aa89-3d827fc43693\", \"delivery_mode\": 2, \"delivery_info\": {\"exchange\": \"\", \"routing_key\": \"celery\"}, \"priority\": 0, \"body_encoding\": \"base64\", \"delivery_tag\": \"720000b7-3647-4d86-9853-d7d9ab28a0eb\", \"osp_key\": \"720000b7-3647-4d86-9853-d7d9ab28a0eb\"}}"}	 		  	 	   			       		  		   		  	  	 	   	 		 	 	  	  	  	 				      			   	      	 	  	     		 			 	 	   	 	  	  	 		  		  		 	 	  	 		      	 				  		 			  		 	 	  			   	 			   	 		   	  				 	   	 	 	 	   	    	 		  	 	 				      	    		 	  		  	     						  	 				     			 		 	 	  				  	  	 		 	   	                    ', 2312764502, NULL),
	(18, 17612808450867658, 1, 1717200008252800, 'run.started', 'pending', NULL, 'shop.add', NULL, NULL, '{"args":"(1, ''skipped'', ''in flight'')","kwargs":"{}","message":"{\"body\": \"W1sxLCAic2tpcHBlZCIsICJpbiBmbGlnaHQiXSwge30sIHsiY2FsbGJhY2tzIjogbnVsbCwgImVycmJhY2tzIjogbnVsbCwgImNoYWluIjogW3sidGFzayI6ICJzaG9wLmFkZCIsICJhcmdzIjogWyJhZnRlciBza2lwcGVkIl0sICJrd2FyZ3MiOiB7fSwgIm9wdGlvbnMiOiB7InRhc2tfaWQiOiAiYWZ0ZXItc2tpcHBlZCIsICJyZXBseV90byI6ICI3N2MzZDJkMC01OWI2LTNhNGItYWE4OS0zZDgyN2ZjNDM2OTMifSwgInN1YnRhc2tfdHlwZSI6IG51bGwsICJpbW11dGFibGUiOiBmYWxzZX1dLCAiY2hvcmQiOiBudWxsfV0=\", \"content-encoding\": \"utf-8\", \"content-type\": \"application/json\", \"headers\": {\"lang\": \"py\", \"task\": \"shop.add\", \"id\": \"skipped\", \"shadow\": null, \"eta\": null, \"expires\": null, \"group\": null, \"group_index\": null, \"retries\": 0, \"timelimit\": [null, null], \"root_id\": \"skipped\", \"parent_id\": null, \"argsrepr\": \"(1, ''skipped'', ''in flight'')\", \"kwargsrepr\": \"{}\", \"origin\": \"gen29872@somewhere\", \"ignore_result\": false, \"replaced_task_nesting\": 0, \"stamped_headers\": null, \"stamps\": {}}, \"properties\": {\"correlation_id\": \"skipped\", \"reply_to\": \"77c3d2d0-59b6-3a4b-aa89-3d827fc43693\", \"delivery_mode\": 2, \"delivery_info\": {\"exchange\": \"\", \"routing_key\": \"celery\"}, \"priority\": 0, \"body_encoding\": \"base64\", \"delivery_tag\": \"412786e1-8cf3-4200-99b9-3832e99e2ae9\", \"osp_key\": \"412786e1-8cf3-4200-99b9-3832e99e2ae9\"}}"}	 		  	 	   			       		  		   		  	  	 	   	 		 	 	  	  	  	 				      			   	      	 	  	     		 			 	 	   	 	  	  	 		  		  		 	 	  	 		      	 				  		 			  		 	 	  			   	 			   	 		   	  				 	   	 	 	 	   	    	 		  	 	 				      	    		 	  		  	     						  	 				     			 		 	 	  				  	  	 		 	   	                    ', 4144127478, NULL),
	(21, 17612808483571146, 1, 1717200008284737, 'run.started', 'pending', NULL, 'shop.add_late', NULL, NULL, '{"args":"(1, ''cancelled'', ''in flight'')","kwargs":"{}","message":"{\"body\": \"W1sxLCAiY2FuY2VsbGVkIiwgImluIGZsaWdodCJdLCB7fSwgeyJjYWxsYmFja3MiOiBudWxsLCAiZXJyYmFja3MiOiBudWxsLCAiY2hhaW4iOiBbeyJ0YXNrIjogInNob3AuYWRkIiwgImFyZ3MiOiBbImFmdGVyIGNhbmNlbGxlZCJdLCAia3dhcmdzIjoge30sICJvcHRpb25zIjogeyJ0YXNrX2lkIjogImFmdGVyLWNhbmNlbGxlZCIsICJyZXBseV90byI6ICI3N2MzZDJkMC01OWI2LTNhNGItYWE4OS0zZDgyN2ZjNDM2OTMifSwgInN1YnRhc2tfdHlwZSI6IG51bGwsICJpbW11dGFibGUiOiBmYWxzZX1dLCAiY2hvcmQiOiBudWxsfV0=\", \"content-encoding\": \"utf-8\", \"content-type\": \"application/json\", \"headers\": {\"lang\": \"py\", \"task\": \"shop.add_late\", \"id\": \"cancelled\", \"shadow\": null, \"eta\": null, \"expires\": null, \"group\": null, \"group_index\": null, \"retries\": 0, \"timelimit\": [null, null], \"root_id\": \"cancelled\", \"parent_id\": null, \"argsrepr\": \"(1, ''cancelled'', ''in flight'')\", \"kwargsrepr\": \"{}\", \"origin\": \"gen29872@somewhere\", \"ignore_result\": false, \"replaced_task_nesting\": 0, \"stamped_headers\": null, \"stamps\": {}}, \"properties\": {\"correlation_id\": \"cancelled\", \"reply_to\": \"77c3d2d0-59b6-3a4b-aa89-3d827fc43693\", \"delivery_mode\": 2, \"delivery_info\": {\"exchange\": \"\", \"routing_key\": \"celery\"}, \"priority\": 0, \"body_encoding\": \"base64\", \"delivery_tag\": \"a88c4e6c-7f65-47dd-9797-872f14ce6a47\", \"osp_key\": \"a88c4e6c-7f65-47dd-9797-872f14ce6a47\"}}"}	 		  	 	   			       		  		   		  	  	 	   	 		 	 	  	  	  	 				      			   	      	 	  	     		 			 	 	   	 	  	  	 		  		  		 	 	  	 		      	 				  		 			  		 	 	  			   	 			   	 		   	  				 	   	 	 	 	   	    	 		  	 	 				      	    		 	  		  	     						  	 				     			 		 	 	  				  	  	 		 	   	                    ', 881479640, NULL),
	(23, 17612808483571146, 3, 1717200008400263, 'run.cancelling', NULL, NULL, NULL, NULL, NULL, '{"by":"ann","reason":null,"deadline":"2024-06-01T00:00:18.400Z"}', 293724434, NULL),
	(24, 17612808624053706, 1, 1717200008421927, 'run.started', 'pending', NULL, 'shop.add', NULL, NULL, '{"args":"(1, ''plain'')","kwargs":"{}","message":"{\"body\": \"W1sxLCAicGxhaW4iXSwge30sIHsiY2FsbGJhY2tzIjogbnVsbCwgImVycmJhY2tzIjogbnVsbCwgImNoYWluIjogbnVsbCwgImNob3JkIjogbnVsbH1d\", \"content-encoding\": \"utf-8\", \"content-type\": \"application/json\", \"headers\": {\"lang\": \"py\", \"task\": \"shop.add\", \"id\": \"plain\", \"shadow\": null, \"eta\": null, \"expires\": null, \"group\": null, \"group_index\": null, \"retries\": 0, \"timelimit\": [null, null], \"root_id\": \"plain\", \"parent_id\": null, \"argsrepr\": \"(1, ''plain'')\", \"kwargsrepr\": \"{}\", \"origin\": \"gen29872@somewhere\", \"ignore_result\": false, \"replaced_task_nesting\": 0, \"stamped_headers\": null, \"stamps\": {}}, \"properties\": {\"correlation_id\": \"plain\", \"reply_to\": \"77c3d2d0-59b6-3a4b-aa89-3d827fc43693\", \"delivery_mode\": 2, \"delivery_info\": {\"exchange\": \"\", \"routing_key\": \"celery\"}, \"priority\": 0, \"body_encoding\": \"base64\", \"delivery_tag\": \"4eb487fe-950b-4b6c-9ee1-632c3d49ab3c\", \"osp_key\": \"4eb487fe-950b-4b6c-9ee1-632c3d49ab3c\"}}"}	 		  	 	   			       		  		   		  	  	 	   	 		 	 	  	  	  	 				      			   	      	 	  	     		 			 	 	   	 	  	  	 		  		  		 	 	  	 		      	 				  		 			  		 	 	  			   	 			   	 		   	  				 	   	 	 	 	   	    	 		  	 	 				      	    		 	  		  	     						  	 				     			 		 	 	  				  	  	 		 	   	                    ', 3657222862, NULL),
	(25, 17612808646540746, 1, 1717200008443887, 'run.started', 'pending', NULL, 'shop.add', NULL, NULL, '{"args":"(1, ''urgent'')","kwargs":"{}","message":"{\"body\": \"W1sxLCAidXJnZW50Il0sIHt9LCB7ImNhbGxiYWNrcyI6IG51bGwsICJlcnJiYWNrcyI6IG51bGwsICJjaGFpbiI6IG51bGwsICJjaG9yZCI6IG51bGx9XQ==\", \"content-encoding\": \"utf-8\", \"content-type\": \"application/json\", \"headers\": {\"lang\": \"py\", \"task\": \"shop.add\", \"id\": \"urgent\", \"shadow\": null, \"eta\": null, \"expires\": null, \"group\": null, \"group_index\": null, \"retries\": 0, \"timelimit\": [null, null], \"root_id\": \"urgent\", \"parent_id\": null, \"argsrepr\": \"(1, ''urgent'')\", \"kwargsrepr\": \"{}\", \"origin\": \"gen29872@somewhere\", \"ignore_result\": false, \"replaced_task_nesting\": 0, \"stamped_headers\": null, \"stamps\": {}}, \"properties\": {\"correlation_id\": \"urgent\", \"reply_to\": \"77c3d2d0-59b6-3a4b-aa89-3d827fc43693\", \"delivery_mode\": 2, \"delivery_info\": {\"exchange\": \"\", \"routing_key\": \"urgent\"}, \"priority\": 0, \"body_encoding\": \"base64\", \"delivery_tag\": \"69d529aa-ab14-4c5b-9008-09fe00321ab7\", \"osp_key\": \"69d529aa-ab14-4c5b-9008-09fe00321ab7\"}}"}	 		  	 	   			       		  		   		  	  	 	   	 		 	 	  	  	  	 				      			   	      	 	  	     		 			 	 	   	 	  	  	 		  		  		 	 	  	 		      	 				  		 			  		 	 	  			   	 			   	 		   	  				 	   	 	 	 	   	    	 		  	 	 				      	    		 	  		  	     						  	 				     			 		 	 	  				  	  	 		 	   	                    ', 236611873, NULL),
	(26, 17612808667819466, 1, 1717200008464667, 'run.started', 'pending', NULL, 'shop.add', NULL, NULL, '{"args":"(1, ''eta'')","kwargs":"{}","message":"{\"body\": \"W1sxLCAiZXRhIl0sIHt9LCB7ImNhbGxiYWNrcyI6IG51bGwsICJlcnJiYWNrcyI6IG51bGwsICJjaGFpbiI6IG51bGwsICJjaG9yZCI6IG51bGx9XQ==\", \"content-encoding\": \"utf-8\", \"content-type\": \"application/json\", \"headers\": {\"lang\": \"py\", \"task\": \"shop.add\", \"id\": \"eta\", \"shadow\": null, \"eta\": \"2024-06-02T00:00:00+00:00\", \"expires\": null, \"group\": null, \"group_index\": null, \"retries\": 0, \"timelimit\": [null, null], \"root_id\": \"eta\", \"parent_id\": null, \"argsrepr\": \"(1, ''eta'')\", \"kwargsrepr\": \"{}\", \"origin\": \"gen29872@somewhere\", \"ignore_result\": false, \"replaced_task_nesting\": 0, \"stamped_headers\": null, \"stamps\": {}}, \"properties\": {\"correlation_id\": \"eta\", \"reply_to\": \"77c3d2d0-59b6-3a4b-aa89-3d827fc43693\", \"delivery_mode\": 2, \"delivery_info\": {\"exchange\": \"\", \"routing_key\": \"celery\"}, \"priority\": 0, \"body_encoding\": \"base64\", \"delivery_tag\": \"2221bc73-5ded-4a86-bcfd-3c6f9d99df47\", \"osp_key\": \"2221bc73-5ded-4a86-bcfd-3c6f9d99df47\"}}"}	 		  	 	   			       		  		   		  	  	 	   	 		 	 	  	  	  	 				      			   	      	 	  	     		 			 	 	   	 	  	  	 		  		  		 	 	  	 		      	 				  		 			  		 	 	  			   	 			   	 		   	  				 	   	 	 	 	   	    	 		  	 	 				      	    		 	  		  	     						  	 				     			 		 	 	  				  	  	 		 	   	                    ', 1639814430, NULL),
	(27, 17612808687625674, 1, 1717200008484009, 'run.started', 'pending', NULL, 'shop.add', NULL, NULL, '{"args":"(Decimal(''1.10''), ''pickled'')","kwargs":"{}","message":"{\"body\": \"gASVYQAAAAAAAACMB2RlY2ltYWyUjAdEZWNpbWFslJOUjAQxLjEwlIWUUpSMB3BpY2tsZWSUhpR9lH2UKIwJY2FsbGJhY2tzlE6MCGVycmJhY2tzlE6MBWNoYWlulE6MBWNob3JklE51h5Qu\", \"content-encoding\": \"binary\", \"content-type\": \"application/x-python-serialize\", \"headers\": {\"lang\": \"py\", \"task\": \"shop.add\", \"id\": \"pickled\", \"shadow\": null, \"eta\": null, \"expires\": null, \"group\": null, \"group_index\": null, \"retries\": 0, \"timelimit\": [null, null], \"root_id\": \"pickled\", \"parent_id\": null, \"argsrepr\": \"(Decimal(''1.10''), ''pickled'')\", \"kwargsrepr\": \"{}\", \"origin\": \"gen29872@somewhere\", \"ignore_result\": false, \"replaced_task_nesting\": 0, \"stamped_headers\": null, \"stamps\": {}}, \"properties\": {\"correlation_id\": \"pickled\", \"reply_to\": \"77c3d2d0-59b6-3a4b-aa89-3d827fc43693\", \"delivery_mode\": 2, \"delivery_info\": {\"exchange\": \"\", \"routing_key\": \"celery\"}, \"priority\": 0, \"body_encoding\": \"base64\", \"delivery_tag\": \"6c505f7e-5e4e-4197-930e-f06b5b39ee7c\", \"osp_key\": \"6c505f7e-5e4e-4197-930e-f06b5b39ee7c\"}}"}	 		  	 	   			       		  		   		  	  	 	   	 		 	 	  	  	  	 				      			   	      	 	  	     		 			 	 	   	 	  	  	 		  		  		 	 	  	 		      	 				  		 			  		 	 	  			   	 			   	 		   	  				 	   	 	 	 	   	    	 		  	 	 				      	    		 	  		  	     						  	 				     			 		 	 	  				  	  	 		 	   	                    ', 3046278787, NULL),
	(28, 17612808709555658, 1, 1717200008505425, 'run.started', 'pending', NULL, 'Rechnung_pr_fen-9bb27e43', NULL, NULL, '{"args":"(1, ''unusual-name'')","kwargs":"{}","message":"{\"body\": \"W1sxLCAidW51c3VhbC1uYW1lIl0sIHt9LCB7ImNhbGxiYWNrcyI6IG51bGwsICJlcnJiYWNrcyI6IG51bGwsICJjaGFpbiI6IG51bGwsICJjaG9yZCI6IG51bGx9XQ==\", \"content-encoding\": \"utf-8\", \"content-type\": \"application/json\", \"headers\": {\"lang\": \"py\", \"task\": \"Rechnung pr\\u00fcfen\", \"id\": \"unusual-name\", \"shadow\": null, \"eta\": null, \"expires\": null, \"group\": null, \"group_index\": null, \"retries\": 0, \"timelimit\": [null, null], \"root_id\": \"unusual-name\", \"parent_id\": null, \"argsrepr\": \"(1, ''unusual-name'')\", \"kwargsrepr\": \"{}\", \"origin\": \"gen29872@somewhere\", \"ignore_result\": false, \"replaced_task_nesting\": 0, \"stamped_headers\": null, \"stamps\": {}}, \"properties\": {\"correlation_id\": \"unusual-name\", \"reply_to\": \"77c3d2d0-59b6-3a4b-aa89-3d827fc43693\", \"delivery_mode\": 2, \"delivery_info\": {\"exchange\": \"\", \"routing_key\": \"celery\"}, \"priority\": 0, \"body_encoding\": \"base64\", \"delivery_tag\": \"095f283f-7f25-4f0d-8bbf-d5ab55a970ab\", \"osp_key\": \"095f283f-7f25-4f0d-8bbf-d5ab55a970ab\"}}"}	 		  	 	   			       		  		   		  	  	 	   	 		 	 	  	  	  	 				      			   	      	 	  	     		 			 	 	   	 	  	  	 		  		  		 	 	  	 		      	 				  		 			  		 	 	  			   	 			   	 		   	  				 	   	 	 	 	   	    	 		  	 	 				      	    		 	  		  	     						  	 				     			 		 	 	  				  	  	 		 	   	                    ', 2936046940, NULL),
	(29, 17612808740848074, 1, 1717200008535984, 'run.started', 'pending', NULL, 'celery.chord_unlock', NULL, NULL, '{"args":"(''611a8c56-fad3-475a-b732-af45ccf76296'', {''task'': ''shop.total'', ''args'': (), ''kwargs'': {}, ''options'': {''task_id'': ''total'', ''reply_to'': ''77c3d2d0-59b6-3a4b-aa89-3d827fc43693'', ''group_id'': ''611a8c56-fad3-475a-b732-af45ccf76296''}, ''subtask_type'': None, ''immutable'': False})","kwargs":"{''interval'': None, ''max_retries'': None, ''result'': [((...), None), ((...), None)], ''_chord_unlock_exchange_type'': ''direct''}","message":"{\"body\": \"W1siNjExYThjNTYtZmFkMy00NzVhLWI3MzItYWY0NWNjZjc2Mjk2IiwgeyJ0YXNrIjogInNob3AudG90YWwiLCAiYXJncyI6IFtdLCAia3dhcmdzIjoge30sICJvcHRpb25zIjogeyJ0YXNrX2lkIjogInRvdGFsIiwgInJlcGx5X3RvIjogIjc3YzNkMmQwLTU5YjYtM2E0Yi1hYTg5LTNkODI3ZmM0MzY5MyIsICJncm91cF9pZCI6ICI2MTFhOGM1Ni1mYWQzLTQ3NWEtYjczMi1hZjQ1Y2NmNzYyOTYifSwgInN1YnRhc2tfdHlwZSI6IG51bGwsICJpbW11dGFibGUiOiBmYWxzZX1dLCB7ImludGVydmFsIjogbnVsbCwgIm1heF9yZXRyaWVzIjogbnVsbCwgInJlc3VsdCI6IFtbWyJoZWFkZXItMSIsIG51bGxdLCBudWxsXSwgW1siaGVhZGVyLTIiLCBudWxsXSwgbnVsbF1dLCAiX2Nob3JkX3VubG9ja19leGNoYW5nZV90eXBlIjogImRpcmVjdCJ9LCB7ImNhbGxiYWNrcyI6IG51bGwsICJlcnJiYWNrcyI6IG51bGwsICJjaGFpbiI6IG51bGwsICJjaG9yZCI6IG51bGx9XQ==\", \"content-encoding\": \"utf-8\", \"content-type\": \"application/json\", \"headers\": {\"lang\": \"py\", \"task\": \"celery.chord_unlock\", \"id\": \"1f3354fb-2bc5-4f6c-a6fc-6b70f537abf4\", \"shadow\": null, \"eta\": \"2027-01-01T05:54:28.362077+00:00\", \"expires\": null, \"group\": null, \"group_index\": null, \"retries\": 0, \"timelimit\": [null, null], \"root_id\": \"1f3354fb-2bc5-4f6c-a6fc-6b70f537abf4\", \"parent_id\": null, \"argsrepr\": \"(''611a8c56-fad3-475a-b732-af45ccf76296'', {''task'': ''shop.total'', ''args'': (), ''kwargs'': {}, ''options'': {''task_id'': ''total'', ''reply_to'': ''77c3d2d0-59b6-3a4b-aa89-3d827fc43693'', ''group_id'': ''611a8c56-fad3-475a-b732-af45ccf76296''}, ''subtask_type'': None, ''immutable'': False})\", \"kwargsrepr\": \"{''interval'': None, ''max_retries'': None, ''result'': [((...), None), ((...), None)], ''_chord_unlock_exchange_type'': ''direct''}\", \"origin\": \"gen29872@somewhere\", \"ignore_result\": true, \"replaced_task_nesting\": 0, \"stamped_headers\": null, \"stamps\": {}}, \"properties\": {\"correlation_id\": \"1f3354fb-2bc5-4f6c-a6fc-6b70f537abf4\", \"reply_to\": \"77c3d2d0-59b6-3a4b-aa89-3d827fc43693\", \"delivery_mode\": 2, \"delivery_info\": {\"exchange\": \"\", \"routing_key\": \"celery\"}, \"priority\": 0, \"body_encoding\": \"base64\", \"delivery_tag\": \"0c9e356a-b0e9-47e5-b5af-72b5633fca05\", \"osp_key\": \"0c9e356a-b0e9-47e5-b5af-72b5633fca05\"}}"}	 		  	 	   			       		  		   		  	  	 	   	 		 	 	  	  	  	 				      			   	      	 	  	     		 			 	 	   	 	  	  	 		  		  		 	 	  	 		      	 				  		 			  		 	 	  			   	 			   	 		   	  				 	   	 	 	 	   	    	 		  	 	 				      	    		 	  		  	     						  	 				     			 		 	 	  				  	  	 		 	   	                    ', 1043804696, NULL),
	(30, 17612808750341578, 1, 1717200008545255, 'run.started', 'pending', NULL, 'shop.add', NULL, NULL, '{"args":"(1, ''header'')","kwargs":"{}","message":"{\"body\": \"W1sxLCAiaGVhZGVyIl0sIHt9LCB7ImNhbGxiYWNrcyI6IG51bGwsICJlcnJiYWNrcyI6IG51bGwsICJjaGFpbiI6IG51bGwsICJjaG9yZCI6IHsidGFzayI6ICJzaG9wLnRvdGFsIiwgImFyZ3MiOiBbXSwgImt3YXJncyI6IHt9LCAib3B0aW9ucyI6IHsidGFza19pZCI6ICJ0b3RhbCIsICJyZXBseV90byI6ICI3N2MzZDJkMC01OWI2LTNhNGItYWE4OS0zZDgyN2ZjNDM2OTMiLCAiZ3JvdXBfaWQiOiAiNjExYThjNTYtZmFkMy00NzVhLWI3MzItYWY0NWNjZjc2Mjk2In0sICJzdWJ0YXNrX3R5cGUiOiBudWxsLCAiaW1tdXRhYmxlIjogZmFsc2V9fV0=\", \"content-encoding\": \"utf-8\", \"content-type\": \"application/json\", \"headers\": {\"lang\": \"py\", \"task\": \"shop.add\", \"id\": \"header-1\", \"shadow\": null, \"eta\": null, \"expires\": null, \"group\": \"611a8c56-fad3-475a-b732-af45ccf76296\", \"group_index\": 0, \"retries\": 0, \"timelimit\": [null, null], \"root_id\": \"header-1\", \"parent_id\": null, \"argsrepr\": \"(1, ''header'')\", \"kwargsrepr\": \"{}\", \"origin\": \"gen29872@somewhere\", \"ignore_result\": false, \"replaced_task_nesting\": 0, \"stamped_headers\": null, \"stamps\": {}}, \"properties\": {\"correlation_id\": \"header-1\", \"reply_to\": \"77c3d2d0-59b6-3a4b-aa89-3d827fc43693\", \"delivery_mode\": 2, \"delivery_info\": {\"exchange\": \"\", \"routing_key\": \"celery\"}, \"priority\": 0, \"body_encoding\": \"base64\", \"delivery_tag\": \"378890db-857a-4994-8550-8473e251ce42\", \"osp_key\": \"378890db-857a-4994-8550-8473e251ce42\"}}"}	 		  	 	   			       		  		   		  	  	 	   	 		 	 	  	  	  	 				      			   	      	 	  	     		 			 	 	   	 	  	  	 		  		  		 	 	  	 		      	 				  		 			  		 	 	  			   	 			   	 		   	  				 	   	 	 	 	   	    	 		  	 	 				      	    		 	  		  	     						  	 				     			 		 	 	  				  	  	 		 	   	                    ', 2767373321, NULL),
	(31, 17612808758460874, 1, 1717200008553184, 'run.started', 'pending', NULL, 'shop.add', NULL, NULL, '{"args":"(2, ''header'')","kwargs":"{}","message":"{\"body\": \"W1syLCAiaGVhZGVyIl0sIHt9LCB7ImNhbGxiYWNrcyI6IG51bGwsICJlcnJiYWNrcyI6IG51bGwsICJjaGFpbiI6IG51bGwsICJjaG9yZCI6IHsidGFzayI6ICJzaG9wLnRvdGFsIiwgImFyZ3MiOiBbXSwgImt3YXJncyI6IHt9LCAib3B0aW9ucyI6IHsidGFza19pZCI6ICJ0b3RhbCIsICJyZXBseV90byI6ICI3N2MzZDJkMC01OWI2LTNhNGItYWE4OS0zZDgyN2ZjNDM2OTMiLCAiZ3JvdXBfaWQiOiAiNjExYThjNTYtZmFkMy00NzVhLWI3MzItYWY0NWNjZjc2Mjk2In0sICJzdWJ0YXNrX3R5cGUiOiBudWxsLCAiaW1tdXRhYmxlIjogZmFsc2V9fV0=\", \"content-encoding\": \"utf-8\", \"content-type\": \"application/json\", \"headers\": {\"lang\": \"py\", \"task\": \"shop.add\", \"id\": \"header-2\", \"shadow\": null, \"eta\": null, \"expires\": null, \"group\": \"611a8c56-fad3-475a-b732-af45ccf76296\", \"group_index\": 1, \"retries\": 0, \"timelimit\": [null, null], \"root_id\": \"header-2\", \"parent_id\": null, \"argsrepr\": \"(2, ''header'')\", \"kwargsrepr\": \"{}\", \"origin\": \"gen29872@somewhere\", \"ignore_result\": false, \"replaced_task_nesting\": 0, \"stamped_headers\": null, \"stamps\": {}}, \"properties\": {\"correlation_id\": \"header-2\", \"reply_to\": \"77c3d2d0-59b6-3a4b-aa89-3d827fc43693\", \"delivery_mode\": 2, \"delivery_info\": {\"exchange\": \"\", \"routing_key\": \"celery\"}, \"priority\": 0, \"body_encoding\": \"base64\", \"delivery_tag\": \"fa76be32-83df-487e-95ce-7dcf8c836b33\", \"osp_key\": \"fa76be32-83df-487e-95ce-7dcf8c836b33\"}}"}	 		  	 	   			       		  		   		  	  	 	   	 		 	 	  	  	  	 				      			   	      	 	  	     		 			 	 	   	 	  	  	 		  		  		 	 	  	 		      	 				  		 			  		 	 	  			   	 			   	 		   	  				 	   	 	 	 	   	    	 		  	 	 				      	    		 	  		  	     						  	 				     			 		 	 	  				  	  	 		 	   	                    ', 986387223, NULL),
	(32, 17612808775450058, 1, 1717200008569775, 'run.started', 'pending', NULL, 'shop.add', NULL, NULL, '{"args":"(1, ''revoked'')","kwargs":"{}","message":"{\"body\": \"W1sxLCAicmV2b2tlZCJdLCB7fSwgeyJjYWxsYmFja3MiOiBudWxsLCAiZXJyYmFja3MiOiBudWxsLCAiY2hhaW4iOiBudWxsLCAiY2hvcmQiOiBudWxsfV0=\", \"content-encoding\": \"utf-8\", \"content-type\": \"application/json\", \"headers\": {\"lang\": \"py\", \"task\": \"shop.add\", \"id\": \"revoked\", \"shadow\": null, \"eta\": null, \"expires\": null, \"group\": null, \"group_index\": null, \"retries\": 0, \"timelimit\": [null, null], \"root_id\": \"revoked\", \"parent_id\": null, \"argsrepr\": \"(1, ''revoked'')\", \"kwargsrepr\": \"{}\", \"origin\": \"gen29872@somewhere\", \"ignore_result\": false, \"replaced_task_nesting\": 0, \"stamped_headers\": null, \"stamps\": {}}, \"properties\": {\"correlation_id\": \"revoked\", \"reply_to\": \"77c3d2d0-59b6-3a4b-aa89-3d827fc43693\", \"delivery_mode\": 2, \"delivery_info\": {\"exchange\": \"\", \"routing_key\": \"celery\"}, \"priority\": 0, \"body_encoding\": \"base64\", \"delivery_tag\": \"ba365e66-c2cf-4bfe-924f-3430fc3d20db\", \"osp_key\": \"ba365e66-c2cf-4bfe-924f-3430fc3d20db\"}}"}	 		  	 	   			       		  		   		  	  	 	   	 		 	 	  	  	  	 				      			   	      	 	  	     		 			 	 	   	 	  	  	 		  		  		 	 	  	 		      	 				  		 			  		 	 	  			   	 			   	 		   	  				 	   	 	 	 	   	    	 		  	 	 				      	    		 	  		  	     						  	 				     			 		 	 	  				  	  	 		 	   	                    ', 213588429, NULL),
	(33, 17612808786323914, 1, 1717200008580394, 'run.started', 'pending', NULL, 'celery.revoke', NULL, NULL, '{"args":"","kwargs":"{''task_id'': ''revoked'', ''terminate'': False, ''signal'': ''SIGTERM''}","message":"{\"method\": \"revoke\", \"arguments\": {\"task_id\": \"revoked\", \"terminate\": false, \"signal\": \"SIGTERM\"}, \"destination\": null, \"pattern\": null, \"matcher\": null, \"reply_to\": null}"}	 		  	 	   			       		  		   		  	  	 	   	 		 	 	  	  	  	 				      			   	      	 	  	     		 			 	 	   	 	  	  	 		  		  		 	 	  	 		      	 				  		 			  		 	 	  			   	 			   	 		   	  				 	   	 	 	 	   	    	 		  	 	 				      	    		 	  		  	     						  	 				     			 		 	 	  				  	  	 		 	   	                    ', 1147709330, NULL),
	(34, 17612808775450058, 2, 1717200008630730, 'run.paused', NULL, NULL, NULL, NULL, NULL, '{"by":"root","reason":"revoked"}', 200825000, NULL),
	(35, 17612808775450058, 3, 1717200008655432, 'run.cancelled', 'cancelled', NULL, NULL, NULL, NULL, '{"by":"root","reason":"revoked"}', 457282259, NULL);
INSERT INTO recorded_release.labels VALUES
	('=queue', 'celery.bridge', 17612807829616976),
	('schedule', 'beat.shop.pulse', 17612807829616976),
	('scheduled-at', '2024-06-01T00:00:07.645Z', 17612807829616976),
	('celery-id', 'broken', 17612808023113162),
	('celery-id', 'retried', 17612808158627274),
	('celery-id', 'retried', 17612808273781202),
	('celery-retry', '1', 17612808273781202),
	('celery-id', 'late', 17612808335185354),
	('celery-id', 'repeated', 17612808392959434),
	('celery-id', 'skipped', 17612808450867658),
	('celery-id', 'cancelled', 17612808483571146),
	('celery-id', 'plain', 17612808624053706),
	('celery-id', 'urgent', 17612808646540746),
	('celery-id', 'eta', 17612808667819466),
	('celery-id', 'pickled', 17612808687625674),
	('celery-id', 'unusual-name', 17612808709555658),
	('celery-id', '1f3354fb-2bc5-4f6c-a6fc-6b70f537abf4', 17612808740848074),
	('celery-id', 'header-1', 17612808750341578),
	('celery-id', 'header-2', 17612808758460874),
	('celery-id', 'revoked', 17612808775450058);
INSERT INTO recorded_release.logs OVERRIDING SYSTEM VALUE VALUES
	(1, 17612808023113162, 1717200007942132, 'error', 'attempt 1 failed: ConnectionError: no answer', 1, NULL, '{"traceback":"Traceback (most recent call last):\n  File \"/tmp/release-ep4p_h_7/site-packages/celery/exceptions.py\", line 112, in reraise\n    raise value\nConnectionError: no answer"}', NULL);
INSERT INTO recorded_release.migrations VALUES
	(1, 1, '2027-01-01 05:54:19.836621+00'),
	(2, 2, '2027-01-01 05:54:19.836621+00'),
	(3, 2, '2027-01-01 05:54:19.836621+00'),
	(4, 2, '2027-01-01 05:54:19.836621+00'),
	(5, 2, '2027-01-01 05:54:19.836621+00'),
	(6, 2, '2027-01-01 05:54:19.836621+00'),
	(7, 2, '2027-01-01 05:54:19.836621+00'),
	(8, 2, '2027-01-01 05:54:19.836621+00'),
	(9, 2, '2027-01-01 05:54:19.836621+00'),
	(10, 2, '2027-01-01 05:54:19.836621+00'),
	(11, 2, '2027-01-01 05:54:19.836621+00'),
	(12, 2, '2027-01-01 05:54:19.836621+00'),
	(13, 2, '2027-01-01 05:54:19.836621+00'),
	(14, 2, '2027-01-01 05:54:19.836621+00');
INSERT INTO recorded_release.runs VALUES
	(17612807829616976, '99932nvg2y2w7jjp5hgh', 'beat.shop.pulse', NULL, 'pending', 0, 0, NULL, 1, 0, 0, 1717200007646110, NULL, NULL, NULL, 0, NULL, NULL, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, -1024, NULL, NULL, NULL, 0, 0, 0, 0, '{"starters":["schedule:declared"]}', '{"":"beat.shop.pulse","=queue":"celery.bridge","schedule":"beat.shop.pulse","scheduled-at":"2024-06-01T00:00:07.645Z"}', NULL, 'named:6c7acabb65c9d26d9ca3f036dadf3cc8024a20210b8312bce920987f520a1862', NULL, '99932nvg2y2w7jjp5hgh', 0, 0, NULL, NULL, 1717200007646110, NULL, 1717200007646110, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 2, NULL, NULL, 3600000000, NULL, NULL),
	(17612808023113162, '68teq6ymcz6xgeg1z26s', 'shop.add', NULL, 'failed', 1, 1, NULL, 5, 0, 0, NULL, NULL, NULL, NULL, 94902, NULL, 1717200007852833, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, -1024, NULL, NULL, NULL, 0, 0, 0, 0, '{"starters":["root"]}', '{"celery-id":"broken","":"shop.add"}', '234374da-1361-4579-9f37-92b8ab2b6de2/celery', 'named:65e02f2e6488abfbf92078f4a3e5d3f97c50e38e3883991f04cfb5c76d260982', NULL, '68teq6ymcz6xgeg1z26s', 0, 0, NULL, '{"type":"ConnectionError","message":"no answer"}', 1717200007835071, 1717200007852833, 1717200007947735, 1717200007947735, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 2, 'celery', NULL, NULL, NULL, NULL),
	(17612808273781202, 'f3yvgwjw6mzqqnry1a16', 'shop.add', NULL, 'pending', 0, 0, NULL, 1, 0, 0, NULL, 1717286400000000, 1717286400000000, NULL, 0, NULL, NULL, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, -1024, NULL, NULL, NULL, 0, 0, 0, 0, '{"starters":["root"]}', '{"celery-id":"retried","celery-retry":"1","":"shop.add"}', '560fcbe5-cf2b-4628-87f4-8a83f2510bb4/celery', 'named:1494e1b1dea5e0f871c1924e4330f5fb59627be2d360ac0998050fb22ef057c9', NULL, 'f3yvgwjw6mzqqnry1a16', 0, 0, NULL, NULL, 1717200008079864, NULL, 1717200008079864, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 2, 'celery', NULL, NULL, NULL, NULL),
	(17612808158627274, 'ja9e563qmppxqa40e2kg', 'shop.add', NULL, 'completed', 1, 1, NULL, 5, 0, 0, NULL, NULL, NULL, NULL, 139633, NULL, 1717200007975951, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, -1024, NULL, NULL, NULL, 0, 0, 0, 0, '{"starters":["root"]}', '{"celery-id":"retried","":"shop.add"}', 'c1874850-9d44-443d-8adb-9e9978e4f802/celery', 'named:23e3dbecfaf1635d13a460ae924894e42bdbb77e56a546dc9ae400b8bda60f60', NULL, 'ja9e563qmppxqa40e2kg', 0, 0, NULL, NULL, 1717200007967409, 1717200007975951, 1717200008115584, 1717200008115584, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 2, 'celery', NULL, NULL, NULL, NULL),
	(17612808335185354, 'qyy918rex7gf4222phxz', 'shop.add_late', NULL, 'in-progress', 1, 1, 2, 2, 1, 0, NULL, NULL, NULL, NULL, 0, 1717200008151693, 1717200008151693, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, -1024, NULL, NULL, NULL, 0, 0, 0, 0, '{"starters":["root"]}', '{"celery-id":"late","":"shop.add_late"}', 'f97d0911-8b09-4e0c-a227-e660e1b679e7/celery', 'named:fa00d8e96fbf66002919458a6e2fc0b38c7332bc5ea4f148080becd90102c7b7', NULL, 'qyy918rex7gf4222phxz', 0, 0, NULL, NULL, 1717200008139829, 1717200008151693, 1717200008151693, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 2, 'celery', NULL, NULL, NULL, NULL),
	(17612808392959434, '6gayw7hffq650hpkyrkh', 'shop.add', NULL, 'in-progress', 1, 1, 2, 2, 1, 0, NULL, NULL, NULL, NULL, 0, 1717200008203680, 1717200008203680, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, -1024, NULL, NULL, NULL, 0, 0, 0, 0, '{"starters":["root"]}', '{"celery-id":"repeated","":"shop.add"}', '720000b7-3647-4d86-9853-d7d9ab28a0eb/celery', 'named:015dc29653187955f6718cfda25dd5df2de4c6a885af3dd511ab108c6e12d016', NULL, '6gayw7hffq650hpkyrkh', 0, 0, NULL, NULL, 1717200008196249, 1717200008203680, 1717200008203680, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 2, 'celery', NULL, NULL, NULL, NULL),
	(17612808450867658, '7nm2wrj9w4mg2krrrxtz', 'shop.add', NULL, 'in-progress', 1, 1, 2, 2, 1, 0, NULL, NULL, NULL, NULL, 0, 1717200008260304, 1717200008260304, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, -1024, NULL, NULL, NULL, 0, 0, 0, 0, '{"starters":["root"]}', '{"celery-id":"skipped","":"shop.add"}', '412786e1-8cf3-4200-99b9-3832e99e2ae9/celery', 'named:addbd0569763176c15adafc3ce94e23ff2b89b21c48a71e75358b7e9c12f84f6', NULL, '7nm2wrj9w4mg2krrrxtz', 0, 0, NULL, NULL, 1717200008252800, 1717200008260304, 1717200008260304, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 2, 'celery', NULL, NULL, NULL, NULL),
	(17612808483571146, 'hvf5ht22nn5k1fpsehfj', 'shop.add_late', NULL, 'in-progress', 1, 1, 2, 3, 1, 3, NULL, 1717200018400263, NULL, NULL, 0, 1717200008295699, 1717200008295699, 0, NULL, NULL, NULL, NULL, 0, 'cancelling', 1717200008400263, 1717200018400263, 'ann', NULL, 0, -1024, NULL, NULL, NULL, 0, 0, 0, 0, '{"starters":["root"]}', '{"celery-id":"cancelled","":"shop.add_late"}', 'a88c4e6c-7f65-47dd-9797-872f14ce6a47/celery', 'named:32cb8d450b412e80423f790e8cc73aea7abe72e1e7e82dd11d4cd527d600dd3f', NULL, 'hvf5ht22nn5k1fpsehfj', 0, 0, NULL, NULL, 1717200008284737, 1717200008295699, 1717200008400263, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 2, 'celery', NULL, NULL, NULL, NULL),
	(17612808624053706, 'ejwvafh8vbgffcaddh3j', 'shop.add', NULL, 'pending', 0, 0, NULL, 1, 0, 0, 1717200008421927, NULL, NULL, NULL, 0, NULL, NULL, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, -1024, NULL, NULL, NULL, 0, 0, 0, 0, '{"starters":["root"]}', '{"celery-id":"plain","":"shop.add"}', '4eb487fe-950b-4b6c-9ee1-632c3d49ab3c/celery', 'named:07f6ad3b81ec09420f9658f42f7f7cee944e61914cda69c6d66be10ec7f0a929', NULL, 'ejwvafh8vbgffcaddh3j', 0, 0, NULL, NULL, 1717200008421927, NULL, 1717200008421927, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 2, 'celery', NULL, NULL, NULL, NULL),
	(17612808646540746, 'hv5ha6g247wed1qhvjwa', 'shop.add', NULL, 'pending', 0, 0, NULL, 1, 0, 0, 1717200008443887, NULL, NULL, NULL, 0, NULL, NULL, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, -1024, NULL, NULL, NULL, 0, 0, 0, 0, '{"starters":["root"]}', '{"celery-id":"urgent","":"shop.add"}', '69d529aa-ab14-4c5b-9008-09fe00321ab7/urgent', 'named:a4ed7140ba94c2295425337390694882ee92c771b2914a5e489e1aa3f9a3b586', NULL, 'hv5ha6g247wed1qhvjwa', 0, 0, NULL, NULL, 1717200008443887, NULL, 1717200008443887, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 2, 'urgent', NULL, NULL, NULL, NULL),
	(17612808667819466, '8jjhm9pbykvqnga5n5mc', 'shop.add', NULL, 'pending', 0, 0, NULL, 1, 0, 0, NULL, 1717286400000000, 1717286400000000, NULL, 0, NULL, NULL, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, -1024, NULL, NULL, NULL, 0, 0, 0, 0, '{"starters":["root"]}', '{"celery-id":"eta","":"shop.add"}', '2221bc73-5ded-4a86-bcfd-3c6f9d99df47/celery', 'named:35936119d004ce4bf089cf180e01fb6c51b3347e176059b9cc796b9c4d22efd8', NULL, '8jjhm9pbykvqnga5n5mc', 0, 0, NULL, NULL, 1717200008464667, NULL, 1717200008464667, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 2, 'celery', NULL, NULL, NULL, NULL),
	(17612808687625674, '5zfgjnx2c2y0rkq4ss4y', 'shop.add', NULL, 'pending', 0, 0, NULL, 1, 0, 0, 1717200008484009, NULL, NULL, NULL, 0, NULL, NULL, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, -1024, NULL, NULL, NULL, 0, 0, 0, 0, '{"starters":["root"]}', '{"celery-id":"pickled","":"shop.add"}', '6c505f7e-5e4e-4197-930e-f06b5b39ee7c/celery', 'named:e89d6df8b079257293825ac3568f0ca796cb40755edd5e3b372deddbb9607e62', NULL, '5zfgjnx2c2y0rkq4ss4y', 0, 0, NULL, NULL, 1717200008484009, NULL, 1717200008484009, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 2, 'celery', NULL, NULL, NULL, NULL),
	(17612808709555658, 'ww17t4d3p0nccxepw1d1', 'Rechnung_pr_fen-9bb27e43', NULL, 'pending', 0, 0, NULL, 1, 0, 0, 1717200008505425, NULL, NULL, NULL, 0, NULL, NULL, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, -1024, NULL, NULL, NULL, 0, 0, 0, 0, '{"starters":["root"]}', '{"celery-id":"unusual-name","":"Rechnung_pr_fen-9bb27e43"}', '095f283f-7f25-4f0d-8bbf-d5ab55a970ab/celery', 'named:0cb2bf0aa9628ac436704c3a172f272f9f1bae3e596fd3df7554da18ffad0d97', NULL, 'ww17t4d3p0nccxepw1d1', 0, 0, NULL, NULL, 1717200008505425, NULL, 1717200008505425, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 2, 'celery', NULL, NULL, NULL, NULL),
	(17612808740848074, 'shqsfb4pakrmqxzz3mh3', 'celery.chord_unlock', NULL, 'pending', 0, 0, NULL, 1, 0, 0, NULL, 1798782868362077, 1798782868362077, NULL, 0, NULL, NULL, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, -1024, NULL, NULL, NULL, 0, 0, 0, 0, '{"starters":["root"]}', '{"celery-id":"1f3354fb-2bc5-4f6c-a6fc-6b70f537abf4","":"celery.chord_unlock"}', '0c9e356a-b0e9-47e5-b5af-72b5633fca05/celery', 'named:91a199a492c0f2a1f837e5b85d351c23ce56071e91d308bb9f094243b35d250f', NULL, 'shqsfb4pakrmqxzz3mh3', 0, 0, NULL, NULL, 1717200008535984, NULL, 1717200008535984, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 2, 'celery', NULL, NULL, NULL, NULL),
	(17612808750341578, '2tg99a3djfd39bcjet36', 'shop.add', NULL, 'pending', 0, 0, NULL, 1, 0, 0, 1717200008545255, NULL, NULL, NULL, 0, NULL, NULL, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, -1024, NULL, NULL, NULL, 0, 0, 0, 0, '{"starters":["root"]}', '{"celery-id":"header-1","":"shop.add"}', '378890db-857a-4994-8550-8473e251ce42/celery', 'named:7827969c2b02dcd0d9b2ce5e5770c267317b758dea50e76e15ea2d30459ccae3', NULL, '2tg99a3djfd39bcjet36', 0, 0, NULL, NULL, 1717200008545255, NULL, 1717200008545255, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 2, 'celery', NULL, NULL, NULL, NULL),
	(17612808758460874, 'emyjf1w6v16fw64pjzxv', 'shop.add', NULL, 'pending', 0, 0, NULL, 1, 0, 0, 1717200008553184, NULL, NULL, NULL, 0, NULL, NULL, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, -1024, NULL, NULL, NULL, 0, 0, 0, 0, '{"starters":["root"]}', '{"celery-id":"header-2","":"shop.add"}', 'fa76be32-83df-487e-95ce-7dcf8c836b33/celery', 'named:fd9c26cd091acaa0e37e59fe812e744211665a0d3359cee184129709822f0010', NULL, 'emyjf1w6v16fw64pjzxv', 0, 0, NULL, NULL, 1717200008553184, NULL, 1717200008553184, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 2, 'celery', NULL, NULL, NULL, NULL),
	(17612808786323914, '1hz8hhdc4by3xgch95cz', 'celery.revoke', NULL, 'pending', 0, 0, NULL, 1, 0, 0, 1717200008580394, NULL, NULL, NULL, 0, NULL, NULL, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, -1024, NULL, NULL, NULL, 0, 0, 0, 0, '{"starters":["root"]}', '{"":"celery.revoke"}', NULL, 'named:89fcdd6a2b5b0b8729a5fb3abf67ae06d1153495156093dbcaf0b6b540acc6c0', NULL, '1hz8hhdc4by3xgch95cz', 0, 0, NULL, NULL, 1717200008580394, NULL, 1717200008580394, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 2, 'celery.bridge', NULL, 10800000000, NULL, NULL),
	(17612808775450058, 'skpq3w65cq8gfqqtpmnn', 'shop.add', NULL, 'cancelled', 0, 0, NULL, 3, 0, 0, NULL, NULL, NULL, NULL, 0, NULL, NULL, 0, NULL, NULL, 'root', 'revoked', 0, 'none', 1717200008655432, NULL, 'root', 'revoked', 0, -1024, NULL, NULL, NULL, 0, 0, 0, 0, '{"starters":["root"]}', '{"celery-id":"revoked","":"shop.add"}', 'ba365e66-c2cf-4bfe-924f-3430fc3d20db/celery', 'named:30e8c4e93586c37da6e354a8a173494df12121dc8e78b44a6dbeb4f54411df3e', NULL, 'skpq3w65cq8gfqqtpmnn', 0, 0, NULL, NULL, 1717200008569775, NULL, 1717200008655432, 1717200008655432, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 2, 'celery', NULL, NULL, NULL, NULL);
INSERT INTO recorded_release.schedules VALUES
	('beat.shop.pulse', 'beat.shop.pulse', 'every 2', 'UTC', '{}', '{"timeout":null,"retry":null,"cancel":null,"labels":{},"idempotencyKey":null,"startAt":null,"limit":null,"headStartMs":0,"budget":null}', 'skip', 1717200005645000, 1717200007646110, NULL, '99932nvg2y2w7jjp5hgh', 0, NULL, 0, 1717200007699098, 'ann', 1717200005645941, 'schedule:declared', 0, NULL);
INSERT INTO recorded_release.settings VALUES
	('pauses', '[["workflow","beat.shop.pulse",1717200001758376,"ann",null]]'),
	('secrets of Rechnung_pr_fen-9bb27e43', '{"additionalProperties":false,"properties":{"args":{"title":"Args","type":"string"},"kwargs":{"title":"Kwargs","type":"string"},"message":{"title":"Message","type":"string","writeOnly":true},"after":{"anyOf":[{"additionalProperties":true,"type":"object"},{"type":"null"}],"default":null,"title":"After"}},"required":["args","kwargs","message"],"type":"object"}'),
	('secrets of celery.accumulate', '{"additionalProperties":false,"properties":{"args":{"title":"Args","type":"string"},"kwargs":{"title":"Kwargs","type":"string"},"message":{"title":"Message","type":"string","writeOnly":true},"after":{"anyOf":[{"additionalProperties":true,"type":"object"},{"type":"null"}],"default":null,"title":"After"}},"required":["args","kwargs","message"],"type":"object"}'),
	('secrets of celery.backend_cleanup', '{"additionalProperties":false,"properties":{"args":{"title":"Args","type":"string"},"kwargs":{"title":"Kwargs","type":"string"},"message":{"title":"Message","type":"string","writeOnly":true},"after":{"anyOf":[{"additionalProperties":true,"type":"object"},{"type":"null"}],"default":null,"title":"After"}},"required":["args","kwargs","message"],"type":"object"}'),
	('secrets of celery.chain', '{"additionalProperties":false,"properties":{"args":{"title":"Args","type":"string"},"kwargs":{"title":"Kwargs","type":"string"},"message":{"title":"Message","type":"string","writeOnly":true},"after":{"anyOf":[{"additionalProperties":true,"type":"object"},{"type":"null"}],"default":null,"title":"After"}},"required":["args","kwargs","message"],"type":"object"}'),
	('secrets of celery.chord', '{"additionalProperties":false,"properties":{"args":{"title":"Args","type":"string"},"kwargs":{"title":"Kwargs","type":"string"},"message":{"title":"Message","type":"string","writeOnly":true},"after":{"anyOf":[{"additionalProperties":true,"type":"object"},{"type":"null"}],"default":null,"title":"After"}},"required":["args","kwargs","message"],"type":"object"}'),
	('secrets of celery.chord_unlock', '{"additionalProperties":false,"properties":{"args":{"title":"Args","type":"string"},"kwargs":{"title":"Kwargs","type":"string"},"message":{"title":"Message","type":"string","writeOnly":true},"after":{"anyOf":[{"additionalProperties":true,"type":"object"},{"type":"null"}],"default":null,"title":"After"}},"required":["args","kwargs","message"],"type":"object"}'),
	('secrets of celery.chunks', '{"additionalProperties":false,"properties":{"args":{"title":"Args","type":"string"},"kwargs":{"title":"Kwargs","type":"string"},"message":{"title":"Message","type":"string","writeOnly":true},"after":{"anyOf":[{"additionalProperties":true,"type":"object"},{"type":"null"}],"default":null,"title":"After"}},"required":["args","kwargs","message"],"type":"object"}'),
	('secrets of celery.group', '{"additionalProperties":false,"properties":{"args":{"title":"Args","type":"string"},"kwargs":{"title":"Kwargs","type":"string"},"message":{"title":"Message","type":"string","writeOnly":true},"after":{"anyOf":[{"additionalProperties":true,"type":"object"},{"type":"null"}],"default":null,"title":"After"}},"required":["args","kwargs","message"],"type":"object"}'),
	('secrets of celery.map', '{"additionalProperties":false,"properties":{"args":{"title":"Args","type":"string"},"kwargs":{"title":"Kwargs","type":"string"},"message":{"title":"Message","type":"string","writeOnly":true},"after":{"anyOf":[{"additionalProperties":true,"type":"object"},{"type":"null"}],"default":null,"title":"After"}},"required":["args","kwargs","message"],"type":"object"}'),
	('secrets of celery.revoke', '{"additionalProperties":false,"properties":{"args":{"title":"Args","type":"string"},"kwargs":{"title":"Kwargs","type":"string"},"message":{"title":"Message","type":"string","writeOnly":true}},"required":["args","kwargs","message"],"type":"object"}'),
	('secrets of celery.starmap', '{"additionalProperties":false,"properties":{"args":{"title":"Args","type":"string"},"kwargs":{"title":"Kwargs","type":"string"},"message":{"title":"Message","type":"string","writeOnly":true},"after":{"anyOf":[{"additionalProperties":true,"type":"object"},{"type":"null"}],"default":null,"title":"After"}},"required":["args","kwargs","message"],"type":"object"}'),
	('secrets of shop.add', '{"additionalProperties":false,"properties":{"args":{"title":"Args","type":"string"},"kwargs":{"title":"Kwargs","type":"string"},"message":{"title":"Message","type":"string","writeOnly":true},"after":{"anyOf":[{"additionalProperties":true,"type":"object"},{"type":"null"}],"default":null,"title":"After"}},"required":["args","kwargs","message"],"type":"object"}'),
	('secrets of shop.add_late', '{"additionalProperties":false,"properties":{"args":{"title":"Args","type":"string"},"kwargs":{"title":"Kwargs","type":"string"},"message":{"title":"Message","type":"string","writeOnly":true},"after":{"anyOf":[{"additionalProperties":true,"type":"object"},{"type":"null"}],"default":null,"title":"After"}},"required":["args","kwargs","message"],"type":"object"}'),
	('secrets of shop.total', '{"additionalProperties":false,"properties":{"args":{"title":"Args","type":"string"},"kwargs":{"title":"Kwargs","type":"string"},"message":{"title":"Message","type":"string","writeOnly":true},"after":{"anyOf":[{"additionalProperties":true,"type":"object"},{"type":"null"}],"default":null,"title":"After"}},"required":["args","kwargs","message"],"type":"object"}');
INSERT INTO recorded_release.workers OVERRIDING SYSTEM VALUE VALUES
	(2, '1hz8hhad6gs3mkyt0vt9', 'somewhere:29951', 'alive', 1717200005608442, 1717200005608442, '{"Rechnung_pr_fen-9bb27e43":"da5f6bdb2bb1","beat.shop.pulse":"2421943cc86f","celery.accumulate":"da5f6bdb2bb1","celery.backend_cleanup":"da5f6bdb2bb1","celery.cancelled":"21f2428aa5ca","celery.chain":"da5f6bdb2bb1","celery.chord":"da5f6bdb2bb1","celery.chord_unlock":"da5f6bdb2bb1","celery.chunks":"da5f6bdb2bb1","celery.group":"da5f6bdb2bb1","celery.map":"da5f6bdb2bb1","celery.revoke":"f1dde8b42102","celery.starmap":"da5f6bdb2bb1","shop.add":"da5f6bdb2bb1","shop.add_late":"da5f6bdb2bb1","shop.total":"da5f6bdb2bb1"}', 2, '{"Rechnung_pr_fen-9bb27e43":["da5f6bdb2bb1","da5f6bdb2bb1/a0ac2b42",null,"celery",true,null,true,"osprotocol.celery._tasks",""],"beat.shop.pulse":["2421943cc86f","2421943cc86f/0875a2e5",null,"celery.bridge",true,["every 2","UTC"],true,"osprotocol.celery._beat",""],"celery.accumulate":["da5f6bdb2bb1","da5f6bdb2bb1/a0ac2b42",null,"celery",true,null,true,"osprotocol.celery._tasks",""],"celery.backend_cleanup":["da5f6bdb2bb1","da5f6bdb2bb1/a0ac2b42",null,"celery",true,null,true,"osprotocol.celery._tasks",""],"celery.cancelled":["21f2428aa5ca","21f2428aa5ca/fdf5c452",null,"celery.bridge",true,null,true,"osprotocol.celery._bridge",""],"celery.chain":["da5f6bdb2bb1","da5f6bdb2bb1/a0ac2b42",null,"celery",true,null,true,"osprotocol.celery._tasks",""],"celery.chord":["da5f6bdb2bb1","da5f6bdb2bb1/a0ac2b42",null,"celery",true,null,true,"osprotocol.celery._tasks",""],"celery.chord_unlock":["da5f6bdb2bb1","da5f6bdb2bb1/a0ac2b42",null,"celery",true,null,true,"osprotocol.celery._tasks",""],"celery.chunks":["da5f6bdb2bb1","da5f6bdb2bb1/a0ac2b42",null,"celery",true,null,true,"osprotocol.celery._tasks",""],"celery.group":["da5f6bdb2bb1","da5f6bdb2bb1/a0ac2b42",null,"celery",true,null,true,"osprotocol.celery._tasks",""],"celery.map":["da5f6bdb2bb1","da5f6bdb2bb1/a0ac2b42",null,"celery",true,null,true,"osprotocol.celery._tasks",""],"celery.revoke":["f1dde8b42102","f1dde8b42102/7145b48c",null,"celery.bridge",true,null,true,"osprotocol.celery._bridge",""],"celery.starmap":["da5f6bdb2bb1","da5f6bdb2bb1/a0ac2b42",null,"celery",true,null,true,"osprotocol.celery._tasks",""],"shop.add":["da5f6bdb2bb1","da5f6bdb2bb1/a0ac2b42",null,"celery",true,null,true,"osprotocol.celery._tasks",""],"shop.add_late":["da5f6bdb2bb1","da5f6bdb2bb1/a0ac2b42",null,"celery",true,null,true,"osprotocol.celery._tasks",""],"shop.total":["da5f6bdb2bb1","da5f6bdb2bb1/a0ac2b42",null,"celery",true,null,true,"osprotocol.celery._tasks",""]," pauses":"c61693542ebd2f5da912f2d2d7af841b09d08851a98b1b7e9074009b4055f3db"}', 0, NULL, '{}', 3, '["celery","celery.bridge","urgent"]'),
	(1, '1hz8hh6ntveh22ymx2ps', 'somewhere:29872', 'alive', 1717200001722463, 1717200001722463, '{}', 7, '{" pauses":"c61693542ebd2f5da912f2d2d7af841b09d08851a98b1b7e9074009b4055f3db"}', 0, NULL, '{}', 3, '["default"]');
SELECT pg_catalog.setval('recorded_release.journal_ids', 35, true);
SELECT pg_catalog.setval('recorded_release.logs_id_seq', 1, true);
SELECT pg_catalog.setval('recorded_release.messages_key_seq', 1, false);
SELECT pg_catalog.setval('recorded_release.users_key_seq', 1, false);
SELECT pg_catalog.setval('recorded_release.workers_key_seq', 2, true);
ALTER TABLE ONLY recorded_release.addresses
    ADD CONSTRAINT addresses_pkey PRIMARY KEY (address);
ALTER TABLE ONLY recorded_release.audit
    ADD CONSTRAINT audit_pkey PRIMARY KEY (id);
ALTER TABLE ONLY recorded_release.audit_texts
    ADD CONSTRAINT audit_texts_pkey PRIMARY KEY (id);
ALTER TABLE ONLY recorded_release.deleted_ticks
    ADD CONSTRAINT deleted_ticks_pkey PRIMARY KEY (schedule, last_at, first_at);
ALTER TABLE ONLY recorded_release.deliveries
    ADD CONSTRAINT deliveries_pkey PRIMARY KEY (webhook, run, event);
ALTER TABLE ONLY recorded_release.devices
    ADD CONSTRAINT devices_pkey PRIMARY KEY (id);
ALTER TABLE ONLY recorded_release.ended_runs
    ADD CONSTRAINT ended_runs_pkey PRIMARY KEY (workflow, status, continued, bucket, part);
ALTER TABLE ONLY recorded_release.hooks
    ADD CONSTRAINT hooks_pkey PRIMARY KEY (run);
ALTER TABLE ONLY recorded_release.inboxes
    ADD CONSTRAINT inboxes_pkey PRIMARY KEY (name, workflow, kind, request);
ALTER TABLE ONLY recorded_release.joined_keys
    ADD CONSTRAINT joined_keys_pkey PRIMARY KEY (workflow, idempotency_key);
ALTER TABLE ONLY recorded_release.journal
    ADD CONSTRAINT journal_pkey PRIMARY KEY (run, number);
ALTER TABLE ONLY recorded_release.kept_parts
    ADD CONSTRAINT kept_parts_pkey PRIMARY KEY (run, number);
ALTER TABLE ONLY recorded_release.labels
    ADD CONSTRAINT labels_pkey PRIMARY KEY (name, value, run);
ALTER TABLE ONLY recorded_release.large_uses
    ADD CONSTRAINT large_uses_pkey PRIMARY KEY (holder, digest);
ALTER TABLE ONLY recorded_release.large_values
    ADD CONSTRAINT large_values_pkey PRIMARY KEY (digest, part);
ALTER TABLE ONLY recorded_release.links
    ADD CONSTRAINT links_pkey PRIMARY KEY (hash);
ALTER TABLE ONLY recorded_release.logs
    ADD CONSTRAINT logs_pkey PRIMARY KEY (id);
ALTER TABLE ONLY recorded_release.messages
    ADD CONSTRAINT messages_pkey PRIMARY KEY (key);
ALTER TABLE ONLY recorded_release.messages
    ADD CONSTRAINT messages_sent_as_key UNIQUE (sent_as);
ALTER TABLE ONLY recorded_release.migrations
    ADD CONSTRAINT migrations_pkey PRIMARY KEY (version);
ALTER TABLE ONLY recorded_release.notifications
    ADD CONSTRAINT notifications_pkey PRIMARY KEY (run, request, address);
ALTER TABLE ONLY recorded_release.parts
    ADD CONSTRAINT parts_pkey PRIMARY KEY (run, number);
ALTER TABLE ONLY recorded_release.reach
    ADD CONSTRAINT reach_pkey PRIMARY KEY (owner);
ALTER TABLE ONLY recorded_release.receivers
    ADD CONSTRAINT receivers_pkey PRIMARY KEY (name);
ALTER TABLE ONLY recorded_release.replies
    ADD CONSTRAINT replies_pkey PRIMARY KEY (key);
ALTER TABLE ONLY recorded_release.requests
    ADD CONSTRAINT requests_id_key UNIQUE (id);
ALTER TABLE ONLY recorded_release.requests
    ADD CONSTRAINT requests_pkey PRIMARY KEY (key);
ALTER TABLE ONLY recorded_release.runs
    ADD CONSTRAINT runs_id_key UNIQUE (id);
ALTER TABLE ONLY recorded_release.runs
    ADD CONSTRAINT runs_pkey PRIMARY KEY (key);
ALTER TABLE recorded_release.runs
    ADD CONSTRAINT runs_valid CHECK (recorded_release.is_valid_run(runs.*)) NOT VALID;
ALTER TABLE ONLY recorded_release.schedules
    ADD CONSTRAINT schedules_pkey PRIMARY KEY (name);
ALTER TABLE ONLY recorded_release.sessions
    ADD CONSTRAINT sessions_pkey PRIMARY KEY (hash);
ALTER TABLE ONLY recorded_release.settings
    ADD CONSTRAINT settings_pkey PRIMARY KEY (name);
ALTER TABLE ONLY recorded_release.taken
    ADD CONSTRAINT taken_pkey PRIMARY KEY (run, message);
ALTER TABLE ONLY recorded_release.tokens
    ADD CONSTRAINT tokens_pkey PRIMARY KEY (id);
ALTER TABLE ONLY recorded_release.users
    ADD CONSTRAINT users_identity_key UNIQUE (identity);
ALTER TABLE ONLY recorded_release.users
    ADD CONSTRAINT users_pkey PRIMARY KEY (key);
ALTER TABLE ONLY recorded_release.webhooks
    ADD CONSTRAINT webhooks_pkey PRIMARY KEY (name);
ALTER TABLE ONLY recorded_release.workers
    ADD CONSTRAINT workers_id_key UNIQUE (id);
ALTER TABLE ONLY recorded_release.workers
    ADD CONSTRAINT workers_pkey PRIMARY KEY (key);
CREATE INDEX audit_run ON recorded_release.audit USING btree (run) WHERE (run IS NOT NULL);
CREATE INDEX audit_texts_run ON recorded_release.audit_texts USING btree (run);
CREATE INDEX deleted_starts_expiry ON recorded_release.deleted_starts USING btree (expires_at);
CREATE INDEX deleted_starts_line ON recorded_release.deleted_starts USING btree (line, at);
CREATE INDEX deliveries_due ON recorded_release.deliveries USING btree (webhook, next_at, event) WHERE (next_at IS NOT NULL);
CREATE INDEX devices_owner ON recorded_release.devices USING btree (owner);
CREATE INDEX joined_keys_run ON recorded_release.joined_keys USING btree (run);
CREATE INDEX journal_id ON recorded_release.journal USING btree (id);
CREATE INDEX journal_published ON recorded_release.journal USING btree (run, name, number) WHERE (type = 'state.published'::text);
CREATE INDEX large_uses_digest ON recorded_release.large_uses USING btree (digest);
CREATE INDEX links_expires_at ON recorded_release.links USING btree (expires_at);
CREATE INDEX logs_run ON recorded_release.logs USING btree (run, id);
CREATE INDEX messages_key ON recorded_release.messages USING btree (substr(topic, strpos(topic, ','::text)));
CREATE INDEX messages_topic ON recorded_release.messages USING btree (topic, key);
CREATE INDEX notifications_due ON recorded_release.notifications USING btree (address, due_at) WHERE (due_at IS NOT NULL);
CREATE INDEX replies_at ON recorded_release.replies USING btree (at);
CREATE INDEX replies_run ON recorded_release.replies USING btree (run) WHERE (run IS NOT NULL);
CREATE INDEX requests_attention ON recorded_release.requests USING btree (key) WHERE ((status = 'open'::text) AND (kind = 'attention'::text));
CREATE INDEX requests_decided ON recorded_release.requests USING btree (key) WHERE ((kind <> 'message'::text) AND (closed_at IS NOT NULL));
CREATE INDEX requests_open ON recorded_release.requests USING btree (run, key, opened_at, expires_at) WHERE (status = 'open'::text);
CREATE INDEX requests_run ON recorded_release.requests USING btree (run, "position");
CREATE INDEX requests_topic ON recorded_release.requests USING btree (topic) WHERE ((status = 'open'::text) AND (topic IS NOT NULL));
CREATE INDEX runs_due ON recorded_release.runs USING btree (due_at) WHERE (due_at IS NOT NULL);
CREATE INDEX runs_ended ON recorded_release.runs USING btree (workflow, status, ended_at, successor) WHERE ((ended_at IS NOT NULL) AND (parent IS NULL));
CREATE INDEX runs_expiring ON recorded_release.runs USING btree (expires_at) WHERE ((expires_at IS NOT NULL) AND (started_at IS NULL) AND (ended_at IS NULL));
CREATE INDEX runs_failed ON recorded_release.runs USING btree (ended_at) WHERE (status = 'failed'::text);
CREATE INDEX runs_holding ON recorded_release.runs USING btree (line) WHERE ((placed_at IS NOT NULL) AND (ended_at IS NULL) AND (children_moving > 0));
CREATE INDEX runs_idempotency ON recorded_release.runs USING btree (workflow, idempotency_key) WHERE (idempotency_key IS NOT NULL);
CREATE INDEX runs_kept ON recorded_release.runs USING btree (((ended_at + keep_us))) WHERE ((keep_us IS NOT NULL) AND (ended_at IS NOT NULL));
CREATE INDEX runs_lane ON recorded_release.runs USING btree (((workflow || COALESCE((' '::text || queue), ''::text))), deaths, NULLIF(ready_at, 0)) WHERE (NULLIF(ready_at, 0) IS NOT NULL);
CREATE INDEX runs_lane_children ON recorded_release.runs USING btree (((workflow || COALESCE((' '::text || queue), ''::text))), deaths, NULLIF(ready_at, 0)) WHERE ((NULLIF(ready_at, 0) IS NOT NULL) AND (parent IS NOT NULL));
CREATE INDEX runs_line ON recorded_release.runs USING btree (line, ((created_at - head_start))) WHERE ((line IS NOT NULL) AND (placed_at IS NULL) AND (ended_at IS NULL));
CREATE INDEX runs_next ON recorded_release.runs USING btree (line, ((created_at - head_start)), key) WHERE ((line IS NOT NULL) AND (placed_at IS NULL) AND (ended_at IS NULL) AND (wake_at IS NULL) AND (pause_at IS NULL));
CREATE INDEX runs_owner ON recorded_release.runs USING btree (owner) WHERE (owner IS NOT NULL);
CREATE INDEX runs_parent ON recorded_release.runs USING btree (parent) WHERE (parent IS NOT NULL);
CREATE INDEX runs_places ON recorded_release.runs USING btree (line, ended_at, placed_at) WHERE ((line IS NOT NULL) AND (placed_at IS NOT NULL));
CREATE INDEX runs_ready ON recorded_release.runs USING btree (workflow, deaths, ready_at) WHERE (ready_at IS NOT NULL);
CREATE INDEX runs_ready_children ON recorded_release.runs USING btree (workflow, deaths, ready_at) WHERE ((ready_at IS NOT NULL) AND (parent IS NOT NULL));
CREATE INDEX runs_scheduled ON recorded_release.runs USING btree ((((labels)::json ->> 'schedule'::text)), created_at) WHERE ((ended_at IS NULL) AND (labels ~~ '%"scheduled-at"%'::text));
CREATE INDEX runs_seed ON recorded_release.runs USING btree (seed) WHERE (origin IS NOT NULL);
CREATE INDEX runs_started_in ON recorded_release.runs USING btree (started_in) WHERE (started_in IS NOT NULL);
CREATE INDEX runs_starts ON recorded_release.runs USING btree (line, placed_at, started_at) WHERE ((line IS NOT NULL) AND (placed_at IS NOT NULL));
CREATE INDEX runs_unfinished ON recorded_release.runs USING btree (key) WHERE (ended_at IS NULL);
CREATE INDEX runs_unsuccessful ON recorded_release.runs USING btree (key) WHERE ((ended_at IS NOT NULL) AND (status <> 'completed'::text));
CREATE INDEX runs_workflow ON recorded_release.runs USING btree (workflow, key);
CREATE INDEX schedules_next ON recorded_release.schedules USING btree (workflow, next_at) WHERE (next_at IS NOT NULL);
CREATE INDEX taken_position ON recorded_release.taken USING btree (run, "position") WHERE ("position" IS NOT NULL);
CREATE UNIQUE INDEX users_account ON recorded_release.users USING btree (issuer, subject);
CREATE UNIQUE INDEX users_address ON recorded_release.users USING btree (account);
CREATE INDEX users_deputy ON recorded_release.users USING btree (deputy) WHERE (deputy IS NOT NULL);
CREATE TRIGGER audit_stays BEFORE DELETE OR UPDATE OR TRUNCATE ON recorded_release.audit FOR EACH STATEMENT EXECUTE FUNCTION recorded_release.keep_audit();
CREATE TRIGGER count_accepted AFTER INSERT ON recorded_release.runs REFERENCING NEW TABLE AS runs_after FOR EACH STATEMENT EXECUTE FUNCTION recorded_release.count_ended();
CREATE TRIGGER count_changed AFTER UPDATE ON recorded_release.runs REFERENCING OLD TABLE AS runs_before NEW TABLE AS runs_after FOR EACH STATEMENT EXECUTE FUNCTION recorded_release.count_ended();
CREATE TRIGGER count_deleted AFTER DELETE ON recorded_release.runs REFERENCING OLD TABLE AS runs_before FOR EACH STATEMENT EXECUTE FUNCTION recorded_release.count_ended();
CREATE TRIGGER format_accepted BEFORE INSERT ON recorded_release.runs FOR EACH ROW WHEN ((new.format IS DISTINCT FROM 1)) EXECUTE FUNCTION recorded_release.guard_format();
CREATE TRIGGER format_changed BEFORE UPDATE OF format, deaths ON recorded_release.runs FOR EACH ROW WHEN ((GREATEST(old.format, new.format) > 1)) EXECUTE FUNCTION recorded_release.guard_format();
CREATE TRIGGER format_ended AFTER UPDATE ON recorded_release.runs FOR EACH ROW WHEN (((new.format > 1) AND (new.status = ANY (ARRAY['failed'::text, 'cancelled'::text])))) EXECUTE FUNCTION recorded_release.pass_format_up();
CREATE TRIGGER inbox_changed AFTER UPDATE ON recorded_release.requests FOR EACH ROW WHEN (((('open'::text = old.status) OR ('open'::text = new.status)) AND (new.kind <> 'message'::text))) EXECUTE FUNCTION recorded_release.keep_inboxes();
CREATE TRIGGER inbox_deleted AFTER DELETE ON recorded_release.requests FOR EACH ROW WHEN (((old.status = 'open'::text) AND (old.kind <> 'message'::text))) EXECUTE FUNCTION recorded_release.keep_inboxes();
CREATE TRIGGER inbox_opened AFTER INSERT ON recorded_release.requests FOR EACH ROW WHEN (((new.status = 'open'::text) AND (new.kind <> 'message'::text))) EXECUTE FUNCTION recorded_release.keep_inboxes();
CREATE TRIGGER label_accepted AFTER INSERT ON recorded_release.runs FOR EACH ROW WHEN ((new.labels <> '{}'::text)) EXECUTE FUNCTION recorded_release.keep_labels();
CREATE TRIGGER label_deleted AFTER DELETE ON recorded_release.runs FOR EACH ROW WHEN ((old.labels <> '{}'::text)) EXECUTE FUNCTION recorded_release.keep_labels();
ALTER TABLE ONLY recorded_release.kept_parts
    ADD CONSTRAINT kept_parts_run_fkey FOREIGN KEY (run) REFERENCES recorded_release.runs(key) ON DELETE CASCADE;
ALTER TABLE ONLY recorded_release.links
    ADD CONSTRAINT links_person_fkey FOREIGN KEY (person) REFERENCES recorded_release.users(key);
ALTER TABLE ONLY recorded_release.sessions
    ADD CONSTRAINT sessions_person_fkey FOREIGN KEY (person) REFERENCES recorded_release.users(key);
ALTER TABLE ONLY recorded_release.tokens
    ADD CONSTRAINT tokens_person_fkey FOREIGN KEY (person) REFERENCES recorded_release.users(key);
