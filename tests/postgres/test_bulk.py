"""Bulk actions take a few round trips for each page of runs, and keep the order of the runs."""

import threading
from contextlib import asynccontextmanager

import pytest

from osprotocol import Cancel, Context, connect, workflow
from osprotocol._postgres.commits.transaction import StaleStateError
from osprotocol._postgres.connections.pipeline import Pipeline
from osprotocol.errors import CancelVetoedError
from osprotocol.protocol.limit import Limit
from tests.http.servers import PERSON, Served
from tests.postgres.harness import connect_shared, empty_databases
from tests.processes.waiting import until

pytestmark = pytest.mark.postgres

RUNS = 60


@pytest.fixture(scope="module")
def database(server):
    return empty_databases(server.url)


@pytest.fixture
def trips(monkeypatch, only_when_told):
    """The round trips, without the listener's, for which no action waits."""
    sent, exchange = [], Pipeline.exchange

    def noted(self, statements):
        if threading.current_thread().name != "osprotocol-neighbours":
            sent.append(statements)
        return exchange(self, statements)

    monkeypatch.setattr(Pipeline, "exchange", noted)
    return sent


@workflow(name="bulk-asks")
async def asks(ctx: Context, number: int) -> None:
    await ctx.wait_for_approval("go?")


@workflow(name="bulk-fails")
async def fails(ctx: Context, number: int) -> None:
    raise KeyError(number)


@workflow(name="bulk-hears")
async def hears(ctx: Context, number: int) -> None:
    await ctx.wait_for_message("go", key="all")
    raise KeyError(number)


@workflow(name="bulk-waits")
async def waits(ctx: Context, number: int) -> None:
    await ctx.wait_for_message("never")


@workflow(name="bulk-parent")
async def parent(ctx: Context, number: int) -> None:
    await ctx.run(asks, number)


@workflow(name="bulk-failing-parent")
async def failing_parent(ctx: Context, number: int) -> None:
    await ctx.run(fails, number)


@asynccontextmanager
async def backlog(database, flow):
    """A client without a worker, and the ids of runs that have got as far as they can."""
    with database() as url:
        async with connect_shared(url) as worker:
            ids = await worker.start_many(flow, range(RUNS))
            await worker.send("go", key="all")
            await worker.clock.settle()
        async with connect(url, worker=False) as client:
            yield client, ids


async def check(trips, action, ids):
    trips.clear()
    assert [one.run_id for one in await action if one.ok] == ids
    assert len(trips) < RUNS


@pytest.mark.parametrize(
    "flow",
    [asks.with_options(limit=Limit(runs=1, key=lambda number: str(number // 2))), parent, waits],
    ids=["limits", "children", "messages"],
)
async def test_pause_resume_and_cancel_take_under_a_round_trip_a_run(database, trips, flow):
    async with backlog(database, flow) as (client, ids):
        await check(trips, client.pause_many(workflow=flow.name), ids[::-1])
        await check(trips, client.resume_many(workflow=flow.name), ids)
        await check(trips, client.cancel_many(workflow=flow.name, graceful=False), ids[::-1])


@pytest.mark.parametrize("flow", [hears, failing_parent], ids=["messages", "children"])
async def test_a_retry_takes_under_a_round_trip_a_run(database, trips, flow):
    async with backlog(database, flow) as (client, ids):
        await check(trips, client.retry_many(), ids)


async def test_through_a_server_it_takes_no_more(database, trips):
    async with backlog(database, fails) as (backend, ids):
        served = await Served(backend).open()
        try:
            async with connect(served.url, token=(await served.token_of(PERSON)).secret) as client:
                await check(trips, client.retry_many(), ids)
                new = [run.id async for run in backend.runs(status="pending")]
                await check(trips, client.cancel_many(status="pending"), new)
        finally:
            await served.close()


async def test_a_batch_that_keeps_conflicting_shrinks_and_keeps_its_order(database):
    async with backlog(database, fails) as (client, ids):
        store = client._engine.store
        after = store.before_commit

        def conflict_if_large(transaction):
            if len(list(transaction.dirty_runs)) > 20:
                raise StaleStateError()
            after(transaction)

        store.before_commit = conflict_if_large
        await client.retry_many()
        assert [run.origin.run_id async for run in client.runs(status="pending")] == ids[::-1]


async def test_a_damaged_run_does_not_spoil_its_batch(database):
    async with backlog(database, fails) as (client, ids):
        key = (await client._engine.find(ids[7])).key
        await client._engine.database.write(
            lambda one: one.execute("UPDATE journal SET checksum = 0 WHERE run = ?", key)
        )
        assert [one.run_id for one in await client.retry_many() if not one.ok] == [ids[7]]
        assert [run.origin.run_id async for run in client.runs(status="pending")] == (ids[:7] + ids[8:])[::-1]


async def test_each_run_gets_the_verdict_of_its_before_cancel_in_another_process(database):
    verdicts = [True, False, True]

    @workflow(name="bulk-judged", cancel=Cancel(before_cancel=lambda: verdicts.pop()))
    async def judged(ctx: Context, number: int) -> None:
        await ctx.wait_for_approval("go?")

    with database() as url:
        async with connect(url) as worker, connect(url, worker=False) as client:
            for number in range(3):
                await worker.start(judged, number)
            assert [one.code for one in await client.cancel_many() if not one.ok] == [CancelVetoedError.code]


async def test_without_a_limit_a_worker_still_begins_the_runs_in_their_order(database):
    begun = []

    async def note(ctx: Context, number: int) -> None:
        begun.append(number)

    flows = [workflow(name=f"bulk-{name}")(note) for name in ("even", "odd")]
    with database() as url:
        async with connect(url, worker=False) as client:
            for number in range(10):
                await client.start(flows[number % 2], number)
            await client.cancel_many()
            await client.retry_many(status="cancelled")
        async with connect(url, concurrency=1):
            await until(lambda: len(begun) == 10)
    assert begun == list(range(10))
