"""Through a pooler in transaction mode everything works; it only takes longer until others hear of it."""

import asyncio

import psycopg
import pytest

from osprotocol import Context, connect, step, workflow
from tests.postgres.harness import new_schema
from tests.postgres.pooler import PGBOUNCER, Pooler
from tests.postgres.server import Server
from tests.processes.waiting import until

pytestmark = [pytest.mark.postgres, pytest.mark.skipif(PGBOUNCER is None, reason="PgBouncer is not installed")]


@step
async def doubled(number: int) -> int:
    return 2 * number


@workflow(name="pooled")
async def pooled(ctx: Context, number: int) -> int:
    """Steps beside each other, a question, and a step."""
    some = await ctx.map(doubled, range(number))
    await ctx.wait_for_approval("Go on?")
    return await ctx.step(doubled, sum(some))


@pytest.mark.parametrize("listens", [True, False], ids=["listening", "polling"])
async def test_client_and_worker_work_through_a_pooler(server: Server, listens: bool) -> None:
    """A run is started, asks, is answered and ends, with a URL of its own for notifications and without."""
    with Pooler(server.port) as pooler:
        url = f"{pooler.url}?schema={new_schema()}" + (f"&listen={server.url}" if listens else "")
        async with connect(url), connect(url, worker=False) as client:
            runs = [await client.create_run(pooled, number).start() for number in range(1, 6)]
            for run in runs:
                async for event in run.events():
                    if event.type == "request.opened":
                        break
                await run.approve(by="ann")
            assert [await run.result for run in runs] == [2 * number * (number - 1) for number in range(1, 6)]


def is_used(server: Server) -> bool:
    """Whether anybody else is connected to it."""
    others = "SELECT count(*) > 1 FROM pg_stat_activity WHERE backend_type = 'client backend'"
    with psycopg.connect(server.url) as asking:
        return asking.execute(others).fetchall() == [(True,)]


async def test_a_pooler_that_leads_to_a_standby_is_waited_for(primary: Server, standby: Server) -> None:
    """Its clients stay connected while the server behind it changes, and for a moment that takes no writes."""
    with Pooler(primary.port) as pooler:
        async with connect(pooler.url) as client:
            await client.start(pooled, 0)
            pooler.lead_to(standby.port)
            await asyncio.to_thread(primary.stop, "immediate")
            run = asyncio.ensure_future(client.start(pooled, 1))
            await until(lambda: is_used(standby))
            await asyncio.to_thread(standby.promote)
            assert (await run).id
