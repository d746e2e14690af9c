"""Section 1: what a reader of the stream is told to discard, whether or not the stream is kept."""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import suppress
from typing import Any, cast

from osprotocol._runtime.core.pools.running_steps import RunningStep
from osprotocol.agents._streaming import encode_part, send_final
from osprotocol.context import Context, current_step
from osprotocol.errors import StepFailedError, StepTimedOutError
from osprotocol.protocol._stream import StreamItem
from osprotocol.workflow import step
from tests.conformance.scenarios.harness import CLOCK, CRASH, PATIENCE_S, Harness
from tests.conformance.scenarios.scenario import scenario
from tests.conformance.scenarios.stream import ONCE_MORE, read, read_from_each_cursor, say, told


async def rest_of(stream: AsyncIterator[StreamItem]) -> list[StreamItem]:
    async with asyncio.timeout(PATIENCE_S):
        return [item async for item in stream]


async def both_streams(h: Harness, body: Callable[[Context], Awaitable[object]]) -> AsyncIterator[list[StreamItem]]:
    """Execute the code without and with `keep_stream`, and yield what a reader gets who is there from the start."""

    async def flow(ctx: Context) -> None:
        await ctx.wait_for_approval("Begin?")
        await body(ctx)

    for is_kept in (False, True):
        execution = await h.start(h.define(flow, name=f"kept-{is_kept}", keep_stream=is_kept))
        stream = execution.stream()
        items = [await anext(stream)]
        items += (await asyncio.gather(rest_of(stream), execution.approve()))[0]
        yield (await read_from_each_cursor(execution, items) if is_kept else items)[2:]


def break_off_in_thread() -> None:
    current_step().send("half")
    raise ConnectionError("lost")


async def break_off() -> None:
    break_off_in_thread()


async def hang() -> None:
    await say("half")
    await asyncio.Event().wait()


@scenario(1)
async def a_caught_failure_discards_its_parts_before_those_of_the_fallback(h: Harness) -> None:
    """On the event loop and in a thread."""

    async def body(ctx: Context) -> None:
        for function in (break_off, break_off_in_thread):
            with suppress(StepFailedError):
                await ctx.step(function)
        await ctx.step(say, "whole")

    async for items in both_streams(h, body):
        assert told(items) == ["half", "discard", "half", "discard", "whole", "end"]
        assert [one.key for one in items] == ["2", "2", "3", "3", "4", None]


@scenario(1)
async def the_stream_of_a_failed_run_ends_with_a_discard_and_the_error(h: Harness) -> None:
    """The fields of the error are also at the top level."""
    async for items in both_streams(h, lambda ctx: ctx.step(break_off)):
        assert told(items) == ["half", "discard", "end"]
        error = items[-1].data["error"]
        assert "lost" in error["message"]
        assert items[-1].data == {**error, "error": error, "status": "failed"}


@scenario(1)
async def a_retried_step_discards_exactly_once(h: Harness) -> None:
    """Even if the next try ends at once."""

    @step(retry=ONCE_MORE)
    async def shaky() -> None:
        await (break_off() if current_step().attempt == 1 else say("whole"))

    async for items in both_streams(h, lambda ctx: ctx.step(shaky)):
        assert told(items) == ["half", "discard", "whole", "end"]


@scenario(1)
async def the_loser_of_a_race_finishes_its_step_and_discards_nothing(h: Harness) -> None:
    """Its result is stored."""
    both = asyncio.Barrier(2)

    async def speak(text: str) -> None:
        await say(text)
        await both.wait()

    async for items in both_streams(h, lambda ctx: ctx.first(ctx.step(speak, "a"), ctx.step(speak, "b"))):
        assert sorted(told(items)) == ["a", "b", "end"]


@scenario(1)
async def a_step_that_hosted_code_cancels_discards_its_parts(h: Harness) -> None:
    """As the loser of a race between tasks does. The winner keeps its own."""
    begun = asyncio.Semaphore(0)

    async def lose() -> None:
        begun.release()
        await hang()

    async def win() -> None:
        await begun.acquire()
        await say("whole")

    async def race(ctx: Context) -> None:
        loser = asyncio.create_task(ctx.step(lose))
        await ctx.step(win)
        loser.cancel()
        await asyncio.wait([loser])

    async for items in both_streams(h, lambda ctx: ctx.host(race(ctx))):
        assert (shown(items), told(items).count("discard")) == (["whole"], 1)


@scenario(1, CLOCK)
async def a_timeout_discards_the_parts(h: Harness) -> None:
    """Also in the cleanup after a cancel."""

    async def flow(ctx: Context) -> None:
        try:
            await ctx.wait_for_approval("Begin?")
        finally:
            with suppress(StepFailedError, StepTimedOutError):
                await ctx.step(step(timeout=2)(hang))

    for is_kept in (False, True):
        defined = h.define(flow, name=f"kept-{is_kept}", keep_stream=is_kept)
        for is_cleanup in (False, True):
            execution = await h.start(defined)
            stream = execution.stream()
            await anext(stream)
            await (execution.cancel() if is_cleanup else execution.approve())
            assert told([await anext(stream), await anext(stream)]) == ["outcome", "half"]
            await h.advance(2)
            assert told(await rest_of(stream)) == ["discard", "end"]


@scenario(1, CLOCK)
async def the_timeout_of_a_run_discards_the_parts_of_its_running_steps(h: Harness) -> None:
    """Before its end."""

    async def flow(ctx: Context) -> None:
        await ctx.step(hang)

    for is_kept in (False, True):
        defined = h.define(flow, name=f"kept-{is_kept}", keep_stream=is_kept)
        stream = (await h.start(defined.with_options(timeout=2))).stream()
        assert (await anext(stream)).data == "half"
        await h.advance(2)
        assert told(await rest_of(stream)) == ["discard", "end"]


@scenario(1)
async def a_cancel_keeps_the_parts_of_a_step_that_raises_its_own_error(h: Harness) -> None:
    """Libraries translate a cancellation."""

    async def translate() -> None:
        try:
            await hang()
        except asyncio.CancelledError:
            raise ConnectionError("closed") from None

    async def flow(ctx: Context) -> None:
        await ctx.step(translate)

    execution = await h.start(h.define(flow, keep_stream=True))
    await read(execution, count=1)
    await execution.cancel()
    assert told(await read(execution)) == ["half", "end"]


@scenario(1, CRASH)
async def an_answer_about_an_interrupted_step_discards_its_parts(h: Harness) -> None:
    """Whether it is skipped or runs again, for a reader who resumes at the request."""

    @step(at_most_once=True)
    async def once() -> None:
        if (run := current_step().run_id) not in h.ledger:
            h.ledger.append(run)
            await hang()

    async def flow(ctx: Context) -> None:
        await ctx.step(once)

    answers: list[Any] = [{"action": "skip", "value": None}, "retry"]
    for is_kept in (False, True):
        defined = h.define(flow, name=f"kept-{is_kept}", keep_stream=is_kept)
        for answer in answers:
            execution = await h.start(defined)
            [half] = await read(execution, count=1)
            await h.restart()
            execution = await h.again(execution)
            [asked] = await read(execution, half.cursor, 1)
            rest, _ = await asyncio.gather(read(execution, asked.cursor), execution.respond(answer))
            assert (told(rest), rest[1].key) == (["outcome", "discard", "end"], half.key)


@scenario(1)
async def the_last_text_of_a_run_arrives_whole(h: Harness) -> None:
    """Even if it looks like the start of a secret, which a server holds back."""
    async for items in both_streams(h, lambda ctx: ctx.step(say, "http://localhost:80")):
        assert "".join(told(items[:-1])) == "http://localhost:80"


def shown(items: list[StreamItem]) -> list[Any]:
    """What remains for a reader who obeys each discard."""
    parts: list[StreamItem] = []
    for item in items[:-1]:
        parts = [one for one in parts if one.key != item.key] if item.kind == "discard" else [*parts, item]
    return told(parts)


@scenario(1)
async def a_withdrawn_draft_is_discarded_and_the_other_parts_stay_in_order(h: Harness) -> None:
    """On the event loop and in a thread. What the draft sends afterwards stays."""

    def write() -> None:
        current, draft = cast("RunningStep", current_step()), object()
        current.send("a" * 40_000)
        for text in ("wrong", "right"):
            current.withdraw(draft)
            current.send_part(encode_part(text), draft)

    async def on_loop() -> None:
        write()

    async def body(ctx: Context) -> None:
        await ctx.step(on_loop)
        await ctx.step(write)

    async for items in both_streams(h, body):
        assert (shown(items), told(items).count("discard")) == (2 * ["a" * 40_000, "right"], 2)


@scenario(1)
async def final_parts_follow_the_discard_of_those_that_they_replace(h: Harness) -> None:
    """Also after a second try, and just before the end of the run."""

    @step(retry=ONCE_MORE)
    async def write() -> None:
        await (break_off() if current_step().attempt == 1 else say("raw"))

    async def body(ctx: Context) -> None:
        await ctx.step(write)
        for text in ("filtered", "http://localhost:80"):
            send_final("write", "2", [encode_part(text)], replaces=True)

    async for items in both_streams(h, body):
        assert "".join(shown(items)) == "http://localhost:80"


@scenario(1)
async def a_failure_discards_no_final_parts(h: Harness) -> None:
    """They have keys of their own."""

    async def pay() -> None:
        send_final("pay", "2/1", [encode_part({"result": "paid"})])
        await break_off()

    async for items in both_streams(h, lambda ctx: ctx.step(pay)):
        assert (shown(items), items[0].key) == ([{"result": "paid"}], "2/1")
