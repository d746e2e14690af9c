"""The round trips of an operation on PostgreSQL do not follow the number of runs in it."""

from collections import Counter
from collections.abc import Awaitable, Callable
from datetime import timedelta
from typing import Any

import psycopg
import pytest

from benchmarks import growth
from osprotocol import Client, Limit, RunOptions
from osprotocol._engine.engine import EmbeddedEngine
from osprotocol._engine.runs import schedules
from osprotocol._lifecycle import commands as c
from osprotocol._postgres.commits.transaction import PostgresTransaction
from osprotocol._postgres.connections.connection import Connection
from osprotocol._postgres.queries import QUERIES
from osprotocol._store.transaction import Transaction
from tests.postgres.harness import empty_databases
from tests.postgres.server import Server
from tests.store.answered import check_answered_runs_go_before_newer_ones
from tests.store.growth import ask, check_inboxes_have_what_the_judge_allows, growing, keyed, opened, teams

pytestmark = pytest.mark.postgres

Act = Callable[[], Awaitable[object]]


@pytest.fixture(scope="module")
def database(server: Server) -> Any:
    return empty_databases(server.url)


@pytest.fixture
def statements(monkeypatch: pytest.MonkeyPatch, only_when_told: None) -> list[str]:
    """What transactions send while they decide and write; a batch counts once."""
    sent: list[str] = []
    writers: set[Connection] = set()

    def wrap(owner: type, name: str, note: Callable[..., None]) -> None:
        real = getattr(owner, name)

        def noted(self: Any, first: Any, *arguments: Any, **options: Any) -> Any:
            note(self, first)
            return real(self, first, *arguments, **options)

        monkeypatch.setattr(owner, name, noted)

    wrap(PostgresTransaction, "__init__", lambda _, connection: writers.add(connection))
    wrap(Connection, "_exchange", lambda connection, calls: sent.extend([calls[0].sql] * (connection in writers)))
    return sent


async def test_inboxes_have_what_the_judge_allows(database: Any) -> None:
    with database() as url:
        await check_inboxes_have_what_the_judge_allows(url)


async def test_an_empty_inbox_reads_no_entry_of_others(database: Any, server: Server) -> None:
    with database() as url:
        async with opened(url) as (client, engine):
            await ask(client, teams(200))
            schema = url.rpartition("=")[2]
            with psycopg.connect(server.url, autocommit=True) as owner:
                owner.execute(f"ANALYZE {schema}.inboxes, {schema}.requests")
            explain = "EXPLAIN (ANALYZE, COSTS OFF) " + QUERIES["requests_in_inboxes"]
            given = ('[["outsider","","approval"]]', 0, 51)
            plan = [line for (line,) in await engine.readers.read(lambda reading: reading.rows(explain, given))]
    assert [line for line in plan if "Scan using inboxes_pkey" in line and "rows=0" in line], plan


async def starts_with_limit_keys(client: Client, engine: EmbeddedEngine, count: int) -> Act:
    return lambda: client.start_many(keyed, range(count))


async def starts_with_rate_keys(client: Client, engine: EmbeddedEngine, count: int) -> Act:
    rated = growing.with_options(limit=Limit(starts=1, per_ms=60_000, key=lambda number: str(number)))
    return lambda: client.start_many(rated, range(count))


async def starts_with_idempotency_keys(client: Client, engine: EmbeddedEngine, count: int) -> Act:
    await engine.start_many(growing, [b'{"number":1}'] * (count // 2), RunOptions(idempotency_key="batch"))
    return lambda: engine.start_many(growing, [b'{"number":1}'] * count, RunOptions(idempotency_key="batch"))


async def ends_with_limit_keys(client: Client, engine: EmbeddedEngine, count: int) -> Act:
    keys = [(await engine.find(id)).key for id in (await client.start_many(keyed, range(count)))[::2]]

    def cancel(transaction: Transaction) -> None:
        transaction.preload(keys)
        for key in keys:
            transaction.apply(key, c.Cancel("ann", None))

    return lambda: engine.writer.execute(cancel)


async def due_timers(client: Client, engine: EmbeddedEngine, count: int) -> Act:
    await client.start_many(growing.with_options(start_at=timedelta(hours=1)), range(count))

    def sweep(transaction: Transaction) -> None:
        transaction.now += 2 * 3_600_000_000
        engine.timers._fire_due(transaction)
        assert len(list(transaction.dirty_runs)) == count

    return lambda: engine.writer.execute(sweep)


async def due_schedules(client: Client, engine: EmbeddedEngine, count: int) -> Act:
    for number in range(count):
        await client.schedule(f"s{number}", timedelta(hours=1), growing.create_run(number))

    def sweep(transaction: Transaction) -> None:
        transaction.now += 3_601_000_000
        schedules.start_due(transaction, engine.worker.starts, engine.writer.errors, lambda name: True)
        assert len(list(transaction.dirty_runs)) == count

    return lambda: engine.writer.execute(sweep)


async def prunes(client: Client, engine: EmbeddedEngine, count: int) -> Act:
    for id in await client.start_many(growing, range(count)):
        await engine.execute(id, c.Cancel("ann", None))

    async def prune() -> None:
        assert await client.prune(older_than=timedelta(hours=-1)) == count

    return prune


@pytest.mark.parametrize(
    "prepare",
    [
        starts_with_limit_keys,
        starts_with_rate_keys,
        starts_with_idempotency_keys,
        ends_with_limit_keys,
        due_timers,
        due_schedules,
        prunes,
    ],
)
async def test_ten_times_the_runs_take_no_more_round_trips(database: Any, statements: list[str], prepare: Any) -> None:
    counts = []
    for count in (6, 60):
        with database() as url:
            async with opened(url) as (client, engine):
                act = await prepare(client, engine, count)
                statements.clear()
                await act()
                counts.append(sum("pg_notify" not in sql for sql in statements))
    assert 0 < counts[1] <= counts[0], Counter(statements).most_common(1)


async def test_answered_runs_go_before_newer_ones(database: Any) -> None:
    with database() as url:
        await check_answered_runs_go_before_newer_ones(url)


async def test_the_benchmark_prints_its_plans_and_its_table(primary, monkeypatch, capsys):
    """It uses the store's internals, and `make bench` does not run it."""
    monkeypatch.setattr(growth, "_ROUNDS", 1)
    await growth._compare(primary.url, finished=100, waiting=100)
    plans, table = capsys.readouterr().out.split("| p50, ms |")
    assert "Execution Time" in plans
    assert "| inbox |" in table
