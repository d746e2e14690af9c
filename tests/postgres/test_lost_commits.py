"""An asynchronous standby takes over without the last events of runs, which then use the same numbers again."""

import asyncio
import contextlib
from collections.abc import AsyncIterator
from typing import Any

import pytest

from osprotocol import Context, connect, workflow
from osprotocol._postgres.connections import failover
from osprotocol.errors import RequestNotFoundError, RunNotFoundError, StoreError
from tests.postgres.failover import fail_over, stop_replicating, url_of
from tests.postgres.pooler import PGBOUNCER, Pooler
from tests.postgres.server import Server
from tests.processes.waiting import until
from tests.served import Served

pytestmark = pytest.mark.postgres


@pytest.fixture(autouse=True)
def accept_losses_at_once(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(failover, "_REJECT_BEHIND_S", 0)


@workflow(name="rewound")
async def rewound(ctx: Context) -> int:
    return 1


async def drain(items: AsyncIterator[Any], seen: list[Any]) -> None:
    async for item in items:
        seen.append(item)


async def test_nothing_that_waits_for_a_run_hangs(primary: Server, standby: Server) -> None:
    url = url_of(primary, standby)
    async with contextlib.AsyncExitStack() as stack:
        client = await stack.enter_async_context(connect(url, worker=False))
        served = await stack.enter_async_context(Served(client))
        token = await served.token_of("ann")
        remote = await stack.enter_async_context(connect(served.url, token=token.secret))
        execution = await client.start(rewound)
        await asyncio.to_thread(stop_replicating, primary, standby)
        over_http, events = await remote.get(execution.id), list[Any]()
        lost = [await one.start(rewound) for one in (client, remote)]
        ending = [drain(one, []) for one in (execution.parts(), over_http.parts(), over_http.events())]
        waiting = asyncio.gather(
            execution.result(),
            over_http.result(),
        )
        streams = asyncio.gather(*ending, return_exceptions=True)
        stream = asyncio.ensure_future(drain(execution.events(), events))
        for _ in range(3):
            await execution.pause()
            await execution.resume()
        gate = asyncio.ensure_future(execution.wait_for_approval())
        await until(lambda: bool(over_http.requests) and len(events) > 7)

        await asyncio.to_thread(fail_over, primary, standby)
        await until(lambda: not execution.requests and not over_http.requests)
        with pytest.raises((RequestNotFoundError, StoreError)):
            await gate
        for one in lost:
            with pytest.raises(RunNotFoundError):
                await one.result
        with pytest.raises(StoreError):
            await stream
        async with connect(url):
            assert list(await waiting) == [1, 1]
            assert all(one is None or isinstance(one, StoreError) for one in await streams)
        assert [event.cursor async for event in execution.events()][1] > events[-1].cursor


@pytest.mark.skipif(PGBOUNCER is None, reason="PgBouncer is not installed")
async def test_a_worker_behind_a_pooler_repeats_a_run_whose_end_was_lost(primary: Server, standby: Server) -> None:
    """On the new server, the run still belongs to this worker, whose connections to the pooler stay open."""
    may_end = asyncio.Event()

    async def work() -> None:
        await may_end.wait()

    @workflow(name="ended-twice")
    async def ended_twice(ctx: Context) -> int:
        await ctx.step(work)
        return 1

    with Pooler(primary.port) as pooler:
        async with connect(pooler.url) as worker:
            execution = await worker.start(ended_twice)
            await asyncio.to_thread(stop_replicating, primary, standby)
            may_end.set()
            await execution.result
            await asyncio.to_thread(fail_over, primary, standby)
            pooler.lead_to(standby.port)
            async with connect(standby.url, worker=False) as other:
                assert await (await other.get(execution.id)).result == 1
