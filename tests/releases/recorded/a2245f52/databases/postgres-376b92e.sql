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
	(1, 1717200000716272, 'ann', 'local', 'request.vote', '1hz8hh5p85d92jswtg58', '1hz8hh5p85d92jswtg58-3', '{"approved":true,"digest":"4433739cc378357a8bdaaf202a6923b4e9ed894e2d1e3a047e343fd68f003658","revision":1,"outcome":"open"}', '18bcb133525f4f6bb0c0add80bc65b40f109031bf05c300079ba92ea3470ce9c'),
	(2, 1717200000721893, 'ann', 'local', 'request.respond', '1hz8hh5peba6r1zg4cx9', '1hz8hh5peba6r1zg4cx9-3', '{"answerDigest":"c13d584857222664b9c9aa0996d5602bbaff4a46c620ed1c48d21ae88adcc503","digest":"0f07a2210e75d73d5826ec5793560a86dda5c1828958a18f979eb8d5a2a1c245","revision":1,"outcome":"answered"}', 'e60fa8453cdf4de9f3daa1bbcacf41a1ac745aa692de9d083092716ca994e9af'),
	(3, 1717200000746137, 'ann', 'local', 'request.respond', '1hz8hh5peba6r1zg4cx9', '1hz8hh5peba6r1zg4cx9-8', '{"answerDigest":"1e1d0f251d3a76fa2b1bfc81164078572623403887db02988b504b0492e9f076","digest":"f4fc554954f6265aac0dee23558420733cf5c1daef7ecf0e1aec10ec68559894","revision":1,"outcome":"answered"}', '6ddb6a9d04df227c3e4f1dbe0efe4c32a0a1a672e434886e108c116be8d7d8c0'),
	(4, 1717200000779832, 'sam', 'session', 'run.start', '1hz8hh5rbrx2vtemtc2v', NULL, '{"workflow":"parent","inputDigest":"74234e98afe7498fb5daf1f36ac2d78acc339464f950703b8c019892f982b90b"}', 'd530eb4f4644790e0da3d0e024a2fb0934b6f9d0beb5144a249398ccf54fab00'),
	(5, 1717200000803999, 'sam', 'session', 'run.start', '1hz8hh5s3mw7xt38wbkc', NULL, '{"workflow":"plain","inputDigest":"b9123f902835186dad3ce32390bc2cbfefaf4327475a6164ebdbe68ce662646a"}', 'f350869f0f9c6f81a5d53ff9caee8562feeb1e3fa6484e52827fec0b430e8093'),
	(6, 1717200000826647, 'Tom "T" Ünal', 'session', 'run.fork', '1hz8hh5s3mw7xt38wbkc', NULL, '{"as":"1hz8hh5stbzbewzse2j1","afterStep":"1"}', '50f1e2a30986c3e36e0d266087d20c846a26ced6c8334addc1063d6d40cf8122'),
	(7, 1717200000853580, 'ann', 'local', 'run.pause', '1hz8hh5th23tw3kwy5p1', NULL, '{}', '1b4fc9065d6a4c5e2cbc31fd98627eaf73e655dd76d3674c950ec45b4b32dca8'),
	(8, 1717200000854527, 'ann', 'local', 'request.vote', '1hz8hh5th23tw3kwy5p1', '1hz8hh5th23tw3kwy5p1-4', '{"approved":true,"digest":"3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847","revision":1,"outcome":"approved"}', '089c2f6289ea39d08a14791ca25e8b606d7577ac55548467cb6eef7f6988f3ae'),
	(9, 1717200000895601, 'root', 'local', 'run.retry', '8h7zprfr6qq9cdh7s8zj', NULL, '{"as":"1hz8hh5vzy2fq4b090zg","afterStep":null}', '04a6c9d6ce226292eeb13551385084ab2516f8faf8499ca8a4735df1ee5e2c6a'),
	(10, 1717200000898717, 'root', 'local', 'run.retry', '1hz8hh5vzy2fq4b090zg', NULL, '{"as":"1hz8hh5w2bd4n0x55z8c","afterStep":null}', 'f913289c3343dffdf437bf3922aead21dfec84ce8bf3ecc429de67f8040b1bd7'),
	(11, 1717200000907228, 'root', 'local', 'run.fork', '1hz8hh5w5r6c4ekp277k', NULL, '{"as":"1hz8hh5wbw1qm383b53s","afterStep":"1"}', 'ab9f4b0deba0937129623fe14624ef7113ed3373807b7279a824b0e478525b78'),
	(12, 1717200000919258, 'root', 'local', 'run.fork', '094hqehb5bn7x7115jz2', NULL, '{"as":"1hz8hh5wqj2jrthzrmxf","afterStep":"3"}', '3b16e3c184b073e14152ee724b392a9918cb20613a812207c9c7b7722b86dd77'),
	(13, 1717200000932028, 'root', 'local', 'run.retry', '1hz8hh5wswxwtcfms8yq', NULL, '{"as":"1hz8hh5x3wawjybcjkq2","afterStep":null}', '3aff553ba97721c2e5fb6c0d3b268ce882920bb89d50e6cf46607fd203f72972'),
	(14, 1717200000960188, 'root', 'local', 'run.retry', '1hz8hh5xvra4mya2a20t', NULL, '{"as":"1hz8hh5y0rk231eghx90","afterStep":null}', '0be58fbdffe620bd84f1beba0324379a50994e9831cf9ca920bc0dd62ccc6595'),
	(15, 1717200001017023, 'ann', 'local', 'request.vote', '1hz8hh5z282v8ynt0ym3', '1hz8hh5z282v8ynt0ym3-3', '{"approved":true,"reason":"fine","digest":"cd1453cdbd9f396ee372b290df00d106c4ecd5fc7d535f4ff0e1f928c2ce0f92","revision":1,"outcome":"approved"}', '7d49dae76151175408d2af52a35d8c479ad5de2b420e2fae119020e24aa4a807'),
	(16, 1717200001247259, 'ann', 'local', 'request.vote', '1hz8hh669a71640g5bz0', '1hz8hh669a71640g5bz0-3', '{"approved":false,"reason":"the server said:\nno no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no ","digest":"afce2d46dbbfae76073210cd185fd639d9c9137e0a6bbff1e17c50eb1e68e99e","revision":1,"outcome":"rejected"}', '42691b755fe8958ecb63214566495afb2091749600d327f7f9e21b1882576294'),
	(17, 1717200001340644, 'ann', 'local', 'request.respond', '1hz8hh695fctyggn11yk', '1hz8hh695fctyggn11yk-18', '{"answerDigest":"ef2d127de37b942baad06145e54b0c619a1f22327b2ebbcfbec78f5564afe39d","digest":"58edc3cf07b2756f174bca2b5cc44918f3176ca8507a5d17c63b2069002e6fad","revision":1,"outcome":"answered"}', 'd89d76d3ad6bf4679176c98b594949be15a3ed455177fa6c0eb7d33ff751da3b'),
	(18, 1717200001364074, 'ann', 'local', 'request.respond', '1hz8hh695fctyggn11yk', '1hz8hh695fctyggn11yk-23', '{"answerDigest":"fe2c7522f398e858fb6eb0ddc5f9b78ff5e4cdd35fb71d08b6d0b47e9d8a67bc","digest":"9a43a8865a387bcb8ec847f6e34acd7db1bd166d7add830ad57495d826e38546","revision":1,"outcome":"answered"}', 'd23f2946288e7ef611a739779caabe7aa1b192227fdf0c298888bf3b69f428d1'),
	(19, 1717200001387527, 'ann', 'local', 'request.vote', '1hz8hh695fctyggn11yk', '1hz8hh695fctyggn11yk-28', '{"approved":true,"digest":"bbd7c665c8771555787bf43a02d84dc13370b1100dd71da7e33c350c7e8a960e","revision":1,"outcome":"open"}', 'f5fb04b5331132afa252516da9faf6819f31ec20bc32c33983b90e7edbe3824f'),
	(20, 1717200001411290, '@ann', 'local', 'request.vote', '1hz8hh6bc7k1y128y5sw', '1hz8hh6bc7k1y128y5sw-3', '{"approved":true,"digest":"4433739cc378357a8bdaaf202a6923b4e9ed894e2d1e3a047e343fd68f003658","revision":1,"outcome":"open"}', '312562c833b4240373d5e983d9686c88c22575a48c9369678426591849f7a6b6'),
	(21, 1717200001435551, '@sam', 'session', 'run.start', '1hz8hh6cvs8872yrban0', NULL, '{"workflow":"plain","inputDigest":"a8debac4aabd66a3690328d91c07c451d440dce7effa39fe1d3e9d3f8ca3c9e5"}', 'e5d1a6ab7341d03fc7fa3ab69f59f5f4022d2aa791f34cd17931c6dca2aba31b'),
	(22, 1717200001513346, 'root', 'local', 'run.retry', '1hz8hh6f203tm1892j6s', NULL, '{"as":"1hz8hh6f9vdzs0t9gpgq","afterStep":null}', '770bd4260cd5ebcb74bf5a195fc73b1dd8e95c144df0fad886248e4983839f42'),
	(23, 1717200001515242, 'root', 'local', 'run.retry', '1hz8hh6f203tm1892j6s', NULL, '{"as":"1hz8hh6fb7mktgskdzt7","afterStep":null}', '930b9a95c0b22ecb2e3bf9c47067fd99af6ca0b0331028bc4029836a5c75b72b'),
	(24, 1717200001522986, 'root', 'local', 'run.retry', '1hz8hh6fddq5tsc7xg4g', NULL, '{"as":"1hz8hh6fj2bz1v78w6xc","afterStep":null}', '49354b6b350054145673db752a021c103f18f4583fb193d27593aa2edf74c9df'),
	(25, 1717200001545091, 'root', 'local', 'run.delete', '1hz8hh6fddq5tsc7xg4g', NULL, '{"runs":2}', '81988ee93cad184bd73a11fff3627a32b05ff6836ecb6d6edf72c6fbcdea572b');
INSERT INTO recorded_release.ended_runs VALUES
	('batch', 'completed', 0, 56, 1, 0, 1, 8),
	('batch', 'failed', 1, 56, 1, 0, 1, 10),
	('confirmed', 'failed', 1, 56, 1, 0, 1, 4),
	('count_items', 'completed', 0, 56, 15, 0, 15, 20),
	('failing', 'failed', 0, 56, 3, 0, 3, 3),
	('order', 'completed', 0, 56, 2, 0, 2, 20),
	('order', 'failed', 1, 56, 1, 0, 1, 7),
	('payment', 'completed', 0, 56, 7, 0, 7, 17),
	('payment', 'completed', 1, 56, 1, 0, 1, 4),
	('payment', 'failed', 0, 56, 1, 0, 1, 7),
	('payment', 'failed', 1, 56, 6, 0, 6, 26),
	('typed_child', 'completed', 0, 56, 1, 0, 1, 1),
	('untyped_child', 'completed', 0, 56, 12, 0, 12, 12);
INSERT INTO recorded_release.inboxes VALUES
	('ANYBODY', '', 'approval', 1),
	('ALL', '', 'approval', 1),
	('ANYBODY', 'values', 'approval', 1),
	('ALL', 'values', 'approval', 1),
	('ANYBODY', '', 'approval', 2),
	('ALL', '', 'approval', 2),
	('ANYBODY', 'values', 'approval', 2),
	('ALL', 'values', 'approval', 2),
	('ANYBODY', '', 'approval', 3),
	('ALL', '', 'approval', 3),
	('ANYBODY', 'values', 'approval', 3),
	('ALL', 'values', 'approval', 3),
	('ANYBODY', '', 'approval', 4),
	('ALL', '', 'approval', 4),
	('ANYBODY', 'values', 'approval', 4),
	('ALL', 'values', 'approval', 4),
	('ANYBODY', '', 'approval', 5),
	('ALL', '', 'approval', 5),
	('ANYBODY', 'values', 'approval', 5),
	('ALL', 'values', 'approval', 5),
	('ANYBODY', '', 'approval', 6),
	('ALL', '', 'approval', 6),
	('ANYBODY', 'values', 'approval', 6),
	('ALL', 'values', 'approval', 6),
	('ANYBODY', '', 'approval', 7),
	('ALL', '', 'approval', 7),
	('ANYBODY', 'values', 'approval', 7),
	('ALL', 'values', 'approval', 7),
	('ANYBODY', '', 'approval', 8),
	('ALL', '', 'approval', 8),
	('ANYBODY', 'values', 'approval', 8),
	('ALL', 'values', 'approval', 8),
	('ANYBODY', '', 'approval', 9),
	('ALL', '', 'approval', 9),
	('ANYBODY', 'values', 'approval', 9),
	('ALL', 'values', 'approval', 9),
	('ANYBODY', '', 'approval', 10),
	('ALL', '', 'approval', 10),
	('ANYBODY', 'values', 'approval', 10),
	('ALL', 'values', 'approval', 10),
	('ANYBODY', '', 'approval', 11),
	('ALL', '', 'approval', 11),
	('ANYBODY', 'values', 'approval', 11),
	('ALL', 'values', 'approval', 11),
	('ANYBODY', '', 'approval', 12),
	('ALL', '', 'approval', 12),
	('ANYBODY', 'values', 'approval', 12),
	('ALL', 'values', 'approval', 12),
	('ANYBODY', '', 'approval', 13),
	('ALL', '', 'approval', 13),
	('ANYBODY', 'values', 'approval', 13),
	('ALL', 'values', 'approval', 13),
	('ANYBODY', '', 'approval', 14),
	('ALL', '', 'approval', 14),
	('ANYBODY', 'values', 'approval', 14),
	('ALL', 'values', 'approval', 14),
	('ANYBODY', '', 'approval', 15),
	('ALL', '', 'approval', 15),
	('ANYBODY', 'callables', 'approval', 15),
	('ALL', 'callables', 'approval', 15),
	('ANYBODY', '', 'approval', 16),
	('ALL', '', 'approval', 16),
	('ANYBODY', 'callables', 'approval', 16),
	('ALL', 'callables', 'approval', 16),
	('ANYBODY', '', 'approval', 17),
	('ALL', '', 'approval', 17),
	('ANYBODY', 'callables', 'approval', 17),
	('ALL', 'callables', 'approval', 17),
	('ANYBODY', '', 'approval', 18),
	('ALL', '', 'approval', 18),
	('ANYBODY', 'callables', 'approval', 18),
	('ALL', 'callables', 'approval', 18),
	('ANYBODY', '', 'approval', 19),
	('ALL', '', 'approval', 19),
	('ANYBODY', 'mapped', 'approval', 19),
	('ALL', 'mapped', 'approval', 19),
	('ANYBODY', '', 'approval', 20),
	('ALL', '', 'approval', 20),
	('ANYBODY', 'mapped', 'approval', 20),
	('ALL', 'mapped', 'approval', 20),
	('ANYBODY', '', 'approval', 21),
	('ALL', '', 'approval', 21),
	('ANYBODY', 'mapped', 'approval', 21),
	('ALL', 'mapped', 'approval', 21),
	('ANYBODY', '', 'approval', 22),
	('ALL', '', 'approval', 22),
	('ANYBODY', 'mapped', 'approval', 22),
	('ALL', 'mapped', 'approval', 22),
	('ANYBODY', '', 'approval', 23),
	('ALL', '', 'approval', 23),
	('ANYBODY', 'typed', 'approval', 23),
	('ALL', 'typed', 'approval', 23),
	('ALL', '', 'approval', 24),
	('cy', '', 'approval', 24),
	('ann', '', 'approval', 24),
	('bob', '', 'approval', 24),
	('ALL', 'quorum', 'approval', 24),
	('cy', 'quorum', 'approval', 24),
	('ann', 'quorum', 'approval', 24),
	('bob', 'quorum', 'approval', 24),
	('ANYBODY', '', 'input', 27),
	('ALL', '', 'input', 27),
	('ANYBODY', 'inputs', 'input', 27),
	('ALL', 'inputs', 'input', 27),
	('ANYBODY', '', 'approval', 28),
	('ALL', '', 'approval', 28),
	('ANYBODY', 'timers', 'approval', 28),
	('ALL', 'timers', 'approval', 28),
	('ANYBODY', '', 'approval', 29),
	('ALL', '', 'approval', 29),
	('ANYBODY', 'plain', 'approval', 29),
	('ALL', 'plain', 'approval', 29),
	('ANYBODY', '', 'approval', 30),
	('ALL', '', 'approval', 30),
	('ANYBODY', 'plain', 'approval', 30),
	('ALL', 'plain', 'approval', 30),
	('ANYBODY', '', 'approval', 31),
	('ALL', '', 'approval', 31),
	('ANYBODY', 'plain', 'approval', 31),
	('ALL', 'plain', 'approval', 31),
	('ANYBODY', '', 'approval', 33),
	('ALL', '', 'approval', 33),
	('ANYBODY', 'cleaning', 'approval', 33),
	('ALL', 'cleaning', 'approval', 33),
	('ANYBODY', '', 'approval', 34),
	('ALL', '', 'approval', 34),
	('ANYBODY', 'confirmed', 'approval', 34),
	('ALL', 'confirmed', 'approval', 34),
	('ANYBODY', '', 'approval', 36),
	('ALL', '', 'approval', 36),
	('ANYBODY', 'approved', 'approval', 36),
	('ALL', 'approved', 'approval', 36),
	('ANYBODY', '', 'approval', 37),
	('ALL', '', 'approval', 37),
	('ANYBODY', 'caught', 'approval', 37),
	('ALL', 'caught', 'approval', 37),
	('ANYBODY', '', 'approval', 38),
	('ALL', '', 'approval', 38),
	('ANYBODY', 'caught', 'approval', 38),
	('ALL', 'caught', 'approval', 38),
	('ANYBODY', '', 'approval', 39),
	('ALL', '', 'approval', 39),
	('ANYBODY', 'caught', 'approval', 39),
	('ALL', 'caught', 'approval', 39),
	('ANYBODY', '', 'approval', 40),
	('ALL', '', 'approval', 40),
	('ANYBODY', 'caught', 'approval', 40),
	('ALL', 'caught', 'approval', 40),
	('ANYBODY', '', 'approval', 41),
	('ALL', '', 'approval', 41),
	('ANYBODY', 'caught', 'approval', 41),
	('ALL', 'caught', 'approval', 41),
	('ANYBODY', '', 'approval', 42),
	('ALL', '', 'approval', 42),
	('ANYBODY', 'caught', 'approval', 42),
	('ALL', 'caught', 'approval', 42),
	('ANYBODY', '', 'approval', 43),
	('ALL', '', 'approval', 43),
	('ANYBODY', 'caught', 'approval', 43),
	('ALL', 'caught', 'approval', 43),
	('ANYBODY', '', 'approval', 45),
	('ALL', '', 'approval', 45),
	('ANYBODY', 'caught', 'approval', 45),
	('ALL', 'caught', 'approval', 45),
	('ANYBODY', '', 'approval', 47),
	('ALL', '', 'approval', 47),
	('ANYBODY', 'caught', 'approval', 47),
	('ALL', 'caught', 'approval', 47),
	('ANYBODY', '', 'approval', 48),
	('ALL', '', 'approval', 48),
	('ANYBODY', 'caught', 'approval', 48),
	('ALL', 'caught', 'approval', 48),
	('ANYBODY', '', 'approval', 49),
	('ALL', '', 'approval', 49),
	('ANYBODY', 'caught', 'approval', 49),
	('ALL', 'caught', 'approval', 49),
	('ANYBODY', '', 'approval', 52),
	('ALL', '', 'approval', 52),
	('ANYBODY', 'positional', 'approval', 52),
	('ALL', 'positional', 'approval', 52),
	('@ann', '', 'approval', 53),
	('ALL', '', 'approval', 53),
	('@bob', '', 'approval', 53),
	('@ann', 'quorum', 'approval', 53),
	('ALL', 'quorum', 'approval', 53),
	('@bob', 'quorum', 'approval', 53),
	('ALL', '', 'approval', 54),
	('', '', 'approval', 54),
	('@', '', 'approval', 54),
	('ann', '', 'approval', 54),
	('bob', '', 'approval', 54),
	('ALL', 'quorum', 'approval', 54),
	('', 'quorum', 'approval', 54),
	('@', 'quorum', 'approval', 54),
	('ann', 'quorum', 'approval', 54),
	('bob', 'quorum', 'approval', 54),
	('ANYBODY', '', 'approval', 55),
	('ALL', '', 'approval', 55),
	('ANYBODY', 'plain', 'approval', 55),
	('ALL', 'plain', 'approval', 55),
	('@ann', '', 'approval', 56),
	('ALL', '', 'approval', 56),
	('@bob', '', 'approval', 56),
	('@ann', 'twice', 'approval', 56),
	('ALL', 'twice', 'approval', 56),
	('@bob', 'twice', 'approval', 56),
	('ANYBODY', '', 'approval', 57),
	('ALL', '', 'approval', 57),
	('ANYBODY', 'timers', 'approval', 57),
	('ALL', 'timers', 'approval', 57),
	('@ann', '', 'approval', 58),
	('ALL', '', 'approval', 58),
	('@ann', 'timers', 'approval', 58),
	('ALL', 'timers', 'approval', 58),
	('ANYBODY', '', 'approval', 59),
	('ALL', '', 'approval', 59),
	('ANYBODY', 'confirmed', 'approval', 59),
	('ALL', 'confirmed', 'approval', 59);
INSERT INTO recorded_release.journal VALUES
	(1, 1, 1, 1717200000121553, 'run.started', 'pending', NULL, 'values', NULL, NULL, '"scalars"', 118384748, NULL),
	(2, 1, 2, 1717200000121553, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 1285978857, NULL),
	(3, 1, 3, 1717200000123184, 'step.completed', NULL, '1', 'take', '74234e98afe7498f', 1717200000122411, '"take before"', 3941960799, NULL),
	(4, 1, 4, 1717200000123829, 'step.completed', NULL, '2', 'take', 'b5bea41b6c623f7c', 1717200000123586, '"take before"', 4232799393, NULL),
	(5, 1, 5, 1717200000124492, 'step.completed', NULL, '3', 'take', '5feceb66ffc86f38', 1717200000124189, '"take before"', 3151294488, NULL),
	(6, 1, 6, 1717200000125095, 'step.completed', NULL, '4', 'take', '1bad6b8cf97131fc', 1717200000124852, '"take before"', 1352642037, NULL),
	(7, 1, 7, 1717200000125678, 'step.completed', NULL, '5', 'take', 'f357dd857f636a73', 1717200000125434, '"take before"', 160866984, NULL),
	(8, 1, 8, 1717200000126243, 'step.completed', NULL, '6', 'take', 'd0ff5974b6aa52cf', 1717200000126024, '"take before"', 2314536688, NULL),
	(9, 1, 9, 1717200000126888, 'step.completed', NULL, '7', 'take', 'c26617c7ccbcaa66', 1717200000126637, '"take before"', 2295182138, NULL),
	(10, 1, 10, 1717200000127490, 'step.completed', NULL, '8', 'take', 'e485fac25775a7da', 1717200000127246, '"take before"', 1357012860, NULL),
	(11, 1, 11, 1717200000128001, 'step.completed', NULL, '9', 'take', '814a97daeb45416e', 1717200000127803, '"take before"', 3458286713, NULL),
	(12, 1, 12, 1717200000128538, 'step.completed', NULL, '10', 'take', 'd0067cad9a63e081', 1717200000128315, '"take before"', 3257984468, NULL),
	(13, 1, 13, 1717200000129175, 'step.completed', NULL, '11', 'take', 'd5b592c05dc25b50', 1717200000128954, '"take before"', 92195201, NULL),
	(14, 1, 14, 1717200000129693, 'step.completed', NULL, '12', 'take', 'ff3c39673b2e6f30', 1717200000129502, '"take before"', 4050649392, NULL),
	(15, 1, 15, 1717200000130259, 'step.completed', NULL, '13', 'take', '02c5a8507fa4d73a', 1717200000130019, '"take before"', 3193469945, NULL),
	(16, 1, 16, 1717200000130801, 'step.completed', NULL, '14', 'take', 'c21a05a7b4014ad8', 1717200000130599, '"take before"', 2513524295, NULL),
	(17, 1, 17, 1717200000131334, 'step.completed', NULL, '15', 'take', '7e54b1796db11c9d', 1717200000131120, '"take before"', 2871943400, NULL),
	(18, 1, 18, 1717200000132655, 'step.completed', NULL, '16', 'take', 'b0d7c45f9d43f9a6', 1717200000131644, '"take before"', 1368018243, NULL),
	(19, 1, 19, 1717200000132655, 'request.opened', NULL, '17', 'approval', '6015c0959af867ce', NULL, '{"requestId":"1hz8hh53sezsfnvf6vxv-19","kind":"approval","prompt":"Continue?","digest":"3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847","expiresAt":null,"gate":false}', 2533579597, NULL),
	(20, 1, 20, 1717200000132655, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 4048071937, NULL),
	(21, 2, 1, 1717200000144897, 'run.started', 'pending', NULL, 'values', NULL, NULL, '"texts"', 12880079, NULL),
	(22, 2, 2, 1717200000144897, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 1292840653, NULL),
	(23, 2, 3, 1717200000145958, 'step.completed', NULL, '1', 'take', '12ae32cb1ec02d01', 1717200000145567, '"take before"', 3826547755, NULL),
	(24, 2, 4, 1717200000146561, 'step.completed', NULL, '2', 'take', '945603a8f587786b', 1717200000146345, '"take before"', 3578045616, NULL),
	(25, 2, 5, 1717200000147084, 'step.completed', NULL, '3', 'take', 'e67a93e4fa08c742', 1717200000146894, '"take before"', 2866183412, NULL),
	(26, 2, 6, 1717200000147611, 'step.completed', NULL, '4', 'take', '72175838798af811', 1717200000147414, '"take before"', 169291192, NULL),
	(27, 2, 7, 1717200000148135, 'step.completed', NULL, '5', 'take', 'ee4a76500d4d714c', 1717200000147941, '"take before"', 4097070934, NULL),
	(28, 2, 8, 1717200000148696, 'step.completed', NULL, '6', 'take', '02c5a8507fa4d73a', 1717200000148467, '"take before"', 1452885761, NULL),
	(29, 2, 9, 1717200000149269, 'step.completed', NULL, '7', 'take', '38e2c5ecad894984', 1717200000149063, '"take before"', 1754209685, NULL),
	(30, 2, 10, 1717200000149777, 'step.completed', NULL, '8', 'take', '61a26282320bc655', 1717200000149574, '"take before"', 1193641239, NULL),
	(31, 2, 11, 1717200000150372, 'step.completed', NULL, '9', 'take', 'ad2c1a9ac433c8da', 1717200000150093, '"take before"', 3059587760, NULL),
	(32, 2, 12, 1717200000150372, 'request.opened', NULL, '10', 'approval', '6015c0959af867ce', NULL, '{"requestId":"1hz8hh54g73atwzykxc8-12","kind":"approval","prompt":"Continue?","digest":"3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847","expiresAt":null,"gate":false}', 2328690141, NULL),
	(33, 2, 13, 1717200000150372, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 2719745752, NULL),
	(34, 3, 1, 1717200000166713, 'run.started', 'pending', NULL, 'values', NULL, NULL, '"containers"', 4275144336, NULL),
	(35, 3, 2, 1717200000166713, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 3783946798, NULL),
	(36, 3, 3, 1717200000167978, 'step.completed', NULL, '1', 'take', '4f53cda18c2baa0c', 1717200000167498, '"take before"', 942377905, NULL),
	(37, 3, 4, 1717200000168673, 'step.completed', NULL, '2', 'take', '44136fa355b3678a', 1717200000168407, '"take before"', 2214799290, NULL),
	(38, 3, 5, 1717200000169312, 'step.completed', NULL, '3', 'take', '2010945388e2de98', 1717200000169078, '"take before"', 1095095549, NULL),
	(39, 3, 6, 1717200000169883, 'step.completed', NULL, '4', 'take', 'b96a1d4be56893d8', 1717200000169655, '"take before"', 1332006101, NULL),
	(40, 3, 7, 1717200000170460, 'step.completed', NULL, '5', 'take', '1baae139b2080712', 1717200000170232, '"take before"', 574624999, NULL),
	(41, 3, 8, 1717200000171090, 'step.completed', NULL, '6', 'take', '59241083b9b5b938', 1717200000170811, '"take before"', 3804592199, NULL),
	(42, 3, 9, 1717200000171692, 'step.completed', NULL, '7', 'take', '02c5a8507fa4d73a', 1717200000171438, '"take before"', 747612627, NULL),
	(43, 3, 10, 1717200000172433, 'step.completed', NULL, '8', 'take', '8a9bf3df5bd559a9', 1717200000172051, '"take before"', 2234945655, NULL),
	(44, 3, 11, 1717200000173012, 'step.completed', NULL, '9', 'take', '5ec98a53109f5bdd', 1717200000172775, '"take before"', 1073333824, NULL),
	(45, 3, 12, 1717200000173624, 'step.completed', NULL, '10', 'take', '83a4725e4c4b6f1e', 1717200000173347, '"take before"', 1620502042, NULL),
	(46, 3, 13, 1717200000173624, 'request.opened', NULL, '11', 'approval', '6015c0959af867ce', NULL, '{"requestId":"1hz8hh556nv9ct0pxsed-13","kind":"approval","prompt":"Continue?","digest":"3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847","expiresAt":null,"gate":false}', 3217775860, NULL),
	(47, 3, 14, 1717200000173624, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 3784552032, NULL),
	(48, 4, 1, 1717200000189125, 'run.started', 'pending', NULL, 'values', NULL, NULL, '"collections"', 1882577531, NULL),
	(49, 4, 2, 1717200000189125, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 2388100992, NULL),
	(50, 4, 3, 1717200000190569, 'step.completed', NULL, '1', 'take', 'd3626ac30a87e6f7', 1717200000190023, '"take before"', 3689242961, NULL),
	(51, 4, 4, 1717200000191319, 'step.completed', NULL, '2', 'take', 'ff5464c34287e9ec', 1717200000191019, '"take before"', 680006889, NULL),
	(52, 4, 5, 1717200000191991, 'step.completed', NULL, '3', 'take', 'd3626ac30a87e6f7', 1717200000191739, '"take before"', 1439481798, NULL),
	(53, 4, 6, 1717200000192755, 'step.completed', NULL, '4', 'take', '49a64717d5d4cb19', 1717200000192419, '"take before"', 1935686383, NULL),
	(54, 4, 7, 1717200000193373, 'step.completed', NULL, '5', 'take', '0c6da821e3fe6c7b', 1717200000193125, '"take before"', 2638086521, NULL),
	(55, 4, 8, 1717200000193959, 'step.completed', NULL, '6', 'take', '00b61945ce0ffbf1', 1717200000193716, '"take before"', 3966338683, NULL),
	(56, 4, 9, 1717200000194529, 'step.completed', NULL, '7', 'take', 'a23ef818ca4b043a', 1717200000194324, '"take before"', 258623602, NULL),
	(57, 4, 10, 1717200000195145, 'step.completed', NULL, '8', 'take', '02c5a8507fa4d73a', 1717200000194870, '"take before"', 309850339, NULL),
	(58, 4, 11, 1717200000195718, 'step.completed', NULL, '9', 'take', '1d72b72586458d6d', 1717200000195477, '"take before"', 2697438835, NULL),
	(59, 4, 12, 1717200000196334, 'step.completed', NULL, '10', 'take', '178cbdcc335fb3c0', 1717200000196050, '"take before"', 410877892, NULL),
	(60, 4, 13, 1717200000196969, 'step.completed', NULL, '11', 'take', 'a59647e4abc4ad86', 1717200000196693, '"take before"', 2280478564, NULL),
	(61, 4, 14, 1717200000196969, 'request.opened', NULL, '12', 'approval', '6015c0959af867ce', NULL, '{"requestId":"1hz8hh55x8fdc4zzvwzx-14","kind":"approval","prompt":"Continue?","digest":"3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847","expiresAt":null,"gate":false}', 1032129843, NULL),
	(62, 4, 15, 1717200000196969, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 131259661, NULL),
	(63, 5, 1, 1717200000212291, 'run.started', 'pending', NULL, 'values', NULL, NULL, '"sets"', 1845478128, NULL),
	(64, 5, 2, 1717200000212291, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 3568346769, NULL),
	(65, 5, 3, 1717200000213447, 'step.completed', NULL, '1', 'take', '4f53cda18c2baa0c', 1717200000213060, '"take before"', 2077929392, NULL),
	(66, 5, 4, 1717200000214139, 'step.completed', NULL, '2', 'take', '8191c0864a5fb782', 1717200000213833, '"take before"', 2746964546, NULL),
	(67, 5, 5, 1717200000214740, 'step.completed', NULL, '3', 'take', 'c8ced19531267f64', 1717200000214475, '"take before"', 2594450548, NULL),
	(68, 5, 6, 1717200000215272, 'step.completed', NULL, '4', 'take', 'a0bd434de188629d', 1717200000215058, '"take before"', 2954803183, NULL),
	(69, 5, 7, 1717200000215768, 'step.completed', NULL, '5', 'take', 'b3cc0695df682d5b', 1717200000215577, '"take before"', 1392750302, NULL),
	(70, 5, 8, 1717200000216389, 'step.completed', NULL, '6', 'take', '02c5a8507fa4d73a', 1717200000216080, '"take before"', 1480394846, NULL),
	(71, 5, 9, 1717200000216972, 'step.completed', NULL, '7', 'take', '0354f83199a14c07', 1717200000216709, '"take before"', 3898834733, NULL),
	(72, 5, 10, 1717200000217579, 'step.completed', NULL, '8', 'take', 'bf7f1432db587297', 1717200000217295, '"take before"', 3947014583, NULL),
	(73, 5, 11, 1717200000218150, 'step.completed', NULL, '9', 'take', '49d2ba7bb04d53d1', 1717200000217896, '"take before"', 1835206672, NULL),
	(74, 5, 12, 1717200000218150, 'request.opened', NULL, '10', 'approval', '6015c0959af867ce', NULL, '{"requestId":"1hz8hh56m872y770vkhj-12","kind":"approval","prompt":"Continue?","digest":"3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847","expiresAt":null,"gate":false}', 2904868548, NULL),
	(75, 5, 13, 1717200000218150, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 3882540147, NULL),
	(76, 6, 1, 1717200000234626, 'run.started', 'pending', NULL, 'values', NULL, NULL, '"dataclasses"', 2679997026, NULL),
	(77, 6, 2, 1717200000234626, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 1183119567, NULL),
	(78, 6, 3, 1717200000235800, 'step.completed', NULL, '1', 'take', 'ee3db4c002ba5f04', 1717200000235384, '"take before"', 4035663891, NULL),
	(79, 6, 4, 1717200000236476, 'step.completed', NULL, '2', 'take', '4e176b1b2dba4d86', 1717200000236164, '"take before"', 1301130923, NULL),
	(80, 6, 5, 1717200000237025, 'step.completed', NULL, '3', 'take', '7aeba4ebc04a87f1', 1717200000236832, '"take before"', 1428986435, NULL),
	(81, 6, 6, 1717200000237683, 'step.completed', NULL, '4', 'take', '02c5a8507fa4d73a', 1717200000237393, '"take before"', 227035357, NULL),
	(82, 6, 7, 1717200000238340, 'step.completed', NULL, '5', 'take', 'caef128a93badfa1', 1717200000238014, '"take before"', 4008041873, NULL),
	(83, 6, 8, 1717200000239032, 'step.completed', NULL, '6', 'take', '65cb5bb873097b20', 1717200000238722, '"take before"', 1342126244, NULL),
	(84, 6, 9, 1717200000239869, 'step.completed', NULL, '7', 'take', 'f7b436566734e0eb', 1717200000239376, '"take before"', 3310218681, NULL),
	(85, 6, 10, 1717200000239869, 'request.opened', NULL, '8', 'approval', '6015c0959af867ce', NULL, '{"requestId":"1hz8hh57a1k45faew4kq-10","kind":"approval","prompt":"Continue?","digest":"3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847","expiresAt":null,"gate":false}', 1153875421, NULL),
	(86, 6, 11, 1717200000239869, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 3103547563, NULL),
	(87, 7, 1, 1717200000256822, 'run.started', 'pending', NULL, 'values', NULL, NULL, '"models"', 3616351722, NULL),
	(88, 7, 2, 1717200000256822, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 1984543813, NULL),
	(89, 7, 3, 1717200000258420, 'step.completed', NULL, '1', 'take', '686670b090b2192e', 1717200000257798, '"take before"', 2243899253, NULL),
	(90, 7, 4, 1717200000259284, 'step.completed', NULL, '2', 'take', 'f22652853c8b340e', 1717200000258934, '"take before"', 646093635, NULL),
	(91, 7, 5, 1717200000260022, 'step.completed', NULL, '3', 'take', 'bac7990e1f2cd646', 1717200000259735, '"take before"', 3802300808, NULL),
	(92, 7, 6, 1717200000260818, 'step.completed', NULL, '4', 'take', '743a0f3adafba4de', 1717200000260513, '"take before"', 3142261886, NULL),
	(93, 7, 7, 1717200000261440, 'step.completed', NULL, '5', 'take', '06bbcd6c65aedd34', 1717200000261213, '"take before"', 2243121247, NULL),
	(94, 7, 8, 1717200000262261, 'step.completed', NULL, '6', 'take', '02c5a8507fa4d73a', 1717200000261817, '"take before"', 394499050, NULL),
	(95, 7, 9, 1717200000263046, 'step.completed', NULL, '7', 'take', 'e5067a09058c1bd9', 1717200000262682, '"take before"', 635259846, NULL),
	(96, 7, 10, 1717200000263800, 'step.completed', NULL, '8', 'take', '6923bd77a69e228f', 1717200000263476, '"take before"', 1229496501, NULL),
	(97, 7, 11, 1717200000265267, 'step.completed', NULL, '9', 'take', 'ae273d56421d4a22', 1717200000264974, '"take before"', 431147559, NULL),
	(98, 7, 12, 1717200000265267, 'request.opened', NULL, '10', 'approval', '6015c0959af867ce', NULL, '{"requestId":"1hz8hh5803qq5h1rtspp-12","kind":"approval","prompt":"Continue?","digest":"3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847","expiresAt":null,"gate":false}', 2834738293, NULL),
	(99, 7, 13, 1717200000265267, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 370622421, NULL),
	(100, 8, 1, 1717200000278891, 'run.started', 'pending', NULL, 'values', NULL, NULL, '"times"', 1090949123, NULL),
	(101, 8, 2, 1717200000278891, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 1322159952, NULL),
	(102, 8, 3, 1717200000280133, 'step.completed', NULL, '1', 'take', '6dbe40a7a27b5293', 1717200000279735, '"take before"', 357402330, NULL),
	(103, 8, 4, 1717200000280789, 'step.completed', NULL, '2', 'take', '192a3aca69cc8dcc', 1717200000280547, '"take before"', 286891499, NULL),
	(104, 8, 5, 1717200000281384, 'step.completed', NULL, '3', 'take', 'c85a6818c7f5bef0', 1717200000281169, '"take before"', 1443358474, NULL),
	(105, 8, 6, 1717200000281942, 'step.completed', NULL, '4', 'take', 'f7ce339805207b16', 1717200000281743, '"take before"', 2154555349, NULL),
	(106, 8, 7, 1717200000282618, 'step.completed', NULL, '5', 'take', '25983d6c7d4ac8a5', 1717200000282403, '"take before"', 3626524059, NULL),
	(107, 8, 8, 1717200000283185, 'step.completed', NULL, '6', 'take', 'e7c15fb2a945377b', 1717200000282975, '"take before"', 1229083225, NULL),
	(108, 8, 9, 1717200000283711, 'step.completed', NULL, '7', 'take', '907654fbdc36aeaf', 1717200000283526, '"take before"', 1109797226, NULL),
	(109, 8, 10, 1717200000284266, 'step.completed', NULL, '8', 'take', '02c5a8507fa4d73a', 1717200000284045, '"take before"', 191407090, NULL),
	(110, 8, 11, 1717200000287737, 'step.completed', NULL, '9', 'take', 'd30317ac084c5093', 1717200000287456, '"take before"', 4254973784, NULL),
	(111, 8, 12, 1717200000288399, 'step.completed', NULL, '10', 'take', 'b4d1d6083734eb7b', 1717200000288127, '"take before"', 3626178938, NULL),
	(112, 8, 13, 1717200000289079, 'step.completed', NULL, '11', 'take', 'dd6f681f474a6a4d', 1717200000288801, '"take before"', 4082583730, NULL),
	(113, 8, 14, 1717200000289079, 'request.opened', NULL, '12', 'approval', '6015c0959af867ce', NULL, '{"requestId":"1hz8hh58pb74v1tzvrj3-14","kind":"approval","prompt":"Continue?","digest":"3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847","expiresAt":null,"gate":false}', 3095820265, NULL),
	(114, 8, 15, 1717200000289079, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 3242041460, NULL),
	(115, 9, 1, 1717200000300441, 'run.started', 'pending', NULL, 'values', NULL, NULL, '"numbers"', 2249965368, NULL),
	(116, 9, 2, 1717200000300441, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 3857248073, NULL),
	(117, 9, 3, 1717200000301419, 'step.completed', NULL, '1', 'take', '2bba8bd227c5f313', 1717200000301082, '"take before"', 2761666961, NULL),
	(118, 9, 4, 1717200000302023, 'step.completed', NULL, '2', 'take', 'de1cd654a2070c5d', 1717200000301785, '"take before"', 721107422, NULL),
	(119, 9, 5, 1717200000302648, 'step.completed', NULL, '3', 'take', '8ed6e01b9c600bf6', 1717200000302454, '"take before"', 1016684182, NULL),
	(120, 9, 6, 1717200000303197, 'step.completed', NULL, '4', 'take', '02c5a8507fa4d73a', 1717200000302989, '"take before"', 3308514253, NULL),
	(121, 9, 7, 1717200000303740, 'step.completed', NULL, '5', 'take', 'd2b7687e24c0ae62', 1717200000303541, '"take before"', 2012903218, NULL),
	(122, 9, 8, 1717200000304282, 'step.completed', NULL, '6', 'take', '27a9a57c1ae2ba2e', 1717200000304090, '"take before"', 4041421778, NULL),
	(123, 9, 9, 1717200000304908, 'step.completed', NULL, '7', 'take', 'c11aed9c0af17471', 1717200000304678, '"take before"', 3338118986, NULL),
	(124, 9, 10, 1717200000304908, 'request.opened', NULL, '8', 'approval', '6015c0959af867ce', NULL, '{"requestId":"1hz8hh59c5q0qv38af0n-10","kind":"approval","prompt":"Continue?","digest":"3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847","expiresAt":null,"gate":false}', 1681530532, NULL),
	(125, 9, 11, 1717200000304908, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 3734809682, NULL),
	(126, 10, 1, 1717200000322478, 'run.started', 'pending', NULL, 'values', NULL, NULL, '"identifiers"', 4257916230, NULL),
	(127, 10, 2, 1717200000322478, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 4269974070, NULL),
	(128, 10, 3, 1717200000323933, 'step.completed', NULL, '1', 'take', '5d49ba04563105cd', 1717200000323401, '"take before"', 2626745442, NULL),
	(129, 10, 4, 1717200000324875, 'step.completed', NULL, '2', 'take', '4558b562cc8e09bd', 1717200000324496, '"take before"', 1004467884, NULL),
	(130, 10, 5, 1717200000325740, 'step.completed', NULL, '3', 'take', 'ff8746aab47e1aa2', 1717200000325427, '"take before"', 3087080400, NULL),
	(131, 10, 6, 1717200000326357, 'step.completed', NULL, '4', 'take', 'fb15673e25d59f73', 1717200000326148, '"take before"', 2632549190, NULL),
	(132, 10, 7, 1717200000326946, 'step.completed', NULL, '5', 'take', 'f0209d1c496986a6', 1717200000326710, '"take before"', 1907796601, NULL),
	(133, 10, 8, 1717200000327625, 'step.completed', NULL, '6', 'take', '02c5a8507fa4d73a', 1717200000327339, '"take before"', 1686301753, NULL),
	(134, 10, 9, 1717200000328394, 'step.completed', NULL, '7', 'take', 'ab4dad5830303645', 1717200000328021, '"take before"', 2855836736, NULL),
	(135, 10, 10, 1717200000329081, 'step.completed', NULL, '8', 'take', '95a4d6d377bd7fdb', 1717200000328823, '"take before"', 2476322842, NULL),
	(136, 10, 11, 1717200000329914, 'step.completed', NULL, '9', 'take', 'b5c3bd4315ae4282', 1717200000329555, '"take before"', 2314022768, NULL),
	(137, 10, 12, 1717200000329914, 'request.opened', NULL, '10', 'approval', '6015c0959af867ce', NULL, '{"requestId":"1hz8hh5a2wt1xg29btc2-12","kind":"approval","prompt":"Continue?","digest":"3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847","expiresAt":null,"gate":false}', 768208238, NULL),
	(138, 10, 13, 1717200000329914, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 4204135856, NULL),
	(139, 11, 1, 1717200000345627, 'run.started', 'pending', NULL, 'values', NULL, NULL, '"enums"', 3212609446, NULL),
	(140, 11, 2, 1717200000345627, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 4050200575, NULL),
	(141, 11, 3, 1717200000347098, 'step.completed', NULL, '1', 'take', '4bc9274d8758b867', 1717200000346581, '"take before"', 3990286958, NULL),
	(142, 11, 4, 1717200000347913, 'step.completed', NULL, '2', 'take', '4e07408562bedb8b', 1717200000347585, '"take before"', 4127096607, NULL),
	(143, 11, 5, 1717200000348734, 'step.completed', NULL, '3', 'take', '8dd7871b52fd5765', 1717200000348433, '"take before"', 3776564453, NULL),
	(144, 11, 6, 1717200000349529, 'step.completed', NULL, '4', 'take', 'c21534dd2deb656a', 1717200000349236, '"take before"', 3288210575, NULL),
	(145, 11, 7, 1717200000350332, 'step.completed', NULL, '5', 'take', '02c5a8507fa4d73a', 1717200000349976, '"take before"', 4116386606, NULL),
	(146, 11, 8, 1717200000351130, 'step.completed', NULL, '6', 'take', '85501ab137daddfd', 1717200000350779, '"take before"', 1789802276, NULL),
	(147, 11, 9, 1717200000351902, 'step.completed', NULL, '7', 'take', '5a310b8771e8545f', 1717200000351560, '"take before"', 160334983, NULL),
	(148, 11, 10, 1717200000352758, 'step.completed', NULL, '8', 'take', '703e76ce20f31159', 1717200000352410, '"take before"', 2247983592, NULL),
	(149, 11, 11, 1717200000352758, 'request.opened', NULL, '9', 'approval', '6015c0959af867ce', NULL, '{"requestId":"1hz8hh5as3kbyn0299qf-11","kind":"approval","prompt":"Continue?","digest":"3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847","expiresAt":null,"gate":false}', 771217657, NULL),
	(150, 11, 12, 1717200000352758, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 3493822290, NULL),
	(151, 12, 1, 1717200000368413, 'run.started', 'pending', NULL, 'values', NULL, NULL, '"bytes"', 3585693185, NULL),
	(152, 12, 2, 1717200000368413, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 2705651628, NULL),
	(153, 12, 3, 1717200000369771, 'step.completed', NULL, '1', 'take', '12ae32cb1ec02d01', 1717200000369308, '"take before"', 3849287195, NULL),
	(154, 12, 4, 1717200000370553, 'step.completed', NULL, '2', 'take', '1e1d0f251d3a76fa', 1717200000370244, '"take before"', 1709776624, NULL),
	(155, 12, 5, 1717200000371319, 'step.completed', NULL, '3', 'take', '62cd2638ba839a77', 1717200000371021, '"take before"', 3775527233, NULL),
	(156, 12, 6, 1717200000372093, 'step.completed', NULL, '4', 'take', 'd76527b40fd3e06d', 1717200000371779, '"take before"', 959986558, NULL),
	(157, 12, 7, 1717200000372874, 'step.completed', NULL, '5', 'take', '7d9d2a32415a2388', 1717200000372571, '"take before"', 468564442, NULL),
	(158, 12, 8, 1717200000373570, 'step.completed', NULL, '6', 'take', 'd5fbed3623f38226', 1717200000373271, '"take before"', 3933791209, NULL),
	(159, 12, 9, 1717200000374251, 'step.completed', NULL, '7', 'take', 'd7b79621ec671d4d', 1717200000373984, '"take before"', 2655560811, NULL),
	(160, 12, 10, 1717200000375067, 'step.completed', NULL, '8', 'take', '02c5a8507fa4d73a', 1717200000374691, '"take before"', 2933622652, NULL),
	(161, 12, 11, 1717200000375817, 'step.completed', NULL, '9', 'take', 'a319df6b0163ce23', 1717200000375472, '"take before"', 3805557711, NULL),
	(162, 12, 12, 1717200000376691, 'step.completed', NULL, '10', 'take', 'c27a7c123a03f7fb', 1717200000376268, '"take before"', 988605160, NULL),
	(163, 12, 13, 1717200000377447, 'step.completed', NULL, '11', 'take', '8d3289e087e2d6a4', 1717200000377122, '"take before"', 1177290532, NULL),
	(164, 12, 14, 1717200000377447, 'request.opened', NULL, '12', 'approval', '6015c0959af867ce', NULL, '{"requestId":"1hz8hh5bghrx8a3sv6wk-14","kind":"approval","prompt":"Continue?","digest":"3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847","expiresAt":null,"gate":false}', 1878505546, NULL),
	(165, 12, 15, 1717200000377447, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 1817837301, NULL),
	(166, 13, 1, 1717200000390986, 'run.started', 'pending', NULL, 'values', NULL, NULL, '"objects"', 1174411472, NULL),
	(167, 13, 2, 1717200000390986, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 179108769, NULL),
	(168, 13, 3, 1717200000392637, 'step.completed', NULL, '1', 'take', '8907fde7d1555b8a', 1717200000391887, '"take before"', 1775842645, NULL),
	(169, 13, 4, 1717200000393391, 'step.completed', NULL, '2', 'take', '2d0873ca4f41fb46', 1717200000393084, '"take before"', 4193864538, NULL),
	(170, 13, 5, 1717200000394119, 'step.completed', NULL, '3', 'take', '72adf1dac29ed821', 1717200000393824, '"take before"', 400178631, NULL),
	(171, 13, 6, 1717200000394869, 'step.completed', NULL, '4', 'take', '6434b462c8331902', 1717200000394569, '"take before"', 3225832292, NULL),
	(172, 13, 7, 1717200000395584, 'step.completed', NULL, '5', 'take', 'd0c4da049cce56cb', 1717200000395301, '"take before"', 3866950775, NULL),
	(173, 13, 8, 1717200000396291, 'step.completed', NULL, '6', 'take', '4d3ce61cf3f49002', 1717200000396003, '"take before"', 2786831828, NULL),
	(174, 13, 9, 1717200000396985, 'step.completed', NULL, '7', 'take', '330d057730b852e5', 1717200000396727, '"take before"', 2603202290, NULL),
	(175, 13, 10, 1717200000397728, 'step.completed', NULL, '8', 'take', '02c5a8507fa4d73a', 1717200000397391, '"take before"', 2350841336, NULL),
	(176, 13, 11, 1717200000398499, 'step.completed', NULL, '9', 'take', '007d48b39fd438a0', 1717200000398156, '"take before"', 3212570087, NULL),
	(177, 13, 12, 1717200000399366, 'step.completed', NULL, '10', 'take', '6bf66cee184835a9', 1717200000399001, '"take before"', 389703243, NULL),
	(178, 13, 13, 1717200000400138, 'step.completed', NULL, '11', 'take', '28dded2fc1ca9381', 1717200000399797, '"take before"', 153982183, NULL),
	(179, 13, 14, 1717200000400138, 'request.opened', NULL, '12', 'approval', '6015c0959af867ce', NULL, '{"requestId":"1hz8hh5c692mra2m5k66-14","kind":"approval","prompt":"Continue?","digest":"3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847","expiresAt":null,"gate":false}', 148788477, NULL),
	(180, 13, 15, 1717200000400138, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 2906453608, NULL),
	(181, 14, 1, 1717200000413853, 'run.started', 'pending', NULL, 'values', NULL, NULL, '"large values"', 114004052, NULL),
	(182, 14, 2, 1717200000413853, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 1602281706, NULL),
	(183, 14, 3, 1717200000432901, 'step.completed', NULL, '1', 'take', 'fefe906e64941891', 1717200000421537, '"take before"', 2063389716, NULL),
	(184, 14, 4, 1717200000434136, 'step.completed', NULL, '2', 'take', '71ef2792c2e44c5f', 1717200000433650, '"take before"', 3991055437, NULL),
	(185, 14, 5, 1717200000434913, 'step.completed', NULL, '3', 'take', '965e263611b0a0e9', 1717200000434613, '"take before"', 2412694275, NULL),
	(186, 14, 6, 1717200000453545, 'step.completed', NULL, '4', 'take', '02c5a8507fa4d73a', 1717200000435336, '"take before"', 1475479999, NULL),
	(187, 14, 7, 1717200000466438, 'step.completed', NULL, '5', 'take', '7e39258301d94144', 1717200000454272, '"take before"', 940139053, NULL),
	(188, 14, 8, 1717200000479200, 'step.completed', NULL, '6', 'take', '529001ee343bea22', 1717200000467277, '"take before"', 2770538020, NULL),
	(189, 14, 9, 1717200000480621, 'step.completed', NULL, '7', 'take', 'eca38e26ec980c34', 1717200000479978, '"take before"', 3644004399, NULL),
	(190, 14, 10, 1717200000480621, 'request.opened', NULL, '8', 'approval', '6015c0959af867ce', NULL, '{"requestId":"1hz8hh5cx8c55mdpjpzf-10","kind":"approval","prompt":"Continue?","digest":"3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847","expiresAt":null,"gate":false}', 3292991207, NULL),
	(191, 14, 11, 1717200000480621, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 3025723240, NULL),
	(192, 15, 1, 1717200000501768, 'run.started', 'pending', NULL, 'callables', NULL, NULL, '"functions"', 837664956, NULL),
	(193, 15, 2, 1717200000501768, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 3298135398, NULL),
	(194, 15, 3, 1717200000503514, 'step.completed', NULL, '1', 'greet', 'ac8d8342bbb2362d', 1717200000502882, '"a world before"', 4168144487, NULL),
	(195, 15, 4, 1717200000504499, 'step.completed', NULL, '2', 'greet', 'ac8d8342bbb2362d', 1717200000504110, '"a world before"', 1782602932, NULL),
	(196, 15, 5, 1717200000505477, 'step.completed', NULL, '3', 'work', 'ac8d8342bbb2362d', 1717200000505014, '"a before"', 1383956370, NULL),
	(197, 15, 6, 1717200000506444, 'step.completed', NULL, '4', 'renamed', 'ac8d8342bbb2362d', 1717200000505977, '"a before"', 2822989436, NULL),
	(198, 15, 7, 1717200000507277, 'step.completed', NULL, '5', 'str', 'ac8d8342bbb2362d', 1717200000506950, '"a"', 3012405711, NULL),
	(199, 15, 8, 1717200000508528, 'step.completed', NULL, '6.1.1', 'greet', 'c100f95c1913f9c7', 1717200000507836, '"b world before"', 808163965, NULL),
	(200, 15, 9, 1717200000508528, 'step.completed', NULL, '6.2.1', 'greet', '879923da020d1533', 1717200000507911, '"c world before"', 3723378867, NULL),
	(201, 15, 10, 1717200000509297, 'request.opened', NULL, '7', 'approval', '6015c0959af867ce', NULL, '{"requestId":"1hz8hh5fny98ahxwpz5z-10","kind":"approval","prompt":"Continue?","digest":"3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847","expiresAt":null,"gate":false}', 465097192, NULL),
	(202, 15, 11, 1717200000509297, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 1832721167, NULL),
	(203, 16, 1, 1717200000524307, 'run.started', 'pending', NULL, 'callables', NULL, NULL, '"methods"', 3674083690, NULL),
	(204, 16, 2, 1717200000524307, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 2012162441, NULL),
	(205, 16, 3, 1717200000525993, 'step.completed', NULL, '1', 'credit', 'ac8d8342bbb2362d', 1717200000525449, '"credit ann a before"', 4162464340, NULL),
	(206, 16, 4, 1717200000526849, 'step.completed', NULL, '2', 'debit', 'ac8d8342bbb2362d', 1717200000526536, '"debit bob a before"', 2601924515, NULL),
	(207, 16, 5, 1717200000527708, 'step.completed', NULL, '3', 'open', 'ac8d8342bbb2362d', 1717200000527361, '"open a before"', 1850300787, NULL),
	(208, 16, 6, 1717200000529456, 'step.completed', NULL, '4', 'Account', 'ac8d8342bbb2362d', 1717200000529138, '"call cy a before"', 3233279248, NULL),
	(209, 16, 7, 1717200000530423, 'step.completed', NULL, '5.1.1', 'credit', 'c100f95c1913f9c7', 1717200000530065, '"credit ann b before"', 2513416519, NULL),
	(210, 16, 8, 1717200000530423, 'step.completed', NULL, '5.2.1', 'credit', '879923da020d1533', 1717200000530149, '"credit ann c before"', 1571245013, NULL),
	(211, 16, 9, 1717200000531112, 'request.opened', NULL, '6', 'approval', '6015c0959af867ce', NULL, '{"requestId":"1hz8hh5gcpvw1pwdsk48-9","kind":"approval","prompt":"Continue?","digest":"3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847","expiresAt":null,"gate":false}', 1776617638, NULL),
	(212, 16, 10, 1717200000531112, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 734019870, NULL),
	(213, 17, 1, 1717200000547218, 'run.started', 'pending', NULL, 'callables', NULL, NULL, '"closures"', 622817801, NULL),
	(214, 17, 2, 1717200000547218, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 4122202370, NULL),
	(215, 17, 3, 1717200000548513, 'step.completed', NULL, '1', 'enclosed', 'ac8d8342bbb2362d', 1717200000548284, '"hello a before"', 3648349855, NULL),
	(216, 17, 4, 1717200000549239, 'step.completed', NULL, '2.1.1', 'enclosed', 'c100f95c1913f9c7', 1717200000549117, '"hello b before"', 140713496, NULL),
	(217, 17, 5, 1717200000549964, 'step.completed', NULL, '2.2.1', 'enclosed', '879923da020d1533', 1717200000549887, '"hello c before"', 3922125363, NULL),
	(218, 17, 6, 1717200000550573, 'request.opened', NULL, '3', 'approval', '6015c0959af867ce', NULL, '{"requestId":"1hz8hh5h3wy1t1xszbc4-6","kind":"approval","prompt":"Continue?","digest":"3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847","expiresAt":null,"gate":false}', 653071098, NULL),
	(219, 17, 7, 1717200000550573, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 1278001578, NULL),
	(220, 18, 1, 1717200000571694, 'run.started', 'pending', NULL, 'callables', NULL, NULL, '"partials"', 4239604525, NULL),
	(221, 18, 2, 1717200000571694, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 3921797503, NULL),
	(222, 18, 3, 1717200000573663, 'step.completed', NULL, '1', 'partial', 'ac8d8342bbb2362d', 1717200000572993, '"hi a before"', 165268824, NULL),
	(223, 18, 4, 1717200000574615, 'step.completed', NULL, '2', 'partial', 'ac8d8342bbb2362d', 1717200000574217, '"a you before"', 4263737409, NULL),
	(224, 18, 5, 1717200000575471, 'step.completed', NULL, '3', 'partial', 'ac8d8342bbb2362d', 1717200000575135, '"take before"', 4048627091, NULL),
	(225, 18, 6, 1717200000576045, 'step.completed', NULL, '4', 'partial', 'ac8d8342bbb2362d', 1717200000575924, '"async a before"', 3234766650, NULL),
	(226, 18, 7, 1717200000576834, 'step.completed', NULL, '5', 'greet', 'ac8d8342bbb2362d', 1717200000576535, '"named a before"', 189380269, NULL),
	(227, 18, 8, 1717200000577900, 'step.completed', NULL, '6.1.1', 'partial', 'c100f95c1913f9c7', 1717200000577316, '"hi b before"', 1026124378, NULL),
	(228, 18, 9, 1717200000577900, 'step.completed', NULL, '6.2.1', 'partial', '879923da020d1533', 1717200000577622, '"hi c before"', 1711710072, NULL),
	(229, 18, 10, 1717200000578528, 'request.opened', NULL, '7', 'approval', '6015c0959af867ce', NULL, '{"requestId":"1hz8hh5hvnvkhx38a8k6-10","kind":"approval","prompt":"Continue?","digest":"3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847","expiresAt":null,"gate":false}', 683824586, NULL),
	(230, 18, 11, 1717200000578528, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 3989395353, NULL),
	(231, 19, 1, 1717200000594551, 'run.started', 'pending', NULL, 'mapped', NULL, NULL, '"a list"', 3500106118, NULL),
	(232, 19, 2, 1717200000594551, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 3190104115, NULL),
	(233, 19, 3, 1717200000596616, 'step.completed', NULL, '1.1.1', 'greet', '04b5e6b36c78a000', 1717200000595818, '"Item(sku=''b'', price=Decimal(''1.50'')) world before"', 529184494, NULL),
	(234, 19, 4, 1717200000596616, 'step.completed', NULL, '1.2.1', 'greet', 'ee3db4c002ba5f04', 1717200000595950, '"Item(sku=''a'', price=Decimal(''1.50'')) world before"', 1890020757, NULL),
	(235, 19, 5, 1717200000597486, 'step.completed', NULL, '1.3.1', 'greet', '04b5e6b36c78a000', 1717200000597192, '"Item(sku=''b'', price=Decimal(''1.50'')) world before"', 302953804, NULL),
	(236, 19, 6, 1717200000598104, 'request.opened', NULL, '2', 'approval', '6015c0959af867ce', NULL, '{"requestId":"1hz8hh5jjvk05gpkxpb4-6","kind":"approval","prompt":"Continue?","digest":"3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847","expiresAt":null,"gate":false}', 3278244646, NULL),
	(237, 19, 7, 1717200000598104, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 2822498565, NULL),
	(238, 20, 1, 1717200000619219, 'run.started', 'pending', NULL, 'mapped', NULL, NULL, '"a set"', 1030667160, NULL),
	(239, 20, 2, 1717200000619219, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 1058926710, NULL),
	(240, 20, 3, 1717200000621120, 'step.completed', NULL, '1.1.1', 'greet', '2c624232cdd22177', 1717200000620509, '"8 world before"', 803803633, NULL),
	(241, 20, 4, 1717200000621120, 'step.completed', NULL, '1.2.1', 'greet', '6b86b273ff34fce1', 1717200000620618, '"1 world before"', 2971609577, NULL),
	(242, 20, 5, 1717200000622313, 'step.completed', NULL, '1.4.1', 'greet', '4e07408562bedb8b', 1717200000621860, '"3 world before"', 248065418, NULL),
	(243, 20, 6, 1717200000622313, 'step.completed', NULL, '1.3.1', 'greet', '4a44dc15364204a8', 1717200000621950, '"10 world before"', 756035940, NULL),
	(244, 20, 7, 1717200000623027, 'request.opened', NULL, '2', 'approval', '6015c0959af867ce', NULL, '{"requestId":"1hz8hh5kbzy020267nte-7","kind":"approval","prompt":"Continue?","digest":"3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847","expiresAt":null,"gate":false}', 3404782112, NULL),
	(245, 20, 8, 1717200000623027, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 1824781496, NULL),
	(246, 21, 1, 1717200000641817, 'run.started', 'pending', NULL, 'mapped', NULL, NULL, '"a dict"', 1176402217, NULL),
	(247, 21, 2, 1717200000641817, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 1855026005, NULL),
	(248, 21, 3, 1717200000643587, 'step.completed', NULL, '1.1.1', 'greet', '37a681c087f45d46', 1717200000642930, '"(''b'', 1) world before"', 2791802752, NULL),
	(249, 21, 4, 1717200000643587, 'step.completed', NULL, '1.2.1', 'greet', 'a5b8338b45ff4de0', 1717200000643046, '"(''a'', 2) world before"', 3111950725, NULL),
	(250, 21, 5, 1717200000644249, 'request.opened', NULL, '2', 'approval', '6015c0959af867ce', NULL, '{"requestId":"1hz8hh5m1gajy4wxzz0n-5","kind":"approval","prompt":"Continue?","digest":"3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847","expiresAt":null,"gate":false}', 1178869979, NULL),
	(251, 21, 6, 1717200000644249, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 288076434, NULL),
	(252, 22, 1, 1717200000665273, 'run.started', 'pending', NULL, 'mapped', NULL, NULL, '"a generator"', 2500497294, NULL),
	(253, 22, 2, 1717200000665273, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 550995359, NULL),
	(254, 22, 3, 1717200000666981, 'step.completed', NULL, '1.1.1', 'greet', '5feceb66ffc86f38', 1717200000666399, '"0 world before"', 2049946104, NULL),
	(255, 22, 4, 1717200000666981, 'step.completed', NULL, '1.2.1', 'greet', 'd4735e3a265e16ee', 1717200000666510, '"2 world before"', 3496049589, NULL),
	(256, 22, 5, 1717200000667802, 'step.completed', NULL, '1.3.1', 'greet', '4b227777d4dd1fc6', 1717200000667551, '"4 world before"', 4229667177, NULL),
	(257, 22, 6, 1717200000668481, 'request.opened', NULL, '2', 'approval', '6015c0959af867ce', NULL, '{"requestId":"1hz8hh5msx1jyj03p536-6","kind":"approval","prompt":"Continue?","digest":"3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847","expiresAt":null,"gate":false}', 665347162, NULL),
	(258, 22, 7, 1717200000668481, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 2486275625, NULL),
	(259, 23, 1, 1717200000689985, 'run.started', 'pending', NULL, 'typed', NULL, NULL, '{"id":"00000000-0000-0000-0000-000000000007","items":[{"sku":"a","price":"1.50"},{"sku":"b","price":"2.00"}],"at":"2024-03-31T12:00:00.000250Z","color":"red"}', 1187441494, NULL),
	(260, 23, 2, 1717200000689985, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 631735978, NULL),
	(261, 23, 3, 1717200000692476, 'step.completed', NULL, '1', 'load_order', '02c5a8507fa4d73a', 1717200000691205, '[{"id":"00000000-0000-0000-0000-000000000007","items":[{"sku":"a","price":"1.50"},{"sku":"b","price":"2.00"}],"at":"2024-03-31T12:00:00.000250Z","color":"red"},[1,2],"text","1.10",{"1":"2024-01-01"}]', 1456603778, NULL),
	(307, 27, 8, 1717200000783346, 'run.claimed', NULL, NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":2,"worker":1}', 1367445190, NULL),
	(408, 44, 7, 1717200000910481, 'run.claimed', NULL, NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":2,"worker":1}', 2513988530, NULL),
	(262, 23, 4, 1717200000694508, 'step.completed', NULL, '2', 'load_text', '02c5a8507fa4d73a', 1717200000693119, '"long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long long "', 3538316884, NULL),
	(263, 23, 5, 1717200000694508, 'value.recorded', NULL, '3', 'now', NULL, NULL, '1717200000693785', 4047659427, NULL),
	(264, 23, 6, 1717200000696104, 'step.completed', NULL, '6', 'take', 'ff723462a9369fdb', 1717200000695542, '"take before"', 1496162586, NULL),
	(265, 23, 7, 1717200000696104, 'request.opened', NULL, '7', 'approval', '8a0e463913ab4eb2', NULL, '{"requestId":"1hz8hh5nhm0wep05ka86-7","kind":"approval","prompt":"Continue?","digest":"f74983988c19d7a097ad21db833bbda614d9137aaf08cfab71156d6654547324","expiresAt":null,"gate":false}', 1766998967, NULL),
	(266, 23, 8, 1717200000696104, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 4288907635, NULL),
	(267, 24, 1, 1717200000713130, 'run.started', 'pending', NULL, 'quorum', NULL, NULL, '["ann","bob","cy"]', 2393957539, NULL),
	(268, 24, 2, 1717200000713130, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 3851490894, NULL),
	(269, 24, 3, 1717200000714685, 'request.opened', NULL, '1', 'approval', '4ea4e8c006b854f2', NULL, '{"requestId":"1hz8hh5p85d92jswtg58-3","kind":"approval","prompt":"Pay?","digest":"4433739cc378357a8bdaaf202a6923b4e9ed894e2d1e3a047e343fd68f003658","expiresAt":null,"gate":false}', 1590227820, NULL),
	(270, 24, 4, 1717200000714685, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 4116881030, NULL),
	(271, 24, 5, 1717200000716272, 'request.voted', NULL, '1', 'approval', NULL, NULL, '{"requestId":"1hz8hh5p85d92jswtg58-3","by":"ann","vote":"approved","reason":null}', 4087078975, NULL),
	(272, 25, 1, 1717200000718431, 'run.started', 'pending', NULL, 'inputs', NULL, NULL, 'null', 621238386, NULL),
	(273, 25, 2, 1717200000718431, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 1343032571, NULL),
	(274, 25, 3, 1717200000720046, 'request.opened', NULL, '1', 'input', '855c30359b8e1eec', NULL, '{"requestId":"1hz8hh5peba6r1zg4cx9-3","kind":"input","prompt":"Name?","digest":"0f07a2210e75d73d5826ec5793560a86dda5c1828958a18f979eb8d5a2a1c245","expiresAt":null,"gate":false}', 1686546580, NULL),
	(275, 25, 4, 1717200000720046, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 1582694459, NULL),
	(276, 25, 5, 1717200000721893, 'request.closed', 'in-progress', '1', 'input', NULL, NULL, '{"requestId":"1hz8hh5peba6r1zg4cx9-3","by":"ann","outcome":"answered"}', 276467609, NULL),
	(277, 25, 6, 1717200000721893, 'run.claimed', NULL, NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":2,"worker":1}', 1656113304, NULL),
	(278, 25, 7, 1717200000724751, 'request.completed', NULL, '1', 'input', '855c30359b8e1eec', NULL, '{"expired":false,"value":"Ann"}', 4044095486, NULL),
	(279, 25, 8, 1717200000724751, 'request.opened', NULL, '2', 'input', '7c3e8fa70ea7f7ae', NULL, '{"requestId":"1hz8hh5peba6r1zg4cx9-8","kind":"input","prompt":"Data?","digest":"f4fc554954f6265aac0dee23558420733cf5c1daef7ecf0e1aec10ec68559894","expiresAt":null,"gate":false}', 3071403142, NULL),
	(280, 25, 9, 1717200000724751, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 1132703729, NULL),
	(281, 25, 10, 1717200000746137, 'request.closed', 'in-progress', '2', 'input', NULL, NULL, '{"requestId":"1hz8hh5peba6r1zg4cx9-8","by":"ann","outcome":"answered"}', 1546935043, NULL),
	(282, 25, 11, 1717200000746137, 'run.claimed', NULL, NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":3,"worker":1}', 3567142261, NULL),
	(283, 25, 12, 1717200000751931, 'request.completed', NULL, '2', 'input', '7c3e8fa70ea7f7ae', NULL, '{"expired":false,"value":"text"}', 1623510317, NULL),
	(284, 25, 13, 1717200000751931, 'request.opened', NULL, '3', 'input', '86764867561318a8', NULL, '{"requestId":"1hz8hh5peba6r1zg4cx9-13","kind":"input","prompt":"Order?","digest":"46ff7fc5edc9f4b23ac32c1b008f0ea6155b4bb29e6238dabbbd84c747ed7195","expiresAt":null,"gate":false}', 1877215026, NULL),
	(285, 25, 14, 1717200000751931, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 362564061, NULL),
	(286, 26, 1, 1717200000771004, 'run.started', 'pending', NULL, 'timers', NULL, NULL, 'null', 1557855462, NULL),
	(287, 26, 2, 1717200000771004, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 2708757689, NULL),
	(288, 26, 3, 1717200000776793, 'step.completed', NULL, '1', 'work', '0aa6936371954451', 1717200000772214, '"timers 1 before"', 474449685, NULL),
	(289, 26, 4, 1717200000778053, 'sleep.started', NULL, '2.1.1', 'sleep', '86400000', NULL, '{"until":1717286400777498,"paused":0}', 2216470978, NULL),
	(290, 26, 5, 1717200000778053, 'request.opened', NULL, '2.2.1', 'approval', '886bbc22552058aa', NULL, '{"requestId":"1hz8hh5r2gwr12vvw32e-5","kind":"approval","prompt":"Soon?","digest":"dbb219645e10b2b64ae0cb2a0720177eaf78ef1789711723d0c4ee19609782d4","expiresAt":"2024-06-02T00:00:00.778Z","gate":false}', 1059600792, NULL),
	(291, 26, 6, 1717200000778053, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":"2024-06-02T00:00:00.777Z"}', 1793423579, NULL),
	(292, 27, 1, 1717200000779832, 'run.started', 'pending', NULL, 'parent', NULL, NULL, 'null', 2187286706, NULL),
	(293, 27, 2, 1717200000779832, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 3518905172, NULL),
	(294, 27, 3, 1717200000781241, 'child.started', NULL, '1.1.1', 'count_items', 'e321348c582e80dd', NULL, '{"runId":"1hz8hh5rdrcm635mhfbg"}', 382729676, NULL),
	(295, 28, 1, 1717200000781241, 'run.started', 'pending', NULL, 'count_items', NULL, NULL, '{"id":"00000000-0000-0000-0000-000000000007","items":[{"sku":"a","price":"1.50"},{"sku":"b","price":"2.00"}],"at":"2024-03-31T12:00:00.000250Z","color":"red"}', 1289867657, NULL),
	(296, 27, 4, 1717200000781241, 'child.started', NULL, '1.2.1', 'count_items', '125063b95a07baff', NULL, '{"runId":"1hz8hh5rdwbsnh3nnfb4"}', 2427392532, NULL),
	(297, 29, 1, 1717200000781241, 'run.started', 'pending', NULL, 'count_items', NULL, NULL, '{"id":"00000000-0000-0000-0000-000000000007","items":[],"at":null,"color":"red"}', 2135367077, NULL),
	(298, 27, 5, 1717200000781241, 'run.parked', NULL, NULL, NULL, NULL, NULL, '{"wakeAt":null}', 3448375090, NULL),
	(299, 28, 2, 1717200000781241, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 413100014, NULL),
	(300, 29, 2, 1717200000781241, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 2091188532, NULL),
	(301, 28, 3, 1717200000783346, 'step.completed', NULL, '1', 'work', '3a9adfb28b78a706', 1717200000782759, '"2 items before"', 92777299, NULL),
	(302, 28, 4, 1717200000783346, 'run.completed', 'completed', NULL, NULL, NULL, NULL, '"2 items before"', 1142960735, NULL),
	(303, 27, 6, 1717200000783346, 'child.ended', NULL, NULL, '1.1.1', NULL, NULL, '{"runId":"1hz8hh5rdrcm635mhfbg"}', 653410164, NULL),
	(304, 29, 3, 1717200000783346, 'step.completed', NULL, '1', 'work', '42191d0eaf5f37ca', 1717200000782863, '"0 items before"', 56174995, NULL),
	(305, 29, 4, 1717200000783346, 'run.completed', 'completed', NULL, NULL, NULL, NULL, '"0 items before"', 1659122416, NULL),
	(306, 27, 7, 1717200000783346, 'child.ended', NULL, NULL, '1.2.1', NULL, NULL, '{"runId":"1hz8hh5rdwbsnh3nnfb4"}', 4031922513, NULL),
	(308, 27, 9, 1717200000784921, 'child.completed', NULL, '1.1.1', 'count_items', 'e321348c582e80dd', NULL, '{"runId":"1hz8hh5rdrcm635mhfbg","status":"completed","error":null,"result":"2 items before"}', 611399987, NULL),
	(309, 27, 10, 1717200000785658, 'child.completed', NULL, '1.2.1', 'count_items', '125063b95a07baff', NULL, '{"runId":"1hz8hh5rdwbsnh3nnfb4","status":"completed","error":null,"result":"0 items before"}', 2628253971, NULL),
	(310, 27, 11, 1717200000786375, 'child.started', NULL, '2', 'plain', '599fcdba9d17830a', NULL, '{"runId":"1hz8hh5rjbtqh4mx7ayj"}', 3785972601, NULL),
	(311, 30, 1, 1717200000786375, 'run.started', 'pending', NULL, 'plain', NULL, NULL, '"plain"', 1681181564, NULL),
	(312, 27, 12, 1717200000786375, 'run.parked', NULL, NULL, NULL, NULL, NULL, '{"wakeAt":null}', 2188961474, NULL),
	(313, 30, 2, 1717200000786375, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 3153505479, NULL),
	(314, 30, 3, 1717200000787642, 'step.completed', NULL, '1', 'work', '856a0b04de050a8a', 1717200000787267, '"plain 1 before"', 715338466, NULL),
	(315, 30, 4, 1717200000787642, 'request.opened', NULL, '2', 'approval', '6015c0959af867ce', NULL, '{"requestId":"1hz8hh5rjbtqh4mx7ayj-4","kind":"approval","prompt":"Continue?","digest":"3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847","expiresAt":null,"gate":false}', 3425912371, NULL),
	(316, 30, 5, 1717200000787642, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 1634936254, NULL),
	(317, 27, 13, 1717200000787642, 'child.waiting', 'awaiting', NULL, '2', NULL, NULL, '{"runId":"1hz8hh5rjbtqh4mx7ayj"}', 2157412176, NULL),
	(318, 31, 1, 1717200000803999, 'run.started', 'pending', NULL, 'plain', NULL, NULL, '"forked"', 3535763324, NULL),
	(319, 31, 2, 1717200000803999, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 4127616556, NULL),
	(320, 31, 3, 1717200000805690, 'step.completed', NULL, '1', 'work', '8d1dd6c543284c8e', 1717200000805095, '"forked 1 before"', 4189238617, NULL),
	(321, 31, 4, 1717200000805690, 'request.opened', NULL, '2', 'approval', '6015c0959af867ce', NULL, '{"requestId":"1hz8hh5s3mw7xt38wbkc-4","kind":"approval","prompt":"Continue?","digest":"3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847","expiresAt":null,"gate":false}', 1540375149, NULL),
	(322, 31, 5, 1717200000805690, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 1351790150, NULL),
	(323, 32, 1, 1717200000826647, 'run.started', 'pending', NULL, 'plain', NULL, NULL, '"forked"', 2064594102, NULL),
	(324, 32, 2, 1717200000826647, 'step.completed', NULL, '1', 'work', '8d1dd6c543284c8e', 1717200000805095, '"forked 1 before"', 1780140907, NULL),
	(325, 32, 3, 1717200000826647, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 1764911072, NULL),
	(326, 32, 4, 1717200000828848, 'request.opened', NULL, '2', 'approval', '6015c0959af867ce', NULL, '{"requestId":"1hz8hh5stbzbewzse2j1-4","kind":"approval","prompt":"Continue?","digest":"3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847","expiresAt":null,"gate":false}', 3711128020, NULL),
	(327, 32, 5, 1717200000828848, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 1367056480, NULL),
	(328, 33, 1, 1717200000849856, 'run.started', 'pending', NULL, 'plain', NULL, NULL, '"paused"', 1515152234, NULL),
	(329, 33, 2, 1717200000849856, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 1097960977, NULL),
	(330, 33, 3, 1717200000852092, 'step.completed', NULL, '1', 'work', '1123ef92879764bc', 1717200000850938, '"paused 1 before"', 1117870715, NULL),
	(331, 33, 4, 1717200000852092, 'request.opened', NULL, '2', 'approval', '6015c0959af867ce', NULL, '{"requestId":"1hz8hh5th23tw3kwy5p1-4","kind":"approval","prompt":"Continue?","digest":"3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847","expiresAt":null,"gate":false}', 2447873453, NULL),
	(332, 33, 5, 1717200000852092, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 1813994882, NULL),
	(333, 33, 6, 1717200000853580, 'run.paused', NULL, NULL, NULL, NULL, NULL, '{"by":"ann","reason":null}', 2418471647, NULL),
	(334, 33, 7, 1717200000854527, 'request.closed', NULL, '2', 'approval', NULL, NULL, '{"requestId":"1hz8hh5th23tw3kwy5p1-4","by":"ann","vote":"approved","reason":null,"outcome":"approved"}', 354081710, NULL),
	(335, 34, 1, 1717200000855895, 'run.started', 'pending', NULL, 'cleaning', NULL, NULL, 'null', 1395450623, NULL),
	(336, 34, 2, 1717200000855895, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 265564054, NULL),
	(337, 34, 3, 1717200000856784, 'request.opened', NULL, '1', 'approval', '6015c0959af867ce', NULL, '{"requestId":"1hz8hh5tq71pkefxxxn4-3","kind":"approval","prompt":"Continue?","digest":"3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847","expiresAt":null,"gate":false}', 2046001275, NULL),
	(338, 34, 4, 1717200000856784, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 2404457929, NULL),
	(339, 35, 1, 1717200000858716, 'run.started', 'pending', NULL, 'interrupted', NULL, NULL, 'null', 2720821844, NULL),
	(340, 35, 2, 1717200000858716, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 2978873811, NULL),
	(341, 35, 3, 1717200000859995, 'step.completed', NULL, '1', 'work', '89adf65813e07e7c', 1717200000859517, '"interrupted before"', 654051323, NULL),
	(342, 36, 1, 1717200000881453, 'run.started', 'pending', NULL, 'payment', NULL, NULL, '"late"', 769002352, NULL),
	(343, 36, 2, 1717200000881453, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 2610230420, NULL),
	(344, 36, 3, 1717200000883848, 'step.completed', NULL, '1', 'partial', '62cd2638ba839a77', 1717200000882700, '"take before"', 2811412229, NULL),
	(345, 36, 4, 1717200000883848, 'child.started', NULL, '2', 'count_items', 'e321348c582e80dd', NULL, '{"runId":"1hz8hh5vkencvm2b23wv"}', 2273003599, NULL),
	(346, 37, 1, 1717200000883848, 'run.started', 'pending', NULL, 'count_items', NULL, NULL, '{"id":"00000000-0000-0000-0000-000000000007","items":[{"sku":"a","price":"1.50"},{"sku":"b","price":"2.00"}],"at":"2024-03-31T12:00:00.000250Z","color":"red"}', 2956841468, NULL),
	(347, 36, 5, 1717200000883848, 'run.parked', NULL, NULL, NULL, NULL, NULL, '{"wakeAt":null}', 2874499315, NULL),
	(348, 37, 2, 1717200000883848, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 166458638, NULL),
	(349, 37, 3, 1717200000885897, 'step.completed', NULL, '1', 'work', '3a9adfb28b78a706', 1717200000885346, '"2 items before"', 2685535712, NULL),
	(350, 37, 4, 1717200000885897, 'run.completed', 'completed', NULL, NULL, NULL, NULL, '"2 items before"', 947766471, NULL),
	(351, 36, 6, 1717200000885897, 'child.ended', NULL, NULL, '2', NULL, NULL, '{"runId":"1hz8hh5vkencvm2b23wv"}', 2845533068, NULL),
	(352, 36, 7, 1717200000885897, 'run.claimed', NULL, NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":2,"worker":1}', 205309605, NULL),
	(353, 36, 8, 1717200000887992, 'child.completed', NULL, '2', 'count_items', 'e321348c582e80dd', NULL, '{"runId":"1hz8hh5vkencvm2b23wv","status":"completed","error":null,"result":"2 items before"}', 2713684915, NULL),
	(354, 36, 9, 1717200000887992, 'step.failed', NULL, '3', 'pay', '02921de0ba559c7c', 1717200000887323, '{"type":"ConnectionError","message":"the bank is down","attempts":1}', 2636920473, NULL),
	(355, 36, 10, 1717200000888673, 'run.failed', 'failed', NULL, NULL, NULL, NULL, '{"type":"StepFailedError","message":"step ''pay'' failed: ConnectionError: the bank is down (run 1hz8hh5vh3rxa6c2pe8h)","code":"step-failed","details":{"position":"3"}}', 4118549896, NULL),
	(356, 38, 1, 1717200000889563, 'run.started', 'pending', NULL, 'payment', NULL, NULL, '"chain"', 3890466171, NULL),
	(357, 38, 2, 1717200000889563, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 2278341742, NULL),
	(358, 38, 3, 1717200000891029, 'step.completed', NULL, '1', 'partial', '62cd2638ba839a77', 1717200000890457, '"take before"', 2005518897, NULL),
	(359, 38, 4, 1717200000891029, 'child.started', NULL, '2', 'count_items', 'e321348c582e80dd', NULL, '{"runId":"1hz8hh5vt0eswstmcj1e"}', 1927317569, NULL),
	(360, 39, 1, 1717200000891029, 'run.started', 'pending', NULL, 'count_items', NULL, NULL, '{"id":"00000000-0000-0000-0000-000000000007","items":[{"sku":"a","price":"1.50"},{"sku":"b","price":"2.00"}],"at":"2024-03-31T12:00:00.000250Z","color":"red"}', 1382791478, NULL),
	(361, 38, 5, 1717200000891029, 'run.parked', NULL, NULL, NULL, NULL, NULL, '{"wakeAt":null}', 4160210871, NULL),
	(362, 39, 2, 1717200000891029, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 2684635285, NULL),
	(363, 39, 3, 1717200000892423, 'step.completed', NULL, '1', 'work', '3a9adfb28b78a706', 1717200000892049, '"2 items before"', 3984469827, NULL),
	(364, 39, 4, 1717200000892423, 'run.completed', 'completed', NULL, NULL, NULL, NULL, '"2 items before"', 1657602327, NULL),
	(365, 38, 6, 1717200000892423, 'child.ended', NULL, NULL, '2', NULL, NULL, '{"runId":"1hz8hh5vt0eswstmcj1e"}', 3713709239, NULL),
	(366, 38, 7, 1717200000892423, 'run.claimed', NULL, NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":2,"worker":1}', 293061736, NULL),
	(367, 38, 8, 1717200000894130, 'child.completed', NULL, '2', 'count_items', 'e321348c582e80dd', NULL, '{"runId":"1hz8hh5vt0eswstmcj1e","status":"completed","error":null,"result":"2 items before"}', 1927215282, NULL),
	(368, 38, 9, 1717200000894130, 'step.failed', NULL, '3', 'pay', '6123e71c6ca1ad8a', 1717200000893765, '{"type":"ConnectionError","message":"the bank is down","attempts":1}', 2235457761, NULL),
	(369, 38, 10, 1717200000894823, 'run.failed', 'failed', NULL, NULL, NULL, NULL, '{"type":"StepFailedError","message":"step ''pay'' failed: ConnectionError: the bank is down (run 8h7zprfr6qq9cdh7s8zj)","code":"step-failed","details":{"position":"3"}}', 2142118436, NULL),
	(370, 40, 1, 1717200000895601, 'run.started', 'pending', NULL, 'payment', NULL, NULL, '"chain"', 2299679142, NULL),
	(371, 40, 2, 1717200000895601, 'step.completed', NULL, '1', 'partial', '62cd2638ba839a77', 1717200000890457, '"take before"', 480404282, NULL),
	(372, 40, 3, 1717200000895601, 'child.started', NULL, '2', 'count_items', 'e321348c582e80dd', NULL, '{"runId":"1hz8hh5vt0eswstmcj1e"}', 2485442545, NULL),
	(373, 40, 4, 1717200000895601, 'child.completed', NULL, '2', 'count_items', 'e321348c582e80dd', NULL, '{"runId":"1hz8hh5vt0eswstmcj1e","status":"completed","error":null,"result":"2 items before"}', 2456046563, NULL),
	(374, 40, 5, 1717200000895601, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 709763799, NULL),
	(375, 40, 6, 1717200000897380, 'step.failed', NULL, '3', 'pay', '6123e71c6ca1ad8a', 1717200000897008, '{"type":"ConnectionError","message":"the bank is down","attempts":1}', 2882553963, NULL),
	(376, 40, 7, 1717200000897983, 'run.failed', 'failed', NULL, NULL, NULL, NULL, '{"type":"StepFailedError","message":"step ''pay'' failed: ConnectionError: the bank is down (run 1hz8hh5vzy2fq4b090zg)","code":"step-failed","details":{"position":"3"}}', 1119793699, NULL),
	(377, 41, 1, 1717200000898717, 'run.started', 'pending', NULL, 'payment', NULL, NULL, '"chain"', 3720195217, NULL),
	(378, 41, 2, 1717200000898717, 'step.completed', NULL, '1', 'partial', '62cd2638ba839a77', 1717200000890457, '"take before"', 2667264937, NULL),
	(379, 41, 3, 1717200000898717, 'child.started', NULL, '2', 'count_items', 'e321348c582e80dd', NULL, '{"runId":"1hz8hh5vt0eswstmcj1e"}', 311828274, NULL),
	(380, 41, 4, 1717200000898717, 'child.completed', NULL, '2', 'count_items', 'e321348c582e80dd', NULL, '{"runId":"1hz8hh5vt0eswstmcj1e","status":"completed","error":null,"result":"2 items before"}', 1666657592, NULL),
	(381, 41, 5, 1717200000898717, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 1486740411, NULL),
	(382, 41, 6, 1717200000900399, 'step.completed', NULL, '3', 'pay', '6123e71c6ca1ad8a', 1717200000900074, '"pay chain before"', 775387855, NULL),
	(383, 41, 7, 1717200000900399, 'run.completed', 'completed', NULL, NULL, NULL, NULL, '["take before","2 items before","pay chain before"]', 579539127, NULL),
	(384, 42, 1, 1717200000901190, 'run.started', 'pending', NULL, 'payment', NULL, NULL, '"fork"', 2908985186, NULL),
	(385, 42, 2, 1717200000901190, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 1151627453, NULL),
	(386, 42, 3, 1717200000902525, 'step.completed', NULL, '1', 'partial', '62cd2638ba839a77', 1717200000901929, '"take before"', 7284612, NULL),
	(387, 42, 4, 1717200000902525, 'child.started', NULL, '2', 'count_items', 'e321348c582e80dd', NULL, '{"runId":"1hz8hh5w69dnapsf88c9"}', 121133464, NULL),
	(388, 43, 1, 1717200000902525, 'run.started', 'pending', NULL, 'count_items', NULL, NULL, '{"id":"00000000-0000-0000-0000-000000000007","items":[{"sku":"a","price":"1.50"},{"sku":"b","price":"2.00"}],"at":"2024-03-31T12:00:00.000250Z","color":"red"}', 2311999209, NULL),
	(389, 42, 5, 1717200000902525, 'run.parked', NULL, NULL, NULL, NULL, NULL, '{"wakeAt":null}', 873588186, NULL),
	(390, 43, 2, 1717200000902525, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 387434173, NULL),
	(391, 43, 3, 1717200000903991, 'step.completed', NULL, '1', 'work', '3a9adfb28b78a706', 1717200000903725, '"2 items before"', 1230874359, NULL),
	(392, 43, 4, 1717200000903991, 'run.completed', 'completed', NULL, NULL, NULL, NULL, '"2 items before"', 1134615867, NULL),
	(393, 42, 6, 1717200000903991, 'child.ended', NULL, NULL, '2', NULL, NULL, '{"runId":"1hz8hh5w69dnapsf88c9"}', 1246438335, NULL),
	(394, 42, 7, 1717200000903991, 'run.claimed', NULL, NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":2,"worker":1}', 1076671108, NULL),
	(395, 42, 8, 1717200000905759, 'child.completed', NULL, '2', 'count_items', 'e321348c582e80dd', NULL, '{"runId":"1hz8hh5w69dnapsf88c9","status":"completed","error":null,"result":"2 items before"}', 4057079859, NULL),
	(396, 42, 9, 1717200000905759, 'step.failed', NULL, '3', 'pay', '9e2bf898b6c19aa3', 1717200000905352, '{"type":"ConnectionError","message":"the bank is down","attempts":1}', 3143781628, NULL),
	(397, 42, 10, 1717200000906452, 'run.failed', 'failed', NULL, NULL, NULL, NULL, '{"type":"StepFailedError","message":"step ''pay'' failed: ConnectionError: the bank is down (run 1hz8hh5w5r6c4ekp277k)","code":"step-failed","details":{"position":"3"}}', 1145739616, NULL),
	(398, 44, 1, 1717200000907228, 'run.started', 'pending', NULL, 'payment', NULL, NULL, '"fork"', 3289592871, NULL),
	(399, 44, 2, 1717200000907228, 'step.completed', NULL, '1', 'partial', '62cd2638ba839a77', 1717200000901929, '"take before"', 3132455262, NULL),
	(400, 44, 3, 1717200000907228, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 1107097338, NULL),
	(401, 44, 4, 1717200000908908, 'child.started', NULL, '2', 'count_items', 'e321348c582e80dd', NULL, '{"runId":"1hz8hh5wcqbgrpzvxqyb"}', 4048058873, NULL),
	(402, 45, 1, 1717200000908908, 'run.started', 'pending', NULL, 'count_items', NULL, NULL, '{"id":"00000000-0000-0000-0000-000000000007","items":[{"sku":"a","price":"1.50"},{"sku":"b","price":"2.00"}],"at":"2024-03-31T12:00:00.000250Z","color":"red"}', 401793245, NULL),
	(403, 44, 5, 1717200000908908, 'run.parked', NULL, NULL, NULL, NULL, NULL, '{"wakeAt":null}', 3129541201, NULL),
	(404, 45, 2, 1717200000908908, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 3481343938, NULL),
	(405, 45, 3, 1717200000910481, 'step.completed', NULL, '1', 'work', '3a9adfb28b78a706', 1717200000910200, '"2 items before"', 3242259736, NULL),
	(406, 45, 4, 1717200000910481, 'run.completed', 'completed', NULL, NULL, NULL, NULL, '"2 items before"', 2286786367, NULL),
	(407, 44, 6, 1717200000910481, 'child.ended', NULL, NULL, '2', NULL, NULL, '{"runId":"1hz8hh5wcqbgrpzvxqyb"}', 467551910, NULL),
	(409, 44, 8, 1717200000911903, 'child.completed', NULL, '2', 'count_items', 'e321348c582e80dd', NULL, '{"runId":"1hz8hh5wcqbgrpzvxqyb","status":"completed","error":null,"result":"2 items before"}', 78597282, NULL),
	(410, 44, 9, 1717200000911903, 'step.completed', NULL, '3', 'pay', '9e2bf898b6c19aa3', 1717200000911803, '"pay fork before"', 818592887, NULL),
	(411, 44, 10, 1717200000911903, 'run.completed', 'completed', NULL, NULL, NULL, NULL, '["take before","2 items before","pay fork before"]', 3462461412, NULL),
	(412, 46, 1, 1717200000914557, 'run.started', 'pending', NULL, 'payment', NULL, NULL, '"done"', 3100211481, NULL),
	(413, 46, 2, 1717200000914557, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 771139137, NULL),
	(414, 46, 3, 1717200000916159, 'step.completed', NULL, '1', 'partial', '62cd2638ba839a77', 1717200000915532, '"take before"', 2005988811, NULL),
	(415, 46, 4, 1717200000916159, 'child.started', NULL, '2', 'count_items', 'e321348c582e80dd', NULL, '{"runId":"1hz8hh5wkfzvt8287qpm"}', 1651109792, NULL),
	(416, 47, 1, 1717200000916159, 'run.started', 'pending', NULL, 'count_items', NULL, NULL, '{"id":"00000000-0000-0000-0000-000000000007","items":[{"sku":"a","price":"1.50"},{"sku":"b","price":"2.00"}],"at":"2024-03-31T12:00:00.000250Z","color":"red"}', 4089421886, NULL),
	(417, 46, 5, 1717200000916159, 'run.parked', NULL, NULL, NULL, NULL, NULL, '{"wakeAt":null}', 1012154263, NULL),
	(418, 47, 2, 1717200000916159, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 868426779, NULL),
	(419, 47, 3, 1717200000917361, 'step.completed', NULL, '1', 'work', '3a9adfb28b78a706', 1717200000917134, '"2 items before"', 3842845453, NULL),
	(420, 47, 4, 1717200000917361, 'run.completed', 'completed', NULL, NULL, NULL, NULL, '"2 items before"', 3452771978, NULL),
	(421, 46, 6, 1717200000917361, 'child.ended', NULL, NULL, '2', NULL, NULL, '{"runId":"1hz8hh5wkfzvt8287qpm"}', 3877922564, NULL),
	(422, 46, 7, 1717200000917361, 'run.claimed', NULL, NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":2,"worker":1}', 2788972414, NULL),
	(423, 46, 8, 1717200000918522, 'child.completed', NULL, '2', 'count_items', 'e321348c582e80dd', NULL, '{"runId":"1hz8hh5wkfzvt8287qpm","status":"completed","error":null,"result":"2 items before"}', 194184181, NULL),
	(424, 46, 9, 1717200000918522, 'step.completed', NULL, '3', 'pay', '58bf5b5478e5d1fb', 1717200000918428, '"pay done before"', 4088351919, NULL),
	(425, 46, 10, 1717200000918522, 'run.completed', 'completed', NULL, NULL, NULL, NULL, '["take before","2 items before","pay done before"]', 2396603987, NULL),
	(426, 48, 1, 1717200000919258, 'run.started', 'pending', NULL, 'payment', NULL, NULL, '"done"', 4074274637, NULL),
	(427, 48, 2, 1717200000919258, 'step.completed', NULL, '1', 'partial', '62cd2638ba839a77', 1717200000915532, '"take before"', 1195686627, NULL),
	(428, 48, 3, 1717200000919258, 'child.started', NULL, '2', 'count_items', 'e321348c582e80dd', NULL, '{"runId":"1hz8hh5wkfzvt8287qpm"}', 3204208868, NULL),
	(429, 48, 4, 1717200000919258, 'child.completed', NULL, '2', 'count_items', 'e321348c582e80dd', NULL, '{"runId":"1hz8hh5wkfzvt8287qpm","status":"completed","error":null,"result":"2 items before"}', 2854141965, NULL),
	(430, 48, 5, 1717200000919258, 'step.completed', NULL, '3', 'pay', '58bf5b5478e5d1fb', 1717200000918428, '"pay done before"', 2925455276, NULL),
	(431, 48, 6, 1717200000919258, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 2071217196, NULL),
	(432, 48, 7, 1717200000920529, 'run.completed', 'completed', NULL, NULL, NULL, NULL, '["take before","2 items before","pay done before"]', 3188731287, NULL),
	(433, 49, 1, 1717200000921349, 'run.started', 'pending', NULL, 'batch', NULL, NULL, '"nested"', 1427376837, NULL),
	(434, 49, 2, 1717200000921349, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 2952967764, NULL),
	(435, 49, 3, 1717200000922275, 'child.started', NULL, '1', 'order', '0ad06b6bcfcda814', NULL, '{"runId":"1hz8hh5wsdg0j4cmm34v"}', 327118535, NULL),
	(436, 50, 1, 1717200000922275, 'run.started', 'pending', NULL, 'order', NULL, NULL, '"nested"', 1956268575, NULL),
	(437, 49, 4, 1717200000922275, 'run.parked', NULL, NULL, NULL, NULL, NULL, '{"wakeAt":null}', 1864796672, NULL),
	(438, 50, 2, 1717200000922275, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 3087886941, NULL),
	(439, 50, 3, 1717200000923165, 'child.started', NULL, '1', 'payment', '0ad06b6bcfcda814', NULL, '{"runId":"1hz8hh5wvrjth8s35pbt"}', 2536946302, NULL),
	(440, 51, 1, 1717200000923165, 'run.started', 'pending', NULL, 'payment', NULL, NULL, '"nested"', 3151208347, NULL),
	(441, 50, 4, 1717200000923165, 'run.parked', NULL, NULL, NULL, NULL, NULL, '{"wakeAt":null}', 607597038, NULL),
	(442, 51, 2, 1717200000923165, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 915819763, NULL),
	(443, 51, 3, 1717200000924394, 'step.completed', NULL, '1', 'partial', '62cd2638ba839a77', 1717200000923931, '"take before"', 1671092599, NULL),
	(444, 51, 4, 1717200000924394, 'child.started', NULL, '2', 'count_items', 'e321348c582e80dd', NULL, '{"runId":"1hz8hh5ww6w1n4mch3v0"}', 627771322, NULL),
	(445, 52, 1, 1717200000924394, 'run.started', 'pending', NULL, 'count_items', NULL, NULL, '{"id":"00000000-0000-0000-0000-000000000007","items":[{"sku":"a","price":"1.50"},{"sku":"b","price":"2.00"}],"at":"2024-03-31T12:00:00.000250Z","color":"red"}', 3783486009, NULL),
	(446, 51, 5, 1717200000924394, 'run.parked', NULL, NULL, NULL, NULL, NULL, '{"wakeAt":null}', 1738023664, NULL),
	(447, 52, 2, 1717200000924394, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 399472387, NULL),
	(448, 52, 3, 1717200000925426, 'step.completed', NULL, '1', 'work', '3a9adfb28b78a706', 1717200000925195, '"2 items before"', 456170128, NULL),
	(449, 52, 4, 1717200000925426, 'run.completed', 'completed', NULL, NULL, NULL, NULL, '"2 items before"', 1624566316, NULL),
	(450, 51, 6, 1717200000925426, 'child.ended', NULL, NULL, '2', NULL, NULL, '{"runId":"1hz8hh5ww6w1n4mch3v0"}', 3780053779, NULL),
	(451, 51, 7, 1717200000925426, 'run.claimed', NULL, NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":2,"worker":1}', 401830728, NULL),
	(452, 51, 8, 1717200000926912, 'child.completed', NULL, '2', 'count_items', 'e321348c582e80dd', NULL, '{"runId":"1hz8hh5ww6w1n4mch3v0","status":"completed","error":null,"result":"2 items before"}', 1253663648, NULL),
	(453, 51, 9, 1717200000926912, 'step.failed', NULL, '3', 'pay', '67f38240ef9a543d', 1717200000926486, '{"type":"ConnectionError","message":"the bank is down","attempts":1}', 4000110304, NULL),
	(454, 51, 10, 1717200000927483, 'run.failed', 'failed', NULL, NULL, NULL, NULL, '{"type":"StepFailedError","message":"step ''pay'' failed: ConnectionError: the bank is down (run 1hz8hh5wvrjth8s35pbt)","code":"step-failed","details":{"position":"3"}}', 3884204489, NULL),
	(455, 50, 5, 1717200000927483, 'child.ended', NULL, NULL, '1', NULL, NULL, '{"runId":"1hz8hh5wvrjth8s35pbt"}', 2439197033, NULL),
	(456, 50, 6, 1717200000927483, 'run.claimed', NULL, NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":2,"worker":1}', 2614285531, NULL),
	(457, 50, 7, 1717200000928436, 'child.completed', NULL, '1', 'payment', '0ad06b6bcfcda814', NULL, '{"runId":"1hz8hh5wvrjth8s35pbt","status":"failed","error":{"type":"StepFailedError","message":"step ''pay'' failed: ConnectionError: the bank is down (run 1hz8hh5wvrjth8s35pbt)","code":"step-failed","details":{"position":"3"}},"result":null}', 2336291524, NULL),
	(458, 50, 8, 1717200000929046, 'run.failed', 'failed', NULL, NULL, NULL, NULL, '{"type":"ChildFailedError","message":"child run 1hz8hh5wvrjth8s35pbt of workflow ''payment'' ended failed: StepFailedError: step ''pay'' failed: ConnectionError: the bank is down (run 1hz8hh5wvrjth8s35pbt)","code":"child-failed","details":{"position":"1"}}', 3466682444, NULL),
	(459, 49, 5, 1717200000929046, 'child.ended', NULL, NULL, '1', NULL, NULL, '{"runId":"1hz8hh5wsdg0j4cmm34v"}', 761464986, NULL),
	(460, 49, 6, 1717200000929046, 'run.claimed', NULL, NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":2,"worker":1}', 2953997494, NULL),
	(461, 49, 7, 1717200000929979, 'child.completed', NULL, '1', 'order', '0ad06b6bcfcda814', NULL, '{"runId":"1hz8hh5wsdg0j4cmm34v","status":"failed","error":{"type":"ChildFailedError","message":"child run 1hz8hh5wvrjth8s35pbt of workflow ''payment'' ended failed: StepFailedError: step ''pay'' failed: ConnectionError: the bank is down (run 1hz8hh5wvrjth8s35pbt)","code":"child-failed","details":{"position":"1"}},"result":null}', 4282496670, NULL),
	(462, 49, 8, 1717200000931482, 'run.failed', 'failed', NULL, NULL, NULL, NULL, '{"type":"ChildFailedError","message":"child run 1hz8hh5wsdg0j4cmm34v of workflow ''order'' ended failed: ChildFailedError: child run 1hz8hh5wvrjth8s35pbt of workflow ''payment'' ended failed: StepFailedError: step ''pay'' failed: ConnectionError: the bank is down (run 1hz8hh5wvrjth8s35pbt)","code":"child-failed","details":{"position":"1"}}', 1823713863, NULL),
	(463, 53, 1, 1717200000932028, 'run.started', 'pending', NULL, 'batch', NULL, NULL, '"nested"', 1106803596, NULL),
	(464, 53, 2, 1717200000932028, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 3912991125, NULL),
	(465, 53, 3, 1717200000933293, 'child.started', NULL, '1', 'order', '0ad06b6bcfcda814', NULL, '{"runId":"1hz8hh5x5wtyxrfp74c0"}', 3542485005, NULL),
	(466, 54, 1, 1717200000933293, 'run.started', 'pending', NULL, 'order', NULL, NULL, '"nested"', 2604664888, NULL),
	(467, 53, 4, 1717200000933293, 'run.parked', NULL, NULL, NULL, NULL, NULL, '{"wakeAt":null}', 1615007029, NULL),
	(468, 54, 2, 1717200000933293, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 465845245, NULL),
	(469, 54, 3, 1717200000934168, 'child.started', NULL, '1', 'payment', '0ad06b6bcfcda814', NULL, '{"runId":"1hz8hh5x6f5pjdewznt8"}', 405778387, NULL),
	(470, 55, 1, 1717200000934168, 'run.started', 'pending', NULL, 'payment', NULL, NULL, '"nested"', 1814566658, NULL),
	(471, 54, 4, 1717200000934168, 'run.parked', NULL, NULL, NULL, NULL, NULL, '{"wakeAt":null}', 4090280311, NULL),
	(472, 55, 2, 1717200000934168, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 2683846196, NULL),
	(473, 55, 3, 1717200000935417, 'step.completed', NULL, '1', 'partial', '62cd2638ba839a77', 1717200000934952, '"take before"', 886283160, NULL),
	(474, 55, 4, 1717200000935417, 'child.started', NULL, '2', 'count_items', 'e321348c582e80dd', NULL, '{"runId":"1hz8hh5x70vjfrh1t2w6"}', 4287001484, NULL),
	(475, 56, 1, 1717200000935417, 'run.started', 'pending', NULL, 'count_items', NULL, NULL, '{"id":"00000000-0000-0000-0000-000000000007","items":[{"sku":"a","price":"1.50"},{"sku":"b","price":"2.00"}],"at":"2024-03-31T12:00:00.000250Z","color":"red"}', 3654216447, NULL),
	(476, 55, 5, 1717200000935417, 'run.parked', NULL, NULL, NULL, NULL, NULL, '{"wakeAt":null}', 1371451362, NULL),
	(477, 56, 2, 1717200000935417, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 3031682635, NULL),
	(478, 56, 3, 1717200000936421, 'step.completed', NULL, '1', 'work', '3a9adfb28b78a706', 1717200000936153, '"2 items before"', 3493945531, NULL),
	(479, 56, 4, 1717200000936421, 'run.completed', 'completed', NULL, NULL, NULL, NULL, '"2 items before"', 2261894084, NULL),
	(480, 55, 6, 1717200000936421, 'child.ended', NULL, NULL, '2', NULL, NULL, '{"runId":"1hz8hh5x70vjfrh1t2w6"}', 2405843475, NULL),
	(481, 55, 7, 1717200000936421, 'run.claimed', NULL, NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":2,"worker":1}', 912617497, NULL),
	(482, 55, 8, 1717200000937592, 'child.completed', NULL, '2', 'count_items', 'e321348c582e80dd', NULL, '{"runId":"1hz8hh5x70vjfrh1t2w6","status":"completed","error":null,"result":"2 items before"}', 3795057601, NULL),
	(483, 55, 9, 1717200000937592, 'step.completed', NULL, '3', 'pay', '67f38240ef9a543d', 1717200000937492, '"pay nested before"', 2405226601, NULL),
	(484, 55, 10, 1717200000937592, 'run.completed', 'completed', NULL, NULL, NULL, NULL, '["take before","2 items before","pay nested before"]', 2417213327, NULL),
	(485, 54, 5, 1717200000937592, 'child.ended', NULL, NULL, '1', NULL, NULL, '{"runId":"1hz8hh5x6f5pjdewznt8"}', 4173193715, NULL),
	(486, 54, 6, 1717200000937592, 'run.claimed', NULL, NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":2,"worker":1}', 115384425, NULL),
	(487, 54, 7, 1717200000938653, 'child.completed', NULL, '1', 'payment', '0ad06b6bcfcda814', NULL, '{"runId":"1hz8hh5x6f5pjdewznt8","status":"completed","error":null,"result":["take before","2 items before","pay nested before"]}', 474524305, NULL),
	(488, 54, 8, 1717200000938653, 'run.completed', 'completed', NULL, NULL, NULL, NULL, '["take before","2 items before","pay nested before"]', 1851528769, NULL),
	(489, 53, 5, 1717200000938653, 'child.ended', NULL, NULL, '1', NULL, NULL, '{"runId":"1hz8hh5x5wtyxrfp74c0"}', 1717962841, NULL),
	(490, 53, 6, 1717200000938653, 'run.claimed', NULL, NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":2,"worker":1}', 2404004529, NULL),
	(491, 53, 7, 1717200000939691, 'child.completed', NULL, '1', 'order', '0ad06b6bcfcda814', NULL, '{"runId":"1hz8hh5x5wtyxrfp74c0","status":"completed","error":null,"result":["take before","2 items before","pay nested before"]}', 1532658448, NULL),
	(492, 53, 8, 1717200000939691, 'run.completed', 'completed', NULL, NULL, NULL, NULL, '["take before","2 items before","pay nested before"]', 1535613047, NULL),
	(493, 57, 1, 1717200000940448, 'run.started', 'pending', NULL, 'order', NULL, NULL, '"attempt"', 4255454363, NULL),
	(494, 57, 2, 1717200000940448, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 2285481645, NULL),
	(495, 57, 3, 1717200000941291, 'child.started', NULL, '1', 'payment', 'bf42fe90bc8db5bf', NULL, '{"runId":"1hz8hh5xdgrrzwyj34x8"}', 3113000773, NULL),
	(496, 58, 1, 1717200000941291, 'run.started', 'pending', NULL, 'payment', NULL, NULL, '"attempt"', 4217426106, NULL),
	(497, 57, 4, 1717200000941291, 'run.parked', NULL, NULL, NULL, NULL, NULL, '{"wakeAt":null}', 3400490027, NULL),
	(498, 58, 2, 1717200000941291, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 3960044800, NULL),
	(499, 58, 3, 1717200000942526, 'step.completed', NULL, '1', 'partial', '62cd2638ba839a77', 1717200000942030, '"take before"', 938197969, NULL),
	(500, 58, 4, 1717200000942526, 'child.started', NULL, '2', 'count_items', 'e321348c582e80dd', NULL, '{"runId":"1hz8hh5xe1rqfagd0hzf"}', 368935653, NULL),
	(501, 59, 1, 1717200000942526, 'run.started', 'pending', NULL, 'count_items', NULL, NULL, '{"id":"00000000-0000-0000-0000-000000000007","items":[{"sku":"a","price":"1.50"},{"sku":"b","price":"2.00"}],"at":"2024-03-31T12:00:00.000250Z","color":"red"}', 1855808572, NULL),
	(502, 58, 5, 1717200000942526, 'run.parked', NULL, NULL, NULL, NULL, NULL, '{"wakeAt":null}', 459753310, NULL),
	(503, 59, 2, 1717200000942526, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 87467284, NULL),
	(504, 59, 3, 1717200000943483, 'step.completed', NULL, '1', 'work', '3a9adfb28b78a706', 1717200000943246, '"2 items before"', 3834388514, NULL),
	(505, 59, 4, 1717200000943483, 'run.completed', 'completed', NULL, NULL, NULL, NULL, '"2 items before"', 1355928818, NULL),
	(506, 58, 6, 1717200000943483, 'child.ended', NULL, NULL, '2', NULL, NULL, '{"runId":"1hz8hh5xe1rqfagd0hzf"}', 2670529864, NULL),
	(507, 58, 7, 1717200000943483, 'run.claimed', NULL, NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":2,"worker":1}', 1932618469, NULL),
	(508, 58, 8, 1717200000944959, 'child.completed', NULL, '2', 'count_items', 'e321348c582e80dd', NULL, '{"runId":"1hz8hh5xe1rqfagd0hzf","status":"completed","error":null,"result":"2 items before"}', 3962410881, NULL),
	(509, 58, 9, 1717200000944959, 'step.failed', NULL, '3', 'pay', '7fd8a75515662fde', 1717200000944571, '{"type":"ConnectionError","message":"the bank is down","attempts":1}', 1977668448, NULL),
	(753, 91, 4, 1717200001251373, 'run.completed', 'completed', NULL, NULL, NULL, NULL, '"take before"', 2773844344, NULL),
	(510, 58, 10, 1717200000945550, 'run.failed', 'failed', NULL, NULL, NULL, NULL, '{"type":"StepFailedError","message":"step ''pay'' failed: ConnectionError: the bank is down (run 1hz8hh5xdgrrzwyj34x8)","code":"step-failed","details":{"position":"3"}}', 2200656818, NULL),
	(511, 57, 5, 1717200000945550, 'child.ended', NULL, NULL, '1', NULL, NULL, '{"runId":"1hz8hh5xdgrrzwyj34x8"}', 629938947, NULL),
	(512, 57, 6, 1717200000945550, 'run.claimed', NULL, NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":2,"worker":1}', 2387926744, NULL),
	(513, 57, 7, 1717200000946472, 'child.completed', NULL, '1', 'payment', 'bf42fe90bc8db5bf', NULL, '{"runId":"1hz8hh5xdgrrzwyj34x8","status":"failed","error":{"type":"StepFailedError","message":"step ''pay'' failed: ConnectionError: the bank is down (run 1hz8hh5xdgrrzwyj34x8)","code":"step-failed","details":{"position":"3"}},"result":null}', 4072605834, NULL),
	(514, 57, 8, 1717200000946973, 'run.retrying', NULL, NULL, NULL, NULL, NULL, '{"attempt":1,"error":{"type":"ChildFailedError","message":"child run 1hz8hh5xdgrrzwyj34x8 of workflow ''payment'' ended failed: StepFailedError: step ''pay'' failed: ConnectionError: the bank is down (run 1hz8hh5xdgrrzwyj34x8)","code":"child-failed","details":{"position":"1"}},"retryAt":"2024-06-01T00:00:00.947Z","forgotten":["1"]}', 3242281613, NULL),
	(515, 57, 9, 1717200000948991, 'run.woken', NULL, NULL, NULL, NULL, NULL, '{"by":"retry"}', 2657215511, NULL),
	(516, 57, 10, 1717200000948991, 'run.claimed', NULL, NULL, NULL, NULL, NULL, '{"attempt":2,"epoch":3,"worker":1}', 4126127149, NULL),
	(517, 57, 11, 1717200000950409, 'child.started', NULL, '1', 'payment', 'bf42fe90bc8db5bf', NULL, '{"runId":"1hz8hh5xn6czjrdenv06"}', 1508337118, NULL),
	(518, 60, 1, 1717200000950409, 'run.started', 'pending', NULL, 'payment', NULL, NULL, '"attempt"', 3647561449, NULL),
	(519, 57, 12, 1717200000950409, 'run.parked', NULL, NULL, NULL, NULL, NULL, '{"wakeAt":null}', 2504795772, NULL),
	(520, 60, 2, 1717200000950409, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 645391593, NULL),
	(521, 60, 3, 1717200000951645, 'step.completed', NULL, '1', 'partial', '62cd2638ba839a77', 1717200000951169, '"take before"', 266044311, NULL),
	(522, 60, 4, 1717200000951645, 'child.started', NULL, '2', 'count_items', 'e321348c582e80dd', NULL, '{"runId":"1hz8hh5xqaag39kza5gv"}', 2605844672, NULL),
	(523, 61, 1, 1717200000951645, 'run.started', 'pending', NULL, 'count_items', NULL, NULL, '{"id":"00000000-0000-0000-0000-000000000007","items":[{"sku":"a","price":"1.50"},{"sku":"b","price":"2.00"}],"at":"2024-03-31T12:00:00.000250Z","color":"red"}', 2479053841, NULL),
	(524, 60, 5, 1717200000951645, 'run.parked', NULL, NULL, NULL, NULL, NULL, '{"wakeAt":null}', 1832173913, NULL),
	(525, 61, 2, 1717200000951645, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 2071188802, NULL),
	(526, 61, 3, 1717200000952732, 'step.completed', NULL, '1', 'work', '3a9adfb28b78a706', 1717200000952482, '"2 items before"', 2421726854, NULL),
	(527, 61, 4, 1717200000952732, 'run.completed', 'completed', NULL, NULL, NULL, NULL, '"2 items before"', 2418071234, NULL),
	(528, 60, 6, 1717200000952732, 'child.ended', NULL, NULL, '2', NULL, NULL, '{"runId":"1hz8hh5xqaag39kza5gv"}', 1246669601, NULL),
	(529, 60, 7, 1717200000952732, 'run.claimed', NULL, NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":2,"worker":1}', 2760204586, NULL),
	(530, 60, 8, 1717200000953977, 'child.completed', NULL, '2', 'count_items', 'e321348c582e80dd', NULL, '{"runId":"1hz8hh5xqaag39kza5gv","status":"completed","error":null,"result":"2 items before"}', 1900062479, NULL),
	(531, 60, 9, 1717200000953977, 'step.completed', NULL, '3', 'pay', '7fd8a75515662fde', 1717200000953883, '"pay attempt before"', 3514032710, NULL),
	(532, 60, 10, 1717200000953977, 'run.completed', 'completed', NULL, NULL, NULL, NULL, '["take before","2 items before","pay attempt before"]', 2570788722, NULL),
	(533, 57, 13, 1717200000953977, 'child.ended', NULL, NULL, '1', NULL, NULL, '{"runId":"1hz8hh5xn6czjrdenv06"}', 2357937499, NULL),
	(534, 57, 14, 1717200000953977, 'run.claimed', NULL, NULL, NULL, NULL, NULL, '{"attempt":2,"epoch":4,"worker":1}', 3527325562, NULL),
	(535, 57, 15, 1717200000955086, 'child.completed', NULL, '1', 'payment', 'bf42fe90bc8db5bf', NULL, '{"runId":"1hz8hh5xn6czjrdenv06","status":"completed","error":null,"result":["take before","2 items before","pay attempt before"]}', 1610608562, NULL),
	(536, 57, 16, 1717200000955086, 'run.completed', 'completed', NULL, NULL, NULL, NULL, '["take before","2 items before","pay attempt before"]', 1121932547, NULL),
	(537, 62, 1, 1717200000955846, 'run.started', 'pending', NULL, 'confirmed', NULL, NULL, '"waiting"', 1920392285, NULL),
	(538, 62, 2, 1717200000955846, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 419318742, NULL),
	(539, 62, 3, 1717200000956718, 'child.started', NULL, '1', 'count_items', 'e321348c582e80dd', NULL, '{"runId":"1hz8hh5xwtzjczy3ba2q"}', 2635750249, NULL),
	(540, 63, 1, 1717200000956718, 'run.started', 'pending', NULL, 'count_items', NULL, NULL, '{"id":"00000000-0000-0000-0000-000000000007","items":[{"sku":"a","price":"1.50"},{"sku":"b","price":"2.00"}],"at":"2024-03-31T12:00:00.000250Z","color":"red"}', 130936335, NULL),
	(541, 62, 4, 1717200000956718, 'run.parked', NULL, NULL, NULL, NULL, NULL, '{"wakeAt":null}', 2434085396, NULL),
	(542, 63, 2, 1717200000956718, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 20750422, NULL),
	(543, 63, 3, 1717200000957682, 'step.completed', NULL, '1', 'work', '3a9adfb28b78a706', 1717200000957428, '"2 items before"', 870565135, NULL),
	(544, 63, 4, 1717200000957682, 'run.completed', 'completed', NULL, NULL, NULL, NULL, '"2 items before"', 2365942225, NULL),
	(545, 62, 5, 1717200000957682, 'child.ended', NULL, NULL, '1', NULL, NULL, '{"runId":"1hz8hh5xwtzjczy3ba2q"}', 3440609398, NULL),
	(546, 62, 6, 1717200000957682, 'run.claimed', NULL, NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":2,"worker":1}', 3358928067, NULL),
	(547, 62, 7, 1717200000959015, 'child.completed', NULL, '1', 'count_items', 'e321348c582e80dd', NULL, '{"runId":"1hz8hh5xwtzjczy3ba2q","status":"completed","error":null,"result":"2 items before"}', 130555900, NULL),
	(548, 62, 8, 1717200000959015, 'step.failed', NULL, '2', 'pay', '71ce8ff4c1791880', 1717200000958577, '{"type":"ConnectionError","message":"the bank is down","attempts":1}', 2559300394, NULL),
	(549, 62, 9, 1717200000959550, 'run.failed', 'failed', NULL, NULL, NULL, NULL, '{"type":"StepFailedError","message":"step ''pay'' failed: ConnectionError: the bank is down (run 1hz8hh5xvra4mya2a20t)","code":"step-failed","details":{"position":"2"}}', 3726786956, NULL),
	(550, 64, 1, 1717200000960188, 'run.started', 'pending', NULL, 'confirmed', NULL, NULL, '"waiting"', 2466977048, NULL),
	(551, 64, 2, 1717200000960188, 'child.started', NULL, '1', 'count_items', 'e321348c582e80dd', NULL, '{"runId":"1hz8hh5xwtzjczy3ba2q"}', 1031738122, NULL),
	(552, 64, 3, 1717200000960188, 'child.completed', NULL, '1', 'count_items', 'e321348c582e80dd', NULL, '{"runId":"1hz8hh5xwtzjczy3ba2q","status":"completed","error":null,"result":"2 items before"}', 521528948, NULL),
	(553, 64, 4, 1717200000960188, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 4100284046, NULL),
	(554, 64, 5, 1717200000961766, 'step.completed', NULL, '2', 'pay', '71ce8ff4c1791880', 1717200000961362, '"pay waiting before"', 3148219886, NULL),
	(555, 64, 6, 1717200000961766, 'request.opened', NULL, '3', 'approval', '6db7e786fbf4d8b7', NULL, '{"requestId":"1hz8hh5y0rk231eghx90-6","kind":"approval","prompt":"Confirm?","digest":"450048f0582b5274fa39c714b87dbb2365bac40b620793c31ea7bca934baad7f","expiresAt":null,"gate":false}', 643769213, NULL),
	(556, 64, 7, 1717200000961766, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 3466176049, NULL),
	(557, 65, 1, 1717200000982893, 'run.started', 'pending', NULL, 'retrying_step', NULL, NULL, '"default backoff"', 1300199706, NULL),
	(558, 65, 2, 1717200000982893, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 667434926, NULL),
	(559, 65, 3, 1717200000984937, 'step.retrying', NULL, '1', 'down', '02c5a8507fa4d73a', NULL, '{"attempt":1,"error":{"type":"ConnectionError","message":"down before"},"until":1717203600984553,"paused":0}', 2925621527, NULL),
	(560, 65, 4, 1717200000984937, 'run.parked', NULL, NULL, NULL, NULL, NULL, '{"wakeAt":"2024-06-01T01:00:00.984Z"}', 130672924, NULL),
	(561, 66, 1, 1717200000986275, 'run.started', 'pending', NULL, 'retrying_run', NULL, NULL, '"default backoff"', 2687626193, NULL),
	(562, 66, 2, 1717200000986275, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 1954755275, NULL),
	(563, 66, 3, 1717200000987310, 'step.failed', NULL, '1', 'down', '02c5a8507fa4d73a', 1717200000986923, '{"type":"ConnectionError","message":"down before","attempts":1}', 3445607850, NULL),
	(564, 66, 4, 1717200000987819, 'run.retrying', NULL, NULL, NULL, NULL, NULL, '{"attempt":1,"error":{"type":"StepFailedError","message":"step ''down'' failed: ConnectionError: down before (run 1hz8hh5yt76cq3rcyt84)","code":"step-failed","details":{"position":"1"}},"retryAt":"2024-06-01T01:00:00.987Z","forgotten":["1"]}', 1333371894, NULL),
	(565, 67, 1, 1717200000988918, 'run.started', 'pending', NULL, 'retrying_step', NULL, NULL, '"default cap"', 3603956831, NULL),
	(566, 67, 2, 1717200000988918, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 1999362139, NULL),
	(567, 67, 3, 1717200000990611, 'step.retrying', NULL, '1', 'down', '02c5a8507fa4d73a', NULL, '{"attempt":1,"error":{"type":"ConnectionError","message":"down before"},"until":1717203600989932,"paused":0}', 296957640, NULL),
	(568, 67, 4, 1717200000990611, 'run.parked', NULL, NULL, NULL, NULL, NULL, '{"wakeAt":"2024-06-01T01:00:00.989Z"}', 1556046483, NULL),
	(569, 68, 1, 1717200000991639, 'run.started', 'pending', NULL, 'retrying_run', NULL, NULL, '"default cap"', 1095451180, NULL),
	(570, 68, 2, 1717200000991639, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 2603667110, NULL),
	(571, 68, 3, 1717200000992625, 'step.failed', NULL, '1', 'down', '02c5a8507fa4d73a', 1717200000992224, '{"type":"ConnectionError","message":"down before","attempts":1}', 3151796232, NULL),
	(572, 68, 4, 1717200000993203, 'run.retrying', NULL, NULL, NULL, NULL, NULL, '{"attempt":1,"error":{"type":"StepFailedError","message":"step ''down'' failed: ConnectionError: down before (run 1hz8hh5yz5e3bdf2fgrt)","code":"step-failed","details":{"position":"1"}},"retryAt":"2024-06-01T01:00:00.993Z","forgotten":["1"]}', 1640772274, NULL),
	(573, 69, 1, 1717200000994230, 'run.started', 'pending', NULL, 'approved', NULL, NULL, 'null', 4191801014, NULL),
	(574, 69, 2, 1717200000994230, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 2163505364, NULL),
	(575, 69, 3, 1717200000995055, 'request.opened', NULL, '1', 'approval', '21ffdb4660cfbd0d', NULL, '{"requestId":"1hz8hh5z282v8ynt0ym3-3","kind":"approval","prompt":"Approve me","digest":"cd1453cdbd9f396ee372b290df00d106c4ecd5fc7d535f4ff0e1f928c2ce0f92","expiresAt":null,"gate":false}', 558622277, NULL),
	(576, 69, 4, 1717200000995055, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 11125808, NULL),
	(577, 69, 5, 1717200001017023, 'request.closed', 'in-progress', '1', 'approval', NULL, NULL, '{"requestId":"1hz8hh5z282v8ynt0ym3-3","by":"ann","vote":"approved","reason":"fine","outcome":"approved"}', 1084836162, NULL),
	(578, 69, 6, 1717200001017023, 'run.claimed', NULL, NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":2,"worker":1}', 2593887182, NULL),
	(579, 69, 7, 1717200001021228, 'request.completed', NULL, '1', 'approval', '21ffdb4660cfbd0d', NULL, '{"approved":true,"reason":"fine","approvedBy":"ann","timestamp":"2024-06-01T00:00:01.017Z","outcome":"approved","responses":[{"by":"ann","approved":true,"reason":"fine","at":"2024-06-01T00:00:01.017Z"}],"runId":"1hz8hh5z282v8ynt0ym3"}', 980586104, NULL),
	(580, 69, 8, 1717200001022091, 'step.completed', NULL, '2', 'take', 'c5ec82ad08eb9d75', 1717200001020837, '"take before"', 3192457713, NULL),
	(581, 69, 9, 1717200001022091, 'child.started', NULL, '3', 'typed_child', '43d8222fda167ac4', NULL, '{"runId":"1hz8hh5zxjr6natzaw62"}', 2090853145, NULL),
	(582, 70, 1, 1717200001022091, 'run.started', 'pending', NULL, 'typed_child', NULL, NULL, '{"approved":true,"reason":"fine","approved_by":"ann","timestamp":"2024-06-01T00:00:01.017Z","outcome":"approved","responses":[{"by":"ann","approved":true,"reason":"fine","at":"2024-06-01T00:00:01.017Z"}],"run_id":"1hz8hh5z282v8ynt0ym3"}', 4062543555, NULL),
	(583, 69, 10, 1717200001022091, 'run.parked', NULL, NULL, NULL, NULL, NULL, '{"wakeAt":null}', 573724664, NULL),
	(584, 70, 2, 1717200001022091, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 3246091832, NULL),
	(585, 70, 3, 1717200001023057, 'run.completed', 'completed', NULL, NULL, NULL, NULL, '{"approved":true,"reason":"fine","approved_by":"ann","timestamp":"2024-06-01T00:00:01.017Z","outcome":"approved","responses":[{"by":"ann","approved":true,"reason":"fine","at":"2024-06-01T00:00:01.017Z"}],"run_id":"1hz8hh5z282v8ynt0ym3"}', 2710632072, NULL),
	(586, 69, 11, 1717200001023057, 'child.ended', NULL, NULL, '3', NULL, NULL, '{"runId":"1hz8hh5zxjr6natzaw62"}', 844023462, NULL),
	(587, 69, 12, 1717200001023057, 'run.claimed', NULL, NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":3,"worker":1}', 100136091, NULL),
	(588, 69, 13, 1717200001024970, 'child.completed', NULL, '3', 'typed_child', '43d8222fda167ac4', NULL, '{"runId":"1hz8hh5zxjr6natzaw62","status":"completed","error":null,"result":{"approved":true,"reason":"fine","approved_by":"ann","timestamp":"2024-06-01T00:00:01.017Z","outcome":"approved","responses":[{"by":"ann","approved":true,"reason":"fine","at":"2024-06-01T00:00:01.017Z"}],"run_id":"1hz8hh5z282v8ynt0ym3"}}', 2814251071, NULL),
	(589, 69, 14, 1717200001025632, 'step.completed', NULL, '4', 'take', '80991179b6f1f887', 1717200001024702, '"take before"', 2613564580, NULL),
	(590, 69, 15, 1717200001026493, 'step.completed', NULL, '5', 'take', '80991179b6f1f887', 1717200001025978, '"take before"', 2818685881, NULL),
	(591, 69, 16, 1717200001026493, 'child.started', NULL, '6', 'untyped_child', 'a0863c85084e06c6', NULL, '{"runId":"1hz8hh602zvy0eeamm8f"}', 2431868838, NULL),
	(592, 71, 1, 1717200001026493, 'run.started', 'pending', NULL, 'untyped_child', NULL, NULL, '{"approved":true,"reason":"fine","approvedBy":"ann","timestamp":"2024-06-01T00:00:01.017Z","outcome":"approved","responses":[{"by":"ann","approved":true,"reason":"fine","at":"2024-06-01T00:00:01.017Z"}],"runId":"1hz8hh5z282v8ynt0ym3"}', 689565231, NULL),
	(593, 69, 17, 1717200001026493, 'run.parked', NULL, NULL, NULL, NULL, NULL, '{"wakeAt":null}', 2389348793, NULL),
	(594, 71, 2, 1717200001026493, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 2008851813, NULL),
	(595, 71, 3, 1717200001027516, 'step.completed', NULL, '1', 'take', 'dd492cd2f1439186', 1717200001027251, '"take before"', 3202488155, NULL),
	(596, 71, 4, 1717200001027516, 'run.completed', 'completed', NULL, NULL, NULL, NULL, '"take before"', 3839614019, NULL),
	(597, 69, 18, 1717200001027516, 'child.ended', NULL, NULL, '6', NULL, NULL, '{"runId":"1hz8hh602zvy0eeamm8f"}', 1870169490, NULL),
	(598, 69, 19, 1717200001027516, 'run.claimed', NULL, NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":4,"worker":1}', 2252914364, NULL),
	(599, 69, 20, 1717200001029654, 'child.completed', NULL, '6', 'untyped_child', 'a0863c85084e06c6', NULL, '{"runId":"1hz8hh602zvy0eeamm8f","status":"completed","error":null,"result":"take before"}', 81308730, NULL),
	(648, 78, 2, 1717200001110110, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 584285046, NULL),
	(688, 82, 9, 1717200001160420, 'child.started', NULL, '3', 'untyped_child', '6bf7805aff9224ee', NULL, '{"runId":"1hz8hh647ysz86g2mft1"}', 1521581493, NULL),
	(600, 69, 21, 1717200001029654, 'request.opened', NULL, '7', 'approval', '2bb1e877b24cf83b', NULL, '{"requestId":"1hz8hh5z282v8ynt0ym3-21","kind":"approval","prompt":"Seen approved=True reason=''fine'' approved_by=''ann'' timestamp=datetime.datetime(2024, 6, 1, 0, 0, 1, 17000, tzinfo=TzInfo(0)) outcome=''approved'' responses=(Response(by=''ann'', approved=True, reason=''fine'', a?","digest":"eb7a89503797e8e7dbb58e7858390d97ec0ade94df41877af1119302aee5c259","expiresAt":null,"gate":false}', 3776844930, NULL),
	(601, 69, 22, 1717200001029654, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 4206353571, NULL),
	(602, 72, 1, 1717200001041387, 'run.started', 'pending', NULL, 'caught', NULL, NULL, '"a declared error with an attribute"', 4161354229, NULL),
	(603, 72, 2, 1717200001041387, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 3299502041, NULL),
	(604, 72, 3, 1717200001042809, 'step.failed', NULL, '1', 'fail', '0c06155bfb693d0d', 1717200001042159, '{"type":"OutOfStock","message":"tea","attempts":1,"raises":"OutOfStock","args":["tea"]}', 2493529714, NULL),
	(605, 72, 4, 1717200001043648, 'step.completed', NULL, '2', 'take', 'ba7a688c00ec5ae1', 1717200001043248, '"take before"', 1754235029, NULL),
	(606, 72, 5, 1717200001043648, 'child.started', NULL, '3', 'untyped_child', '0abc579355d2ae80', NULL, '{"runId":"1hz8hh60kx0jqje6rv61"}', 1188437544, NULL),
	(607, 73, 1, 1717200001043648, 'run.started', 'pending', NULL, 'untyped_child', NULL, NULL, '["OutOfStock","tea","tea",null]', 1880462516, NULL),
	(608, 72, 6, 1717200001043648, 'run.parked', NULL, NULL, NULL, NULL, NULL, '{"wakeAt":null}', 2007421947, NULL),
	(609, 73, 2, 1717200001043648, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 444870473, NULL),
	(610, 73, 3, 1717200001044942, 'step.completed', NULL, '1', 'take', 'ba7a688c00ec5ae1', 1717200001044427, '"take before"', 3124934484, NULL),
	(611, 73, 4, 1717200001044942, 'run.completed', 'completed', NULL, NULL, NULL, NULL, '"take before"', 2856926197, NULL),
	(612, 72, 7, 1717200001044942, 'child.ended', NULL, NULL, '3', NULL, NULL, '{"runId":"1hz8hh60kx0jqje6rv61"}', 4127176096, NULL),
	(613, 72, 8, 1717200001044942, 'run.claimed', NULL, NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":2,"worker":1}', 761748996, NULL),
	(614, 72, 9, 1717200001046018, 'child.completed', NULL, '3', 'untyped_child', '0abc579355d2ae80', NULL, '{"runId":"1hz8hh60kx0jqje6rv61","status":"completed","error":null,"result":"take before"}', 2943109270, NULL),
	(615, 72, 10, 1717200001046018, 'request.opened', NULL, '4', 'approval', '0ceb68c6b63b8c20', NULL, '{"requestId":"1hz8hh60hnd5b1vbzk15-10","kind":"approval","prompt":"Seen [''OutOfStock'', ''tea'', ''tea'', None]?","digest":"44405aa5b4beb58c6cb8aba68cb27dfe314a224db39d1e391dcca38f9d9a182d","expiresAt":null,"gate":false}', 60551671, NULL),
	(616, 72, 11, 1717200001046018, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 3537891426, NULL),
	(617, 74, 1, 1717200001063975, 'run.started', 'pending', NULL, 'caught', NULL, NULL, '"a declared error with a constructor"', 4276489261, NULL),
	(618, 74, 2, 1717200001063975, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 2251530808, NULL),
	(619, 74, 3, 1717200001064961, 'step.failed', NULL, '1', 'fail', 'e8f9049d3a81ab57', 1717200001064548, '{"type":"Declined","message":"visa: stolen","attempts":1,"raises":"Declined","args":["visa: stolen"]}', 3060697894, NULL),
	(620, 74, 4, 1717200001065797, 'step.completed', NULL, '2', 'take', 'd468bb0e3f8da6c5', 1717200001065389, '"take before"', 365649397, NULL),
	(621, 74, 5, 1717200001065797, 'child.started', NULL, '3', 'untyped_child', 'ea0ef04c64009a5b', NULL, '{"runId":"1hz8hh619d8f3x344gfc"}', 1245559227, NULL),
	(622, 75, 1, 1717200001065797, 'run.started', 'pending', NULL, 'untyped_child', NULL, NULL, '["StepFailedError","step ''fail'' failed: Declined: visa: stolen (run 1hz8hh617w733dkjx237)",null,null]', 4272129454, NULL),
	(623, 74, 6, 1717200001065797, 'run.parked', NULL, NULL, NULL, NULL, NULL, '{"wakeAt":null}', 2430228188, NULL),
	(624, 75, 2, 1717200001065797, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 3422366462, NULL),
	(625, 75, 3, 1717200001066792, 'step.completed', NULL, '1', 'take', 'd468bb0e3f8da6c5', 1717200001066539, '"take before"', 3111542061, NULL),
	(626, 75, 4, 1717200001066792, 'run.completed', 'completed', NULL, NULL, NULL, NULL, '"take before"', 2468304167, NULL),
	(627, 74, 7, 1717200001066792, 'child.ended', NULL, NULL, '3', NULL, NULL, '{"runId":"1hz8hh619d8f3x344gfc"}', 137445251, NULL),
	(628, 74, 8, 1717200001066792, 'run.claimed', NULL, NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":2,"worker":1}', 470147661, NULL),
	(629, 74, 9, 1717200001067807, 'child.completed', NULL, '3', 'untyped_child', 'ea0ef04c64009a5b', NULL, '{"runId":"1hz8hh619d8f3x344gfc","status":"completed","error":null,"result":"take before"}', 3559166593, NULL),
	(630, 74, 10, 1717200001067807, 'request.opened', NULL, '4', 'approval', '22903c12f9d2aa8d', NULL, '{"requestId":"1hz8hh617w733dkjx237-10","kind":"approval","prompt":"Seen [''StepFailedError'', \"step ''fail'' failed: Declined: visa: stolen (run 1hz8hh617w733dkjx237)\", None, None]?","digest":"53e21b344b20799f22226dc04aca69c60d503686a139d2e5a1df884ee88423e4","expiresAt":null,"gate":false}', 2961663972, NULL),
	(631, 74, 11, 1717200001067807, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 3561513567, NULL),
	(632, 76, 1, 1717200001086850, 'run.started', 'pending', NULL, 'caught', NULL, NULL, '"a subclass of a declared error"', 3355560882, NULL),
	(633, 76, 2, 1717200001086850, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 526927391, NULL),
	(634, 76, 3, 1717200001087873, 'step.failed', NULL, '1', 'fail', '78beac713277c09d', 1717200001087406, '{"type":"Expired","message":"visa","attempts":1,"raises":"Declined","args":["visa"]}', 3005670541, NULL),
	(635, 76, 4, 1717200001088734, 'step.completed', NULL, '2', 'take', '4336e46cf01bb83d', 1717200001088306, '"take before"', 4256984270, NULL),
	(636, 76, 5, 1717200001088734, 'child.started', NULL, '3', 'untyped_child', '11cda76fca6db1ce', NULL, '{"runId":"1hz8hh620f55ck1arnmz"}', 3084648594, NULL),
	(637, 77, 1, 1717200001088734, 'run.started', 'pending', NULL, 'untyped_child', NULL, NULL, '["StepFailedError","step ''fail'' failed: Expired: visa (run 1hz8hh61ymsvrrwta5cc)",null,null]', 646930537, NULL),
	(638, 76, 6, 1717200001088734, 'run.parked', NULL, NULL, NULL, NULL, NULL, '{"wakeAt":null}', 2548549685, NULL),
	(639, 77, 2, 1717200001088734, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 3740483092, NULL),
	(640, 77, 3, 1717200001089754, 'step.completed', NULL, '1', 'take', '4336e46cf01bb83d', 1717200001089553, '"take before"', 573608738, NULL),
	(641, 77, 4, 1717200001089754, 'run.completed', 'completed', NULL, NULL, NULL, NULL, '"take before"', 822325539, NULL),
	(642, 76, 7, 1717200001089754, 'child.ended', NULL, NULL, '3', NULL, NULL, '{"runId":"1hz8hh620f55ck1arnmz"}', 153040029, NULL),
	(643, 76, 8, 1717200001089754, 'run.claimed', NULL, NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":2,"worker":1}', 3414842237, NULL),
	(644, 76, 9, 1717200001090742, 'child.completed', NULL, '3', 'untyped_child', '11cda76fca6db1ce', NULL, '{"runId":"1hz8hh620f55ck1arnmz","status":"completed","error":null,"result":"take before"}', 694928210, NULL),
	(645, 76, 10, 1717200001090742, 'request.opened', NULL, '4', 'approval', '5c617c1c60664aa0', NULL, '{"requestId":"1hz8hh61ymsvrrwta5cc-10","kind":"approval","prompt":"Seen [''StepFailedError'', \"step ''fail'' failed: Expired: visa (run 1hz8hh61ymsvrrwta5cc)\", None, None]?","digest":"81f15c52c114cb5bbc6056de1e72e3bd93d43018abc18af792ed481dafc052ab","expiresAt":null,"gate":false}', 2227398088, NULL),
	(646, 76, 11, 1717200001090742, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 1034871636, NULL),
	(647, 78, 1, 1717200001110110, 'run.started', 'pending', NULL, 'caught', NULL, NULL, '"a built-in error"', 1371981170, NULL),
	(649, 78, 3, 1717200001111365, 'step.failed', NULL, '1', 'fail', 'a08e268e4c8a5bc1', 1717200001110843, '{"type":"FileNotFoundError","message":"[Errno 2] No such file","attempts":1,"raises":"OSError","args":[2,"No such file"]}', 2034708639, NULL),
	(650, 78, 4, 1717200001112247, 'step.completed', NULL, '2', 'take', '567616ef4a86097d', 1717200001111817, '"take before"', 2120903092, NULL),
	(651, 78, 5, 1717200001112247, 'child.started', NULL, '3', 'untyped_child', '4d28f3c96cdc2078', NULL, '{"runId":"1hz8hh62r2tqfh6smqdd"}', 2010535332, NULL),
	(652, 79, 1, 1717200001112247, 'run.started', 'pending', NULL, 'untyped_child', NULL, NULL, '["FileNotFoundError","[Errno 2] No such file",null,2]', 4162788649, NULL),
	(653, 78, 6, 1717200001112247, 'run.parked', NULL, NULL, NULL, NULL, NULL, '{"wakeAt":null}', 1571416148, NULL),
	(654, 79, 2, 1717200001112247, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 3176068061, NULL),
	(655, 79, 3, 1717200001113485, 'step.completed', NULL, '1', 'take', '567616ef4a86097d', 1717200001113209, '"take before"', 174015771, NULL),
	(656, 79, 4, 1717200001113485, 'run.completed', 'completed', NULL, NULL, NULL, NULL, '"take before"', 365411647, NULL),
	(657, 78, 7, 1717200001113485, 'child.ended', NULL, NULL, '3', NULL, NULL, '{"runId":"1hz8hh62r2tqfh6smqdd"}', 1245221332, NULL),
	(658, 78, 8, 1717200001113485, 'run.claimed', NULL, NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":2,"worker":1}', 2022723837, NULL),
	(659, 78, 9, 1717200001114709, 'child.completed', NULL, '3', 'untyped_child', '4d28f3c96cdc2078', NULL, '{"runId":"1hz8hh62r2tqfh6smqdd","status":"completed","error":null,"result":"take before"}', 1810919760, NULL),
	(660, 78, 10, 1717200001114709, 'request.opened', NULL, '4', 'approval', '386487b0532ce788', NULL, '{"requestId":"1hz8hh62ndax6fbjh8tq-10","kind":"approval","prompt":"Seen [''FileNotFoundError'', ''[Errno 2] No such file'', None, 2]?","digest":"38221edcac10c0657826a02ab49cfef620d61bde7503291fe9e6d779a075998d","expiresAt":null,"gate":false}', 1566352715, NULL),
	(661, 78, 11, 1717200001114709, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 28649197, NULL),
	(662, 80, 1, 1717200001133076, 'run.started', 'pending', NULL, 'caught', NULL, NULL, '"a long error"', 2428389564, NULL),
	(663, 80, 2, 1717200001133076, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 2768174814, NULL),
	(664, 80, 3, 1717200001134584, 'step.failed', NULL, '1', 'fail', 'c32c497df6730c97', 1717200001133689, '{"type":"ValueError","message":"the server said:\nno no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no ","attempts":1}', 516129366, NULL),
	(665, 80, 4, 1717200001135317, 'step.completed', NULL, '2', 'take', '9940958778c07c3e', 1717200001134976, '"take before"', 3728755616, NULL),
	(666, 80, 5, 1717200001135317, 'child.started', NULL, '3', 'untyped_child', '876620f879c4c89b', NULL, '{"runId":"1hz8hh63fkmxxezzqjsj"}', 669125514, NULL),
	(667, 81, 1, 1717200001135317, 'run.started', 'pending', NULL, 'untyped_child', NULL, NULL, '["StepFailedError","step ''fail'' failed: ValueError: the server said: no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no  (run 1hz8hh63cjezxs8b10ke)",null,null]', 2041634725, NULL),
	(668, 80, 6, 1717200001135317, 'run.parked', NULL, NULL, NULL, NULL, NULL, '{"wakeAt":null}', 6780002, NULL),
	(669, 81, 2, 1717200001135317, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 1458466029, NULL),
	(670, 81, 3, 1717200001136423, 'step.completed', NULL, '1', 'take', '9940958778c07c3e', 1717200001136130, '"take before"', 900152997, NULL),
	(671, 81, 4, 1717200001136423, 'run.completed', 'completed', NULL, NULL, NULL, NULL, '"take before"', 765424210, NULL),
	(672, 80, 7, 1717200001136423, 'child.ended', NULL, NULL, '3', NULL, NULL, '{"runId":"1hz8hh63fkmxxezzqjsj"}', 2574376544, NULL),
	(673, 80, 8, 1717200001136423, 'run.claimed', NULL, NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":2,"worker":1}', 3523102893, NULL),
	(674, 80, 9, 1717200001137741, 'child.completed', NULL, '3', 'untyped_child', '876620f879c4c89b', NULL, '{"runId":"1hz8hh63fkmxxezzqjsj","status":"completed","error":null,"result":"take before"}', 4029629707, NULL),
	(675, 80, 10, 1717200001137741, 'request.opened', NULL, '4', 'approval', '90b3440261d9a501', NULL, '{"requestId":"1hz8hh63cjezxs8b10ke-10","kind":"approval","prompt":"Seen [''StepFailedError'', \"step ''fail'' failed: ValueError: the server said: no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no n?","digest":"d91141ea556316d1739367e240ed211056902390f5944f902373a5d56e6be2ca","expiresAt":null,"gate":false}', 4104214709, NULL),
	(676, 80, 11, 1717200001137741, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 2370836262, NULL),
	(677, 82, 1, 1717200001156062, 'run.started', 'pending', NULL, 'caught', NULL, NULL, '"a failed child"', 1522527223, NULL),
	(678, 82, 2, 1717200001156062, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 2080040758, NULL),
	(679, 82, 3, 1717200001157328, 'child.started', NULL, '1', 'failing', '840dd466bd081f63', NULL, '{"runId":"1hz8hh644c4gczrwvcxv"}', 150093267, NULL),
	(680, 83, 1, 1717200001157328, 'run.started', 'pending', NULL, 'failing', NULL, NULL, '"no"', 3071086799, NULL),
	(681, 82, 4, 1717200001157328, 'run.parked', NULL, NULL, NULL, NULL, NULL, '{"wakeAt":null}', 932538327, NULL),
	(682, 83, 2, 1717200001157328, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 2202276362, NULL),
	(683, 83, 3, 1717200001158448, 'run.failed', 'failed', NULL, NULL, NULL, NULL, '{"type":"ValueError","message":"no"}', 669322248, NULL),
	(684, 82, 5, 1717200001158448, 'child.ended', NULL, NULL, '1', NULL, NULL, '{"runId":"1hz8hh644c4gczrwvcxv"}', 2067096003, NULL),
	(685, 82, 6, 1717200001158448, 'run.claimed', NULL, NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":2,"worker":1}', 320781945, NULL),
	(686, 82, 7, 1717200001159920, 'child.completed', NULL, '1', 'failing', '840dd466bd081f63', NULL, '{"runId":"1hz8hh644c4gczrwvcxv","status":"failed","error":{"type":"ValueError","message":"no"},"result":null}', 1605565930, NULL),
	(687, 82, 8, 1717200001160420, 'step.completed', NULL, '2', 'take', '0f909c8c5c4e8560', 1717200001159411, '"take before"', 1270087471, NULL),
	(689, 84, 1, 1717200001160420, 'run.started', 'pending', NULL, 'untyped_child', NULL, NULL, '["ChildFailedError","child run 1hz8hh644c4gczrwvcxv of workflow ''failing'' ended failed: ValueError: no",null,null]', 2419986321, NULL),
	(690, 82, 10, 1717200001160420, 'run.parked', NULL, NULL, NULL, NULL, NULL, '{"wakeAt":null}', 2036789632, NULL),
	(691, 84, 2, 1717200001160420, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 2186176495, NULL),
	(692, 84, 3, 1717200001161442, 'step.completed', NULL, '1', 'take', '0f909c8c5c4e8560', 1717200001161158, '"take before"', 653734228, NULL),
	(693, 84, 4, 1717200001161442, 'run.completed', 'completed', NULL, NULL, NULL, NULL, '"take before"', 2412927378, NULL),
	(694, 82, 11, 1717200001161442, 'child.ended', NULL, NULL, '3', NULL, NULL, '{"runId":"1hz8hh647ysz86g2mft1"}', 1578842366, NULL),
	(695, 82, 12, 1717200001161442, 'run.claimed', NULL, NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":3,"worker":1}', 920562558, NULL),
	(696, 82, 13, 1717200001162706, 'child.completed', NULL, '3', 'untyped_child', '6bf7805aff9224ee', NULL, '{"runId":"1hz8hh647ysz86g2mft1","status":"completed","error":null,"result":"take before"}', 1771000876, NULL),
	(697, 82, 14, 1717200001162706, 'request.opened', NULL, '4', 'approval', '552b3dc10539c203', NULL, '{"requestId":"1hz8hh643tcc6q4xgmf3-14","kind":"approval","prompt":"Seen [''ChildFailedError'', \"child run 1hz8hh644c4gczrwvcxv of workflow ''failing'' ended failed: ValueError: no\", None, None]?","digest":"89bfcef405da5b20772cf35ed1a4c6e95ac191fa90fc10facd50d34fba4e6f82","expiresAt":null,"gate":false}', 2137984757, NULL),
	(698, 82, 15, 1717200001162706, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 3473432001, NULL),
	(699, 85, 1, 1717200001178338, 'run.started', 'pending', NULL, 'caught', NULL, NULL, '"a child with a long error"', 1812507675, NULL),
	(700, 85, 2, 1717200001178338, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 71228703, NULL),
	(701, 85, 3, 1717200001179547, 'child.started', NULL, '1', 'failing', 'dcf0c5f431f2bb80', NULL, '{"runId":"1hz8hh64vz6345sjsvns"}', 680019377, NULL),
	(702, 86, 1, 1717200001179547, 'run.started', 'pending', NULL, 'failing', NULL, NULL, '"the server said:\nno no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no "', 2818383388, NULL),
	(703, 85, 4, 1717200001179547, 'run.parked', NULL, NULL, NULL, NULL, NULL, '{"wakeAt":null}', 2078400074, NULL),
	(704, 86, 2, 1717200001179547, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 3056978447, NULL),
	(705, 86, 3, 1717200001180700, 'run.failed', 'failed', NULL, NULL, NULL, NULL, '{"type":"ValueError","message":"the server said:\nno no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no "}', 939674477, NULL),
	(706, 85, 5, 1717200001180700, 'child.ended', NULL, NULL, '1', NULL, NULL, '{"runId":"1hz8hh64vz6345sjsvns"}', 1636611659, NULL),
	(707, 85, 6, 1717200001180700, 'run.claimed', NULL, NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":2,"worker":1}', 513740687, NULL),
	(708, 85, 7, 1717200001182148, 'child.completed', NULL, '1', 'failing', 'dcf0c5f431f2bb80', NULL, '{"runId":"1hz8hh64vz6345sjsvns","status":"failed","error":{"type":"ValueError","message":"the server said:\nno no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no "},"result":null}', 3054741875, NULL),
	(709, 85, 8, 1717200001182843, 'step.completed', NULL, '2', 'take', '51ca0315e3627ee6', 1717200001181736, '"take before"', 514663669, NULL),
	(710, 85, 9, 1717200001182843, 'child.started', NULL, '3', 'untyped_child', '4cb86c182bc54ce7', NULL, '{"runId":"1hz8hh64ynnyjym1q346"}', 39145961, NULL),
	(711, 87, 1, 1717200001182843, 'run.started', 'pending', NULL, 'untyped_child', NULL, NULL, '["ChildFailedError","child run 1hz8hh64vz6345sjsvns of workflow ''failing'' ended failed: ValueError: the server said: no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no ",null,null]', 206058548, NULL),
	(712, 85, 10, 1717200001182843, 'run.parked', NULL, NULL, NULL, NULL, NULL, '{"wakeAt":null}', 3589034056, NULL),
	(713, 87, 2, 1717200001182843, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 459673849, NULL),
	(714, 87, 3, 1717200001183790, 'step.completed', NULL, '1', 'take', '51ca0315e3627ee6', 1717200001183543, '"take before"', 3430728962, NULL),
	(715, 87, 4, 1717200001183790, 'run.completed', 'completed', NULL, NULL, NULL, NULL, '"take before"', 1736427773, NULL),
	(716, 85, 11, 1717200001183790, 'child.ended', NULL, NULL, '3', NULL, NULL, '{"runId":"1hz8hh64ynnyjym1q346"}', 1064385060, NULL),
	(717, 85, 12, 1717200001183790, 'run.claimed', NULL, NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":3,"worker":1}', 262045998, NULL),
	(718, 85, 13, 1717200001185073, 'child.completed', NULL, '3', 'untyped_child', '4cb86c182bc54ce7', NULL, '{"runId":"1hz8hh64ynnyjym1q346","status":"completed","error":null,"result":"take before"}', 2258560702, NULL),
	(719, 85, 14, 1717200001185073, 'request.opened', NULL, '4', 'approval', 'b3588710e0552470', NULL, '{"requestId":"1hz8hh64tng2t7nqdskw-14","kind":"approval","prompt":"Seen [''ChildFailedError'', \"child run 1hz8hh64vz6345sjsvns of workflow ''failing'' ended failed: ValueError: the server said: no no no no no no no no no no no no no no no no no no no no no no no no no no no n?","digest":"fb2dcfbc824e2d8f6a2838948d4989f5252d9f4ea8062340bac51852b48177ac","expiresAt":null,"gate":false}', 3208566799, NULL),
	(720, 85, 15, 1717200001185073, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 3465168233, NULL),
	(721, 88, 1, 1717200001200847, 'run.started', 'pending', NULL, 'caught', NULL, NULL, '"an expired input"', 3619656096, NULL),
	(722, 88, 2, 1717200001200847, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 438254693, NULL),
	(723, 88, 3, 1717200001202491, 'request.opened', NULL, '1', 'input', '8389b651a48f27d3', NULL, '{"requestId":"1hz8hh65g9vxb1nqy2ag-3","kind":"input","prompt":"Amount?","digest":"bbfae6d21c5d80a6c8303eddaf04d1c2414dbb513c3d13231495f046f554ecd3","expiresAt":"2024-06-01T00:00:01.203Z","gate":false}', 1472547106, NULL),
	(724, 88, 4, 1717200001202491, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 1543313191, NULL),
	(725, 88, 5, 1717200001204649, 'request.closed', 'in-progress', '1', 'input', NULL, NULL, '{"requestId":"1hz8hh65g9vxb1nqy2ag-3","outcome":"expired"}', 3291125035, NULL),
	(726, 88, 6, 1717200001204649, 'run.claimed', NULL, NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":2,"worker":1}', 708096560, NULL),
	(727, 88, 7, 1717200001206342, 'request.completed', NULL, '1', 'input', '8389b651a48f27d3', NULL, '{"expired":true}', 3757120016, NULL),
	(728, 88, 8, 1717200001207029, 'step.completed', NULL, '2', 'take', '1e55a0849386e86c', 1717200001206178, '"take before"', 138378321, NULL),
	(729, 88, 9, 1717200001207029, 'child.started', NULL, '3', 'untyped_child', 'bc21b5c59791c42d', NULL, '{"runId":"1hz8hh65paraex02rxxe"}', 2456989838, NULL),
	(730, 89, 1, 1717200001207029, 'run.started', 'pending', NULL, 'untyped_child', NULL, NULL, '["InputExpiredError","run 1hz8hh65g9vxb1nqy2ag: nobody answered ''Amount?'' within 1 ms",null,null]', 2719336707, NULL),
	(731, 88, 10, 1717200001207029, 'run.parked', NULL, NULL, NULL, NULL, NULL, '{"wakeAt":null}', 1838343098, NULL),
	(732, 89, 2, 1717200001207029, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 572178805, NULL),
	(733, 89, 3, 1717200001207890, 'step.completed', NULL, '1', 'take', '1e55a0849386e86c', 1717200001207640, '"take before"', 3859980557, NULL),
	(734, 89, 4, 1717200001207890, 'run.completed', 'completed', NULL, NULL, NULL, NULL, '"take before"', 3077842731, NULL),
	(735, 88, 11, 1717200001207890, 'child.ended', NULL, NULL, '3', NULL, NULL, '{"runId":"1hz8hh65paraex02rxxe"}', 997764857, NULL),
	(736, 88, 12, 1717200001207890, 'run.claimed', NULL, NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":3,"worker":1}', 2437601732, NULL),
	(737, 88, 13, 1717200001209478, 'child.completed', NULL, '3', 'untyped_child', 'bc21b5c59791c42d', NULL, '{"runId":"1hz8hh65paraex02rxxe","status":"completed","error":null,"result":"take before"}', 938837410, NULL),
	(738, 88, 14, 1717200001209478, 'request.opened', NULL, '4', 'approval', '719c20a36900afe1', NULL, '{"requestId":"1hz8hh65g9vxb1nqy2ag-14","kind":"approval","prompt":"Seen [''InputExpiredError'', \"run 1hz8hh65g9vxb1nqy2ag: nobody answered ''Amount?'' within 1 ms\", None, None]?","digest":"fe9d8af98e5751ab0c6e86e0eefa1adb1880f7b0415e91b663e7f5d9a1e59b1a","expiresAt":null,"gate":false}', 2941734766, NULL),
	(739, 88, 15, 1717200001209478, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 121711033, NULL),
	(740, 90, 1, 1717200001225190, 'run.started', 'pending', NULL, 'caught', NULL, NULL, '"a rejection"', 3790220798, NULL),
	(741, 90, 2, 1717200001225190, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 1387310310, NULL),
	(742, 90, 3, 1717200001226459, 'request.opened', NULL, '1', 'approval', '6c3f80feaf7a5ba4', NULL, '{"requestId":"1hz8hh669a71640g5bz0-3","kind":"approval","prompt":"Reject me","digest":"afce2d46dbbfae76073210cd185fd639d9c9137e0a6bbff1e17c50eb1e68e99e","expiresAt":null,"gate":false}', 2533372582, NULL),
	(743, 90, 4, 1717200001226459, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 3105415805, NULL),
	(744, 90, 5, 1717200001247259, 'request.closed', 'in-progress', '1', 'approval', NULL, NULL, '{"requestId":"1hz8hh669a71640g5bz0-3","by":"ann","vote":"rejected","reason":"the server said:\nno no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no ","outcome":"rejected"}', 4082793289, NULL),
	(745, 90, 6, 1717200001247259, 'run.claimed', NULL, NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":2,"worker":1}', 421965877, NULL),
	(746, 90, 7, 1717200001249633, 'request.completed', NULL, '1', 'approval', '6c3f80feaf7a5ba4', NULL, '{"approved":false,"reason":"the server said:\nno no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no ","approvedBy":"ann","timestamp":"2024-06-01T00:00:01.247Z","outcome":"rejected","responses":[{"by":"ann","approved":false,"reason":"the server said:\nno no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no ","at":"2024-06-01T00:00:01.247Z"}],"runId":"1hz8hh669a71640g5bz0"}', 2231015890, NULL),
	(747, 90, 8, 1717200001250383, 'step.completed', NULL, '2', 'take', '442ec303867d3ca1', 1717200001249456, '"take before"', 541898482, NULL),
	(748, 90, 9, 1717200001250383, 'child.started', NULL, '3', 'untyped_child', 'de7c8c2f6c8913d7', NULL, '{"runId":"1hz8hh671q04a71y9met"}', 37405831, NULL),
	(749, 91, 1, 1717200001250383, 'run.started', 'pending', NULL, 'untyped_child', NULL, NULL, '["ApprovalRejectedError","run 1hz8hh669a71640g5bz0: approval rejected: the server said: no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no ",null,null]', 1962078005, NULL),
	(750, 90, 10, 1717200001250383, 'run.parked', NULL, NULL, NULL, NULL, NULL, '{"wakeAt":null}', 1470441508, NULL),
	(751, 91, 2, 1717200001250383, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 2863107412, NULL),
	(752, 91, 3, 1717200001251373, 'step.completed', NULL, '1', 'take', '442ec303867d3ca1', 1717200001251117, '"take before"', 680591073, NULL),
	(754, 90, 11, 1717200001251373, 'child.ended', NULL, NULL, '3', NULL, NULL, '{"runId":"1hz8hh671q04a71y9met"}', 1283578489, NULL),
	(755, 90, 12, 1717200001251373, 'run.claimed', NULL, NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":3,"worker":1}', 2200040413, NULL),
	(756, 90, 13, 1717200001252718, 'child.completed', NULL, '3', 'untyped_child', 'de7c8c2f6c8913d7', NULL, '{"runId":"1hz8hh671q04a71y9met","status":"completed","error":null,"result":"take before"}', 1908983699, NULL),
	(757, 90, 14, 1717200001252718, 'request.opened', NULL, '4', 'approval', 'bb43858cdf58bac4', NULL, '{"requestId":"1hz8hh669a71640g5bz0-14","kind":"approval","prompt":"Seen [''ApprovalRejectedError'', ''run 1hz8hh669a71640g5bz0: approval rejected: the server said: no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no ?","digest":"ed57063cfbe08ca366ba020ba41662ef41d004e840e3c2dbea6bbad9d4437f56","expiresAt":null,"gate":false}', 3094945606, NULL),
	(758, 90, 15, 1717200001252718, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 2573578423, NULL),
	(759, 92, 1, 1717200001270912, 'run.started', 'pending', NULL, 'caught', NULL, NULL, '"a declared error with an attribute"', 2549556097, NULL),
	(760, 92, 2, 1717200001270912, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 2874441133, NULL),
	(761, 92, 3, 1717200001272501, 'step.failed', NULL, '1', 'fail', '0c06155bfb693d0d', 1717200001271876, '{"type":"OutOfStock","message":"tea","attempts":1,"raises":"OutOfStock","args":["tea"]}', 1033873186, NULL),
	(762, 92, 4, 1717200001273560, 'step.completed', NULL, '2', 'take', 'ba7a688c00ec5ae1', 1717200001273004, '"take before"', 964429922, NULL),
	(763, 92, 5, 1717200001273560, 'child.started', NULL, '3', 'untyped_child', '0abc579355d2ae80', NULL, '{"runId":"1hz8hh67sjysvtnmcs9k"}', 4280459665, NULL),
	(764, 93, 1, 1717200001273560, 'run.started', 'pending', NULL, 'untyped_child', NULL, NULL, '["OutOfStock","tea","tea",null]', 932560298, NULL),
	(765, 92, 6, 1717200001273560, 'run.parked', NULL, NULL, NULL, NULL, NULL, '{"wakeAt":null}', 2393716965, NULL),
	(766, 93, 2, 1717200001273560, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 612967013, NULL),
	(767, 93, 3, 1717200001274776, 'step.completed', NULL, '1', 'take', 'ba7a688c00ec5ae1', 1717200001274503, '"take before"', 2862651739, NULL),
	(768, 93, 4, 1717200001274776, 'run.completed', 'completed', NULL, NULL, NULL, NULL, '"take before"', 257227717, NULL),
	(769, 92, 7, 1717200001274776, 'child.ended', NULL, NULL, '3', NULL, NULL, '{"runId":"1hz8hh67sjysvtnmcs9k"}', 1328857111, NULL),
	(770, 92, 8, 1717200001274776, 'run.claimed', NULL, NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":2,"worker":1}', 2311803924, NULL),
	(771, 92, 9, 1717200001276064, 'child.completed', NULL, '3', 'untyped_child', '0abc579355d2ae80', NULL, '{"runId":"1hz8hh67sjysvtnmcs9k","status":"completed","error":null,"result":"take before"}', 354749398, NULL),
	(772, 92, 10, 1717200001276064, 'request.opened', NULL, '4', 'approval', '0ceb68c6b63b8c20', NULL, '{"requestId":"1hz8hh67pm3gn9v168qe-10","kind":"approval","prompt":"Seen [''OutOfStock'', ''tea'', ''tea'', None]?","digest":"44405aa5b4beb58c6cb8aba68cb27dfe314a224db39d1e391dcca38f9d9a182d","expiresAt":null,"gate":false}', 3526980144, NULL),
	(773, 92, 11, 1717200001276064, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 1813272153, NULL),
	(774, 94, 1, 1717200001294872, 'run.started', 'pending', NULL, 'caught', NULL, NULL, '"a failed child"', 3545848317, NULL),
	(775, 94, 2, 1717200001294872, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 1802111446, NULL),
	(776, 94, 3, 1717200001295933, 'child.started', NULL, '1', 'failing', '840dd466bd081f63', NULL, '{"runId":"1hz8hh68f7rd33t1ythf"}', 1687564960, NULL),
	(777, 95, 1, 1717200001295933, 'run.started', 'pending', NULL, 'failing', NULL, NULL, '"no"', 3092493627, NULL),
	(778, 94, 4, 1717200001295933, 'run.parked', NULL, NULL, NULL, NULL, NULL, '{"wakeAt":null}', 1436882151, NULL),
	(779, 95, 2, 1717200001295933, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 2614833045, NULL),
	(780, 95, 3, 1717200001296968, 'run.failed', 'failed', NULL, NULL, NULL, NULL, '{"type":"ValueError","message":"no"}', 3799390758, NULL),
	(781, 94, 5, 1717200001296968, 'child.ended', NULL, NULL, '1', NULL, NULL, '{"runId":"1hz8hh68f7rd33t1ythf"}', 304366305, NULL),
	(782, 94, 6, 1717200001296968, 'run.claimed', NULL, NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":2,"worker":1}', 2659948143, NULL),
	(783, 94, 7, 1717200001298663, 'child.completed', NULL, '1', 'failing', '840dd466bd081f63', NULL, '{"runId":"1hz8hh68f7rd33t1ythf","status":"failed","error":{"type":"ValueError","message":"no"},"result":null}', 1010215947, NULL),
	(784, 94, 8, 1717200001299136, 'step.completed', NULL, '2', 'take', '717ec2b3d4b9d1d1', 1717200001297936, '"take before"', 2838170533, NULL),
	(785, 94, 9, 1717200001299136, 'child.started', NULL, '3', 'untyped_child', '6038045908cfbd6b', NULL, '{"runId":"1hz8hh68j42459wpnfe5"}', 3184459681, NULL),
	(786, 96, 1, 1717200001299136, 'run.started', 'pending', NULL, 'untyped_child', NULL, NULL, '["ChildFailedError","child run 1hz8hh68f7rd33t1ythf of workflow ''failing'' ended failed: ValueError: no",null,null]', 3787205263, NULL),
	(787, 94, 10, 1717200001299136, 'run.parked', NULL, NULL, NULL, NULL, NULL, '{"wakeAt":null}', 1115837529, NULL),
	(788, 96, 2, 1717200001299136, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 4113517119, NULL),
	(789, 96, 3, 1717200001300043, 'step.completed', NULL, '1', 'take', '717ec2b3d4b9d1d1', 1717200001299780, '"take before"', 1905018563, NULL),
	(790, 96, 4, 1717200001300043, 'run.completed', 'completed', NULL, NULL, NULL, NULL, '"take before"', 2220105427, NULL),
	(791, 94, 11, 1717200001300043, 'child.ended', NULL, NULL, '3', NULL, NULL, '{"runId":"1hz8hh68j42459wpnfe5"}', 3647492264, NULL),
	(792, 94, 12, 1717200001300043, 'run.claimed', NULL, NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":3,"worker":1}', 517048929, NULL),
	(793, 94, 13, 1717200001301446, 'child.completed', NULL, '3', 'untyped_child', '6038045908cfbd6b', NULL, '{"runId":"1hz8hh68j42459wpnfe5","status":"completed","error":null,"result":"take before"}', 2132044365, NULL),
	(794, 94, 14, 1717200001301446, 'request.opened', NULL, '4', 'approval', '2227966172ab553e', NULL, '{"requestId":"1hz8hh68ej9s2pj4te5h-14","kind":"approval","prompt":"Seen [''ChildFailedError'', \"child run 1hz8hh68f7rd33t1ythf of workflow ''failing'' ended failed: ValueError: no\", None, None]?","digest":"dfd11d7e1d5a95bac7554d45659798af462787e67f82e814c7deff30df85530f","expiresAt":null,"gate":false}', 3281539713, NULL),
	(795, 94, 15, 1717200001301446, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 1389346976, NULL),
	(796, 97, 1, 1717200001317756, 'run.started', 'pending', NULL, 'positional', NULL, NULL, '{"input":{"a":1}}', 1727546439, NULL),
	(797, 97, 2, 1717200001317756, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 628273171, NULL),
	(798, 97, 3, 1717200001319122, 'sleep.started', NULL, '1', 'sleep', '1', NULL, '{"until":1717200001319870,"paused":0}', 1829959595, NULL),
	(799, 97, 4, 1717200001319122, 'run.parked', NULL, NULL, NULL, NULL, NULL, '{"wakeAt":"2024-06-01T00:00:01.319Z"}', 3821330059, NULL),
	(800, 97, 5, 1717200001320902, 'run.woken', NULL, NULL, NULL, NULL, NULL, '{"by":"sleep"}', 4111675027, NULL),
	(801, 97, 6, 1717200001320902, 'run.claimed', NULL, NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":2,"worker":1}', 1789839240, NULL),
	(802, 97, 7, 1717200001322287, 'sleep.completed', NULL, '1', 'sleep', '1', NULL, NULL, 783113111, NULL),
	(803, 97, 8, 1717200001322287, 'child.started', NULL, '2', 'count_items', 'e321348c582e80dd', NULL, '{"runId":"1hz8hh69amsa1t52h0v0"}', 4116301819, NULL),
	(852, 104, 1, 1717200001481273, 'run.started', 'pending', NULL, 'timers', NULL, NULL, 'null', 2484609838, NULL),
	(804, 98, 1, 1717200001322287, 'run.started', 'pending', NULL, 'count_items', NULL, NULL, '{"id":"00000000-0000-0000-0000-000000000007","items":[{"sku":"a","price":"1.50"},{"sku":"b","price":"2.00"}],"at":"2024-03-31T12:00:00.000250Z","color":"red"}', 3151384336, NULL),
	(805, 97, 9, 1717200001322287, 'run.parked', NULL, NULL, NULL, NULL, NULL, '{"wakeAt":null}', 3164895365, NULL),
	(806, 98, 2, 1717200001322287, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 3411373272, NULL),
	(807, 98, 3, 1717200001323312, 'step.completed', NULL, '1', 'work', '3a9adfb28b78a706', 1717200001323063, '"2 items before"', 2293886170, NULL),
	(808, 98, 4, 1717200001323312, 'run.completed', 'completed', NULL, NULL, NULL, NULL, '"2 items before"', 4210250352, NULL),
	(809, 97, 10, 1717200001323312, 'child.ended', NULL, NULL, '2', NULL, NULL, '{"runId":"1hz8hh69amsa1t52h0v0"}', 797236240, NULL),
	(810, 97, 11, 1717200001323312, 'run.claimed', NULL, NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":3,"worker":1}', 1898291784, NULL),
	(811, 97, 12, 1717200001324691, 'child.completed', NULL, '2', 'count_items', 'e321348c582e80dd', NULL, '{"runId":"1hz8hh69amsa1t52h0v0","status":"completed","error":null,"result":"2 items before"}', 3092672922, NULL),
	(812, 97, 13, 1717200001324691, 'child.started', NULL, '3', 'count_items', 'e321348c582e80dd', NULL, '{"runId":"1hz8hh69ct9r44hfjag0"}', 2282627648, NULL),
	(813, 99, 1, 1717200001324691, 'run.started', 'pending', NULL, 'count_items', NULL, NULL, '{"id":"00000000-0000-0000-0000-000000000007","items":[{"sku":"a","price":"1.50"},{"sku":"b","price":"2.00"}],"at":"2024-03-31T12:00:00.000250Z","color":"red"}', 3954866061, NULL),
	(814, 97, 14, 1717200001324691, 'run.parked', NULL, NULL, NULL, NULL, NULL, '{"wakeAt":null}', 4074087776, NULL),
	(815, 99, 2, 1717200001324691, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 2491297350, NULL),
	(816, 99, 3, 1717200001325686, 'step.completed', NULL, '1', 'work', '3a9adfb28b78a706', 1717200001325472, '"2 items before"', 2194858369, NULL),
	(817, 99, 4, 1717200001325686, 'run.completed', 'completed', NULL, NULL, NULL, NULL, '"2 items before"', 2734811779, NULL),
	(818, 97, 15, 1717200001325686, 'child.ended', NULL, NULL, '3', NULL, NULL, '{"runId":"1hz8hh69ct9r44hfjag0"}', 2261134450, NULL),
	(819, 97, 16, 1717200001325686, 'run.claimed', NULL, NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":4,"worker":1}', 3964094130, NULL),
	(820, 97, 17, 1717200001327254, 'child.completed', NULL, '3', 'count_items', 'e321348c582e80dd', NULL, '{"runId":"1hz8hh69ct9r44hfjag0","status":"completed","error":null,"result":"2 items before"}', 2254845548, NULL),
	(821, 97, 18, 1717200001327254, 'request.opened', NULL, '4', 'input', '1358cf9763708adb', NULL, '{"requestId":"1hz8hh695fctyggn11yk-18","kind":"input","prompt":"Amount?","digest":"58edc3cf07b2756f174bca2b5cc44918f3176ca8507a5d17c63b2069002e6fad","expiresAt":"2024-06-01T00:01:01.327Z","gate":false}', 1247320694, NULL),
	(822, 97, 19, 1717200001327254, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 3631547307, NULL),
	(823, 97, 20, 1717200001340644, 'request.closed', 'in-progress', '4', 'input', NULL, NULL, '{"requestId":"1hz8hh695fctyggn11yk-18","by":"ann","outcome":"answered"}', 3997974611, NULL),
	(824, 97, 21, 1717200001340644, 'run.claimed', NULL, NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":5,"worker":1}', 386835948, NULL),
	(825, 97, 22, 1717200001343331, 'request.completed', NULL, '4', 'input', '1358cf9763708adb', NULL, '{"expired":false,"value":5}', 518020657, NULL),
	(826, 97, 23, 1717200001343331, 'request.opened', NULL, '5', 'input', '0c69a94cf5122d93', NULL, '{"requestId":"1hz8hh695fctyggn11yk-23","kind":"input","prompt":"Note?","digest":"9a43a8865a387bcb8ec847f6e34acd7db1bd166d7add830ad57495d826e38546","expiresAt":"2024-06-01T00:01:01.343Z","gate":false}', 3640086318, NULL),
	(827, 97, 24, 1717200001343331, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 373986822, NULL),
	(828, 97, 25, 1717200001364074, 'request.closed', 'in-progress', '5', 'input', NULL, NULL, '{"requestId":"1hz8hh695fctyggn11yk-23","by":"ann","outcome":"answered"}', 500003476, NULL),
	(829, 97, 26, 1717200001364074, 'run.claimed', NULL, NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":6,"worker":1}', 1769479440, NULL),
	(830, 97, 27, 1717200001366957, 'request.completed', NULL, '5', 'input', '0c69a94cf5122d93', NULL, '{"expired":false,"value":"thanks"}', 3212377018, NULL),
	(831, 97, 28, 1717200001366957, 'request.opened', NULL, '6', 'approval', 'e9807476218c8a71', NULL, '{"requestId":"1hz8hh695fctyggn11yk-28","kind":"approval","prompt":"Pay?","digest":"bbd7c665c8771555787bf43a02d84dc13370b1100dd71da7e33c350c7e8a960e","expiresAt":null,"gate":false}', 3515993497, NULL),
	(832, 97, 29, 1717200001366957, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 3525182503, NULL),
	(833, 97, 30, 1717200001387527, 'request.voted', NULL, '6', 'approval', NULL, NULL, '{"requestId":"1hz8hh695fctyggn11yk-28","by":"ann","vote":"approved","reason":null}', 1750033667, NULL),
	(834, 100, 1, 1717200001388856, 'run.started', 'pending', NULL, 'quorum', NULL, NULL, '["@ann","@bob"]', 3107658106, NULL),
	(835, 100, 2, 1717200001388856, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 3873366789, NULL),
	(836, 100, 3, 1717200001390040, 'request.opened', NULL, '1', 'approval', '2485d65fe1a54c37', NULL, '{"requestId":"1hz8hh6bc7k1y128y5sw-3","kind":"approval","prompt":"Pay?","digest":"4433739cc378357a8bdaaf202a6923b4e9ed894e2d1e3a047e343fd68f003658","expiresAt":null,"gate":false}', 815891338, NULL),
	(837, 100, 4, 1717200001390040, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 3146648956, NULL),
	(838, 100, 5, 1717200001411290, 'request.voted', NULL, '1', 'approval', NULL, NULL, '{"requestId":"1hz8hh6bc7k1y128y5sw-3","by":"@ann","vote":"approved","reason":null}', 2666797738, NULL),
	(839, 101, 1, 1717200001412634, 'run.started', 'pending', NULL, 'quorum', NULL, NULL, '["ann","bob","","@"]', 1489464263, NULL),
	(840, 101, 2, 1717200001412634, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 4022732030, NULL),
	(841, 101, 3, 1717200001413577, 'request.opened', NULL, '1', 'approval', '315874661b8f1951', NULL, '{"requestId":"1hz8hh6c4g0g3b2x5a7w-3","kind":"approval","prompt":"Pay?","digest":"4433739cc378357a8bdaaf202a6923b4e9ed894e2d1e3a047e343fd68f003658","expiresAt":null,"gate":false}', 1740573041, NULL),
	(842, 101, 4, 1717200001413577, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 3791817455, NULL),
	(843, 102, 1, 1717200001435551, 'run.started', 'pending', NULL, 'plain', NULL, NULL, '"anyone"', 3946315516, NULL),
	(844, 102, 2, 1717200001435551, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 4167741704, NULL),
	(845, 102, 3, 1717200001437096, 'step.completed', NULL, '1', 'work', '96819262bfe9d350', 1717200001436470, '"anyone 1 before"', 3268682566, NULL),
	(846, 102, 4, 1717200001437096, 'request.opened', NULL, '2', 'approval', '6015c0959af867ce', NULL, '{"requestId":"1hz8hh6cvs8872yrban0-4","kind":"approval","prompt":"Continue?","digest":"3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847","expiresAt":null,"gate":false}', 1103264568, NULL),
	(847, 102, 5, 1717200001437096, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 3261243946, NULL),
	(848, 103, 1, 1717200001457963, 'run.started', 'pending', NULL, 'twice', NULL, NULL, 'null', 399460423, NULL),
	(849, 103, 2, 1717200001457963, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 3186295673, NULL),
	(850, 103, 3, 1717200001459306, 'request.opened', NULL, '1', 'approval', 'cbde6cdcf5c12c4a', NULL, '{"requestId":"1hz8hh6dh89jzezgx27s-3","kind":"approval","prompt":"First?","digest":"c07f927b9f1e7fabe8fae6fd91a3a0f1c759ef3c5759c9d605f7b18cbf0a0fb9","expiresAt":null,"gate":false}', 1141071687, NULL),
	(851, 103, 4, 1717200001459306, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 3142883580, NULL),
	(853, 104, 2, 1717200001481273, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 429713144, NULL),
	(854, 104, 3, 1717200001483577, 'step.completed', NULL, '1', 'work', '0aa6936371954451', 1717200001482304, '"timers 1 before"', 568901692, NULL),
	(855, 104, 4, 1717200001484035, 'sleep.started', NULL, '2.1.1', 'sleep', '86400000', NULL, '{"until":1717286401483293,"paused":0}', 872813414, NULL),
	(856, 104, 5, 1717200001484035, 'request.opened', NULL, '2.2.1', 'approval', '886bbc22552058aa', NULL, '{"requestId":"1hz8hh6e90rx996yrj57-5","kind":"approval","prompt":"Soon?","digest":"dbb219645e10b2b64ae0cb2a0720177eaf78ef1789711723d0c4ee19609782d4","expiresAt":"2024-06-02T00:00:01.484Z","gate":false}', 1552583714, NULL),
	(857, 104, 6, 1717200001484035, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":"2024-06-02T00:00:01.483Z"}', 2894303710, NULL),
	(858, 104, 7, 1717200001485334, 'request.opened', NULL, NULL, 'approval', NULL, NULL, '{"requestId":"1hz8hh6e90rx996yrj57-7","kind":"approval","prompt":"Pass?","digest":"b1ebca6b0ab586b88c4b18cf925d3d4bc1d9cc99a77d40a74f0c9529abbcc22f","expiresAt":null,"gate":true}', 2694098881, NULL),
	(859, 105, 1, 1717200001507141, 'run.started', 'pending', NULL, 'payment', NULL, NULL, '"twice"', 2974622413, NULL),
	(860, 105, 2, 1717200001507141, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 3233443190, NULL),
	(861, 105, 3, 1717200001509041, 'step.completed', NULL, '1', 'partial', '62cd2638ba839a77', 1717200001508219, '"take before"', 2523532547, NULL),
	(862, 105, 4, 1717200001509041, 'child.started', NULL, '2', 'count_items', 'e321348c582e80dd', NULL, '{"runId":"1hz8hh6f4ten3adp6fdh"}', 694568885, NULL),
	(863, 106, 1, 1717200001509041, 'run.started', 'pending', NULL, 'count_items', NULL, NULL, '{"id":"00000000-0000-0000-0000-000000000007","items":[{"sku":"a","price":"1.50"},{"sku":"b","price":"2.00"}],"at":"2024-03-31T12:00:00.000250Z","color":"red"}', 1408101644, NULL),
	(864, 105, 5, 1717200001509041, 'run.parked', NULL, NULL, NULL, NULL, NULL, '{"wakeAt":null}', 237147294, NULL),
	(865, 106, 2, 1717200001509041, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 1302220595, NULL),
	(866, 106, 3, 1717200001510572, 'step.completed', NULL, '1', 'work', '3a9adfb28b78a706', 1717200001510006, '"2 items before"', 3763699829, NULL),
	(867, 106, 4, 1717200001510572, 'run.completed', 'completed', NULL, NULL, NULL, NULL, '"2 items before"', 594520217, NULL),
	(868, 105, 6, 1717200001510572, 'child.ended', NULL, NULL, '2', NULL, NULL, '{"runId":"1hz8hh6f4ten3adp6fdh"}', 1836546425, NULL),
	(869, 105, 7, 1717200001510572, 'run.claimed', NULL, NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":2,"worker":1}', 3460558170, NULL),
	(870, 105, 8, 1717200001512172, 'child.completed', NULL, '2', 'count_items', 'e321348c582e80dd', NULL, '{"runId":"1hz8hh6f4ten3adp6fdh","status":"completed","error":null,"result":"2 items before"}', 413619707, NULL),
	(871, 105, 9, 1717200001512172, 'step.failed', NULL, '3', 'pay', '0457bba0679825d2', 1717200001511762, '{"type":"ConnectionError","message":"the bank is down","attempts":1}', 820861134, NULL),
	(872, 105, 10, 1717200001512750, 'run.failed', 'failed', NULL, NULL, NULL, NULL, '{"type":"StepFailedError","message":"step ''pay'' failed: ConnectionError: the bank is down (run 1hz8hh6f203tm1892j6s)","code":"step-failed","details":{"position":"3"}}', 4254303028, NULL),
	(873, 107, 1, 1717200001513346, 'run.started', 'pending', NULL, 'payment', NULL, NULL, '"twice"', 2502461562, NULL),
	(874, 107, 2, 1717200001513346, 'step.completed', NULL, '1', 'partial', '62cd2638ba839a77', 1717200001508219, '"take before"', 3081219516, NULL),
	(875, 107, 3, 1717200001513346, 'child.started', NULL, '2', 'count_items', 'e321348c582e80dd', NULL, '{"runId":"1hz8hh6f4ten3adp6fdh"}', 3076866584, NULL),
	(876, 107, 4, 1717200001513346, 'child.completed', NULL, '2', 'count_items', 'e321348c582e80dd', NULL, '{"runId":"1hz8hh6f4ten3adp6fdh","status":"completed","error":null,"result":"2 items before"}', 3375254309, NULL),
	(877, 107, 5, 1717200001513346, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 3015413367, NULL),
	(878, 107, 6, 1717200001514698, 'step.completed', NULL, '3', 'pay', '0457bba0679825d2', 1717200001514524, '"pay twice before"', 1993648478, NULL),
	(879, 107, 7, 1717200001514698, 'run.completed', 'completed', NULL, NULL, NULL, NULL, '["take before","2 items before","pay twice before"]', 2761493131, NULL),
	(880, 108, 1, 1717200001515242, 'run.started', 'pending', NULL, 'payment', NULL, NULL, '"twice"', 3465737023, NULL),
	(881, 108, 2, 1717200001515242, 'step.completed', NULL, '1', 'partial', '62cd2638ba839a77', 1717200001508219, '"take before"', 992588030, NULL),
	(882, 108, 3, 1717200001515242, 'child.started', NULL, '2', 'count_items', 'e321348c582e80dd', NULL, '{"runId":"1hz8hh6f4ten3adp6fdh"}', 3097491356, NULL),
	(883, 108, 4, 1717200001515242, 'child.completed', NULL, '2', 'count_items', 'e321348c582e80dd', NULL, '{"runId":"1hz8hh6f4ten3adp6fdh","status":"completed","error":null,"result":"2 items before"}', 1904835238, NULL),
	(884, 108, 5, 1717200001515242, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 628339091, NULL),
	(885, 108, 6, 1717200001516433, 'step.completed', NULL, '3', 'pay', '0457bba0679825d2', 1717200001516255, '"pay twice before"', 2951163546, NULL),
	(886, 108, 7, 1717200001516433, 'run.completed', 'completed', NULL, NULL, NULL, NULL, '["take before","2 items before","pay twice before"]', 1772353979, NULL),
	(900, 111, 1, 1717200001522986, 'run.started', 'pending', NULL, 'confirmed', NULL, NULL, '"deleted"', 2035924759, NULL),
	(901, 111, 2, 1717200001522986, 'child.started', NULL, '1', 'count_items', 'e321348c582e80dd', NULL, '{"runId":"1hz8hh6feswy1kcn98er"}', 3794181897, NULL),
	(902, 111, 3, 1717200001522986, 'child.completed', NULL, '1', 'count_items', 'e321348c582e80dd', NULL, '{"runId":"1hz8hh6feswy1kcn98er","status":"completed","error":null,"result":"2 items before"}', 2067493719, NULL),
	(903, 111, 4, 1717200001522986, 'run.claimed', 'in-progress', NULL, NULL, NULL, NULL, '{"attempt":1,"epoch":1,"worker":1}', 2068676108, NULL),
	(904, 111, 5, 1717200001524253, 'step.completed', NULL, '2', 'pay', '67a0d0c074405dee', 1717200001523932, '"pay deleted before"', 441935535, NULL),
	(905, 111, 6, 1717200001524253, 'request.opened', NULL, '3', 'approval', '6db7e786fbf4d8b7', NULL, '{"requestId":"1hz8hh6fj2bz1v78w6xc-6","kind":"approval","prompt":"Confirm?","digest":"450048f0582b5274fa39c714b87dbb2365bac40b620793c31ea7bca934baad7f","expiresAt":null,"gate":false}', 2553611941, NULL),
	(906, 111, 7, 1717200001524253, 'run.parked', 'awaiting', NULL, NULL, NULL, NULL, '{"wakeAt":null}', 3185798694, NULL),
	(907, 0, 907, 1717200001545091, 'runs.deleted', NULL, NULL, NULL, NULL, NULL, '{"runs":2,"highestRun":111}', 4071743439, NULL),
	(908, 35, 4, 1798782591593885, 'run.recovered', NULL, NULL, NULL, NULL, NULL, '{"deaths":1,"lastSeen":"2024-06-01T00:00:00.859Z"}', 805648667, NULL);
INSERT INTO recorded_release.labels VALUES
	('customer', 'Ann', 36),
	('kind', 'old', 97),
	('kind', 'child', 98);
INSERT INTO recorded_release.logs OVERRIDING SYSTEM VALUE VALUES
	(1, 36, 1717200000887859, 'warning', 'step pay failed (try 1): ConnectionError: the bank is down', 1, 'pay', '{"traceback":"Traceback (most recent call last):\n  File \"/tmp/release-ojg83p73/programs/retries.py\", line 28, in pay\n    raise ConnectionError(\"the bank is down\")\nConnectionError: the bank is down\n"}', NULL),
	(2, 36, 1717200000888579, 'error', 'attempt 1 failed: StepFailedError: step ''pay'' failed: ConnectionError: the bank is down (run 1hz8hh5vh3rxa6c2pe8h)', 1, NULL, NULL, NULL),
	(3, 38, 1717200000894024, 'warning', 'step pay failed (try 1): ConnectionError: the bank is down', 1, 'pay', '{"traceback":"Traceback (most recent call last):\n  File \"/tmp/release-ojg83p73/programs/retries.py\", line 28, in pay\n    raise ConnectionError(\"the bank is down\")\nConnectionError: the bank is down\n"}', NULL),
	(4, 38, 1717200000894735, 'error', 'attempt 1 failed: StepFailedError: step ''pay'' failed: ConnectionError: the bank is down (run 8h7zprfr6qq9cdh7s8zj)', 1, NULL, NULL, NULL),
	(5, 40, 1717200000897241, 'warning', 'step pay failed (try 1): ConnectionError: the bank is down', 1, 'pay', '{"traceback":"Traceback (most recent call last):\n  File \"/tmp/release-ojg83p73/programs/retries.py\", line 28, in pay\n    raise ConnectionError(\"the bank is down\")\nConnectionError: the bank is down\n"}', NULL),
	(6, 40, 1717200000897901, 'error', 'attempt 1 failed: StepFailedError: step ''pay'' failed: ConnectionError: the bank is down (run 1hz8hh5vzy2fq4b090zg)', 1, NULL, NULL, NULL),
	(7, 42, 1717200000905652, 'warning', 'step pay failed (try 1): ConnectionError: the bank is down', 1, 'pay', '{"traceback":"Traceback (most recent call last):\n  File \"/tmp/release-ojg83p73/programs/retries.py\", line 28, in pay\n    raise ConnectionError(\"the bank is down\")\nConnectionError: the bank is down\n"}', NULL),
	(8, 42, 1717200000906359, 'error', 'attempt 1 failed: StepFailedError: step ''pay'' failed: ConnectionError: the bank is down (run 1hz8hh5w5r6c4ekp277k)', 1, NULL, NULL, NULL),
	(9, 51, 1717200000926782, 'warning', 'step pay failed (try 1): ConnectionError: the bank is down', 1, 'pay', '{"traceback":"Traceback (most recent call last):\n  File \"/tmp/release-ojg83p73/programs/retries.py\", line 28, in pay\n    raise ConnectionError(\"the bank is down\")\nConnectionError: the bank is down\n"}', NULL),
	(10, 51, 1717200000927393, 'error', 'attempt 1 failed: StepFailedError: step ''pay'' failed: ConnectionError: the bank is down (run 1hz8hh5wvrjth8s35pbt)', 1, NULL, NULL, NULL),
	(11, 50, 1717200000928962, 'error', 'attempt 1 failed: ChildFailedError: child run 1hz8hh5wvrjth8s35pbt of workflow ''payment'' ended failed: StepFailedError: step ''pay'' failed: ConnectionError: the bank is down (run 1hz8hh5wvrjth8s35pbt)', 1, NULL, NULL, NULL),
	(12, 49, 1717200000931398, 'error', 'attempt 1 failed: ChildFailedError: child run 1hz8hh5wsdg0j4cmm34v of workflow ''order'' ended failed: ChildFailedError: child run 1hz8hh5wvrjth8s35pbt of workflow ''payment'' ended failed: StepFailedError: step ''pay'' failed: ConnectionError: the bank is down (run 1hz8hh5wvrjth8s35pbt)', 1, NULL, NULL, NULL),
	(13, 58, 1717200000944848, 'warning', 'step pay failed (try 1): ConnectionError: the bank is down', 1, 'pay', '{"traceback":"Traceback (most recent call last):\n  File \"/tmp/release-ojg83p73/programs/retries.py\", line 28, in pay\n    raise ConnectionError(\"the bank is down\")\nConnectionError: the bank is down\n"}', NULL),
	(14, 58, 1717200000945460, 'error', 'attempt 1 failed: StepFailedError: step ''pay'' failed: ConnectionError: the bank is down (run 1hz8hh5xdgrrzwyj34x8)', 1, NULL, NULL, NULL),
	(15, 57, 1717200000946889, 'error', 'attempt 1 failed: ChildFailedError: child run 1hz8hh5xdgrrzwyj34x8 of workflow ''payment'' ended failed: StepFailedError: step ''pay'' failed: ConnectionError: the bank is down (run 1hz8hh5xdgrrzwyj34x8)', 1, NULL, NULL, NULL),
	(16, 62, 1717200000958895, 'warning', 'step pay failed (try 1): ConnectionError: the bank is down', 1, 'pay', '{"traceback":"Traceback (most recent call last):\n  File \"/tmp/release-ojg83p73/programs/retries.py\", line 28, in pay\n    raise ConnectionError(\"the bank is down\")\nConnectionError: the bank is down\n"}', NULL),
	(17, 62, 1717200000959463, 'error', 'attempt 1 failed: StepFailedError: step ''pay'' failed: ConnectionError: the bank is down (run 1hz8hh5xvra4mya2a20t)', 1, NULL, NULL, NULL),
	(18, 65, 1717200000984525, 'warning', 'step down failed (try 1): ConnectionError: down before', 1, 'down', '{"traceback":"Traceback (most recent call last):\n  File \"/tmp/release-ojg83p73/src/osprotocol/workflow.py\", line 153, in call_async\n    return await function(*args, **kwargs)\n           ^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^\n  File \"/tmp/release-ojg83p73/programs/retries.py\", line 108, in down\n    raise ConnectionError(f\"down {PHASE}\")\nConnectionError: down before\n"}', NULL),
	(19, 66, 1717200000987161, 'warning', 'step down failed (try 1): ConnectionError: down before', 1, 'down', '{"traceback":"Traceback (most recent call last):\n  File \"/tmp/release-ojg83p73/programs/retries.py\", line 108, in down\n    raise ConnectionError(f\"down {PHASE}\")\nConnectionError: down before\n"}', NULL),
	(20, 66, 1717200000987722, 'error', 'attempt 1 failed: StepFailedError: step ''down'' failed: ConnectionError: down before (run 1hz8hh5yt76cq3rcyt84)', 1, NULL, NULL, NULL),
	(21, 67, 1717200000989925, 'warning', 'step down failed (try 1): ConnectionError: down before', 1, 'down', '{"traceback":"Traceback (most recent call last):\n  File \"/tmp/release-ojg83p73/src/osprotocol/workflow.py\", line 153, in call_async\n    return await function(*args, **kwargs)\n           ^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^^\n  File \"/tmp/release-ojg83p73/programs/retries.py\", line 108, in down\n    raise ConnectionError(f\"down {PHASE}\")\nConnectionError: down before\n"}', NULL),
	(22, 68, 1717200000992500, 'warning', 'step down failed (try 1): ConnectionError: down before', 1, 'down', '{"traceback":"Traceback (most recent call last):\n  File \"/tmp/release-ojg83p73/programs/retries.py\", line 108, in down\n    raise ConnectionError(f\"down {PHASE}\")\nConnectionError: down before\n"}', NULL),
	(23, 68, 1717200000993110, 'error', 'attempt 1 failed: StepFailedError: step ''down'' failed: ConnectionError: down before (run 1hz8hh5yz5e3bdf2fgrt)', 1, NULL, NULL, NULL),
	(24, 72, 1717200001042568, 'warning', 'step fail failed (try 1): OutOfStock: tea', 1, 'fail', '{"traceback":"Traceback (most recent call last):\n  File \"/tmp/release-ojg83p73/programs/outcomes.py\", line 31, in fail\n    raise {\nprograms.outcomes.OutOfStock: tea\n"}', NULL),
	(25, 74, 1717200001064715, 'warning', 'step fail failed (try 1): Declined: visa: stolen', 1, 'fail', '{"traceback":"Traceback (most recent call last):\n  File \"/tmp/release-ojg83p73/programs/outcomes.py\", line 31, in fail\n    raise {\nprograms.outcomes.Declined: visa: stolen\n"}', NULL),
	(26, 76, 1717200001087574, 'warning', 'step fail failed (try 1): Expired: visa', 1, 'fail', '{"traceback":"Traceback (most recent call last):\n  File \"/tmp/release-ojg83p73/programs/outcomes.py\", line 31, in fail\n    raise {\nprograms.outcomes.Expired: visa\n"}', NULL),
	(27, 78, 1717200001111080, 'warning', 'step fail failed (try 1): FileNotFoundError: [Errno 2] No such file', 1, 'fail', '{"traceback":"Traceback (most recent call last):\n  File \"/tmp/release-ojg83p73/programs/outcomes.py\", line 31, in fail\n    raise {\nFileNotFoundError: [Errno 2] No such file\n"}', NULL),
	(28, 80, 1717200001134186, 'warning', 'step fail failed (try 1): ValueError: the server said:
no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no ', 1, 'fail', '{"traceback":"Traceback (most recent call last):\n  File \"/tmp/release-ojg83p73/programs/outcomes.py\", line 31, in fail\n    raise {\nValueError: the server said:\nno no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no \n"}', NULL),
	(29, 83, 1717200001158358, 'error', 'attempt 1 failed: ValueError: no', 1, NULL, NULL, NULL),
	(30, 86, 1717200001180606, 'error', 'attempt 1 failed: ValueError: the server said:
no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no ', 1, NULL, NULL, NULL),
	(31, 92, 1717200001272153, 'warning', 'step fail failed (try 1): OutOfStock: tea', 1, 'fail', '{"traceback":"Traceback (most recent call last):\n  File \"/tmp/release-ojg83p73/programs/outcomes.py\", line 31, in fail\n    raise {\nprograms.outcomes.OutOfStock: tea\n"}', NULL),
	(32, 95, 1717200001296888, 'error', 'attempt 1 failed: ValueError: no', 1, NULL, NULL, NULL),
	(33, 97, 1717200001318832, 'info', 'started', 1, NULL, NULL, NULL),
	(34, 105, 1717200001512018, 'warning', 'step pay failed (try 1): ConnectionError: the bank is down', 1, 'pay', '{"traceback":"Traceback (most recent call last):\n  File \"/tmp/release-ojg83p73/programs/retries.py\", line 28, in pay\n    raise ConnectionError(\"the bank is down\")\nConnectionError: the bank is down\n"}', NULL),
	(35, 105, 1717200001512672, 'error', 'attempt 1 failed: StepFailedError: step ''pay'' failed: ConnectionError: the bank is down (run 1hz8hh6f203tm1892j6s)', 1, NULL, NULL, NULL);
INSERT INTO recorded_release.migrations VALUES
	(1, 1, '2027-01-01 05:52:50.358854+00'),
	(2, 2, '2027-01-01 05:52:50.358854+00'),
	(3, 2, '2027-01-01 05:52:50.358854+00'),
	(4, 2, '2027-01-01 05:52:50.358854+00'),
	(5, 2, '2027-01-01 05:52:50.358854+00'),
	(6, 2, '2027-01-01 05:52:50.358854+00'),
	(7, 2, '2027-01-01 05:52:50.358854+00'),
	(8, 2, '2027-01-01 05:52:50.358854+00'),
	(9, 2, '2027-01-01 05:52:50.358854+00'),
	(10, 2, '2027-01-01 05:52:50.358854+00'),
	(11, 2, '2027-01-01 05:52:50.358854+00'),
	(12, 2, '2027-01-01 05:52:50.358854+00'),
	(13, 2, '2027-01-01 05:52:50.358854+00'),
	(14, 2, '2027-01-01 05:52:50.358854+00');
INSERT INTO recorded_release.requests VALUES
	(1, '1hz8hh53sezsfnvf6vxv-19', 1, 'approval', '17', 'open', 'Continue?', NULL, '3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847', 1, NULL, '[]', 1, 1, 0, 'return', 1717200000132655, NULL, NULL, '[]', NULL, NULL, NULL, '[]', '{}', 'person'),
	(2, '1hz8hh54g73atwzykxc8-12', 2, 'approval', '10', 'open', 'Continue?', NULL, '3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847', 1, NULL, '[]', 1, 1, 0, 'return', 1717200000150372, NULL, NULL, '[]', NULL, NULL, NULL, '[]', '{}', 'person'),
	(3, '1hz8hh556nv9ct0pxsed-13', 3, 'approval', '11', 'open', 'Continue?', NULL, '3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847', 1, NULL, '[]', 1, 1, 0, 'return', 1717200000173624, NULL, NULL, '[]', NULL, NULL, NULL, '[]', '{}', 'person'),
	(4, '1hz8hh55x8fdc4zzvwzx-14', 4, 'approval', '12', 'open', 'Continue?', NULL, '3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847', 1, NULL, '[]', 1, 1, 0, 'return', 1717200000196969, NULL, NULL, '[]', NULL, NULL, NULL, '[]', '{}', 'person'),
	(5, '1hz8hh56m872y770vkhj-12', 5, 'approval', '10', 'open', 'Continue?', NULL, '3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847', 1, NULL, '[]', 1, 1, 0, 'return', 1717200000218150, NULL, NULL, '[]', NULL, NULL, NULL, '[]', '{}', 'person'),
	(6, '1hz8hh57a1k45faew4kq-10', 6, 'approval', '8', 'open', 'Continue?', NULL, '3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847', 1, NULL, '[]', 1, 1, 0, 'return', 1717200000239869, NULL, NULL, '[]', NULL, NULL, NULL, '[]', '{}', 'person'),
	(7, '1hz8hh5803qq5h1rtspp-12', 7, 'approval', '10', 'open', 'Continue?', NULL, '3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847', 1, NULL, '[]', 1, 1, 0, 'return', 1717200000265267, NULL, NULL, '[]', NULL, NULL, NULL, '[]', '{}', 'person'),
	(8, '1hz8hh58pb74v1tzvrj3-14', 8, 'approval', '12', 'open', 'Continue?', NULL, '3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847', 1, NULL, '[]', 1, 1, 0, 'return', 1717200000289079, NULL, NULL, '[]', NULL, NULL, NULL, '[]', '{}', 'person'),
	(9, '1hz8hh59c5q0qv38af0n-10', 9, 'approval', '8', 'open', 'Continue?', NULL, '3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847', 1, NULL, '[]', 1, 1, 0, 'return', 1717200000304908, NULL, NULL, '[]', NULL, NULL, NULL, '[]', '{}', 'person'),
	(10, '1hz8hh5a2wt1xg29btc2-12', 10, 'approval', '10', 'open', 'Continue?', NULL, '3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847', 1, NULL, '[]', 1, 1, 0, 'return', 1717200000329914, NULL, NULL, '[]', NULL, NULL, NULL, '[]', '{}', 'person'),
	(11, '1hz8hh5as3kbyn0299qf-11', 11, 'approval', '9', 'open', 'Continue?', NULL, '3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847', 1, NULL, '[]', 1, 1, 0, 'return', 1717200000352758, NULL, NULL, '[]', NULL, NULL, NULL, '[]', '{}', 'person'),
	(12, '1hz8hh5bghrx8a3sv6wk-14', 12, 'approval', '12', 'open', 'Continue?', NULL, '3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847', 1, NULL, '[]', 1, 1, 0, 'return', 1717200000377447, NULL, NULL, '[]', NULL, NULL, NULL, '[]', '{}', 'person'),
	(13, '1hz8hh5c692mra2m5k66-14', 13, 'approval', '12', 'open', 'Continue?', NULL, '3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847', 1, NULL, '[]', 1, 1, 0, 'return', 1717200000400138, NULL, NULL, '[]', NULL, NULL, NULL, '[]', '{}', 'person'),
	(14, '1hz8hh5cx8c55mdpjpzf-10', 14, 'approval', '8', 'open', 'Continue?', NULL, '3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847', 1, NULL, '[]', 1, 1, 0, 'return', 1717200000480621, NULL, NULL, '[]', NULL, NULL, NULL, '[]', '{}', 'person'),
	(15, '1hz8hh5fny98ahxwpz5z-10', 15, 'approval', '7', 'open', 'Continue?', NULL, '3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847', 1, NULL, '[]', 1, 1, 0, 'return', 1717200000509297, NULL, NULL, '[]', NULL, NULL, NULL, '[]', '{}', 'person'),
	(16, '1hz8hh5gcpvw1pwdsk48-9', 16, 'approval', '6', 'open', 'Continue?', NULL, '3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847', 1, NULL, '[]', 1, 1, 0, 'return', 1717200000531112, NULL, NULL, '[]', NULL, NULL, NULL, '[]', '{}', 'person'),
	(17, '1hz8hh5h3wy1t1xszbc4-6', 17, 'approval', '3', 'open', 'Continue?', NULL, '3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847', 1, NULL, '[]', 1, 1, 0, 'return', 1717200000550573, NULL, NULL, '[]', NULL, NULL, NULL, '[]', '{}', 'person'),
	(18, '1hz8hh5hvnvkhx38a8k6-10', 18, 'approval', '7', 'open', 'Continue?', NULL, '3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847', 1, NULL, '[]', 1, 1, 0, 'return', 1717200000578528, NULL, NULL, '[]', NULL, NULL, NULL, '[]', '{}', 'person'),
	(19, '1hz8hh5jjvk05gpkxpb4-6', 19, 'approval', '2', 'open', 'Continue?', NULL, '3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847', 1, NULL, '[]', 1, 1, 0, 'return', 1717200000598104, NULL, NULL, '[]', NULL, NULL, NULL, '[]', '{}', 'person'),
	(20, '1hz8hh5kbzy020267nte-7', 20, 'approval', '2', 'open', 'Continue?', NULL, '3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847', 1, NULL, '[]', 1, 1, 0, 'return', 1717200000623027, NULL, NULL, '[]', NULL, NULL, NULL, '[]', '{}', 'person'),
	(21, '1hz8hh5m1gajy4wxzz0n-5', 21, 'approval', '2', 'open', 'Continue?', NULL, '3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847', 1, NULL, '[]', 1, 1, 0, 'return', 1717200000644249, NULL, NULL, '[]', NULL, NULL, NULL, '[]', '{}', 'person'),
	(22, '1hz8hh5msx1jyj03p536-6', 22, 'approval', '2', 'open', 'Continue?', NULL, '3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847', 1, NULL, '[]', 1, 1, 0, 'return', 1717200000668481, NULL, NULL, '[]', NULL, NULL, NULL, '[]', '{}', 'person'),
	(23, '1hz8hh5nhm0wep05ka86-7', 23, 'approval', '7', 'open', 'Continue?', '{"order":{"id":"00000000-0000-0000-0000-000000000007","items":[{"sku":"a","price":"1.50"},{"sku":"b","price":"2.00"}],"at":"2024-03-31T12:00:00.000250Z","color":"red"},"price":"1.10","sizes":[1,2]}', 'f74983988c19d7a097ad21db833bbda614d9137aaf08cfab71156d6654547324', 1, NULL, '[]', 1, 1, 0, 'return', 1717200000696104, NULL, NULL, '[]', NULL, NULL, NULL, '[]', '{}', 'person'),
	(24, '1hz8hh5p85d92jswtg58-3', 24, 'approval', '1', 'open', 'Pay?', NULL, '4433739cc378357a8bdaaf202a6923b4e9ed894e2d1e3a047e343fd68f003658', 1, NULL, '["ann","bob","cy"]', 2, 1, 0, 'return', 1717200000714685, NULL, NULL, '[{"by":"ann","approved":true,"reason":null,"at":"2024-06-01T00:00:00.716Z"}]', NULL, NULL, NULL, '[]', '{}', 'person'),
	(25, '1hz8hh5peba6r1zg4cx9-3', 25, 'input', '1', 'answered', 'Name?', NULL, '0f07a2210e75d73d5826ec5793560a86dda5c1828958a18f979eb8d5a2a1c245', 1, '{"type":"string"}', '[]', 1, 1, 0, 'return', 1717200000720046, NULL, 1717200000721893, '[{"by":"ann","approved":null,"reason":null,"at":"2024-06-01T00:00:00.721Z"}]', '"Ann"', NULL, NULL, '[]', '{}', 'person'),
	(26, '1hz8hh5peba6r1zg4cx9-8', 25, 'input', '2', 'answered', 'Data?', NULL, 'f4fc554954f6265aac0dee23558420733cf5c1daef7ecf0e1aec10ec68559894', 1, '{"format":"binary","type":"string"}', '[]', 1, 1, 0, 'return', 1717200000724751, NULL, 1717200000746137, '[{"by":"ann","approved":null,"reason":null,"at":"2024-06-01T00:00:00.746Z"}]', '"text"', NULL, NULL, '[]', '{}', 'person'),
	(27, '1hz8hh5peba6r1zg4cx9-13', 25, 'input', '3', 'open', 'Order?', NULL, '46ff7fc5edc9f4b23ac32c1b008f0ea6155b4bb29e6238dabbbd84c747ed7195', 1, '{"$defs":{"Color":{"enum":["red"],"title":"Color","type":"string"},"Item":{"properties":{"sku":{"title":"Sku","type":"string"},"price":{"anyOf":[{"type":"number"},{"type":"string"}],"default":"1.50","title":"Price"}},"required":["sku"],"title":"Item","type":"object"}},"properties":{"id":{"default":"00000000-0000-0000-0000-000000000007","format":"uuid","title":"Id","type":"string"},"items":{"default":[],"items":{"$ref":"#/$defs/Item"},"title":"Items","type":"array"},"at":{"anyOf":[{"format":"date-time","type":"string"},{"type":"null"}],"default":null,"title":"At"},"color":{"$ref":"#/$defs/Color","default":"red"}},"title":"Order","type":"object"}', '[]', 1, 1, 0, 'return', 1717200000751931, NULL, NULL, '[]', NULL, NULL, NULL, '[]', '{}', 'person'),
	(28, '1hz8hh5r2gwr12vvw32e-5', 26, 'approval', '2.2.1', 'open', 'Soon?', NULL, 'dbb219645e10b2b64ae0cb2a0720177eaf78ef1789711723d0c4ee19609782d4', 1, NULL, '[]', 1, 1, 0, 'return', 1717200000778053, 1717286400778053, NULL, '[]', NULL, NULL, NULL, '[]', '{}', 'person'),
	(29, '1hz8hh5rjbtqh4mx7ayj-4', 30, 'approval', '2', 'open', 'Continue?', NULL, '3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847', 1, NULL, '[]', 1, 1, 0, 'return', 1717200000787642, NULL, NULL, '[]', NULL, NULL, NULL, '[]', '{"starters":["sam"]}', 'person'),
	(30, '1hz8hh5s3mw7xt38wbkc-4', 31, 'approval', '2', 'open', 'Continue?', NULL, '3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847', 1, NULL, '[]', 1, 1, 0, 'return', 1717200000805690, NULL, NULL, '[]', NULL, NULL, NULL, '[]', '{"starters":["sam"]}', 'person'),
	(31, '1hz8hh5stbzbewzse2j1-4', 32, 'approval', '2', 'open', 'Continue?', NULL, '3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847', 1, NULL, '[]', 1, 1, 0, 'return', 1717200000828848, NULL, NULL, '[]', NULL, NULL, NULL, '[]', '{"starters":["Tom \"T\" Ünal","sam"]}', 'person'),
	(32, '1hz8hh5th23tw3kwy5p1-4', 33, 'approval', '2', 'approved', 'Continue?', NULL, '3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847', 1, NULL, '[]', 1, 1, 0, 'return', 1717200000852092, NULL, 1717200000854527, '[{"by":"ann","approved":true,"reason":null,"at":"2024-06-01T00:00:00.854Z"}]', NULL, NULL, NULL, '[]', '{}', 'person'),
	(33, '1hz8hh5tq71pkefxxxn4-3', 34, 'approval', '1', 'open', 'Continue?', NULL, '3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847', 1, NULL, '[]', 1, 1, 0, 'return', 1717200000856784, NULL, NULL, '[]', NULL, NULL, NULL, '[]', '{}', 'person'),
	(34, '1hz8hh5y0rk231eghx90-6', 64, 'approval', '3', 'open', 'Confirm?', NULL, '450048f0582b5274fa39c714b87dbb2365bac40b620793c31ea7bca934baad7f', 1, NULL, '[]', 1, 1, 0, 'return', 1717200000961766, NULL, NULL, '[]', NULL, NULL, NULL, '[]', '{"starters":["root"]}', 'person'),
	(35, '1hz8hh5z282v8ynt0ym3-3', 69, 'approval', '1', 'approved', 'Approve me', NULL, 'cd1453cdbd9f396ee372b290df00d106c4ecd5fc7d535f4ff0e1f928c2ce0f92', 1, NULL, '[]', 1, 1, 0, 'return', 1717200000995055, NULL, 1717200001017023, '[{"by":"ann","approved":true,"reason":"fine","at":"2024-06-01T00:00:01.017Z"}]', NULL, NULL, NULL, '[]', '{}', 'person'),
	(36, '1hz8hh5z282v8ynt0ym3-21', 69, 'approval', '7', 'open', 'Seen approved=True reason=''fine'' approved_by=''ann'' timestamp=datetime.datetime(2024, 6, 1, 0, 0, 1, 17000, tzinfo=TzInfo(0)) outcome=''approved'' responses=(Response(by=''ann'', approved=True, reason=''fine'', a?', '{"approved":true,"reason":"fine","approvedBy":"ann","timestamp":"2024-06-01T00:00:01.017Z","outcome":"approved","responses":[{"by":"ann","approved":true,"reason":"fine","at":"2024-06-01T00:00:01.017Z"}],"runId":"1hz8hh5z282v8ynt0ym3"}', 'eb7a89503797e8e7dbb58e7858390d97ec0ade94df41877af1119302aee5c259', 1, NULL, '[]', 1, 1, 0, 'return', 1717200001029654, NULL, NULL, '[]', NULL, NULL, NULL, '[]', '{}', 'person'),
	(37, '1hz8hh60hnd5b1vbzk15-10', 72, 'approval', '4', 'open', 'Seen [''OutOfStock'', ''tea'', ''tea'', None]?', '["OutOfStock","tea","tea",null]', '44405aa5b4beb58c6cb8aba68cb27dfe314a224db39d1e391dcca38f9d9a182d', 1, NULL, '[]', 1, 1, 0, 'return', 1717200001046018, NULL, NULL, '[]', NULL, NULL, NULL, '[]', '{}', 'person'),
	(38, '1hz8hh617w733dkjx237-10', 74, 'approval', '4', 'open', 'Seen [''StepFailedError'', "step ''fail'' failed: Declined: visa: stolen (run 1hz8hh617w733dkjx237)", None, None]?', '["StepFailedError","step ''fail'' failed: Declined: visa: stolen (run 1hz8hh617w733dkjx237)",null,null]', '53e21b344b20799f22226dc04aca69c60d503686a139d2e5a1df884ee88423e4', 1, NULL, '[]', 1, 1, 0, 'return', 1717200001067807, NULL, NULL, '[]', NULL, NULL, NULL, '[]', '{}', 'person'),
	(39, '1hz8hh61ymsvrrwta5cc-10', 76, 'approval', '4', 'open', 'Seen [''StepFailedError'', "step ''fail'' failed: Expired: visa (run 1hz8hh61ymsvrrwta5cc)", None, None]?', '["StepFailedError","step ''fail'' failed: Expired: visa (run 1hz8hh61ymsvrrwta5cc)",null,null]', '81f15c52c114cb5bbc6056de1e72e3bd93d43018abc18af792ed481dafc052ab', 1, NULL, '[]', 1, 1, 0, 'return', 1717200001090742, NULL, NULL, '[]', NULL, NULL, NULL, '[]', '{}', 'person'),
	(40, '1hz8hh62ndax6fbjh8tq-10', 78, 'approval', '4', 'open', 'Seen [''FileNotFoundError'', ''[Errno 2] No such file'', None, 2]?', '["FileNotFoundError","[Errno 2] No such file",null,2]', '38221edcac10c0657826a02ab49cfef620d61bde7503291fe9e6d779a075998d', 1, NULL, '[]', 1, 1, 0, 'return', 1717200001114709, NULL, NULL, '[]', NULL, NULL, NULL, '[]', '{}', 'person'),
	(41, '1hz8hh63cjezxs8b10ke-10', 80, 'approval', '4', 'open', 'Seen [''StepFailedError'', "step ''fail'' failed: ValueError: the server said: no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no n?', '["StepFailedError","step ''fail'' failed: ValueError: the server said: no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no  (run 1hz8hh63cjezxs8b10ke)",null,null]', 'd91141ea556316d1739367e240ed211056902390f5944f902373a5d56e6be2ca', 1, NULL, '[]', 1, 1, 0, 'return', 1717200001137741, NULL, NULL, '[]', NULL, NULL, NULL, '[]', '{}', 'person'),
	(42, '1hz8hh643tcc6q4xgmf3-14', 82, 'approval', '4', 'open', 'Seen [''ChildFailedError'', "child run 1hz8hh644c4gczrwvcxv of workflow ''failing'' ended failed: ValueError: no", None, None]?', '["ChildFailedError","child run 1hz8hh644c4gczrwvcxv of workflow ''failing'' ended failed: ValueError: no",null,null]', '89bfcef405da5b20772cf35ed1a4c6e95ac191fa90fc10facd50d34fba4e6f82', 1, NULL, '[]', 1, 1, 0, 'return', 1717200001162706, NULL, NULL, '[]', NULL, NULL, NULL, '[]', '{}', 'person'),
	(43, '1hz8hh64tng2t7nqdskw-14', 85, 'approval', '4', 'open', 'Seen [''ChildFailedError'', "child run 1hz8hh64vz6345sjsvns of workflow ''failing'' ended failed: ValueError: the server said: no no no no no no no no no no no no no no no no no no no no no no no no no no no n?', '["ChildFailedError","child run 1hz8hh64vz6345sjsvns of workflow ''failing'' ended failed: ValueError: the server said: no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no ",null,null]', 'fb2dcfbc824e2d8f6a2838948d4989f5252d9f4ea8062340bac51852b48177ac', 1, NULL, '[]', 1, 1, 0, 'return', 1717200001185073, NULL, NULL, '[]', NULL, NULL, NULL, '[]', '{}', 'person'),
	(44, '1hz8hh65g9vxb1nqy2ag-3', 88, 'input', '1', 'expired', 'Amount?', NULL, 'bbfae6d21c5d80a6c8303eddaf04d1c2414dbb513c3d13231495f046f554ecd3', 1, '{"type":"string"}', '[]', 1, 1, 0, 'return', 1717200001202491, 1717200001203491, 1717200001204649, '[]', NULL, NULL, NULL, '[]', '{}', 'person'),
	(45, '1hz8hh65g9vxb1nqy2ag-14', 88, 'approval', '4', 'open', 'Seen [''InputExpiredError'', "run 1hz8hh65g9vxb1nqy2ag: nobody answered ''Amount?'' within 1 ms", None, None]?', '["InputExpiredError","run 1hz8hh65g9vxb1nqy2ag: nobody answered ''Amount?'' within 1 ms",null,null]', 'fe9d8af98e5751ab0c6e86e0eefa1adb1880f7b0415e91b663e7f5d9a1e59b1a', 1, NULL, '[]', 1, 1, 0, 'return', 1717200001209478, NULL, NULL, '[]', NULL, NULL, NULL, '[]', '{}', 'person'),
	(46, '1hz8hh669a71640g5bz0-3', 90, 'approval', '1', 'rejected', 'Reject me', NULL, 'afce2d46dbbfae76073210cd185fd639d9c9137e0a6bbff1e17c50eb1e68e99e', 1, NULL, '[]', 1, 1, 0, 'return', 1717200001226459, NULL, 1717200001247259, '[{"by":"ann","approved":false,"reason":"the server said:\nno no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no ","at":"2024-06-01T00:00:01.247Z"}]', NULL, NULL, NULL, '[]', '{}', 'person'),
	(47, '1hz8hh669a71640g5bz0-14', 90, 'approval', '4', 'open', 'Seen [''ApprovalRejectedError'', ''run 1hz8hh669a71640g5bz0: approval rejected: the server said: no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no ?', '["ApprovalRejectedError","run 1hz8hh669a71640g5bz0: approval rejected: the server said: no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no ",null,null]', 'ed57063cfbe08ca366ba020ba41662ef41d004e840e3c2dbea6bbad9d4437f56', 1, NULL, '[]', 1, 1, 0, 'return', 1717200001252718, NULL, NULL, '[]', NULL, NULL, NULL, '[]', '{}', 'person'),
	(48, '1hz8hh67pm3gn9v168qe-10', 92, 'approval', '4', 'open', 'Seen [''OutOfStock'', ''tea'', ''tea'', None]?', '["OutOfStock","tea","tea",null]', '44405aa5b4beb58c6cb8aba68cb27dfe314a224db39d1e391dcca38f9d9a182d', 1, NULL, '[]', 1, 1, 0, 'return', 1717200001276064, NULL, NULL, '[]', NULL, NULL, NULL, '[]', '{}', 'person'),
	(49, '1hz8hh68ej9s2pj4te5h-14', 94, 'approval', '4', 'open', 'Seen [''ChildFailedError'', "child run 1hz8hh68f7rd33t1ythf of workflow ''failing'' ended failed: ValueError: no", None, None]?', '["ChildFailedError","child run 1hz8hh68f7rd33t1ythf of workflow ''failing'' ended failed: ValueError: no",null,null]', 'dfd11d7e1d5a95bac7554d45659798af462787e67f82e814c7deff30df85530f', 1, NULL, '[]', 1, 1, 0, 'return', 1717200001301446, NULL, NULL, '[]', NULL, NULL, NULL, '[]', '{}', 'person'),
	(50, '1hz8hh695fctyggn11yk-18', 97, 'input', '4', 'answered', 'Amount?', NULL, '58edc3cf07b2756f174bca2b5cc44918f3176ca8507a5d17c63b2069002e6fad', 1, '{"type":"integer"}', '[]', 1, 1, 0, 'return', 1717200001327254, 1717200061327254, 1717200001340644, '[{"by":"ann","approved":null,"reason":null,"at":"2024-06-01T00:00:01.340Z"}]', '5', NULL, NULL, '[]', '{}', 'person'),
	(51, '1hz8hh695fctyggn11yk-23', 97, 'input', '5', 'answered', 'Note?', NULL, '9a43a8865a387bcb8ec847f6e34acd7db1bd166d7add830ad57495d826e38546', 1, '{"type":"string"}', '[]', 1, 1, 0, 'return', 1717200001343331, 1717200061343331, 1717200001364074, '[{"by":"ann","approved":null,"reason":null,"at":"2024-06-01T00:00:01.364Z"}]', '"thanks"', NULL, NULL, '[]', '{}', 'person'),
	(52, '1hz8hh695fctyggn11yk-28', 97, 'approval', '6', 'open', 'Pay?', '{"amount":5}', 'bbd7c665c8771555787bf43a02d84dc13370b1100dd71da7e33c350c7e8a960e', 1, NULL, '[]', 2, 1, 0, 'return', 1717200001366957, NULL, NULL, '[{"by":"ann","approved":true,"reason":null,"at":"2024-06-01T00:00:01.387Z"}]', NULL, NULL, NULL, '[]', '{}', 'person'),
	(53, '1hz8hh6bc7k1y128y5sw-3', 100, 'approval', '1', 'open', 'Pay?', NULL, '4433739cc378357a8bdaaf202a6923b4e9ed894e2d1e3a047e343fd68f003658', 1, NULL, '["@ann","@bob"]', 2, 1, 0, 'return', 1717200001390040, NULL, NULL, '[{"by":"@ann","approved":true,"reason":null,"at":"2024-06-01T00:00:01.411Z"}]', NULL, NULL, NULL, '[]', '{}', 'person'),
	(54, '1hz8hh6c4g0g3b2x5a7w-3', 101, 'approval', '1', 'open', 'Pay?', NULL, '4433739cc378357a8bdaaf202a6923b4e9ed894e2d1e3a047e343fd68f003658', 1, NULL, '["ann","bob","","@"]', 2, 1, 0, 'return', 1717200001413577, NULL, NULL, '[]', NULL, NULL, NULL, '[]', '{}', 'person'),
	(55, '1hz8hh6cvs8872yrban0-4', 102, 'approval', '2', 'open', 'Continue?', NULL, '3093140949e08516cfde2627845ca32c22d255fc47fce8ca7f87d48441e73847', 1, NULL, '[]', 1, 1, 0, 'return', 1717200001437096, NULL, NULL, '[]', NULL, NULL, NULL, '[]', '{"starters":["@sam"]}', 'person'),
	(56, '1hz8hh6dh89jzezgx27s-3', 103, 'approval', '1', 'open', 'First?', NULL, 'c07f927b9f1e7fabe8fae6fd91a3a0f1c759ef3c5759c9d605f7b18cbf0a0fb9', 1, NULL, '["@ann","@bob"]', 2, 2, 0, 'return', 1717200001459306, NULL, NULL, '[]', NULL, NULL, NULL, '[]', '{}', 'person'),
	(57, '1hz8hh6e90rx996yrj57-5', 104, 'approval', '2.2.1', 'open', 'Soon?', NULL, 'dbb219645e10b2b64ae0cb2a0720177eaf78ef1789711723d0c4ee19609782d4', 1, NULL, '[]', 1, 1, 0, 'return', 1717200001484035, 1717286401484035, NULL, '[]', NULL, NULL, NULL, '[]', '{}', 'person'),
	(58, '1hz8hh6e90rx996yrj57-7', 104, 'approval', NULL, 'open', 'Pass?', NULL, 'b1ebca6b0ab586b88c4b18cf925d3d4bc1d9cc99a77d40a74f0c9529abbcc22f', 1, NULL, '["@ann"]', 1, 1, 0, 'cancel', 1717200001485334, NULL, NULL, '[]', NULL, NULL, NULL, '[]', '{}', 'person'),
	(59, '1hz8hh6fj2bz1v78w6xc-6', 111, 'approval', '3', 'open', 'Confirm?', NULL, '450048f0582b5274fa39c714b87dbb2365bac40b620793c31ea7bca934baad7f', 1, NULL, '[]', 1, 1, 0, 'return', 1717200001524253, NULL, NULL, '[]', NULL, NULL, NULL, '[]', '{"starters":["root"]}', 'person');
INSERT INTO recorded_release.runs VALUES
	(1, '1hz8hh53sezsfnvf6vxv', 'values', NULL, 'awaiting', 1, 1, NULL, 20, 0, 0, NULL, NULL, NULL, NULL, 11102, NULL, 1717200000121553, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 1, '{}', '{}', NULL, '8421bf0f330f4c0966055eea8668f6f6396c433715cdfd465dcb55fd841cdfc4', NULL, '1hz8hh53sezsfnvf6vxv', 0, 0, NULL, NULL, 1717200000121553, 1717200000121553, 1717200000132655, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(2, '1hz8hh54g73atwzykxc8', 'values', NULL, 'awaiting', 1, 1, NULL, 13, 0, 0, NULL, NULL, NULL, NULL, 5475, NULL, 1717200000144897, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 1, '{}', '{}', NULL, '80b493086da8ca1c73bb82e0ab41c03fc1b26d65ce500a6fa5ebe94654df4f80', NULL, '1hz8hh54g73atwzykxc8', 0, 0, NULL, NULL, 1717200000144897, 1717200000144897, 1717200000150372, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(3, '1hz8hh556nv9ct0pxsed', 'values', NULL, 'awaiting', 1, 1, NULL, 14, 0, 0, NULL, NULL, NULL, NULL, 6911, NULL, 1717200000166713, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 1, '{}', '{}', NULL, '2b62d297e256264e0774f58fe7ef8e81cbffa9fbedb019f289f8ab895e108151', NULL, '1hz8hh556nv9ct0pxsed', 0, 0, NULL, NULL, 1717200000166713, 1717200000166713, 1717200000173624, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(4, '1hz8hh55x8fdc4zzvwzx', 'values', NULL, 'awaiting', 1, 1, NULL, 15, 0, 0, NULL, NULL, NULL, NULL, 7844, NULL, 1717200000189125, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 1, '{}', '{}', NULL, '4f1fca154c5c9c2f78bcc5156e3a41ce95ddae1c5ffab22801ecc3a0974a38c6', NULL, '1hz8hh55x8fdc4zzvwzx', 0, 0, NULL, NULL, 1717200000189125, 1717200000189125, 1717200000196969, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(5, '1hz8hh56m872y770vkhj', 'values', NULL, 'awaiting', 1, 1, NULL, 13, 0, 0, NULL, NULL, NULL, NULL, 5859, NULL, 1717200000212291, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 1, '{}', '{}', NULL, 'f5e02b859214fe48b5385e069afd73ad26e6ae4ecf44ffa297ebf7f2a47d7ff9', NULL, '1hz8hh56m872y770vkhj', 0, 0, NULL, NULL, 1717200000212291, 1717200000212291, 1717200000218150, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(6, '1hz8hh57a1k45faew4kq', 'values', NULL, 'awaiting', 1, 1, NULL, 11, 0, 0, NULL, NULL, NULL, NULL, 5243, NULL, 1717200000234626, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 1, '{}', '{}', NULL, 'ecb12ab0ef1abfe71546bb64d541f32327d298f6516548f83a9c8beadd4d0643', NULL, '1hz8hh57a1k45faew4kq', 0, 0, NULL, NULL, 1717200000234626, 1717200000234626, 1717200000239869, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(7, '1hz8hh5803qq5h1rtspp', 'values', NULL, 'awaiting', 1, 1, NULL, 13, 0, 0, NULL, NULL, NULL, NULL, 8445, NULL, 1717200000256822, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 1, '{}', '{}', NULL, 'ccdcc28ad0a2be5e4010e5069c3d240ff2b09d16b2af35b5c046458c0e26729f', NULL, '1hz8hh5803qq5h1rtspp', 0, 0, NULL, NULL, 1717200000256822, 1717200000256822, 1717200000265267, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(8, '1hz8hh58pb74v1tzvrj3', 'values', NULL, 'awaiting', 1, 1, NULL, 15, 0, 0, NULL, NULL, NULL, NULL, 10188, NULL, 1717200000278891, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 1, '{}', '{}', NULL, 'd5f7c948008d0423481234672d6e0075900daeff50ad803ac00d803029a4d4a7', NULL, '1hz8hh58pb74v1tzvrj3', 0, 0, NULL, NULL, 1717200000278891, 1717200000278891, 1717200000289079, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(9, '1hz8hh59c5q0qv38af0n', 'values', NULL, 'awaiting', 1, 1, NULL, 11, 0, 0, NULL, NULL, NULL, NULL, 4467, NULL, 1717200000300441, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 1, '{}', '{}', NULL, 'e3109c3b8fd5f4bd7a1c41feaf0209371dc2054fb9a51c8a102ccbdbda5718e9', NULL, '1hz8hh59c5q0qv38af0n', 0, 0, NULL, NULL, 1717200000300441, 1717200000300441, 1717200000304908, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(10, '1hz8hh5a2wt1xg29btc2', 'values', NULL, 'awaiting', 1, 1, NULL, 13, 0, 0, NULL, NULL, NULL, NULL, 7436, NULL, 1717200000322478, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 1, '{}', '{}', NULL, 'd9fc7503027548845e84bfeef94f0b4b998a3fd98ff1e733e0d0c249f7e3e203', NULL, '1hz8hh5a2wt1xg29btc2', 0, 0, NULL, NULL, 1717200000322478, 1717200000322478, 1717200000329914, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(11, '1hz8hh5as3kbyn0299qf', 'values', NULL, 'awaiting', 1, 1, NULL, 12, 0, 0, NULL, NULL, NULL, NULL, 7131, NULL, 1717200000345627, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 1, '{}', '{}', NULL, '9f3ed9fffb1bed188d5253510235f1d55cb84f6197b5ee3f831ce007ba57d0dd', NULL, '1hz8hh5as3kbyn0299qf', 0, 0, NULL, NULL, 1717200000345627, 1717200000345627, 1717200000352758, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(12, '1hz8hh5bghrx8a3sv6wk', 'values', NULL, 'awaiting', 1, 1, NULL, 15, 0, 0, NULL, NULL, NULL, NULL, 9034, NULL, 1717200000368413, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 1, '{}', '{}', NULL, '9ae507a9dd39ee5b7c7e285da2c0846521c8ae8d80feeae5504e0c981d53f5fa', NULL, '1hz8hh5bghrx8a3sv6wk', 0, 0, NULL, NULL, 1717200000368413, 1717200000368413, 1717200000377447, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(13, '1hz8hh5c692mra2m5k66', 'values', NULL, 'awaiting', 1, 1, NULL, 15, 0, 0, NULL, NULL, NULL, NULL, 9152, NULL, 1717200000390986, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 1, '{}', '{}', NULL, '0658abbfb85470195ad1683a7eb8af2dab2216e6e2e528629cc51212b095978a', NULL, '1hz8hh5c692mra2m5k66', 0, 0, NULL, NULL, 1717200000390986, 1717200000390986, 1717200000400138, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(14, '1hz8hh5cx8c55mdpjpzf', 'values', NULL, 'awaiting', 1, 1, NULL, 11, 0, 0, NULL, NULL, NULL, NULL, 66768, NULL, 1717200000413853, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 1, '{}', '{}', NULL, 'ed4a9084f3743b926d3338584172a5857e89b168fc3b0d6ba82b9f33bc310c7e', NULL, '1hz8hh5cx8c55mdpjpzf', 0, 0, NULL, NULL, 1717200000413853, 1717200000413853, 1717200000480621, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(15, '1hz8hh5fny98ahxwpz5z', 'callables', NULL, 'awaiting', 1, 1, NULL, 11, 0, 0, NULL, NULL, NULL, NULL, 7529, NULL, 1717200000501768, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 1, '{}', '{}', NULL, 'db5fc305a8e42f41e3fde442048fc823d6026bbe5f308f1eccd4966b6213b78b', NULL, '1hz8hh5fny98ahxwpz5z', 0, 0, NULL, NULL, 1717200000501768, 1717200000501768, 1717200000509297, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(16, '1hz8hh5gcpvw1pwdsk48', 'callables', NULL, 'awaiting', 1, 1, NULL, 10, 0, 0, NULL, NULL, NULL, NULL, 6805, NULL, 1717200000524307, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 1, '{}', '{}', NULL, 'b18ed63fa15a31367ffa234b4f42b207d283f51dd79bc38f75008efc93c10665', NULL, '1hz8hh5gcpvw1pwdsk48', 0, 0, NULL, NULL, 1717200000524307, 1717200000524307, 1717200000531112, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(17, '1hz8hh5h3wy1t1xszbc4', 'callables', NULL, 'awaiting', 1, 1, NULL, 7, 0, 0, NULL, NULL, NULL, NULL, 3355, NULL, 1717200000547218, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 1, '{}', '{}', NULL, '94277b3ae590d6e0e1047c82cef8bf7db0f437cca0067420d2c354f5f61ac831', NULL, '1hz8hh5h3wy1t1xszbc4', 0, 0, NULL, NULL, 1717200000547218, 1717200000547218, 1717200000550573, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(18, '1hz8hh5hvnvkhx38a8k6', 'callables', NULL, 'awaiting', 1, 1, NULL, 11, 0, 0, NULL, NULL, NULL, NULL, 6834, NULL, 1717200000571694, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 1, '{}', '{}', NULL, '234868b26da3ffe308b2bc14faf683c765002cb86ba38649485bbe6897957f3f', NULL, '1hz8hh5hvnvkhx38a8k6', 0, 0, NULL, NULL, 1717200000571694, 1717200000571694, 1717200000578528, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(19, '1hz8hh5jjvk05gpkxpb4', 'mapped', NULL, 'awaiting', 1, 1, NULL, 7, 0, 0, NULL, NULL, NULL, NULL, 3553, NULL, 1717200000594551, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 1, '{}', '{}', NULL, '0b3ce7b4453f94946c5629b5f012b7930e4837e01a001138ec761cd5f3b2740f', NULL, '1hz8hh5jjvk05gpkxpb4', 0, 0, NULL, NULL, 1717200000594551, 1717200000594551, 1717200000598104, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(20, '1hz8hh5kbzy020267nte', 'mapped', NULL, 'awaiting', 1, 1, NULL, 8, 0, 0, NULL, NULL, NULL, NULL, 3808, NULL, 1717200000619219, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 1, '{}', '{}', NULL, 'c1a209e167bf49b58566a33b60eb39984b63b3147c4f5f0038d99ab142502eef', NULL, '1hz8hh5kbzy020267nte', 0, 0, NULL, NULL, 1717200000619219, 1717200000619219, 1717200000623027, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(21, '1hz8hh5m1gajy4wxzz0n', 'mapped', NULL, 'awaiting', 1, 1, NULL, 6, 0, 0, NULL, NULL, NULL, NULL, 2432, NULL, 1717200000641817, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 1, '{}', '{}', NULL, '4951f1456df29ec010fd7aef1dd78f79897b1a2fd5d3a723b98f685c927e077d', NULL, '1hz8hh5m1gajy4wxzz0n', 0, 0, NULL, NULL, 1717200000641817, 1717200000641817, 1717200000644249, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(22, '1hz8hh5msx1jyj03p536', 'mapped', NULL, 'awaiting', 1, 1, NULL, 7, 0, 0, NULL, NULL, NULL, NULL, 3208, NULL, 1717200000665273, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 1, '{}', '{}', NULL, 'ab8f0587cebe9d0eb72f6ae0ec037b6cac918c7bd909e1b5159951cfccd5aa27', NULL, '1hz8hh5msx1jyj03p536', 0, 0, NULL, NULL, 1717200000665273, 1717200000665273, 1717200000668481, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(23, '1hz8hh5nhm0wep05ka86', 'typed', NULL, 'awaiting', 1, 1, NULL, 8, 0, 0, NULL, NULL, NULL, NULL, 6119, NULL, 1717200000689985, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 1, '{}', '{}', NULL, 'd66345d9111882f617206e435c42bd9a1f053b5436093880ba1ab164e4a4d333', NULL, '1hz8hh5nhm0wep05ka86', 0, 0, NULL, NULL, 1717200000689985, 1717200000689985, 1717200000696104, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(24, '1hz8hh5p85d92jswtg58', 'quorum', NULL, 'awaiting', 1, 1, NULL, 5, 0, 0, NULL, NULL, NULL, NULL, 1555, NULL, 1717200000713130, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 1, '{}', '{}', NULL, '6d509210114c46989d9d03193adbefd1a5e9345fb04c206740963b8b52b38327', NULL, '1hz8hh5p85d92jswtg58', 0, 0, NULL, NULL, 1717200000713130, 1717200000713130, 1717200000716272, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(25, '1hz8hh5peba6r1zg4cx9', 'inputs', NULL, 'awaiting', 1, 3, NULL, 14, 0, 0, NULL, NULL, NULL, NULL, 10267, NULL, 1717200000718431, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 1, '{}', '{}', NULL, '74234e98afe7498fb5daf1f36ac2d78acc339464f950703b8c019892f982b90b', NULL, '1hz8hh5peba6r1zg4cx9', 0, 0, NULL, NULL, 1717200000718431, 1717200000718431, 1717200000751931, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(26, '1hz8hh5r2gwr12vvw32e', 'timers', NULL, 'awaiting', 1, 1, NULL, 6, 0, 0, NULL, 1717286400777498, 1717286400777498, NULL, 7049, NULL, 1717200000771004, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 1, '{}', '{}', NULL, '74234e98afe7498fb5daf1f36ac2d78acc339464f950703b8c019892f982b90b', NULL, '1hz8hh5r2gwr12vvw32e', 0, 0, NULL, NULL, 1717200000771004, 1717200000771004, 1717200000778053, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(27, '1hz8hh5rbrx2vtemtc2v', 'parent', NULL, 'awaiting', 1, 2, NULL, 13, 0, 0, NULL, NULL, NULL, NULL, 7810, NULL, 1717200000779832, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 1, 0, '{"starters":["sam"]}', '{}', NULL, '74234e98afe7498fb5daf1f36ac2d78acc339464f950703b8c019892f982b90b', NULL, '1hz8hh5rbrx2vtemtc2v', 0, 0, NULL, NULL, 1717200000779832, 1717200000779832, 1717200000787642, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(28, '1hz8hh5rdrcm635mhfbg', 'count_items', NULL, 'completed', 1, 1, NULL, 4, 0, 0, NULL, NULL, NULL, NULL, 2105, NULL, 1717200000781241, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, 27, '1hz8hh5rbrx2vtemtc2v', '1.1.1', 1, 0, 0, 0, '{"starters":["sam"]}', '{}', NULL, 'd66345d9111882f617206e435c42bd9a1f053b5436093880ba1ab164e4a4d333', NULL, '1hz8hh5rdrcm635mhfbg', 0, 0, NULL, NULL, 1717200000781241, 1717200000781241, 1717200000783346, 1717200000783346, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(29, '1hz8hh5rdwbsnh3nnfb4', 'count_items', NULL, 'completed', 1, 1, NULL, 4, 0, 0, NULL, NULL, NULL, NULL, 2105, NULL, 1717200000781241, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, 27, '1hz8hh5rbrx2vtemtc2v', '1.2.1', 1, 0, 0, 0, '{"starters":["sam"]}', '{}', NULL, '715c68fe404f9f1baddae5d51c791a3af48de16ad1a876e30f2f4e3facbb352d', NULL, '1hz8hh5rdwbsnh3nnfb4', 0, 0, NULL, NULL, 1717200000781241, 1717200000781241, 1717200000783346, 1717200000783346, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(30, '1hz8hh5rjbtqh4mx7ayj', 'plain', NULL, 'awaiting', 1, 1, NULL, 5, 0, 0, NULL, NULL, NULL, NULL, 1267, NULL, 1717200000786375, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, 27, '1hz8hh5rbrx2vtemtc2v', '2', 1, 0, 0, 1, '{"starters":["sam"]}', '{}', NULL, '945603a8f587786b463c3f94fce115c0fae88fac2728cc96ddf5981cf7f61741', NULL, '1hz8hh5rjbtqh4mx7ayj', 0, 0, NULL, NULL, 1717200000786375, 1717200000786375, 1717200000787642, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(31, '1hz8hh5s3mw7xt38wbkc', 'plain', NULL, 'awaiting', 1, 1, NULL, 5, 0, 0, NULL, NULL, NULL, NULL, 1691, NULL, 1717200000803999, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 1, '{"starters":["sam"]}', '{}', NULL, 'b9123f902835186dad3ce32390bc2cbfefaf4327475a6164ebdbe68ce662646a', NULL, '1hz8hh5s3mw7xt38wbkc', 0, 0, NULL, NULL, 1717200000803999, 1717200000803999, 1717200000805690, NULL, '1hz8hh5stbzbewzse2j1', NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(32, '1hz8hh5stbzbewzse2j1', 'plain', NULL, 'awaiting', 1, 1, NULL, 5, 0, 0, NULL, NULL, NULL, NULL, 2201, NULL, 1717200000826647, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 1, '{"starters":["Tom \"T\" Ünal","sam"]}', '{}', NULL, 'b9123f902835186dad3ce32390bc2cbfefaf4327475a6164ebdbe68ce662646a', '{"kind":"fork","runId":"1hz8hh5s3mw7xt38wbkc","afterStep":"1"}', '1hz8hh5s3mw7xt38wbkc', 0, 0, NULL, NULL, 1717200000826647, 1717200000826647, 1717200000828848, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(33, '1hz8hh5th23tw3kwy5p1', 'plain', NULL, 'awaiting', 1, 1, NULL, 7, 0, 7, NULL, NULL, NULL, NULL, 2236, NULL, 1717200000849856, 0, 1717200000853580, 1717200000853580, 'ann', NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 0, '{}', '{}', NULL, 'd2f88d9c865e0709761ef96771df45593cc185ac902cfe3ecbb9578129edcf1c', NULL, '1hz8hh5th23tw3kwy5p1', 0, 0, NULL, NULL, 1717200000849856, 1717200000849856, 1717200000854527, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(34, '1hz8hh5tq71pkefxxxn4', 'cleaning', NULL, 'awaiting', 1, 1, NULL, 4, 0, 0, NULL, NULL, NULL, NULL, 889, NULL, 1717200000855895, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 1, '{}', '{}', NULL, '74234e98afe7498fb5daf1f36ac2d78acc339464f950703b8c019892f982b90b', NULL, '1hz8hh5tq71pkefxxxn4', 0, 0, NULL, NULL, 1717200000855895, 1717200000855895, 1717200000856784, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(35, '1hz8hh5ttbdgedhe6w3f', 'interrupted', NULL, 'in-progress', 1, 1, NULL, 4, 0, 4, 1798782591593885, NULL, NULL, NULL, 1279, NULL, 1717200000858716, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, 0, 0, 0, 0, '{}', '{}', NULL, '74234e98afe7498fb5daf1f36ac2d78acc339464f950703b8c019892f982b90b', NULL, '1hz8hh5ttbdgedhe6w3f', 0, 0, NULL, NULL, 1717200000858716, 1717200000858716, 1798782591593885, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(36, '1hz8hh5vh3rxa6c2pe8h', 'payment', NULL, 'failed', 1, 2, NULL, 10, 0, 0, NULL, NULL, NULL, NULL, 7220, NULL, 1717200000881453, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 0, '{}', '{"customer":"Ann"}', NULL, '02921de0ba559c7c64e594dc948ea39c48ff4f2642be7072cede26f9b6fe3ffd', NULL, '1hz8hh5vh3rxa6c2pe8h', 0, 0, NULL, '{"type":"StepFailedError","message":"step ''pay'' failed: ConnectionError: the bank is down (run 1hz8hh5vh3rxa6c2pe8h)","code":"step-failed","details":{"position":"3"}}', 1717200000881453, 1717200000881453, 1717200000888673, 1717200000888673, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(37, '1hz8hh5vkencvm2b23wv', 'count_items', NULL, 'completed', 1, 1, NULL, 4, 0, 0, NULL, NULL, NULL, NULL, 2049, NULL, 1717200000883848, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, 36, '1hz8hh5vh3rxa6c2pe8h', '2', 1, 0, 0, 0, '{}', '{}', NULL, 'd66345d9111882f617206e435c42bd9a1f053b5436093880ba1ab164e4a4d333', NULL, '1hz8hh5vkencvm2b23wv', 0, 0, NULL, NULL, 1717200000883848, 1717200000883848, 1717200000885897, 1717200000885897, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(38, '8h7zprfr6qq9cdh7s8zj', 'payment', NULL, 'failed', 1, 2, NULL, 10, 0, 0, NULL, NULL, NULL, NULL, 5260, NULL, 1717200000889563, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 0, '{}', '{}', 'order-1', '6123e71c6ca1ad8ac997ecfc3b87e39e709ab8e0dfb508895c135b00c2f33c1e', NULL, '8h7zprfr6qq9cdh7s8zj', 0, 0, NULL, '{"type":"StepFailedError","message":"step ''pay'' failed: ConnectionError: the bank is down (run 8h7zprfr6qq9cdh7s8zj)","code":"step-failed","details":{"position":"3"}}', 1717200000889563, 1717200000889563, 1717200000894823, 1717200000894823, '1hz8hh5vzy2fq4b090zg', NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(39, '1hz8hh5vt0eswstmcj1e', 'count_items', NULL, 'completed', 1, 1, NULL, 4, 0, 0, NULL, NULL, NULL, NULL, 1394, NULL, 1717200000891029, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, 38, '8h7zprfr6qq9cdh7s8zj', '2', 1, 0, 0, 0, '{}', '{}', NULL, 'd66345d9111882f617206e435c42bd9a1f053b5436093880ba1ab164e4a4d333', NULL, '1hz8hh5vt0eswstmcj1e', 0, 0, NULL, NULL, 1717200000891029, 1717200000891029, 1717200000892423, 1717200000892423, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(40, '1hz8hh5vzy2fq4b090zg', 'payment', NULL, 'failed', 1, 1, NULL, 7, 0, 0, NULL, NULL, NULL, NULL, 2382, NULL, 1717200000895601, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 0, '{"starters":["root"]}', '{}', 'order-1', '6123e71c6ca1ad8ac997ecfc3b87e39e709ab8e0dfb508895c135b00c2f33c1e', '{"kind":"retry","runId":"8h7zprfr6qq9cdh7s8zj","afterStep":null}', '8h7zprfr6qq9cdh7s8zj', 0, 0, NULL, '{"type":"StepFailedError","message":"step ''pay'' failed: ConnectionError: the bank is down (run 1hz8hh5vzy2fq4b090zg)","code":"step-failed","details":{"position":"3"}}', 1717200000895601, 1717200000895601, 1717200000897983, 1717200000897983, '1hz8hh5w2bd4n0x55z8c', NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(41, '1hz8hh5w2bd4n0x55z8c', 'payment', NULL, 'completed', 1, 1, NULL, 7, 0, 0, NULL, NULL, NULL, NULL, 1682, NULL, 1717200000898717, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 0, '{"starters":["root"]}', '{}', 'order-1', '6123e71c6ca1ad8ac997ecfc3b87e39e709ab8e0dfb508895c135b00c2f33c1e', '{"kind":"retry","runId":"1hz8hh5vzy2fq4b090zg","afterStep":null}', '8h7zprfr6qq9cdh7s8zj', 0, 0, NULL, NULL, 1717200000898717, 1717200000898717, 1717200000900399, 1717200000900399, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(42, '1hz8hh5w5r6c4ekp277k', 'payment', NULL, 'failed', 1, 2, NULL, 10, 0, 0, NULL, NULL, NULL, NULL, 5262, NULL, 1717200000901190, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 0, '{}', '{}', NULL, '9e2bf898b6c19aa3a52a6f2f606b01f5328293c71ca3c02a1fd0a1e60af5fef0', NULL, '1hz8hh5w5r6c4ekp277k', 0, 0, NULL, '{"type":"StepFailedError","message":"step ''pay'' failed: ConnectionError: the bank is down (run 1hz8hh5w5r6c4ekp277k)","code":"step-failed","details":{"position":"3"}}', 1717200000901190, 1717200000901190, 1717200000906452, 1717200000906452, '1hz8hh5wbw1qm383b53s', NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(43, '1hz8hh5w69dnapsf88c9', 'count_items', NULL, 'completed', 1, 1, NULL, 4, 0, 0, NULL, NULL, NULL, NULL, 1466, NULL, 1717200000902525, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, 42, '1hz8hh5w5r6c4ekp277k', '2', 1, 0, 0, 0, '{}', '{}', NULL, 'd66345d9111882f617206e435c42bd9a1f053b5436093880ba1ab164e4a4d333', NULL, '1hz8hh5w69dnapsf88c9', 0, 0, NULL, NULL, 1717200000902525, 1717200000902525, 1717200000903991, 1717200000903991, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(44, '1hz8hh5wbw1qm383b53s', 'payment', NULL, 'completed', 1, 2, NULL, 10, 0, 0, NULL, NULL, NULL, NULL, 4675, NULL, 1717200000907228, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 0, '{"starters":["root"]}', '{}', NULL, '9e2bf898b6c19aa3a52a6f2f606b01f5328293c71ca3c02a1fd0a1e60af5fef0', '{"kind":"fork","runId":"1hz8hh5w5r6c4ekp277k","afterStep":"1"}', '1hz8hh5w5r6c4ekp277k', 0, 0, NULL, NULL, 1717200000907228, 1717200000907228, 1717200000911903, 1717200000911903, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(45, '1hz8hh5wcqbgrpzvxqyb', 'count_items', NULL, 'completed', 1, 1, NULL, 4, 0, 0, NULL, NULL, NULL, NULL, 1573, NULL, 1717200000908908, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, 44, '1hz8hh5wbw1qm383b53s', '2', 1, 0, 0, 0, '{"starters":["root"]}', '{}', NULL, 'd66345d9111882f617206e435c42bd9a1f053b5436093880ba1ab164e4a4d333', NULL, '1hz8hh5wcqbgrpzvxqyb', 0, 0, NULL, NULL, 1717200000908908, 1717200000908908, 1717200000910481, 1717200000910481, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(46, '094hqehb5bn7x7115jz2', 'payment', NULL, 'completed', 1, 2, NULL, 10, 0, 0, NULL, NULL, NULL, NULL, 3965, NULL, 1717200000914557, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 0, '{}', '{}', 'order-2', '58bf5b5478e5d1fb7441daeff9fd1ed60a4ad5fbfabc64715cd8608f3f59f6da', NULL, '094hqehb5bn7x7115jz2', 0, 0, NULL, NULL, 1717200000914557, 1717200000914557, 1717200000918522, 1717200000918522, '1hz8hh5wqj2jrthzrmxf', NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(47, '1hz8hh5wkfzvt8287qpm', 'count_items', NULL, 'completed', 1, 1, NULL, 4, 0, 0, NULL, NULL, NULL, NULL, 1202, NULL, 1717200000916159, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, 46, '094hqehb5bn7x7115jz2', '2', 1, 0, 0, 0, '{}', '{}', NULL, 'd66345d9111882f617206e435c42bd9a1f053b5436093880ba1ab164e4a4d333', NULL, '1hz8hh5wkfzvt8287qpm', 0, 0, NULL, NULL, 1717200000916159, 1717200000916159, 1717200000917361, 1717200000917361, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(48, '1hz8hh5wqj2jrthzrmxf', 'payment', NULL, 'completed', 1, 1, NULL, 7, 0, 0, NULL, NULL, NULL, NULL, 1271, NULL, 1717200000919258, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 0, '{"starters":["root"]}', '{}', NULL, '58bf5b5478e5d1fb7441daeff9fd1ed60a4ad5fbfabc64715cd8608f3f59f6da', '{"kind":"fork","runId":"094hqehb5bn7x7115jz2","afterStep":"3"}', '094hqehb5bn7x7115jz2', 0, 0, NULL, NULL, 1717200000919258, 1717200000919258, 1717200000920529, 1717200000920529, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(62, '1hz8hh5xvra4mya2a20t', 'confirmed', NULL, 'failed', 1, 2, NULL, 9, 0, 0, NULL, NULL, NULL, NULL, 3704, NULL, 1717200000955846, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 0, '{}', '{}', NULL, '71ce8ff4c179188015b1c36fa4d86d9581a3e9f2b2fad8a879d8cc2538d6b475', NULL, '1hz8hh5xvra4mya2a20t', 0, 0, NULL, '{"type":"StepFailedError","message":"step ''pay'' failed: ConnectionError: the bank is down (run 1hz8hh5xvra4mya2a20t)","code":"step-failed","details":{"position":"2"}}', 1717200000955846, 1717200000955846, 1717200000959550, 1717200000959550, '1hz8hh5y0rk231eghx90', NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(49, '1hz8hh5wswxwtcfms8yq', 'batch', NULL, 'failed', 1, 2, NULL, 8, 0, 0, NULL, NULL, NULL, NULL, 10133, NULL, 1717200000921349, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 0, '{}', '{}', NULL, '67f38240ef9a543dd2bf4c9d487c7a45d599144efa06a3652067413df3a6ca99', NULL, '1hz8hh5wswxwtcfms8yq', 0, 0, NULL, '{"type":"ChildFailedError","message":"child run 1hz8hh5wsdg0j4cmm34v of workflow ''order'' ended failed: ChildFailedError: child run 1hz8hh5wvrjth8s35pbt of workflow ''payment'' ended failed: StepFailedError: step ''pay'' failed: ConnectionError: the bank is down (run 1hz8hh5wvrjth8s35pbt)","code":"child-failed","details":{"position":"1"}}', 1717200000921349, 1717200000921349, 1717200000931482, 1717200000931482, '1hz8hh5x3wawjybcjkq2', NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(50, '1hz8hh5wsdg0j4cmm34v', 'order', NULL, 'failed', 1, 2, NULL, 8, 0, 0, NULL, NULL, NULL, NULL, 6771, NULL, 1717200000922275, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, 49, '1hz8hh5wswxwtcfms8yq', '1', 1, 0, 0, 0, '{}', '{}', NULL, '67f38240ef9a543dd2bf4c9d487c7a45d599144efa06a3652067413df3a6ca99', NULL, '1hz8hh5wsdg0j4cmm34v', 0, 0, NULL, '{"type":"ChildFailedError","message":"child run 1hz8hh5wvrjth8s35pbt of workflow ''payment'' ended failed: StepFailedError: step ''pay'' failed: ConnectionError: the bank is down (run 1hz8hh5wvrjth8s35pbt)","code":"child-failed","details":{"position":"1"}}', 1717200000922275, 1717200000922275, 1717200000929046, 1717200000929046, '1hz8hh5x5wtyxrfp74c0', NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(51, '1hz8hh5wvrjth8s35pbt', 'payment', NULL, 'failed', 1, 2, NULL, 10, 0, 0, NULL, NULL, NULL, NULL, 4318, NULL, 1717200000923165, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, 50, '1hz8hh5wsdg0j4cmm34v', '1', 2, 0, 0, 0, '{}', '{}', NULL, '67f38240ef9a543dd2bf4c9d487c7a45d599144efa06a3652067413df3a6ca99', NULL, '1hz8hh5wvrjth8s35pbt', 0, 0, NULL, '{"type":"StepFailedError","message":"step ''pay'' failed: ConnectionError: the bank is down (run 1hz8hh5wvrjth8s35pbt)","code":"step-failed","details":{"position":"3"}}', 1717200000923165, 1717200000923165, 1717200000927483, 1717200000927483, '1hz8hh5x6f5pjdewznt8', NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(52, '1hz8hh5ww6w1n4mch3v0', 'count_items', NULL, 'completed', 1, 1, NULL, 4, 0, 0, NULL, NULL, NULL, NULL, 1032, NULL, 1717200000924394, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, 51, '1hz8hh5wvrjth8s35pbt', '2', 3, 0, 0, 0, '{}', '{}', NULL, 'd66345d9111882f617206e435c42bd9a1f053b5436093880ba1ab164e4a4d333', NULL, '1hz8hh5ww6w1n4mch3v0', 0, 0, NULL, NULL, 1717200000924394, 1717200000924394, 1717200000925426, 1717200000925426, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(53, '1hz8hh5x3wawjybcjkq2', 'batch', NULL, 'completed', 1, 2, NULL, 8, 0, 0, NULL, NULL, NULL, NULL, 7663, NULL, 1717200000932028, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 0, '{"starters":["root"]}', '{}', NULL, '67f38240ef9a543dd2bf4c9d487c7a45d599144efa06a3652067413df3a6ca99', '{"kind":"retry","runId":"1hz8hh5wswxwtcfms8yq","afterStep":null}', '1hz8hh5wswxwtcfms8yq', 0, 0, NULL, NULL, 1717200000932028, 1717200000932028, 1717200000939691, 1717200000939691, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(54, '1hz8hh5x5wtyxrfp74c0', 'order', NULL, 'completed', 1, 2, NULL, 8, 0, 0, NULL, NULL, NULL, NULL, 5360, NULL, 1717200000933293, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, 53, '1hz8hh5x3wawjybcjkq2', '1', 1, 0, 0, 0, '{"starters":["root"]}', '{}', NULL, '67f38240ef9a543dd2bf4c9d487c7a45d599144efa06a3652067413df3a6ca99', NULL, '1hz8hh5x5wtyxrfp74c0', 0, 0, NULL, NULL, 1717200000933293, 1717200000933293, 1717200000938653, 1717200000938653, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(55, '1hz8hh5x6f5pjdewznt8', 'payment', NULL, 'completed', 1, 2, NULL, 10, 0, 0, NULL, NULL, NULL, NULL, 3424, NULL, 1717200000934168, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, 54, '1hz8hh5x5wtyxrfp74c0', '1', 2, 0, 0, 0, '{"starters":["root"]}', '{}', NULL, '67f38240ef9a543dd2bf4c9d487c7a45d599144efa06a3652067413df3a6ca99', NULL, '1hz8hh5x6f5pjdewznt8', 0, 0, NULL, NULL, 1717200000934168, 1717200000934168, 1717200000937592, 1717200000937592, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(56, '1hz8hh5x70vjfrh1t2w6', 'count_items', NULL, 'completed', 1, 1, NULL, 4, 0, 0, NULL, NULL, NULL, NULL, 1004, NULL, 1717200000935417, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, 55, '1hz8hh5x6f5pjdewznt8', '2', 3, 0, 0, 0, '{"starters":["root"]}', '{}', NULL, 'd66345d9111882f617206e435c42bd9a1f053b5436093880ba1ab164e4a4d333', NULL, '1hz8hh5x70vjfrh1t2w6', 0, 0, NULL, NULL, 1717200000935417, 1717200000935417, 1717200000936421, 1717200000936421, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(57, '1hz8hh5xczbfm9b3fk5p', 'order', NULL, 'completed', 2, 4, NULL, 16, 0, 0, NULL, NULL, NULL, NULL, 6095, NULL, 1717200000948991, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 0, '{"retry_attempts":1,"delay_ms":1}', '{}', NULL, '7fd8a75515662fde1bfbeaa41233f1bc8668e397c4831c5ed683f8689cb3ba3c', NULL, '1hz8hh5xczbfm9b3fk5p', 0, 0, NULL, NULL, 1717200000940448, 1717200000940448, 1717200000955086, 1717200000955086, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(58, '1hz8hh5xdgrrzwyj34x8', 'payment', NULL, 'failed', 1, 2, NULL, 10, 0, 0, NULL, NULL, NULL, NULL, 4259, NULL, 1717200000941291, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, 57, '1hz8hh5xczbfm9b3fk5p', '1', 1, 0, 0, 0, '{}', '{}', NULL, '7fd8a75515662fde1bfbeaa41233f1bc8668e397c4831c5ed683f8689cb3ba3c', NULL, '1hz8hh5xdgrrzwyj34x8', 0, 0, NULL, '{"type":"StepFailedError","message":"step ''pay'' failed: ConnectionError: the bank is down (run 1hz8hh5xdgrrzwyj34x8)","code":"step-failed","details":{"position":"3"}}', 1717200000941291, 1717200000941291, 1717200000945550, 1717200000945550, '1hz8hh5xn6czjrdenv06', NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(59, '1hz8hh5xe1rqfagd0hzf', 'count_items', NULL, 'completed', 1, 1, NULL, 4, 0, 0, NULL, NULL, NULL, NULL, 957, NULL, 1717200000942526, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, 58, '1hz8hh5xdgrrzwyj34x8', '2', 2, 0, 0, 0, '{}', '{}', NULL, 'd66345d9111882f617206e435c42bd9a1f053b5436093880ba1ab164e4a4d333', NULL, '1hz8hh5xe1rqfagd0hzf', 0, 0, NULL, NULL, 1717200000942526, 1717200000942526, 1717200000943483, 1717200000943483, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(60, '1hz8hh5xn6czjrdenv06', 'payment', NULL, 'completed', 1, 2, NULL, 10, 0, 0, NULL, NULL, NULL, NULL, 3568, NULL, 1717200000950409, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, 57, '1hz8hh5xczbfm9b3fk5p', '1', 1, 0, 0, 0, '{}', '{}', NULL, '7fd8a75515662fde1bfbeaa41233f1bc8668e397c4831c5ed683f8689cb3ba3c', NULL, '1hz8hh5xn6czjrdenv06', 0, 0, NULL, NULL, 1717200000950409, 1717200000950409, 1717200000953977, 1717200000953977, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(61, '1hz8hh5xqaag39kza5gv', 'count_items', NULL, 'completed', 1, 1, NULL, 4, 0, 0, NULL, NULL, NULL, NULL, 1087, NULL, 1717200000951645, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, 60, '1hz8hh5xn6czjrdenv06', '2', 2, 0, 0, 0, '{}', '{}', NULL, 'd66345d9111882f617206e435c42bd9a1f053b5436093880ba1ab164e4a4d333', NULL, '1hz8hh5xqaag39kza5gv', 0, 0, NULL, NULL, 1717200000951645, 1717200000951645, 1717200000952732, 1717200000952732, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(63, '1hz8hh5xwtzjczy3ba2q', 'count_items', NULL, 'completed', 1, 1, NULL, 4, 0, 0, NULL, NULL, NULL, NULL, 964, NULL, 1717200000956718, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, 62, '1hz8hh5xvra4mya2a20t', '1', 1, 0, 0, 0, '{}', '{}', NULL, 'd66345d9111882f617206e435c42bd9a1f053b5436093880ba1ab164e4a4d333', NULL, '1hz8hh5xwtzjczy3ba2q', 0, 0, NULL, NULL, 1717200000956718, 1717200000956718, 1717200000957682, 1717200000957682, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(64, '1hz8hh5y0rk231eghx90', 'confirmed', NULL, 'awaiting', 1, 1, NULL, 7, 0, 0, NULL, NULL, NULL, NULL, 1578, NULL, 1717200000960188, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 1, '{"starters":["root"]}', '{}', NULL, '71ce8ff4c179188015b1c36fa4d86d9581a3e9f2b2fad8a879d8cc2538d6b475', '{"kind":"retry","runId":"1hz8hh5xvra4mya2a20t","afterStep":null}', '1hz8hh5xvra4mya2a20t', 0, 0, NULL, NULL, 1717200000960188, 1717200000960188, 1717200000961766, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(65, '1hz8hh5ypqh78k3ghc9x', 'retrying_step', NULL, 'in-progress', 1, 1, NULL, 4, 0, 0, NULL, 1717203600984553, 1717203600984553, NULL, 0, 1717200000982893, 1717200000982893, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 0, '{}', '{}', NULL, 'b760972e80731b7854a58b524272bfaa914981e12c197035bc19983164789e75', NULL, '1hz8hh5ypqh78k3ghc9x', 0, 0, NULL, NULL, 1717200000982893, 1717200000982893, 1717200000984937, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, '[1,1717200000984937,1717200000984937,1717203600984553,"down",{"attempt":1,"error":{"type":"ConnectionError","message":"down before"},"until":1717203600984553,"paused":0}]', NULL),
	(66, '1hz8hh5yt76cq3rcyt84', 'retrying_run', NULL, 'in-progress', 1, 1, NULL, 4, 0, 0, NULL, 1717203600987819, NULL, 1717203600987819, 0, NULL, NULL, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 0, '{"retry_attempts":8,"delay_ms":3600000,"max_delay_ms":36000000}', '{}', NULL, 'b760972e80731b7854a58b524272bfaa914981e12c197035bc19983164789e75', NULL, '1hz8hh5yt76cq3rcyt84', 0, 0, NULL, NULL, 1717200000986275, 1717200000986275, 1717200000987819, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, '[1,1717200000987819,1717200000987819,1717203600987819,null,{"attempt":1,"error":{"type":"StepFailedError","message":"step ''down'' failed: ConnectionError: down before (run 1hz8hh5yt76cq3rcyt84)","code":"step-failed","details":{"position":"1"}},"retryAt":"2024-06-01T01:00:00.987Z","forgotten":["1"]}]', NULL),
	(67, '1hz8hh5yw8zghhyebj7c', 'retrying_step', NULL, 'in-progress', 1, 1, NULL, 4, 0, 0, NULL, 1717203600989932, 1717203600989932, NULL, 0, 1717200000988918, 1717200000988918, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 0, '{}', '{}', NULL, '7d634a9b5213fbb649c684324e83e9c6ec6c157d26b63d1fbaf17a5ea6e04b48', NULL, '1hz8hh5yw8zghhyebj7c', 0, 0, NULL, NULL, 1717200000988918, 1717200000988918, 1717200000990611, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, '[1,1717200000990611,1717200000990611,1717203600989932,"down",{"attempt":1,"error":{"type":"ConnectionError","message":"down before"},"until":1717203600989932,"paused":0}]', NULL),
	(68, '1hz8hh5yz5e3bdf2fgrt', 'retrying_run', NULL, 'in-progress', 1, 1, NULL, 4, 0, 0, NULL, 1717203600993203, NULL, 1717203600993203, 0, NULL, NULL, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 0, '{"retry_attempts":8,"delay_ms":3600000,"backoff":"exponential"}', '{}', NULL, '7d634a9b5213fbb649c684324e83e9c6ec6c157d26b63d1fbaf17a5ea6e04b48', NULL, '1hz8hh5yz5e3bdf2fgrt', 0, 0, NULL, NULL, 1717200000991639, 1717200000991639, 1717200000993203, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, '[1,1717200000993203,1717200000993203,1717203600993203,null,{"attempt":1,"error":{"type":"StepFailedError","message":"step ''down'' failed: ConnectionError: down before (run 1hz8hh5yz5e3bdf2fgrt)","code":"step-failed","details":{"position":"1"}},"retryAt":"2024-06-01T01:00:00.993Z","forgotten":["1"]}]', NULL),
	(69, '1hz8hh5z282v8ynt0ym3', 'approved', NULL, 'awaiting', 1, 4, NULL, 22, 0, 0, NULL, NULL, NULL, NULL, 13456, NULL, 1717200000994230, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 1, '{}', '{}', NULL, '74234e98afe7498fb5daf1f36ac2d78acc339464f950703b8c019892f982b90b', NULL, '1hz8hh5z282v8ynt0ym3', 0, 0, NULL, NULL, 1717200000994230, 1717200000994230, 1717200001029654, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(70, '1hz8hh5zxjr6natzaw62', 'typed_child', NULL, 'completed', 1, 1, NULL, 3, 0, 0, NULL, NULL, NULL, NULL, 966, NULL, 1717200001022091, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, 69, '1hz8hh5z282v8ynt0ym3', '3', 1, 0, 0, 0, '{}', '{}', NULL, 'b00ef8c6ba01ac42c6068bce4dd14f8643cf346e3d731aaa57ded5e89018be57', NULL, '1hz8hh5zxjr6natzaw62', 0, 0, NULL, NULL, 1717200001022091, 1717200001022091, 1717200001023057, 1717200001023057, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(71, '1hz8hh602zvy0eeamm8f', 'untyped_child', NULL, 'completed', 1, 1, NULL, 4, 0, 0, NULL, NULL, NULL, NULL, 1023, NULL, 1717200001026493, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, 69, '1hz8hh5z282v8ynt0ym3', '6', 1, 0, 0, 0, '{}', '{}', NULL, 'a561899b74a1aab38c486b64105fbae76a9e6d7d34bc812c47492ba758eeeeb3', NULL, '1hz8hh602zvy0eeamm8f', 0, 0, NULL, NULL, 1717200001026493, 1717200001026493, 1717200001027516, 1717200001027516, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(72, '1hz8hh60hnd5b1vbzk15', 'caught', NULL, 'awaiting', 1, 2, NULL, 11, 0, 0, NULL, NULL, NULL, NULL, 4631, NULL, 1717200001041387, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 1, '{}', '{}', NULL, '28d01f4fd20417659225d6ac309a6056dd8a4747a4457e1db1a5bbb156ed48f6', NULL, '1hz8hh60hnd5b1vbzk15', 0, 0, NULL, NULL, 1717200001041387, 1717200001041387, 1717200001046018, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(73, '1hz8hh60kx0jqje6rv61', 'untyped_child', NULL, 'completed', 1, 1, NULL, 4, 0, 0, NULL, NULL, NULL, NULL, 1294, NULL, 1717200001043648, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, 72, '1hz8hh60hnd5b1vbzk15', '3', 1, 0, 0, 0, '{}', '{}', NULL, 'ba7a688c00ec5ae177b93cae3a52c976fb5a06d020197f459db178bbb623480a', NULL, '1hz8hh60kx0jqje6rv61', 0, 0, NULL, NULL, 1717200001043648, 1717200001043648, 1717200001044942, 1717200001044942, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(74, '1hz8hh617w733dkjx237', 'caught', NULL, 'awaiting', 1, 2, NULL, 11, 0, 0, NULL, NULL, NULL, NULL, 3832, NULL, 1717200001063975, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 1, '{}', '{}', NULL, '19c256f2047ee158872274f38e9c5134c01ad9cacfece1b2ecb0438f29d1889b', NULL, '1hz8hh617w733dkjx237', 0, 0, NULL, NULL, 1717200001063975, 1717200001063975, 1717200001067807, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(75, '1hz8hh619d8f3x344gfc', 'untyped_child', NULL, 'completed', 1, 1, NULL, 4, 0, 0, NULL, NULL, NULL, NULL, 995, NULL, 1717200001065797, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, 74, '1hz8hh617w733dkjx237', '3', 1, 0, 0, 0, '{}', '{}', NULL, 'd468bb0e3f8da6c5cced264f319ad12e4a93a3f107fa41994deb4a5262c76354', NULL, '1hz8hh619d8f3x344gfc', 0, 0, NULL, NULL, 1717200001065797, 1717200001065797, 1717200001066792, 1717200001066792, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(76, '1hz8hh61ymsvrrwta5cc', 'caught', NULL, 'awaiting', 1, 2, NULL, 11, 0, 0, NULL, NULL, NULL, NULL, 3892, NULL, 1717200001086850, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 1, '{}', '{}', NULL, 'fe815b455e06249235b7b9083e624a35d9c112475aa6f65d38b310e0924ff91a', NULL, '1hz8hh61ymsvrrwta5cc', 0, 0, NULL, NULL, 1717200001086850, 1717200001086850, 1717200001090742, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(77, '1hz8hh620f55ck1arnmz', 'untyped_child', NULL, 'completed', 1, 1, NULL, 4, 0, 0, NULL, NULL, NULL, NULL, 1020, NULL, 1717200001088734, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, 76, '1hz8hh61ymsvrrwta5cc', '3', 1, 0, 0, 0, '{}', '{}', NULL, '4336e46cf01bb83d0d25057b404d5000d315983b95c2adb4b9e3012c1fea17bb', NULL, '1hz8hh620f55ck1arnmz', 0, 0, NULL, NULL, 1717200001088734, 1717200001088734, 1717200001089754, 1717200001089754, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(78, '1hz8hh62ndax6fbjh8tq', 'caught', NULL, 'awaiting', 1, 2, NULL, 11, 0, 0, NULL, NULL, NULL, NULL, 4599, NULL, 1717200001110110, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 1, '{}', '{}', NULL, '4da19f7b1bbb0d674afb623f27c0a7573008a20b64a9b83288a82109b8a2b737', NULL, '1hz8hh62ndax6fbjh8tq', 0, 0, NULL, NULL, 1717200001110110, 1717200001110110, 1717200001114709, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(79, '1hz8hh62r2tqfh6smqdd', 'untyped_child', NULL, 'completed', 1, 1, NULL, 4, 0, 0, NULL, NULL, NULL, NULL, 1238, NULL, 1717200001112247, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, 78, '1hz8hh62ndax6fbjh8tq', '3', 1, 0, 0, 0, '{}', '{}', NULL, '567616ef4a86097dccc4727d39fc4c8d9986064dbd4cc512954fc00a952e4a65', NULL, '1hz8hh62r2tqfh6smqdd', 0, 0, NULL, NULL, 1717200001112247, 1717200001112247, 1717200001113485, 1717200001113485, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(80, '1hz8hh63cjezxs8b10ke', 'caught', NULL, 'awaiting', 1, 2, NULL, 11, 0, 0, NULL, NULL, NULL, NULL, 4665, NULL, 1717200001133076, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 1, '{}', '{}', NULL, '1add9dc858b1d337625bc799265c952bd0165af174cc7a4eb4f6749b38b6f4f9', NULL, '1hz8hh63cjezxs8b10ke', 0, 0, NULL, NULL, 1717200001133076, 1717200001133076, 1717200001137741, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(81, '1hz8hh63fkmxxezzqjsj', 'untyped_child', NULL, 'completed', 1, 1, NULL, 4, 0, 0, NULL, NULL, NULL, NULL, 1106, NULL, 1717200001135317, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, 80, '1hz8hh63cjezxs8b10ke', '3', 1, 0, 0, 0, '{}', '{}', NULL, '9940958778c07c3e283d0f55e537baa82a893ab92efd937eddf72fd8a4b8e068', NULL, '1hz8hh63fkmxxezzqjsj', 0, 0, NULL, NULL, 1717200001135317, 1717200001135317, 1717200001136423, 1717200001136423, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(82, '1hz8hh643tcc6q4xgmf3', 'caught', NULL, 'awaiting', 1, 3, NULL, 15, 0, 0, NULL, NULL, NULL, NULL, 6644, NULL, 1717200001156062, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 1, '{}', '{}', NULL, 'd0e6bc705f5b47f1480f8c187e051f0150bd1a1a3a43956cc3647785a55333d6', NULL, '1hz8hh643tcc6q4xgmf3', 0, 0, NULL, NULL, 1717200001156062, 1717200001156062, 1717200001162706, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(83, '1hz8hh644c4gczrwvcxv', 'failing', NULL, 'failed', 1, 1, NULL, 3, 0, 0, NULL, NULL, NULL, NULL, 1120, NULL, 1717200001157328, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, 82, '1hz8hh643tcc6q4xgmf3', '1', 1, 0, 0, 0, '{}', '{}', NULL, '04a06452677210a3cdaec376fd5ebbca1714cb7af9e62bf5cce1644310a9086a', NULL, '1hz8hh644c4gczrwvcxv', 0, 0, NULL, '{"type":"ValueError","message":"no"}', 1717200001157328, 1717200001157328, 1717200001158448, 1717200001158448, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(84, '1hz8hh647ysz86g2mft1', 'untyped_child', NULL, 'completed', 1, 1, NULL, 4, 0, 0, NULL, NULL, NULL, NULL, 1022, NULL, 1717200001160420, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, 82, '1hz8hh643tcc6q4xgmf3', '3', 1, 0, 0, 0, '{}', '{}', NULL, '0f909c8c5c4e8560cbe657e828529ab1349aa3a9f95055bde7f3e20561018825', NULL, '1hz8hh647ysz86g2mft1', 0, 0, NULL, NULL, 1717200001160420, 1717200001160420, 1717200001161442, 1717200001161442, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(85, '1hz8hh64tng2t7nqdskw', 'caught', NULL, 'awaiting', 1, 3, NULL, 15, 0, 0, NULL, NULL, NULL, NULL, 6735, NULL, 1717200001178338, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 1, '{}', '{}', NULL, '0adc38bc9f0209a8d976049215e6065f5e1665aaf5a50f1724d55a532589893c', NULL, '1hz8hh64tng2t7nqdskw', 0, 0, NULL, NULL, 1717200001178338, 1717200001178338, 1717200001185073, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(86, '1hz8hh64vz6345sjsvns', 'failing', NULL, 'failed', 1, 1, NULL, 3, 0, 0, NULL, NULL, NULL, NULL, 1153, NULL, 1717200001179547, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, 85, '1hz8hh64tng2t7nqdskw', '1', 1, 0, 0, 0, '{}', '{}', NULL, '95cf1e9bfd183241211660102e8badad422cfb1c2ce9b293c1db8a459b3d0e09', NULL, '1hz8hh64vz6345sjsvns', 0, 0, NULL, '{"type":"ValueError","message":"the server said:\nno no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no no "}', 1717200001179547, 1717200001179547, 1717200001180700, 1717200001180700, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(87, '1hz8hh64ynnyjym1q346', 'untyped_child', NULL, 'completed', 1, 1, NULL, 4, 0, 0, NULL, NULL, NULL, NULL, 947, NULL, 1717200001182843, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, 85, '1hz8hh64tng2t7nqdskw', '3', 1, 0, 0, 0, '{}', '{}', NULL, '51ca0315e3627ee609fffab2e1f44418359585e32fc97eb0f09aec34d619ffb6', NULL, '1hz8hh64ynnyjym1q346', 0, 0, NULL, NULL, 1717200001182843, 1717200001182843, 1717200001183790, 1717200001183790, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(88, '1hz8hh65g9vxb1nqy2ag', 'caught', NULL, 'awaiting', 1, 3, NULL, 15, 0, 0, NULL, NULL, NULL, NULL, 6473, NULL, 1717200001200847, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 1, '{}', '{}', NULL, 'fdf37425eeca3831f0ad94fdbfaf3c446b74c6520ad0ee10c97bdfd7c0dc3001', NULL, '1hz8hh65g9vxb1nqy2ag', 0, 0, NULL, NULL, 1717200001200847, 1717200001200847, 1717200001209478, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(89, '1hz8hh65paraex02rxxe', 'untyped_child', NULL, 'completed', 1, 1, NULL, 4, 0, 0, NULL, NULL, NULL, NULL, 861, NULL, 1717200001207029, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, 88, '1hz8hh65g9vxb1nqy2ag', '3', 1, 0, 0, 0, '{}', '{}', NULL, '1e55a0849386e86c7d81ab5a563164116d95e99968632a913f879eae0a2874e1', NULL, '1hz8hh65paraex02rxxe', 0, 0, NULL, NULL, 1717200001207029, 1717200001207029, 1717200001207890, 1717200001207890, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(90, '1hz8hh669a71640g5bz0', 'caught', NULL, 'awaiting', 1, 3, NULL, 15, 0, 0, NULL, NULL, NULL, NULL, 6728, NULL, 1717200001225190, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 1, '{}', '{}', NULL, '59939023f34e98dc127f55fec7ec25e4402b2a9acbca789814b4660cae05cf14', NULL, '1hz8hh669a71640g5bz0', 0, 0, NULL, NULL, 1717200001225190, 1717200001225190, 1717200001252718, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(91, '1hz8hh671q04a71y9met', 'untyped_child', NULL, 'completed', 1, 1, NULL, 4, 0, 0, NULL, NULL, NULL, NULL, 990, NULL, 1717200001250383, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, 90, '1hz8hh669a71640g5bz0', '3', 1, 0, 0, 0, '{}', '{}', NULL, '442ec303867d3ca195cb239732476fa0abd601cbe166afcd3780bc539b10f542', NULL, '1hz8hh671q04a71y9met', 0, 0, NULL, NULL, 1717200001250383, 1717200001250383, 1717200001251373, 1717200001251373, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(92, '1hz8hh67pm3gn9v168qe', 'caught', NULL, 'awaiting', 1, 2, NULL, 11, 0, 0, NULL, NULL, NULL, NULL, 5152, NULL, 1717200001270912, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 1, '{}', '{}', NULL, '28d01f4fd20417659225d6ac309a6056dd8a4747a4457e1db1a5bbb156ed48f6', NULL, '1hz8hh67pm3gn9v168qe', 0, 0, NULL, NULL, 1717200001270912, 1717200001270912, 1717200001276064, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(93, '1hz8hh67sjysvtnmcs9k', 'untyped_child', NULL, 'completed', 1, 1, NULL, 4, 0, 0, NULL, NULL, NULL, NULL, 1216, NULL, 1717200001273560, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, 92, '1hz8hh67pm3gn9v168qe', '3', 1, 0, 0, 0, '{}', '{}', NULL, 'ba7a688c00ec5ae177b93cae3a52c976fb5a06d020197f459db178bbb623480a', NULL, '1hz8hh67sjysvtnmcs9k', 0, 0, NULL, NULL, 1717200001273560, 1717200001273560, 1717200001274776, 1717200001274776, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(94, '1hz8hh68ej9s2pj4te5h', 'caught', NULL, 'awaiting', 1, 3, NULL, 15, 0, 0, NULL, NULL, NULL, NULL, 6574, NULL, 1717200001294872, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 1, '{}', '{}', NULL, 'd0e6bc705f5b47f1480f8c187e051f0150bd1a1a3a43956cc3647785a55333d6', NULL, '1hz8hh68ej9s2pj4te5h', 0, 0, NULL, NULL, 1717200001294872, 1717200001294872, 1717200001301446, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(95, '1hz8hh68f7rd33t1ythf', 'failing', NULL, 'failed', 1, 1, NULL, 3, 0, 0, NULL, NULL, NULL, NULL, 1035, NULL, 1717200001295933, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, 94, '1hz8hh68ej9s2pj4te5h', '1', 1, 0, 0, 0, '{}', '{}', NULL, '04a06452677210a3cdaec376fd5ebbca1714cb7af9e62bf5cce1644310a9086a', NULL, '1hz8hh68f7rd33t1ythf', 0, 0, NULL, '{"type":"ValueError","message":"no"}', 1717200001295933, 1717200001295933, 1717200001296968, 1717200001296968, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(96, '1hz8hh68j42459wpnfe5', 'untyped_child', NULL, 'completed', 1, 1, NULL, 4, 0, 0, NULL, NULL, NULL, NULL, 907, NULL, 1717200001299136, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, 94, '1hz8hh68ej9s2pj4te5h', '3', 1, 0, 0, 0, '{}', '{}', NULL, '717ec2b3d4b9d1d16bf54ed9a816008ff7c8996c6ac6ad353d71d51f1a62994f', NULL, '1hz8hh68j42459wpnfe5', 0, 0, NULL, NULL, 1717200001299136, 1717200001299136, 1717200001300043, 1717200001300043, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(97, '1hz8hh695fctyggn11yk', 'positional', NULL, 'awaiting', 1, 6, NULL, 30, 0, 0, NULL, NULL, NULL, NULL, 15068, NULL, 1717200001317756, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 1, '{"timeout_ms":600000,"retry_attempts":2,"delay_ms":10,"backoff":"linear"}', '{"kind":"old"}', NULL, 'd43e2a24507dfcc10f63bf2be35dddc68f7cc81be57ac92bab1596937ab00e43', NULL, '1hz8hh695fctyggn11yk', 0, 0, NULL, NULL, 1717200001317756, 1717200001317756, 1717200001387527, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(98, '1hz8hh69amsa1t52h0v0', 'count_items', NULL, 'completed', 1, 1, NULL, 4, 0, 0, NULL, NULL, NULL, NULL, 1025, NULL, 1717200001322287, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, 97, '1hz8hh695fctyggn11yk', '2', 1, 0, 0, 0, '{}', '{"kind":"child"}', NULL, 'd66345d9111882f617206e435c42bd9a1f053b5436093880ba1ab164e4a4d333', NULL, '1hz8hh69amsa1t52h0v0', 0, 0, NULL, NULL, 1717200001322287, 1717200001322287, 1717200001323312, 1717200001323312, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(99, '1hz8hh69ct9r44hfjag0', 'count_items', NULL, 'completed', 1, 1, NULL, 4, 0, 0, NULL, NULL, NULL, NULL, 995, NULL, 1717200001324691, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, 97, '1hz8hh695fctyggn11yk', '3', 1, 0, 0, 0, '{}', '{}', 'child', 'd66345d9111882f617206e435c42bd9a1f053b5436093880ba1ab164e4a4d333', NULL, '1hz8hh69ct9r44hfjag0', 0, 0, NULL, NULL, 1717200001324691, 1717200001324691, 1717200001325686, 1717200001325686, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(100, '1hz8hh6bc7k1y128y5sw', 'quorum', NULL, 'awaiting', 1, 1, NULL, 5, 0, 0, NULL, NULL, NULL, NULL, 1184, NULL, 1717200001388856, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 1, '{}', '{}', NULL, '109cfb53200a3388565f0b428dabfb45fde2a43881f4fb68b875ba3602e4c5ed', NULL, '1hz8hh6bc7k1y128y5sw', 0, 0, NULL, NULL, 1717200001388856, 1717200001388856, 1717200001411290, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(101, '1hz8hh6c4g0g3b2x5a7w', 'quorum', NULL, 'awaiting', 1, 1, NULL, 4, 0, 0, NULL, NULL, NULL, NULL, 943, NULL, 1717200001412634, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 1, '{}', '{}', NULL, '4a704d31aa5dc2da521985525b387d39d16b311f6217b181324fe5e446ae50a2', NULL, '1hz8hh6c4g0g3b2x5a7w', 0, 0, NULL, NULL, 1717200001412634, 1717200001412634, 1717200001413577, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(102, '1hz8hh6cvs8872yrban0', 'plain', NULL, 'awaiting', 1, 1, NULL, 5, 0, 0, NULL, NULL, NULL, NULL, 1545, NULL, 1717200001435551, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 1, '{"cancel_reason":"odd \u0000 \"starters\":[\"x\"]","starters":["@sam"]}', '{}', NULL, 'a8debac4aabd66a3690328d91c07c451d440dce7effa39fe1d3e9d3f8ca3c9e5', NULL, '1hz8hh6cvs8872yrban0', 0, 0, NULL, NULL, 1717200001435551, 1717200001435551, 1717200001437096, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(103, '1hz8hh6dh89jzezgx27s', 'twice', NULL, 'awaiting', 1, 1, NULL, 4, 0, 0, NULL, NULL, NULL, NULL, 1343, NULL, 1717200001457963, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 1, '{}', '{}', NULL, '74234e98afe7498fb5daf1f36ac2d78acc339464f950703b8c019892f982b90b', NULL, '1hz8hh6dh89jzezgx27s', 0, 0, NULL, NULL, 1717200001457963, 1717200001457963, 1717200001459306, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(104, '1hz8hh6e90rx996yrj57', 'timers', NULL, 'awaiting', 1, 1, NULL, 7, 0, 0, NULL, 1717286401483293, 1717286401483293, NULL, 2762, NULL, 1717200001481273, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 2, '{}', '{}', NULL, '74234e98afe7498fb5daf1f36ac2d78acc339464f950703b8c019892f982b90b', NULL, '1hz8hh6e90rx996yrj57', 0, 0, NULL, NULL, 1717200001481273, 1717200001481273, 1717200001485334, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(105, '1hz8hh6f203tm1892j6s', 'payment', NULL, 'failed', 1, 2, NULL, 10, 0, 0, NULL, NULL, NULL, NULL, 5609, NULL, 1717200001507141, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 0, '{}', '{}', NULL, '0457bba0679825d285ef7fa55326370dad87f47487330001cf5ee0217746b625', NULL, '1hz8hh6f203tm1892j6s', 0, 0, NULL, '{"type":"StepFailedError","message":"step ''pay'' failed: ConnectionError: the bank is down (run 1hz8hh6f203tm1892j6s)","code":"step-failed","details":{"position":"3"}}', 1717200001507141, 1717200001507141, 1717200001512750, 1717200001512750, '1hz8hh6fb7mktgskdzt7', NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(106, '1hz8hh6f4ten3adp6fdh', 'count_items', NULL, 'completed', 1, 1, NULL, 4, 0, 0, NULL, NULL, NULL, NULL, 1531, NULL, 1717200001509041, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, 105, '1hz8hh6f203tm1892j6s', '2', 1, 0, 0, 0, '{}', '{}', NULL, 'd66345d9111882f617206e435c42bd9a1f053b5436093880ba1ab164e4a4d333', NULL, '1hz8hh6f4ten3adp6fdh', 0, 0, NULL, NULL, 1717200001509041, 1717200001509041, 1717200001510572, 1717200001510572, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(107, '1hz8hh6f9vdzs0t9gpgq', 'payment', NULL, 'completed', 1, 1, NULL, 7, 0, 0, NULL, NULL, NULL, NULL, 1352, NULL, 1717200001513346, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 0, '{"starters":["root"]}', '{}', NULL, '0457bba0679825d285ef7fa55326370dad87f47487330001cf5ee0217746b625', '{"kind":"retry","runId":"1hz8hh6f203tm1892j6s","afterStep":null}', '1hz8hh6f203tm1892j6s', 0, 0, NULL, NULL, 1717200001513346, 1717200001513346, 1717200001514698, 1717200001514698, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(108, '1hz8hh6fb7mktgskdzt7', 'payment', NULL, 'completed', 1, 1, NULL, 7, 0, 0, NULL, NULL, NULL, NULL, 1191, NULL, 1717200001515242, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 0, '{"starters":["root"]}', '{}', NULL, '0457bba0679825d285ef7fa55326370dad87f47487330001cf5ee0217746b625', '{"kind":"retry","runId":"1hz8hh6f203tm1892j6s","afterStep":null}', '1hz8hh6f203tm1892j6s', 0, 0, NULL, NULL, 1717200001515242, 1717200001515242, 1717200001516433, 1717200001516433, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL),
	(111, '1hz8hh6fj2bz1v78w6xc', 'confirmed', NULL, 'awaiting', 1, 1, NULL, 7, 0, 0, NULL, NULL, NULL, NULL, 1267, NULL, 1717200001522986, 0, NULL, NULL, NULL, NULL, 0, 'none', NULL, NULL, NULL, NULL, 0, 0, NULL, NULL, NULL, 0, 0, 0, 1, '{"starters":["root"]}', '{}', NULL, '67a0d0c074405dee6a2bd3041c6f87a74d60280b44fc7fcd7a9dd6ddc281e548', '{"kind":"retry","runId":"1hz8hh6fddq5tsc7xg4g","afterStep":null}', '1hz8hh6fddq5tsc7xg4g', 0, 0, NULL, NULL, 1717200001522986, 1717200001522986, 1717200001524253, NULL, NULL, NULL, NULL, 0, 1, NULL, NULL, NULL, NULL, 1, NULL, NULL, NULL, NULL, NULL);
INSERT INTO recorded_release.settings VALUES
	('moved-from', '["376b92e.db",908,805648667]');
INSERT INTO recorded_release.workers OVERRIDING SYSTEM VALUE VALUES
	(1, '1hz8hh53ptv8hps6fhj1', 'somewhere:2251', 'dead', 1717200000119443, 1717200000119443, '["approved","batch","callables","caught","cleaning","confirmed","count_items","failing","inputs","interrupted","mapped","order","parent","payment","plain","positional","quorum","retrying_run","retrying_step","timers","twice","typed","typed_child","untyped_child","values"]', 1, NULL, NULL, NULL, NULL, 1, NULL);
SELECT pg_catalog.setval('recorded_release.journal_ids', 908, true);
SELECT pg_catalog.setval('recorded_release.logs_id_seq', 35, true);
SELECT pg_catalog.setval('recorded_release.messages_key_seq', 1, false);
SELECT pg_catalog.setval('recorded_release.users_key_seq', 1, false);
SELECT pg_catalog.setval('recorded_release.workers_key_seq', 1, true);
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
