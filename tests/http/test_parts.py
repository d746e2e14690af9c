"""What running steps send, over a connection that ends."""

import asyncio

import pytest

from osprotocol import Part, current_step
from osprotocol.context import Context
from osprotocol.errors import EngineClosedError
from tests.conformance.scenarios.harness import Latch
from tests.conformance.scenarios.parts import Reader
from tests.conformance.scenarios.stream import say
from tests.http.servers import defined, site


def told(parts: list[Part]) -> list[object]:
    """What they hold, and where an attempt ended."""
    return ["end" if part.ended else part.data for part in parts]


@pytest.mark.slow
async def test_parts_begin_anew_after_the_server_was_away() -> None:
    """What a step had sent ends and comes again, with what was sent meanwhile."""
    first, last = Latch(), Latch()

    async def speak() -> None:
        current_step().send("one")
        await first.step()
        current_step().send("two")
        await last.step()

    async def flow(ctx: Context) -> None:
        await ctx.step(speak)

    async with site() as s, defined(flow) as workflow:
        reader = Reader(await s.client.create_run(workflow).start())
        assert told(await reader.next(1)) == ["one"]
        await s.served.close()
        first.opened.set()
        await last.reached.wait()
        await s.serve_again()
        assert told(await reader.next(3)) == ["end", "one", "two"]
        last.opened.set()
        assert told(await reader.rest()) == ["end"]


async def test_a_client_that_closes_ends_its_readers() -> None:
    """They are told that it is closed."""
    latch = Latch()

    async def speak() -> None:
        current_step().send("one")
        await latch.step()

    async def flow(ctx: Context) -> None:
        await ctx.step(speak)

    async with site() as s, defined(flow) as workflow:
        reader = Reader(await s.client.create_run(workflow).start())
        await reader.next(1)
        waiting = asyncio.create_task(reader.rest())
        await asyncio.sleep(0)
        await s.client.close()
        with pytest.raises(EngineClosedError):
            await waiting
        latch.opened.set()


@pytest.mark.slow
async def test_a_stream_resumes_after_the_server_was_away() -> None:
    """Nothing comes twice."""
    first, last = Latch(), Latch()

    async def speak() -> None:
        await say("one")
        await first.step()
        await say("two")
        await last.step()

    async def flow(ctx: Context) -> None:
        await ctx.step(speak)

    async with site() as s, defined(flow) as workflow:
        items = (await s.client.create_run(workflow).start()).stream()
        assert (await anext(items)).data == "one"
        await s.served.close()
        first.opened.set()
        await s.serve_again()
        assert (await anext(items)).data == "two"
        last.opened.set()
        assert [one.kind async for one in items] == ["end"]
