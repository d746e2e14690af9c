"""A million finished and a hundred thousand waiting runs in PostgreSQL, beside none: `make bench-growth`.

Prints how long starting, claiming, the list and the inbox take with and without them, and how the server finds what
they ask for. Needs some 3 GB of disk.
"""

import argparse
import asyncio
import statistics
import sys
import time
from collections import defaultdict
from collections.abc import Awaitable, Iterable
from datetime import timedelta
from pathlib import Path
from typing import Any

sys.path.insert(0, str(Path(__file__).resolve().parent.parent))

import psycopg

from osprotocol import Client, Context, connect, workflow
from osprotocol._engine.views.lists import RunPage
from osprotocol._engine.views.request_lists import RequestPage
from osprotocol._lifecycle.state import REQUEST_COLUMNS, RUN_COLUMNS
from osprotocol._postgres.connections.address import parse_address
from osprotocol._postgres.connections.connection import Connection
from osprotocol._postgres.connections.replication import Replication
from osprotocol._postgres.queries import DIALECT, Queries
from osprotocol._postgres.reads.reader import PostgresReader
from osprotocol._postgres.reads.watermark import Watermark
from osprotocol._store.reader import Need
from osprotocol.engine import Filter, RequestFilter
from osprotocol.protocol.run import RunStatus
from tests.postgres.server import Server, find_binaries

_ROUNDS = 200
_WIDTH = 120
_AT_ONCE = 100_000
_FEW = 60
"""More than a page, so that pages are full."""
_MOST = 1.5
"""Times slower than with few."""
_EVENTS = (
    "id",
    "run",
    "number",
    "at",
    "type",
    "status",
    "position",
    "name",
    "digest",
    "started_at",
    "value",
    "checksum",
)


@workflow
async def quick(ctx: Context, number: int) -> int:
    """Nothing."""
    return number


@workflow
async def asking(ctx: Context) -> None:
    """Wait for a person for a month."""
    await ctx.wait_for_approval("Go on?", timeout=timedelta(days=30))


def _copied(schema: str, table: str, columns: Iterable[str], changed: dict[str, str], condition: str) -> str:
    """SQL that copies rows so many times; `n` counts the copies."""
    chosen = ", ".join(changed.get(column, f"t.{column}") for column in columns)
    copies = "generate_series(%(first)s::bigint, %(last)s::bigint) AS n"
    into = f"{schema}.{table}"
    return f"INSERT INTO {into} ({', '.join(columns)}) SELECT {chosen} FROM {into} t, {copies} WHERE {condition}"


def _fill(url: str, schema: str, run_id: str, count: int) -> None:
    """Copy a run with its events and requests so many times, each a millisecond older than the one before."""
    is_chosen, id = f"t.run = (SELECT key FROM {schema}.runs WHERE id = %(id)s)", "t.id || '-' || n"
    run, event = "t.run - n * 1024000", f"nextval('{schema}.journal_ids')"
    copies = (
        _copied(schema, "runs", RUN_COLUMNS, {"key": "t.key - n * 1024000", "id": id}, "t.id = %(id)s"),
        _copied(schema, "journal", _EVENTS, {"id": event, "run": run}, is_chosen),
        _copied(schema, "requests", REQUEST_COLUMNS, {"key": "t.key - n * 1024000", "id": id, "run": run}, is_chosen),
    )
    with psycopg.connect(url, autocommit=True) as owner:
        for first in range(1, count + 1, _AT_ONCE):
            for copy in copies:
                owner.execute(copy, {"id": run_id, "first": first, "last": min(first + _AT_ONCE - 1, count)})


async def _measure(client: Client, found: dict[str, list[float]]) -> None:
    """Do each thing once, and note how many milliseconds it took."""

    async def timed(what: str, doing: Awaitable[Any]) -> Any:
        before = time.perf_counter()
        outcome = await doing
        found[what].append(1_000 * (time.perf_counter() - before))
        return outcome

    execution = await timed("start", client.start(quick, 1))
    await timed("claim, execute and finish", _result(execution))
    await timed("list", client.runs())
    await timed("list of those that wait", client.runs(status="awaiting"))
    await timed("list of a workflow", client.runs(workflow="quick"))
    await timed("inbox", client.requests())


async def _result(execution: Any) -> Any:
    return await execution.result


class _Explaining(PostgresReader):
    """Prints how the server finds what is asked."""

    def _query(self, needs: list[Need]) -> list[list[tuple[Any, ...]]]:
        queries = self._ensure_connected()._queries
        for plan in super()._query([(f"EXPLAIN (ANALYZE, COSTS OFF) {queries[name]}", given) for name, given in needs]):
            print("\n".join(f"    {line[:_WIDTH]}" for (line,) in plan))
        return super()._query(needs)


def _explain(url: str) -> None:
    address = parse_address(url)
    queries = Queries(address.schema)
    reading = _Explaining(
        address.display_url, lambda: Connection(address, queries), Watermark(), Replication(), lambda: None
    )
    print("\nclaim:\n")
    reading.rows("ready_runs", ('["quick"]', 0, 0, "[]", 100, "null", '["quick"]'))
    pages: dict[str, RunPage | RequestPage] = {
        "list": RunPage(Filter(), 50, None, DIALECT),
        "list of those that wait": RunPage(Filter(status=(RunStatus.AWAITING,)), 50, None, DIALECT),
        "list of a workflow": RunPage(Filter(workflow="quick"), 50, None, DIALECT),
        "inbox": RequestPage(RequestFilter(open=True), 50, None, time.time_ns() // 1_000),
    }
    for what, page in pages.items():
        print(f"\n{what}:\n")
        with reading.snapshot():
            page.read(reading)
    reading.release()


async def _fill_schema(server: str, schema: str, finished: int, waiting: int) -> None:
    """Copies of one run that has ended, and of one that waits for a person."""
    async with connect(f"{server}?schema={schema}") as client:
        done, asked = await client.start(quick, 0), await client.start(asking)
        await done.result
        async for event in asked.events():
            if event.type == "run.parked":
                break
    for run_id, count in ((done.id, finished), (asked.id, waiting)):
        await asyncio.to_thread(_fill, server, schema, run_id, count)


async def _compare(server: str, finished: int, waiting: int) -> bool:
    """Measure a full schema and one that has a page of each, in turn; whether it is quick enough."""
    await _fill_schema(server, "few", _FEW, _FEW)
    await _fill_schema(server, "many", finished, waiting)
    with psycopg.connect(server, autocommit=True) as owner:
        owner.execute("VACUUM ANALYZE")
        owner.execute("CHECKPOINT")
    _explain(f"{server}?schema=many")
    few, many = defaultdict[str, list[float]](list), defaultdict[str, list[float]](list)
    async with connect(f"{server}?schema=few") as small, connect(f"{server}?schema=many") as big:
        for _ in range(_ROUNDS):
            await _measure(small, few)
            await _measure(big, many)
    print(f"\n| p50, ms | {_FEW} finished, {_FEW} waiting | {finished:,} finished, {waiting:,} waiting | times |")
    print("|---|--:|--:|--:|")
    slowest = 0.0
    for what in few:
        before, after = statistics.median(few[what]), statistics.median(many[what])
        slowest = max(slowest, after / before)
        print(f"| {what} | {before:.2f} | {after:.2f} | {after / before:.2f} |")
    return slowest <= _MOST


def main() -> int:
    """Exit code 1 if anything is more than half as slow again."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").partition("\n")[0])
    parser.add_argument("--finished", type=int, default=1_000_000)
    parser.add_argument("--waiting", type=int, default=100_000)
    chosen = parser.parse_args()
    binaries = find_binaries()
    if binaries is None:
        sys.exit("there is no PostgreSQL here; install the system's, or run make setup-postgres")
    with Server(binaries) as server:
        return int(not asyncio.run(_compare(server.url, chosen.finished, chosen.waiting)))


if __name__ == "__main__":
    sys.exit(main())
