"""What the simulation cannot hold, in a seeded table in which every two values meet: threads, processes, PostgreSQL.

In each row, something happens to a run while its step holds the only thread or process.
"""

import asyncio
import random
from contextlib import AsyncExitStack
from itertools import combinations, product

import psycopg
import pytest
from sqlalchemy import create_engine
from sqlalchemy.orm import sessionmaker

from osprotocol import Limit, connect
from osprotocol._runtime.core.pools import threads
from tests.patience import PATIENCE_S
from tests.postgres.conftest import server  # noqa: F401 - a fixture
from tests.postgres.harness import new_schema
from tests.processes import pair_flows as flows
from tests.processes.waiting import until, until_it

PAID, REFUNDED = ["reserve", "pay"], ["reserve", "refund"]


class Shop:
    """A run, and the worker that executes it."""

    def __init__(self, folder, url, executor):
        self.folder, self.url, self.executor = folder, url, executor
        self.stack, self.run = AsyncExitStack(), None

    @property
    def effects(self):
        return (self.folder / "effects").read_text(encoding="utf-8").split()

    async def open(self):
        self.client = await self.stack.enter_async_context(connect(self.url, durability="off", grace=PATIENCE_S))
        self.worker = self.client._engine.worker
        self.worker.linger_s = 0
        self.run = self.run and await self.client.get(self.run.id)

    async def finish_step(self):
        (self.folder / "go").touch()
        await until(lambda: not self.worker.attempts)

    async def stop(self):
        closing = asyncio.create_task(self.client.close())
        await until(lambda: not self.worker.accepts_runs)
        await self.finish_step()
        await closing

    async def request(self, kind):
        async def found():
            return (await self.client.requests(kind=kind)).items

        await until_it(found)
        return (await found())[0]

    async def held_until(self, release):
        await self.finish_step()
        assert self.effects == ["reserve"]
        await release()
        return PAID


async def bulk_pause(shop):
    await shop.client.pause_many(label="shop=a")
    return await shop.held_until(lambda: shop.client.resume_many(label="shop=a"))


async def workflow_pause(shop):
    await shop.client.pause_workflow(name := shop.run.snapshot.workflow)
    return await shop.held_until(lambda: shop.client.resume_workflow(name))


async def gate(shop):
    decided = asyncio.create_task(shop.run.wait_for_approval("Continue?"))
    await until(lambda: shop.run.requests)
    return await shop.held_until(lambda: asyncio.gather(shop.run.approve(), decided))


async def bulk_cancel(shop):
    await shop.client.cancel_many(label="shop=a")
    return REFUNDED


async def clean_stop(shop):
    await shop.stop()
    return await shop.held_until(shop.open)


async def cancel_after_deploy(shop):
    await shop.stop()
    flows.GREETING[0] = "Thanks for your order"
    async with connect(shop.url, worker=False) as client:
        assert await (await client.get(shop.run.id)).cancel() == "cancelling"
    await shop.open()
    await (await shop.request("attention")).respond("accept")
    return REFUNDED


async def restore(shop):
    await shop.client.backup(shop.folder / "copy.db")
    await shop.finish_step()
    await shop.run.result
    await shop.stop()
    shop.url = shop.folder / "copy.db"
    await shop.open()
    await shop.request("attention")
    await shop.run.cancel()
    return [*PAID, "refund"]


async def expiry(shop):
    late = await flows.LATE_TASKS[shop.executor].start(str(shop.folder), "late")
    assert (await late.wait(), late.snapshot.cancel_reason) == ("cancelled", "expired")
    return PAID


EVENTS = (bulk_pause, workflow_pause, gate, bulk_cancel, clean_stop, cancel_after_deploy, restore, expiry)
DIMENSIONS = {
    "event": [one.__name__ for one in EVENTS],
    "executor": list(flows.EXECUTORS),
    "option": list(flows.OPTIONS),
    "place": ["root", "child", "branch"],
    "limit": ["limited", "unlimited"],
    "store": ["sqlite", "postgres", "caller's transaction"],
}
IMPOSSIBLE = {("transaction", "once")}
"""The decorator rejects it."""


def pairs_in(row):
    return set(combinations(row, 2))


def pairwise_rows():
    """Take the row that adds the most pairs, until none adds any."""
    rows = [row for row in product(*DIMENSIONS.values()) if not pairs_in(row) & IMPOSSIBLE]
    random.Random(0).shuffle(rows)
    pairs_by_row = {row: pairs_in(row) for row in rows}
    missing = set().union(*pairs_by_row.values())
    while missing:
        yield (best := max(rows, key=lambda row: len(pairs_by_row[row] & missing)))
        missing -= pairs_by_row[best]


ROWS = list(pairwise_rows())


def test_every_two_values_meet():
    wanted = {pair for two in combinations(DIMENSIONS.values(), 2) for pair in product(*two)}
    assert set().union(*map(pairs_in, ROWS)) == wanted - IMPOSSIBLE


@pytest.fixture
def folder(tmp_path, monkeypatch):
    database = create_engine(f"sqlite:///{tmp_path}/shop.db")
    monkeypatch.setattr(flows, "SESSIONS", [sessionmaker(database)])
    monkeypatch.setattr(flows, "GREETING", list(flows.GREETING))
    monkeypatch.setattr(threads, "max_step_threads", lambda concurrency: 1)
    monkeypatch.setenv("PYTHON_CPU_COUNT", "1")
    (tmp_path / "effects").touch()
    yield tmp_path
    database.dispose()


@pytest.mark.parametrize(
    list(DIMENSIONS),
    [pytest.param(*row, marks=pytest.mark.slow if "sqlite" in row else pytest.mark.postgres) for row in ROWS],
)
async def test_each_effect_happens_once_and_only_when_it_may(
    request, folder, event, executor, option, place, limit, store
):
    address = None if store == "sqlite" else request.getfixturevalue("server").url
    shop = Shop(folder, f"{address}?schema={new_schema()}" if address else folder / "runs.db", executor)
    flow = (flows.basket if place == "child" else flows.order).with_options(labels={"shop": "a"})
    flow = flow.with_options(limit=Limit(1)) if limit == "limited" else flow
    async with shop.stack, asyncio.timeout(PATIENCE_S):
        await shop.open()
        shop.stack.callback((folder / "go").touch)
        async with AsyncExitStack() as caller:
            if store == "caller's transaction":
                connection = await caller.enter_async_context(await psycopg.AsyncConnection.connect(address))
                flow = flow.with_options(connection=connection)
            started = await flow.start(str(folder), executor, option, place)
        await until(lambda: shop.effects)
        shop.run = await shop.client.get(started.id)
        expected = await globals()[event](shop)
        await shop.finish_step()
        # A cancelled root does not wait for its child's cleanup, which a restored worker may claim only afterwards.
        for child in (await shop.client.runs(parent=shop.run.id)).items:
            await (await shop.client.get(child.id)).wait()
        assert (await shop.run.wait(), shop.effects) == ("completed" if expected == PAID else "cancelled", expected)
