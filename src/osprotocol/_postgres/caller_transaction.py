"""A run that is stored in the caller's own transaction: it exists when that is committed, together with its rows."""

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

Ask = Callable[[str, Mapping[str, str]], Awaitable[Any]]
"""Gives the first value that a query of `start.sql` finds."""


def asking(connection: Any, schema: str) -> Ask:
    """What asks on a connection of psycopg or SQLAlchemy, sync or async, or in a session of SQLAlchemy.

    Raises:
        InvalidOptionError: it is none of them.
    """
    is_psycopg = isinstance(connection, psycopg.Connection | psycopg.AsyncConnection)
    if not is_psycopg and not any(one.__module__.startswith("sqlalchemy.") for one in type(connection).__mro__):
        kinds = "a psycopg 3 connection, or an SQLAlchemy connection or session"
        raise InvalidOptionError("RunOptions.connection", f"must be {kinds}, not {connection!r:.80}")

    async def ask(query: str, values: Mapping[str, str]) -> Any:
        sql = _SQL[query].replace("{schema}", f'"{schema}"')
        for name in values:
            sql = sql.replace(f"{{{name}}}", f"%({name})s" if is_psycopg else f":{name}")
        if not is_psycopg:
            from sqlalchemy import text

            return (await _done(connection.execute(text(sql), values))).scalar()
        # Of its own: the connection's may give other rows, or take other parameters.
        kind: Any = psycopg.Cursor if isinstance(connection, psycopg.Connection) else psycopg.AsyncCursor
        cursor = kind(connection, row_factory=tuple_row)
        await _done(cursor.execute(sql, values))
        row = await _done(cursor.fetchone())
        return None if row is None else scalar([row])

    return ask


async def _done(outcome: Any) -> Any:
    return await outcome if inspect.isawaitable(outcome) else outcome


async def store_start(ask: Ask, decision: Decision, channel: str) -> int | None:
    """Store what a start came to, and let others hear of it once it is committed.

    Gives the row of the run, which may have been there; None when its key belongs to another run.
    """
    state, news = decision.state, NotifyPayload()
    news.note(state, 1)
    events = [(state.key, *event, checksum(state.key, event)) for event in decision.events]
    # As ASCII, which every client_encoding can carry: the caller's settings are not ours to change.
    values = {
        "run": json.dumps({name: _plain(one) for name, one in zip(RUN_COLUMNS, row_of(state), strict=True)}),
        "events": json.dumps([dict(zip(_EVENT_COLUMNS, event, strict=True)) for event in events]),
        "channel": channel,
        "news": next(iter(news.texts())),
    }
    made = await ask("start", values)
    key = made if made is not None else await ask("known", {"id": json.dumps([state.id])})
    return None if key is None else int(key)


async def find_joined(ask: Ask, start: Start, quota: Quota, now: int) -> tuple[int, str] | None:
    """Row and id of the run that a start with ``when_full="join"`` gets; None if it has to start one."""
    given = {"line": start.line, "side": f"{start.line}{SIDE}", "workflow": start.workflow, "now": now}
    numbers = {"runs": quota.runs, "starts": quota.starts, "since": now - quota.per_ms * US_PER_MS}
    found = await ask("joined", {"given": json.dumps(given | numbers)})
    if found is None:
        return None
    key, run_id = (found.decode() if isinstance(found, bytes) else found).split(" ", 1)  # bytes with SQL_ASCII
    return int(key), run_id


async def add_starters(ask: Ask, key: int, names: tuple[str, ...]) -> None:
    """Add starters to a run that the caller's transaction has stored, and that nobody else has seen."""
    found = await ask("policy", {"given": json.dumps([key])})
    if found is not None:  # else it was deleted meanwhile
        policy = bytes(found).decode()
        joined = with_starters(policy, (*parse_policy(policy).starters, *names))
        if joined != policy:
            await ask("set_policy", {"given": json.dumps([key, joined])})


def _plain(value: Any) -> Any:
    """Truth values are 0 and 1 in our tables."""
    return int(value) if isinstance(value, bool) else value
