"""Section 1: the one stream of a run, and its cursors."""

import asyncio
from collections.abc import AsyncGenerator
from typing import Any, cast

from osprotocol.context import Context, current_step
from osprotocol.errors import InvalidValueError
from osprotocol.execution import Execution
from osprotocol.protocol._stream import StreamItem
from osprotocol.protocol.retry import Retry
from osprotocol.protocol.run import RunOptions
from osprotocol.workflow import step
from tests.conformance.scenarios.harness import CRASH, PATIENCE_S, Harness, Latch, refused
from tests.conformance.scenarios.scenario import scenario

ONCE_MORE = Retry(attempts=1, delay_ms=0, jitter=0)


async def read(execution: Execution[Any], after: str | None = None, count: int | None = None) -> list[StreamItem]:
    """So many items, or all until the end."""
    items = cast("AsyncGenerator[StreamItem]", execution.stream(after=after))
    try:
        async with asyncio.timeout(PATIENCE_S):
            return [one async for one in items] if count is None else [await anext(items) for _ in range(count)]
    finally:
        await items.aclose()


async def read_from_each_cursor(execution: Execution[Any], live: list[StreamItem]) -> list[StreamItem]:
    """The whole stream. It begins with what was read live, and each cursor gives exactly the rest."""
    items = await read(execution)
    assert items[: len(live)] == live
    for number, item in enumerate(items, 1):
        assert await read(execution, item.cursor) == items[number:]
    return items


def told(items: list[StreamItem]) -> list[Any]:
    """The data of parts, and the kind of other items."""
    return [one.data if one.kind == "part" else one.kind for one in items]


async def say(*parts: Any) -> None:
    for part in parts:
        current_step().send(part)


@scenario(1)
async def a_kept_stream_has_parts_requests_outcomes_and_the_end_in_order(h: Harness) -> None:
    """Items are the same live and after the end, although their parts were compacted and their request was edited."""
    latch = Latch()

    async def speak() -> None:
        await say("a\t\n", None)
        await latch.step()
        await say([], {"n": 1})

    async def flow(ctx: Context) -> int:
        await ctx.step(speak)
        await ctx.wait_for_approval("Pay?", payload={"amount": 3}, edit=dict[str, int])
        ctx.publish(total=2)
        await ctx.step(say, "paid")
        return 7

    execution = await h.start(h.define(flow, keep_stream=True))
    live = await read(execution, count=2)
    latch.opened.set()
    live += await read(execution, live[-1].cursor, 3)
    await execution.approve(request_id=live[-1].data["requestId"], value={"amount": 2})
    items = await read_from_each_cursor(execution, live)
    assert told(items) == ["a\t\n", None, [], {"n": 1}, "request", "request", "outcome", "state", "paid", "end"]
    assert [one.data["payload"] for one in items[4:6]] == [{"amount": 3}, {"amount": 2}]
    assert (items[6].data["outcome"], items[7].data) == ("approved", {"total": 2})
    assert items[-1].data == {"status": "completed", "result": 7}


@scenario(1)
async def a_step_that_runs_again_discards_its_parts(h: Harness) -> None:
    """After a retry of the step or of the run, even if the new try sends nothing. Other steps keep theirs."""

    @step(retry=ONCE_MORE)
    async def shaky() -> None:
        h.ledger.append("try")
        if len(h.ledger) < 3:
            await say(len(h.ledger))
            raise ValueError("again")

    async def flow(ctx: Context) -> None:
        await ctx.step(say, "stays")
        await ctx.step(shaky)

    execution = await h.start(h.define(flow, keep_stream=True), options=RunOptions(retry=ONCE_MORE))
    items = await read_from_each_cursor(execution, [])
    assert told(items) == ["stays", 1, "discard", 2, "discard", "end"]
    assert [one.key for one in items] == ["1", "2", "2", "2", "2", None]


@scenario(1, CRASH)
async def a_reader_resumes_after_the_worker_died(h: Harness) -> None:
    """It is told to discard what the interrupted step had sent, whether or not the stream is kept."""

    async def speak(run: int) -> None:
        h.ledger.append("try")
        await say(len(h.ledger))
        await latches[run].step()

    async def flow(ctx: Context, run: int) -> None:
        await ctx.step(speak, run)

    latches = Latch(), Latch()
    for run, latch in enumerate(latches):
        h.ledger.clear()
        execution = await h.start(h.define(flow, name=f"dies-{run}", keep_stream=bool(run)), run)
        live = await read(execution, count=1)
        await h.restart()
        execution = await h.again(execution)
        live += await read(execution, live[0].cursor, 2)
        assert told(live) == [1, "discard", 2]
        latch.opened.set()
        await h.result(execution)
    await read_from_each_cursor(execution, live)


@scenario(1)
async def a_cancel_keeps_the_parts(h: Harness) -> None:
    """Also those that the step sends as it stops."""

    async def speak() -> None:
        await say("half")
        try:
            await asyncio.Event().wait()
        finally:
            await say("last")

    async def flow(ctx: Context) -> None:
        await ctx.step(speak)

    execution = await h.start(h.define(flow, keep_stream=True))
    live = await read(execution, count=1)
    await execution.cancel()
    items = await read_from_each_cursor(execution, live)
    assert (told(items), items[-1].data["status"]) == (["half", "last", "end"], "cancelled")


@scenario(1)
async def parallel_steps_and_chapters_have_keys_of_their_own(h: Harness) -> None:
    """A step at the same position in the next chapter discards nothing."""

    async def flow(ctx: Context, chapter: int) -> None:
        await ctx.gather(ctx.step(say, f"a{chapter}"), ctx.step(say, f"b{chapter}"))
        if chapter == 1:
            await ctx.continue_with(2)

    items = await read_from_each_cursor(await h.start(h.define(flow, keep_stream=True), 1), [])
    assert [set(told(items[at : at + 2])) for at in (0, 2, 4)] == [{"a1", "b1"}, {"a2", "b2"}, {"end"}]
    assert len({one.key for one in items}) == 5


@scenario(1)
async def a_cursor_of_another_stream_is_rejected(h: Harness) -> None:
    """So is anything else that no item had."""

    @h.workflow
    async def flow(ctx: Context) -> None: ...

    execution = await h.start(flow)
    [own], [other] = await read(execution), await read(await h.start(flow))
    wrong: list[Any] = [other.cursor, own.cursor[:-1], "", "é\n", 3]
    for cursor in wrong:
        with refused(InvalidValueError) as caught:
            await read(execution, cursor)
        assert "cursor" in str(caught.error)


@scenario(1, CRASH)
async def state_that_a_replayed_run_publishes_last_precedes_the_end_of_its_stream(h: Harness) -> None:
    """Although the run records nothing else after its replay."""
    latch = Latch()

    @h.workflow
    async def flow(ctx: Context) -> None:
        try:
            await ctx.step(latch.step)
        finally:
            ctx.publish(is_stopped=True)

    execution = await h.start(flow)
    await latch.reached.wait()
    latch.reached.clear()
    await h.restart()
    execution = await h.again(execution)
    await latch.reached.wait()
    await execution.cancel()
    assert told(await read(execution)) == ["state", "end"]
