"""Who still waits for a run when the client closes, or asks afterwards, is told: nobody waits for ever."""

import asyncio
from pathlib import Path

import pytest

from osprotocol import Context, connect, workflow
from osprotocol.client import Client
from osprotocol.errors import EngineClosedError, RunNotFoundError
from osprotocol.protocol.request import Request
from osprotocol.testing import connect as connect_virtual
from tests.patience import PATIENCE_S
from tests.served import Served


@workflow(name="closing.asks")
async def asks(ctx: Context) -> bool:
    return (await ctx.wait_for_approval("Go?")).approved


async def _wait_over_its_end(client: Client) -> None:
    execution = await client.create_run(asks).start()

    async def read() -> None:
        async for _ in execution.events():
            pass

    async def ask(request: Request) -> None:
        await asyncio.get_running_loop().create_future()  # nobody is there

    waiting = [asyncio.ensure_future(one) for one in (execution.wait(), read(), execution.attend(ask))]
    for _ in range(10):
        await asyncio.sleep(0)
    await client.close()
    async with asyncio.timeout(PATIENCE_S):
        outcomes = await asyncio.gather(*waiting, return_exceptions=True)
        assert {type(one) for one in outcomes} == {EngineClosedError}
        with pytest.raises(EngineClosedError):
            await execution.result


async def test_nobody_waits_for_a_client_that_is_closed(tmp_path: Path) -> None:
    """On a database of this machine."""
    await _wait_over_its_end(await connect(tmp_path / "runs.db").open())


async def test_nobody_waits_for_a_client_over_http_that_is_closed() -> None:
    """On a server."""
    async with connect_virtual() as backend, Served(backend) as served:
        await _wait_over_its_end(await connect(served.url, token=(await served.token_of("ann")).secret).open())


async def test_the_events_of_a_run_that_is_deleted_end_with_an_error(tmp_path: Path) -> None:
    """Half a history does not pass for all of it."""
    async with connect(tmp_path / "runs.db") as client:
        execution = await asks.start()
        events = execution.events()
        await anext(events)
        await execution.cancel(graceful=False)
        await client.delete(execution.id)
        with pytest.raises(RunNotFoundError):
            async for _ in events:
                pass
