"""Stores a run in the caller's own transaction, so that it is committed together with the caller's rows."""

from __future__ import annotations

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

from osprotocol._engine.runs.admission import SIDE
from osprotocol._foundation.clock import US_PER_MS
from osprotocol._lifecycle.commands import Start
from osprotocol._lifecycle.policy import Quota, parse_policy, with_starters
from osprotocol._lifecycle.state import RUN_COLUMNS, Decision, Event, RunState, row_of
from osprotocol._postgres.caller.commits import CallerCommits
from osprotocol._postgres.caller.kinds import call_as_caller, kind_of, usable_kind_of
from osprotocol._store.queries import read_queries, scalar
from osprotocol._store.reader_pool import ReaderPool
from osprotocol._store.rows import checksum

_SQL = read_queries("_postgres", "start.sql")
_EVENT_COLUMNS = ("run", *Event._fields, "checksum")
_FINISH_S = 1.0
"""How long an interrupted statement has to finish, and then to be cancelled."""

Query = Callable[[str, Mapping[str, str]], Awaitable[Any]]
"""Runs a query of `start.sql`, and returns its first value."""


def query_on(connection: Any, schema: str) -> Query:
    """Return a `Query` on a connection of psycopg, SQLAlchemy or Django, or on an SQLAlchemy session.

    Raises:
        InvalidOptionError: it is none of them, or cannot be used from this kind of client.
    """
    is_sqlalchemy = usable_kind_of(connection) in ("sqlalchemy", "async sqlalchemy")

    async def query(query_name: str, values: Mapping[str, str]) -> Any:
        sql = _SQL[query_name].replace("{schema}", f'"{schema}"')
        for name in values:
            sql = sql.replace(f"{{{name}}}", f":{name}" if is_sqlalchemy else f"%({name})s")
        return await call_as_caller(partial(execute_on, connection, sql, values))

    return query


def execute_on(connection: Any, sql: str, values: Mapping[str, str]) -> Any:
    """Execute SQL on a caller's connection. Return its first value, or an awaitable of that."""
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
    # Our own cursor: the connection's default may return other row types, or take other placeholders.
    with _kept_usable(connection):
        return _first(psycopg.Cursor(connection, row_factory=tuple_row).execute(sql, values).fetchone())


async def _on_async_psycopg(connection: psycopg.AsyncConnection, sql: str, values: Mapping[str, str]) -> Any:
    cursor = await psycopg.AsyncCursor(connection, row_factory=tuple_row).execute(sql, values)
    return _first(await cursor.fetchone())


def _on_sqlalchemy(connection: Any, sql: str, values: Mapping[str, str]) -> Any:
    from sqlalchemy import text

    async def first_of(outcome: Awaitable[Any]) -> Any:
        return (await outcome).scalar()

    outcome = connection.execute(text(sql), values)
    return first_of(outcome) if inspect.isawaitable(outcome) else outcome.scalar()


def _on_django(connection: Any, sql: str, values: Mapping[str, str]) -> Any:
    """Use Django's cursor, which works with psycopg2 as well."""
    with connection.cursor() as cursor, _kept_usable(connection.connection):
        cursor.execute(sql, values)
        return _first(cursor.fetchone())


@contextmanager
def _kept_usable(connection: object) -> Iterator[None]:
    """End a statement that a signal handler interrupts. psycopg 3 would reject all later ones, except after Ctrl-C."""
    try:
        yield
    except BaseException:
        if isinstance(connection, psycopg.Connection) and not connection.pgconn.pipeline_status:
            _end_statement(connection)
        raise


def _end_statement(connection: psycopg.Connection) -> None:
    try:
        if _discard_results(connection.pgconn):  # first, because a cancel fails the caller's transaction
            return
        connection.cancel_safe(timeout=_FINISH_S)
        if not _discard_results(connection.pgconn):
            connection.close()
    except psycopg.Error:  # the caller must get the handler's exception, and its next statement reports the loss
        connection.close()


def _discard_results(wire: psycopg.pq.abc.PGconn) -> bool:
    """Read until the connection is free. Return False if the server is silent for too long."""
    while wire.transaction_status == TransactionStatus.ACTIVE:
        if not wire.is_busy():
            wire.get_result()
            continue
        waiting = select.poll()
        waiting.register(wire.socket, select.POLLIN | (select.POLLOUT if wire.flush() else 0))
        if not waiting.poll(1_000 * _FINISH_S):
            return False
        wire.consume_input()
    return True


def _first(row: tuple[Any, ...] | None) -> Any:
    return None if row is None else scalar([row])


async def can_store_on(connection: Any, schema: str, readers: ReaderPool) -> bool:
    """Return whether a connection leads to the database of the runs, and may start runs there.

    The servers are asked, because URLs do not tell: host names differ, and poolers and replicas stand in between.
    """
    ours = await readers.read(lambda reader: scalar(reader.rows(_SQL["identity"], ())))
    query = query_on(connection, schema)
    return await query("identity", {}) == ours and bool(await query("may_start", {"given": schema}))


async def store_start(query: Query, decision: Decision, commits: CallerCommits) -> RunState | None:
    """Store the decision of a start. The workers are notified after the caller has committed.

    Return the run, with the key and input digest of the existing one if its id is taken; None if its key is taken.
    """
    state = decision.state
    events = [(state.key, *event, checksum(state.key, event)) for event in decision.events]
    # As ASCII, which every client_encoding can carry: the caller's settings are not ours to change.
    values = {
        "run": json.dumps({name: _plain(one) for name, one in zip(RUN_COLUMNS, row_of(state), strict=True)}),
        "events": json.dumps([dict(zip(_EVENT_COLUMNS, event, strict=True)) for event in events]),
    }
    if (transaction := await query("start", values)) is not None:
        commits.add(int(transaction), state)
        return state
    existing = _key_and_text(await query("known", {"id": json.dumps([state.id])}))
    if existing is None:
        return None
    key, input_digest = existing
    return state.but(key=key, input_digest=input_digest)


async def find_joined(query: Query, start: Start, quota: Quota, now: int) -> tuple[int, str] | None:
    """Return key and id of the run that a start with ``when_full="join"`` joins; None if it must start one."""
    given = {"line": start.line, "side": f"{start.line}{SIDE}", "workflow": start.workflow, "now": now}
    numbers = {"runs": quota.runs, "starts": quota.starts, "since": now - quota.per_ms * US_PER_MS}
    return _key_and_text(await query("joined", {"given": json.dumps(given | numbers)}))


def _key_and_text(found: str | bytes | None) -> tuple[int, str] | None:
    if found is None:
        return None
    key, text = (found.decode() if isinstance(found, bytes) else found).split(" ", 1)  # bytes with SQL_ASCII
    return int(key), text


async def add_starters(query: Query, key: int, names: tuple[str, ...]) -> None:
    """Add starters to a run that the caller's transaction has stored, and that no other transaction has seen."""
    found = await query("policy", {"given": json.dumps([key])})
    if found is not None:  # else it was deleted meanwhile
        policy = bytes(found).decode()
        joined = with_starters(policy, (*parse_policy(policy).starters, *names))
        if joined != policy:
            await query("set_policy", {"given": json.dumps([key, joined])})


def _plain(value: Any) -> Any:
    """Convert a boolean to 0 or 1, as our tables store it."""
    return int(value) if isinstance(value, bool) else value
