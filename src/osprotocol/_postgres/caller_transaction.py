"""Stores a run in the caller's own transaction, so that it is committed together with the caller's rows."""

from __future__ import annotations

import inspect
import json
from collections.abc import Awaitable, Callable, Mapping
from typing import Any

import psycopg
from psycopg.rows import tuple_row

from osprotocol._clock import US_PER_MS
from osprotocol._engine.runs.admission import SIDE
from osprotocol._lifecycle.commands import Start
from osprotocol._lifecycle.policy import Quota, parse_policy, with_starters
from osprotocol._lifecycle.state import RUN_COLUMNS, Decision, Event, row_of
from osprotocol._postgres.notify_payload import NotifyPayload
from osprotocol._store.queries import read_queries, scalar
from osprotocol._store.transaction import checksum
from osprotocol.errors import InvalidOptionError

_SQL = read_queries("_postgres", "start.sql")
_EVENT_COLUMNS = ("run", *Event._fields, "checksum")

Query = Callable[[str, Mapping[str, str]], Awaitable[Any]]
"""Runs a query of `start.sql`, and returns its first value."""


def query_on(connection: Any, schema: str) -> Query:
    """Return a `Query` on a connection of psycopg or SQLAlchemy, sync or async, or on an SQLAlchemy session.

    Raises:
        InvalidOptionError: it is none of them.
    """
    is_psycopg = isinstance(connection, psycopg.Connection | psycopg.AsyncConnection)
    if not is_psycopg and not any(one.__module__.startswith("sqlalchemy.") for one in type(connection).__mro__):
        kinds = "a psycopg 3 connection, or an SQLAlchemy connection or session"
        raise InvalidOptionError("RunOptions.connection", f"must be {kinds}, not {connection!r:.80}")

    async def query(query_name: str, values: Mapping[str, str]) -> Any:
        sql = _SQL[query_name].replace("{schema}", f'"{schema}"')
        for name in values:
            sql = sql.replace(f"{{{name}}}", f"%({name})s" if is_psycopg else f":{name}")
        if not is_psycopg:
            from sqlalchemy import text

            return (await _awaited(connection.execute(text(sql), values))).scalar()
        # Our own cursor: the connection's default may return other row types, or take other placeholders.
        kind: Any = psycopg.Cursor if isinstance(connection, psycopg.Connection) else psycopg.AsyncCursor
        cursor = kind(connection, row_factory=tuple_row)
        await _awaited(cursor.execute(sql, values))
        row = await _awaited(cursor.fetchone())
        return None if row is None else scalar([row])

    return query


async def _awaited(outcome: Any) -> Any:
    return await outcome if inspect.isawaitable(outcome) else outcome


async def store_start(query: Query, decision: Decision, channel: str) -> int | None:
    """Store the decision of a start, with a notification that is sent when the caller commits.

    Return the key of the run, which may already have existed; None if the new key belongs to another run.
    """
    state, payload = decision.state, NotifyPayload()
    payload.note(state, 1)
    events = [(state.key, *event, checksum(state.key, event)) for event in decision.events]
    # As ASCII, which every client_encoding can carry: the caller's settings are not ours to change.
    values = {
        "run": json.dumps({name: _plain(one) for name, one in zip(RUN_COLUMNS, row_of(state), strict=True)}),
        "events": json.dumps([dict(zip(_EVENT_COLUMNS, event, strict=True)) for event in events]),
        "channel": channel,
        "news": next(iter(payload.texts())),
    }
    inserted = await query("start", values)
    key = inserted if inserted is not None else await query("known", {"id": json.dumps([state.id])})
    return None if key is None else int(key)


async def find_joined(query: Query, start: Start, quota: Quota, now: int) -> tuple[int, str] | None:
    """Return key and id of the run that a start with ``when_full="join"`` joins; None if it must start one."""
    given = {"line": start.line, "side": f"{start.line}{SIDE}", "workflow": start.workflow, "now": now}
    numbers = {"runs": quota.runs, "starts": quota.starts, "since": now - quota.per_ms * US_PER_MS}
    found = await query("joined", {"given": json.dumps(given | numbers)})
    if found is None:
        return None
    key, run_id = (found.decode() if isinstance(found, bytes) else found).split(" ", 1)  # bytes with SQL_ASCII
    return int(key), run_id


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
