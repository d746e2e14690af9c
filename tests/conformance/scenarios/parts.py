"""Section 1: what running steps send, and who reads it."""

import asyncio
from collections.abc import AsyncGenerator
from typing import Any, cast

from osprotocol.agents._streaming import encode_part, send_final
from osprotocol.context import Context, current_step
from osprotocol.errors import InvalidValueError
from osprotocol.execution import Execution
from osprotocol.protocol.events import Part
from osprotocol.protocol.retry import Retry
from osprotocol.workflow import step
from tests.conformance.scenarios.harness import CRASH, PATIENCE_S, Harness, Latch, refused
from tests.conformance.scenarios.scenario import scenario


class Reader:
    """Reads the parts of a run."""

    def __init__(self, execution: Execution[Any]) -> None:
        self._parts = cast("AsyncGenerator[Part]", execution.parts())

    async def next(self, count: int) -> list[Part]:
        """So many."""
        async with asyncio.timeout(PATIENCE_S):
            return [await anext(self._parts) for _ in range(count)]

    async def rest(self) -> list[Part]:
        """All until the run ends."""
        async with asyncio.timeout(PATIENCE_S):
            return [part async for part in self._parts]

    async def close(self) -> None:
        await self._parts.aclose()


@scenario(1)
async def parts_are_seen_while_their_step_runs(h: Harness) -> None:
    """What a step sends is read while it runs, with the step's name, key and attempt, also by whoever begins late."""
    first, last = Latch(), Latch()

    async def speak() -> str:
        current_step().send("Hel")
        current_step().send({"words": [1, None]})
        await first.step()
        current_step().send("lo")
        await last.step()
        return "Hello"

    @h.workflow
    async def flow(ctx: Context) -> str:
        return str(await ctx.step(speak))

    execution = await h.start(flow)
    reader = Reader(execution)
    parts = await reader.next(2)
    assert [(part.step, part.key, part.attempt) for part in parts] == [("speak", "1", 1), ("speak", "1", 1)]
    first.opened.set()
    parts += await reader.next(1)
    late = Reader(execution)
    assert await late.next(3) == parts
    last.opened.set()
    parts += await reader.rest()
    assert [(part.data, part.missed, part.ended) for part in parts] == [
        ("Hel", 0, False),
        ({"words": [1, None]}, 0, False),
        ("lo", 0, False),
        (None, 0, True),
    ]
    assert [part.ended for part in await late.rest()] == [True]
    numbers = [part.number for part in parts[:-1]]
    assert numbers == sorted(set(numbers))


@scenario(1)
async def the_result_takes_the_place_of_the_parts(h: Harness) -> None:
    """Whoever begins to read after a step has ended gets none of its parts, and the journal has none either."""
    latch = Latch()

    async def speak() -> str:
        current_step().send("Hello")
        return "Hello"

    async def speak_again() -> None:
        current_step().send("again")
        await latch.step()

    @h.workflow
    async def flow(ctx: Context) -> None:
        await ctx.step(speak)
        await ctx.step(speak_again)

    execution = await h.start(flow)
    await latch.reached.wait()
    await h.settle()
    reader = Reader(execution)
    [part] = await reader.next(1)
    assert (part.step, part.key, part.data) == ("speak_again", "2", "again")
    latch.opened.set()
    assert [part.ended for part in await reader.rest()] == [True]
    await h.result(execution)
    assert await Reader(execution).rest() == []
    assert "again" not in str([event.data for event in await h.events(execution)])


@scenario(1)
async def each_attempt_of_a_step_has_parts_of_its_own(h: Harness) -> None:
    """When an attempt fails its parts end, and those of the next one have its number."""
    latch = Latch()

    @step(retry=Retry(attempts=1, delay_ms=0, jitter=0))
    async def shaky() -> None:
        current_step().send("word")
        if current_step().attempt == 1:
            await latch.step()
            raise ValueError("once")

    @h.workflow
    async def flow(ctx: Context) -> None:
        await ctx.step(shaky)

    reader = Reader(await h.start(flow))
    parts = await reader.next(1)
    latch.opened.set()
    parts += await reader.rest()
    told = [(part.attempt, part.data, part.ended) for part in parts]
    assert told == [(1, "word", False), (1, None, True), (2, "word", False), (2, None, True)]


@scenario(1, CRASH)
async def parts_of_a_dead_worker_are_gone(h: Harness) -> None:
    """What a step sent before its worker died is not mixed with what it sends when it runs again."""
    first, second = Latch(), Latch()

    async def speak() -> None:
        is_again = first.reached.is_set()
        current_step().send("second" if is_again else "first")
        await (second if is_again else first).step()

    @h.workflow
    async def flow(ctx: Context) -> None:
        await ctx.step(speak)

    execution = await h.start(flow)
    reader = Reader(execution)
    assert [part.data for part in await reader.next(1)] == ["first"]
    await reader.close()
    await h.restart()
    execution = await h.again(execution)
    await second.reached.wait()
    reader = Reader(execution)
    assert [part.data for part in await reader.next(1)] == ["second"]
    second.opened.set()
    assert [part.ended for part in await reader.rest()] == [True]


@scenario(1)
async def only_json_can_be_sent(h: Harness) -> None:
    """Data without a JSON form is refused where it is sent, and the error names the step."""
    told: list[str] = []

    async def speak() -> None:
        with refused(InvalidValueError) as caught:
            current_step().send({"a": [1, object()]})
        told.append(str(caught.error))

    @h.workflow
    async def flow(ctx: Context) -> None:
        await ctx.step(speak)

    await h.result(await h.start(flow))
    assert "'speak'" in told[0]


@scenario(1)
async def final_parts_arrive_while_no_step_runs(h: Harness) -> None:
    """They end at once."""
    latch = Latch()

    async def speak() -> None:
        current_step().send("call")
        await latch.step()

    @h.workflow
    async def flow(ctx: Context) -> None:
        await ctx.step(speak)
        send_final("pay", "1/1", [encode_part("paid")])

    reader = Reader(await h.start(flow))
    await reader.next(1)
    latch.opened.set()
    assert [(one.data, one.ended) for one in await reader.rest() if one.key == "1/1"] == [("paid", False), (None, True)]
