"""Reads that are asked at the same time share their round trips, and nothing else."""

import asyncio
import threading

import psycopg
import pytest

from osprotocol import Context, connect, current_step, step, workflow
from osprotocol._postgres.connections.replication import Replication
from osprotocol._postgres.reads.reader import PostgresReader
from osprotocol.errors import StoreError
from tests.postgres.harness import connect_shared, empty_databases
from tests.postgres.pooler import PGBOUNCER, Pooler
from tests.processes.waiting import until
from tests.server.security.world import RawStream, world

pytestmark = pytest.mark.postgres


@pytest.fixture(scope="module")
def database(server):
    return empty_databases(server.url)


@pytest.fixture
def url(database):
    with database() as made:
        yield made


@pytest.fixture
def trips(monkeypatch, only_when_told):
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
        monkeypatch.setattr(Replication, "wait_until_durable", lambda self, connection: confirmed.wait())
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


@workflow(name="shared-reads.publishes")
async def publishes(ctx: Context, number: int, size: int, waits: bool = False) -> str:
    ctx.publish(number=number, size=size)
    if waits:
        await ctx.wait_for_approval("Go?")
    return str(number).ljust(size)


async def everything_in(items):
    return [one async for one in items]


async def test_a_hundred_reads_of_runs_take_the_trips_of_a_few(url, trips):
    async def counted(reads):
        trips.clear()
        found = await asyncio.gather(*reads)
        assert len(trips) <= 8
        return found

    async with connect(url) as worker:
        started = await asyncio.gather(*(worker.start(publishes, number, 70_000) for number in range(100)))
        results = await asyncio.gather(*(one.result() for one in started))
    async with connect(url, worker=False) as client:
        runs = await counted(client.get(one.id) for one in started)
        assert [one["number"] for one in await counted(run.state() for run in runs)] == list(range(100))
        assert await counted(run.result() for run in runs) == results
        assert {one[-1].type for one in await counted(everything_in(run.events()) for run in runs)} == {"run.completed"}


async def test_the_state_takes_one_trip_and_one_more_without_the_key(url, trips):
    async with connect(url) as worker:
        started = await worker.start(publishes, 1, 2, True)
        await until(lambda: started.requests)
    async with connect(url, worker=False) as client:
        run = await client.get(started.id)
        for expected in (1, 2):
            trips.clear()
            assert (await run.state(), len(trips)) == ({"number": 1, "size": 2}, expected)
            client._engine._key_by_id.clear()


@pytest.mark.parametrize("kind", ["stream", "parts"])
async def test_a_hundred_followers_poll_together_and_get_the_last_part(url, trips, kind):
    go = asyncio.Event()

    @step
    async def answer(number: int) -> None:
        current_step().send(number)
        await go.wait()
        current_step().send("last")

    @workflow(name=f"shared-reads.{kind}")
    async def chat(ctx: Context, number: int) -> None:
        await ctx.step(answer, number)

    async with connect(url) as worker, connect(url, worker=False) as client:
        runs = await asyncio.gather(*(client.start(chat, number) for number in range(100)))
        await until(lambda: worker._engine.store.loop_reader.rows("SELECT count(*) FROM parts") == [(100,)])
        trips.clear()
        streams = [getattr(run, kind)() for run in runs]
        try:
            assert [one.data for one in await asyncio.gather(*map(anext, streams))] == list(range(100))
            assert len(trips) <= 8
        finally:
            go.set()
        assert [rest[0].data for rest in await asyncio.gather(*map(everything_in, streams))] == 100 * ["last"]


async def test_parts_over_http_share_their_check_of_the_rights(url, trips):
    go = asyncio.Event()

    @step
    async def answer() -> None:
        for number in range(100):
            current_step().send(f"word{number} ")
        await go.wait()

    @workflow(name="shared-reads.http")
    async def chat(ctx: Context) -> None:
        await ctx.step(answer)

    async with world(given=connect_shared(url)) as made:
        run, token = await made.client.start(chat), made.secrets["admin"]
        stream = RawStream(made.app, f"/api/v1/runs/{run.id}/events", {"Authorization": f"Bearer {token}"})
        try:
            await stream.until(b"word98")
            assert sum(one.count("find_setting") for one in trips) < 20
        finally:
            go.set()
            await stream.close()
