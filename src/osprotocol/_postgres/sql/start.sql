-- A start in the caller's own transaction: one statement, whatever driver it goes through. {run} and the like are
-- values, in the way of that driver. The search path is the caller's, so functions are qualified.

-- name: start
WITH made AS (
  INSERT INTO {schema}.runs
  SELECT * FROM pg_catalog.json_populate_record(CAST(NULL AS {schema}.runs), CAST({run} AS json))
  ON CONFLICT DO NOTHING RETURNING key
), told AS (
  INSERT INTO {schema}.journal (id, run, number, at, type, status, position, name, digest, started_at, value, checksum)
  SELECT pg_catalog.nextval('{schema}.journal_ids'), e.run, e.number, e.at, e.type, e.status, e.position, e.name,
         e.digest, e.started_at, e.value, e.checksum
  FROM made, (SELECT pg_catalog.pg_current_xact_id() AS began OFFSET 0) AS own,
       pg_catalog.json_populate_recordset(CAST(NULL AS {schema}.journal), CAST({events} AS json)) AS e
  WHERE began IS NOT NULL
)
SELECT CAST(CAST(pg_catalog.pg_current_xact_id() AS text) AS bigint) FROM made;

-- name: known
SELECT pg_catalog.concat(key, ' ', input_digest) FROM {schema}.runs WHERE id = CAST({id} AS json) ->> 0;

-- Tells one database from all others, also from its copies. No setting of the session changes it.
-- name: identity
SELECT pg_catalog.concat(EXTRACT(epoch FROM pg_catalog.pg_postmaster_start_time()), ' ', oid)
FROM pg_catalog.pg_database WHERE datname = pg_catalog.current_database();

-- name: may_start
SELECT pg_catalog.bool_and(pg_catalog.has_schema_privilege(n.oid, 'USAGE') AND CASE c.relkind
  WHEN 'S' THEN pg_catalog.has_sequence_privilege(c.oid, 'USAGE, UPDATE')
  ELSE pg_catalog.has_table_privilege(c.oid, 'INSERT') AND pg_catalog.has_table_privilege(c.oid, 'SELECT') END)
FROM pg_catalog.pg_class c JOIN pg_catalog.pg_namespace n ON n.oid = c.relnamespace
WHERE n.nspname = CAST({given} AS text) AND c.relname IN ('runs', 'journal', 'journal_ids');

-- As bytes, which no client_encoding changes.
-- name: policy
SELECT pg_catalog.convert_to(policy, 'UTF8') FROM {schema}.runs WHERE key = CAST(CAST({given} AS json) ->> 0 AS bigint);

-- name: set_policy
UPDATE {schema}.runs SET policy = g.given ->> 1 FROM (SELECT CAST({given} AS json) AS given) AS g
WHERE key = CAST(g.given ->> 0 AS bigint) RETURNING key;

-- For when_full="join": the run to join, if the limit is reached. This also sees the runs of the caller's transaction.
-- name: joined
WITH given AS (
  SELECT * FROM pg_catalog.json_to_record(CAST({given} AS json))
  AS g (line text, side text, workflow text, runs int, starts int, since bigint, now bigint)
), active AS (
  SELECT r.key, r.id, r.workflow, r.created_at, false AS is_queued FROM {schema}.runs r
  WHERE r.line = (SELECT line FROM given) AND r.placed_at IS NOT NULL AND r.ended_at IS NULL AND r.cancel = 'none'
  AND (r.placed_at IS NOT NULL OR {schema}.costly(r.key))
  UNION ALL
  SELECT r.key, r.id, r.workflow, r.created_at, true FROM {schema}.runs r
  WHERE r.line = (SELECT line FROM given) AND r.placed_at IS NULL AND r.ended_at IS NULL
  AND (r.wake_at IS NULL OR r.wake_at <= (SELECT now FROM given)) AND (r.placed_at IS NULL OR {schema}.costly(r.key))
)
SELECT pg_catalog.concat(a.key, ' ', a.id) FROM active a, given g WHERE a.workflow = g.workflow AND (
  (SELECT pg_catalog.count(*) FROM active) >= g.runs
  OR (SELECT pg_catalog.count(*) FROM active WHERE is_queued)
     + (SELECT pg_catalog.count(*) FROM {schema}.runs r WHERE r.line IN (g.line, g.side) AND r.placed_at > g.since)
     + (SELECT pg_catalog.count(*) FROM {schema}.deleted_starts d WHERE d.line = g.line AND d.at > g.since) >= g.starts
) ORDER BY a.is_queued, a.created_at, a.key LIMIT 1;

-- For test clients: the server's start time, the id of the transaction, and that of its innermost savepoint. Only a write
-- gives a savepoint an id, so this creates a large object and removes it again. Only a lock shows that id, in 32 bits.
-- name: position
WITH wrote AS MATERIALIZED (
  SELECT pg_catalog.lo_unlink(pg_catalog.lo_create(0)), CAST(CAST(pg_catalog.pg_current_xact_id() AS text) AS bigint) AS id
)
SELECT pg_catalog.concat_ws(' ', EXTRACT(epoch FROM pg_catalog.pg_postmaster_start_time()), id, (
  SELECT pg_catalog.max(id + ((CAST(CAST(transactionid AS text) AS bigint) - id) & 4294967295)) FROM pg_catalog.pg_locks
  WHERE pid = pg_catalog.pg_backend_pid() AND locktype = 'transactionid' AND mode = 'ExclusiveLock'
)) FROM wrote;

-- NULL on any other server, where the id means another transaction. This one always goes through psycopg.
-- name: status
SELECT CASE WHEN pg_catalog.concat(EXTRACT(epoch FROM pg_catalog.pg_postmaster_start_time())) = %(started_at)s
  THEN pg_catalog.pg_xact_status(CAST(CAST(%(id)s AS text) AS xid8)) END;
