"""Batches of runs that become ready together, and a check that idle workers share them, for both engines."""

import asyncio
import contextlib
from collections import Counter

from osprotocol import Context, connect, step, workflow
from osprotocol._engine.worker import fair_share
from tests.processes.waiting import until

RUNS, WORKERS = 32, 4
gate: list[asyncio.Event] = []


@step
async def slow() -> None:
    await gate[0].wait()


@workflow(name="shared-page")
async def page(ctx: Context, number: int) -> None:
    await ctx.step(slow)


@workflow(name="shared-book")
async def book(ctx: Context) -> None:
    await ctx.map(page, range(RUNS), max_concurrency=RUNS)


@contextlib.asynccontextmanager
async def workers(database, concurrencies, selected=None):
    gate[:] = [asyncio.Event()]
    async with contextlib.AsyncExitStack() as stack:
        clients = [await stack.enter_async_context(connect(database, concurrency=one)) for one in concurrencies]
        found = [client._engine.worker for client in clients]
        for client in clients if selected else ():
            client._engine.worker.claimer.selected = selected
            client._engine._membership._definitions = {}
        stack.callback(gate[0].set)

        def know_each_other():
            return all(
                len(client._engine._membership._live_workers) == len(clients)
                and all(
                    not selected or "shared-page" not in peer.workflows
                    for peer in client._engine._membership._live_workers
                )
                and client._engine.worker.claimer._is_drained
                for client in clients
            )

        await until(know_each_other)
        yield clients, found


def pages(found):
    return [Counter(one.claim.workflow.name for one in worker.attempts.values())["shared-page"] for worker in found]


async def batch_of_a_client(database, clients):
    async with connect(database, worker=False) as client:
        await client.start_many(page, range(RUNS))


async def batch_of_a_worker(database, clients):
    await clients[0].start_many(page, range(RUNS))


async def children(database, clients):
    await clients[0].start(book)


BATCHES = [batch_of_a_client, batch_of_a_worker, children]


async def check_shares(database, batch, monkeypatch, selected=None):
    monkeypatch.setattr(fair_share, "_FIRST_WAIT_S", 3_600.0)  # however long a busy machine takes to wake the others
    async with workers(database, [100] * WORKERS, selected) as (clients, found):
        await batch(database, clients)
        await until(lambda: sum(pages(found)) == RUNS)
        assert max(pages(found)) <= 2 * RUNS // WORKERS
