"""Idle workers share the runs that become ready together."""

from __future__ import annotations

import asyncio
import contextlib
from collections import Counter

import pytest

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


@pytest.mark.slow
@pytest.mark.parametrize("batch", BATCHES)
async def test_each_worker_takes_about_its_share(tmp_path, batch, monkeypatch):
    await check_shares(tmp_path / "runs.db", batch, monkeypatch)


@pytest.mark.slow
async def test_workers_that_selected_a_workflow_share_its_children(tmp_path, monkeypatch):
    await check_shares(tmp_path / "runs.db", children, monkeypatch, frozenset({"shared-book"}))


@pytest.mark.slow
@pytest.mark.parametrize("batch", BATCHES)
async def test_a_worker_takes_what_the_others_have_no_room_for(tmp_path, batch, monkeypatch):
    monkeypatch.setattr(fair_share, "_FIRST_WAIT_S", 0.01)
    async with workers(tmp_path / "runs.db", [100, 1, 1]) as (clients, found):
        await batch(tmp_path / "runs.db", clients)
        await until(lambda: sum(pages(found)) == RUNS)


async def test_quick_runs_do_not_wait_for_workers_that_take_none(tmp_path, monkeypatch):
    monkeypatch.setattr(fair_share, "_FIRST_WAIT_S", 3_600.0)
    async with workers(tmp_path / "runs.db", [100, 1]) as (clients, found):
        found[1].accepts = False
        gate[0].set()
        for run_id in await clients[0].start_many(page, range(RUNS)):
            await (await clients[0].get(run_id)).result
