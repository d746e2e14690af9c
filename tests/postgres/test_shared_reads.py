"""Reads that are asked at the same time share their round trips, and nothing else."""

from __future__ import annotations

import asyncio
import threading

import psycopg
import pytest

from osprotocol import connect
from osprotocol._postgres.reader import PostgresReader
from osprotocol._postgres.replication import Replication
from osprotocol.errors import StoreError
from tests.postgres.harness import empty_databases
from tests.postgres.pooler import PGBOUNCER, Pooler
from tests.processes.waiting import until

pytestmark = pytest.mark.postgres


@pytest.fixture(scope="module")
def database(server):
    return empty_databases(server.url)


@pytest.fixture
def url(database):
    with database() as made:
        yield made


@pytest.fixture
def trips(monkeypatch):
    """The queries of each round trip of a reader."""
    sent, query = [], PostgresReader._query

    def noted(self, needs):
        sent.append([name for name, _ in needs])
        return query(self, needs)

    monkeypatch.setattr(PostgresReader, "_query", noted)
    return sent


def count_up(start, steps):
    def read(reader):
        number = start
        for _ in range(steps):
            [(number,)] = reader.query("SELECT ? + 1", number)
        return number

    return read


async def test_reads_take_as_many_trips_as_the_longest(url, trips):
    async with connect(url, worker=False) as client:
        trips.clear()
        reads = (client._engine.readers.read(count_up(10 * number, 3), ()) for number in range(100))
        assert await asyncio.gather(*reads) == [10 * number + 3 for number in range(100)]
        assert len(trips) == 3


async def test_a_long_read_and_one_of_all_events_finish_alone(url):
    async with connect(url, worker=False) as client:
        reads = (count_up(0, 30), count_up(0, 1), lambda reader: reader.query("events_since", 0, 1))
        assert await asyncio.gather(*(client._engine.readers.read(one, ()) for one in reads)) == [30, 1, []]


@pytest.mark.parametrize(
    ("bad", "error"), [(lambda reader: 1 // 0, ZeroDivisionError), (lambda one: one.rows("SELECT 1 / 0"), StoreError)]
)
async def test_an_error_reaches_only_its_own_read(url, bad, error):
    async with connect(url, worker=False) as client:
        reads = (client._engine.readers.read(one, ()) for one in (bad, count_up(0, 2)))
        failed, found = await asyncio.gather(*reads, return_exceptions=True)
        assert (type(failed), found) == (error, 2)


async def test_a_cancelled_read_leaves_the_others(url):
    async with connect(url, worker=False) as client:
        entered, go = threading.Event(), threading.Event()
        reads = (lambda reader: (entered.set(), go.wait()), count_up(0, 2))
        first, second = (asyncio.create_task(client._engine.readers.read(one, ())) for one in reads)
        await until(entered.is_set)
        first.cancel()
        go.set()
        assert await second == 2


async def test_only_the_durable_read_waits_for_the_standby(url, monkeypatch):
    async with connect(url, worker=False) as client:
        confirmed = threading.Event()
        monkeypatch.setattr(Replication, "confirm", lambda self, connection: confirmed.wait())
        reads = (lambda reader: reader.durable(reader.rows("SELECT 1")), count_up(0, 2))
        durable, other = (asyncio.create_task(client._engine.readers.read(one, ())) for one in reads)
        try:
            assert await other == 2
            assert not durable.done()
        finally:
            confirmed.set()
        assert await durable == [(1,)]


async def test_an_idle_reader_holds_no_snapshot(url, server):
    async with connect(url, worker=False) as client:
        [backend] = await client._engine.readers.read(lambda reader: reader.rows("SELECT pg_backend_pid()"))
        state = "SELECT state, backend_xmin FROM pg_stat_activity WHERE pid = %s"
        with psycopg.connect(server.url, autocommit=True) as other:
            await until(lambda: other.execute(state, backend).fetchall() == [("idle", None)])


@pytest.mark.skipif(PGBOUNCER is None, reason="PgBouncer is not installed")
async def test_reads_behind_a_pooler_keep_their_snapshots(url, server):
    def read(reader):
        return {reader.query("SELECT pg_backend_pid(), now() WHERE ? > 0", turn)[0] for turn in (1, 2)}

    with Pooler(server.port) as pooler:
        async with connect(url.replace(server.url, pooler.url), worker=False) as client:
            found = await asyncio.gather(*(client._engine.readers.read(read) for _ in range(100)))
            assert set(map(len, found)) == {1}
