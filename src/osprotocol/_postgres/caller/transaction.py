"""Stores a run in the application's own transaction, so that the run commits together with the application's rows.

This implements starts with ``connection=``; "the caller" is the application. `PostgresStore` wraps the connection with
`query_on`, and passes the result to `find_joined`, `store_start` or `add_starters`. Nothing here commits.

The connection may come from psycopg, SQLAlchemy or Django, with any settings. So the queries in ``sql/start.sql`` rely
on as little as possible: each takes texts, usually one JSON text named ``given``, and returns a single value.
"""

import inspect
import json
import select
from collections.abc import Awaitable, Callable, Iterator, Mapping
from contextlib import contextmanager
from functools import partial
from typing import Any

import psycopg
from psycopg.pq import TransactionStatus
from psycopg.rows import tuple_row

from osprotocol._engine.runs.admission import SIDE_QUEUE_SUFFIX
from osprotocol._foundation.clock import US_PER_MS
from osprotocol._lifecycle.commands import Start
from osprotocol._lifecycle.policy import Quota, parse_policy, with_starters
from osprotocol._lifecycle.state import RUN_COLUMNS, Decision, Event, RunState, row_of
from osprotocol._postgres.caller.commits import CallerCommitWatcher
from osprotocol._postgres.caller.kinds import call_as_caller, kind_of, usable_kind_of
from osprotocol._store.queries import read_queries, scalar
from osprotocol._store.reader_pool import ReaderPool
from osprotocol._store.rows import checksum

_SQL = read_queries("_postgres", "start.sql")
_EVENT_COLUMNS = ("run", *Event._fields, "checksum")
_INTERRUPT_TIMEOUT_S = 1.0
"""How long an interrupted statement gets to finish by itself, and then how long its cancellation may take."""

Query = Callable[[str, Mapping[str, str]], Awaitable[Any]]
"""Runs a named query of ``start.sql`` with named parameters, and returns its first value, or None without a row."""


def query_on(connection: Any, schema: str) -> Query:
    """Return a `Query` that runs on a psycopg, SQLAlchemy or Django connection, or on an SQLAlchemy session.

    Raises:
        InvalidOptionError: the connection is none of these, or cannot be used from this kind of client.
    """
    is_sqlalchemy = usable_kind_of(connection) in ("sqlalchemy", "async sqlalchemy")

    async def query(query_name: str, values: Mapping[str, str]) -> Any:
        sql = _SQL[query_name].replace("{schema}", f'"{schema}"')
        # The queries write a parameter as {name}. Replace that with the driver's placeholder.
        for name in values:
            sql = sql.replace(f"{{{name}}}", f":{name}" if is_sqlalchemy else f"%({name})s")
        # Under the blocking client, this runs on the application's thread, to which the connection may belong.
        return await call_as_caller(partial(execute_on, connection, sql, values))

    return query


def execute_on(connection: Any, sql: str, values: Mapping[str, str]) -> Any:
    """Execute SQL on the caller's connection, and return the first value; for an async one, an awaitable of it."""
    match kind_of(connection):
        case "psycopg":
            return _on_psycopg(connection, sql, values)
        case "async psycopg":
            return _on_async_psycopg(connection, sql, values)
        case "sqlalchemy" | "async sqlalchemy":
            return _on_sqlalchemy(connection, sql, values)
        case "django":
            return _on_django(connection, sql, values)


def _on_psycopg(connection: psycopg.Connection, sql: str, values: Mapping[str, str]) -> Any:
    # Create the cursor explicitly, because the connection's default may return other row types or take other
    # placeholders.
    with _recover_from_interrupt(connection):
        return _first_value(psycopg.Cursor(connection, row_factory=tuple_row).execute(sql, values).fetchone())


async def _on_async_psycopg(connection: psycopg.AsyncConnection, sql: str, values: Mapping[str, str]) -> Any:
    cursor = await psycopg.AsyncCursor(connection, row_factory=tuple_row).execute(sql, values)
    return _first_value(await cursor.fetchone())


def _on_sqlalchemy(connection: Any, sql: str, values: Mapping[str, str]) -> Any:
    from sqlalchemy import text

    async def first_of(outcome: Awaitable[Any]) -> Any:
        return (await outcome).scalar()

    outcome = connection.execute(text(sql), values)
    return first_of(outcome) if inspect.isawaitable(outcome) else outcome.scalar()


def _on_django(connection: Any, sql: str, values: Mapping[str, str]) -> Any:
    """Execute SQL through Django's cursor, which works with psycopg2 as well."""
    with connection.cursor() as cursor, _recover_from_interrupt(connection.connection):
        cursor.execute(sql, values)
        return _first_value(cursor.fetchone())


@contextmanager
def _recover_from_interrupt(connection: object) -> Iterator[None]:
    """Keep a connection usable if a signal handler raises an exception in the middle of a statement.

    psycopg 3 cleans up only after Ctrl-C. After any other exception it leaves the statement active, and rejects all
    later ones.
    """
    try:
        yield
    except BaseException:
        # A connection of psycopg2, or one in pipeline mode, is left alone.
        if isinstance(connection, psycopg.Connection) and not connection.pgconn.pipeline_status:
            _end_statement(connection)
        raise


def _end_statement(connection: psycopg.Connection) -> None:
    """Let an interrupted statement finish, or else cancel it. If neither works, close the connection."""
    try:
        # Try waiting first, because a cancel would fail the caller's transaction.
        if _discard_results(connection.pgconn):
            return
        connection.cancel_safe(timeout=_INTERRUPT_TIMEOUT_S)
        if not _discard_results(connection.pgconn):
            connection.close()
    # The caller must get the signal handler's exception. Its next statement reports the lost connection.
    except psycopg.Error:
        connection.close()


def _discard_results(pgconn: psycopg.pq.abc.PGconn) -> bool:
    """Read and discard results until the statement has ended. Return False if the server is silent for too long."""
    while pgconn.transaction_status == TransactionStatus.ACTIVE:
        if not pgconn.is_busy():
            pgconn.get_result()
            continue
        poller = select.poll()
        # `flush` returns true while a part of the statement is still unsent.
        poller.register(pgconn.socket, select.POLLIN | (select.POLLOUT if pgconn.flush() else 0))
        if not poller.poll(1_000 * _INTERRUPT_TIMEOUT_S):
            return False
        pgconn.consume_input()
    return True


def _first_value(row: tuple[Any, ...] | None) -> Any:
    return None if row is None else scalar([row])


async def can_store_on(connection: Any, schema: str, readers: ReaderPool) -> bool:
    """Return whether the caller's connection leads to the database of the runs, and may start runs there.

    `django/transactions.py` asks this. `readers` are the store's own connections.

    Both connections query the identity of their database. Comparing URLs would not work, because host names differ, and
    poolers and replicas may stand in between.
    """
    our_identity = await readers.read(lambda reader: scalar(reader.rows(_SQL["identity"], ())))
    query = query_on(connection, schema)
    return await query("identity", {}) == our_identity and bool(await query("may_start", {"given": schema}))


async def store_start(query: Query, decision: Decision, commits: CallerCommitWatcher) -> RunState | None:
    """Insert the run and events of a decided start, and have the workers notified after the caller has committed.

    Returns:
        The state of the new run. If a run with the same id exists, nothing is inserted, and the state has that run's
        key and input digest. None means that only the key is taken, so the start must be repeated with another.
    """
    state = decision.state
    events = [(state.key, *event, checksum(state.key, event)) for event in decision.events]
    # json.dumps produces ASCII, which every client_encoding can carry. We must not change the caller's settings.
    values = {
        "run": json.dumps(
            {name: _to_column_value(value) for name, value in zip(RUN_COLUMNS, row_of(state), strict=True)}
        ),
        "events": json.dumps([dict(zip(_EVENT_COLUMNS, event, strict=True)) for event in events]),
    }
    if (transaction_id := await query("start", values)) is not None:
        # The watcher polls until this transaction has ended, and then notifies the workers.
        commits.add(int(transaction_id), state)
        return state
    # The insert has conflicted, on the run's id or on its key.
    existing = _split_key_and_text(await query("known", {"id": json.dumps([state.id])}))
    if existing is None:
        return None
    key, input_digest = existing
    return state.replace(key=key, input_digest=input_digest)


async def find_joined(query: Query, start: Start, quota: Quota, now: int) -> tuple[int, str] | None:
    """Return the key and id of the run that a start with ``when_full="join"`` joins; None if it must start a run."""
    # "line" is the stored name for the queue of a limit. Starts in its "side" queue count against the rate too.
    arguments = {"line": start.line, "side": f"{start.line}{SIDE_QUEUE_SUFFIX}", "workflow": start.workflow, "now": now}
    # The limit is reached with `runs` unfinished runs, or with `starts` starts after the instant `since`.
    limits = {"runs": quota.runs, "starts": quota.starts, "since": now - quota.per_ms * US_PER_MS}
    return _split_key_and_text(await query("joined", {"given": json.dumps(arguments | limits)}))


def _split_key_and_text(joined_text: str | bytes | None) -> tuple[int, str] | None:
    """Split a query's result of the form ``"KEY TEXT"`` into the integer and the text. None stays None."""
    if joined_text is None:
        return None
    # psycopg returns bytes if the client encoding is SQL_ASCII.
    key, text = (joined_text.decode() if isinstance(joined_text, bytes) else joined_text).split(" ", 1)
    return int(key), text


async def add_starters(query: Query, key: int, names: tuple[str, ...]) -> None:
    """Add people to the *starters*, who count as having started a run, in the caller's uncommitted transaction.

    That transaction has stored the run, and no other can have seen it. So its row is updated without a new event.
    """
    stored_policy = await query("policy", {"given": json.dumps([key])})
    if stored_policy is not None:  # Otherwise the run has been deleted.
        policy = bytes(stored_policy).decode()
        new_policy = with_starters(policy, (*parse_policy(policy).starters, *names))
        if new_policy != policy:
            await query("set_policy", {"given": json.dumps([key, new_policy])})


def _to_column_value(value: Any) -> Any:
    """Convert a boolean to 0 or 1, as our tables store it. Other values are returned unchanged."""
    return int(value) if isinstance(value, bool) else value
