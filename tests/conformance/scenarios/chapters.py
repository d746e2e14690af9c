"""Section 7: a run that begins again with other input, under its id."""

import asyncio
import contextlib
from datetime import timedelta
from typing import Any

from osprotocol.context import Context, current_context, current_step
from osprotocol.errors import InvalidValueError, RunCancelledError, RunFailedError
from osprotocol.protocol.retry import Retry
from osprotocol.protocol.run import RunOptions, RunStatus
from tests.conformance.scenarios.harness import CALLBACKS, CLOCK, CRASH, Harness, Latch, Shaky
from tests.conformance.scenarios.scenario import scenario


async def key_of_step() -> str:
    """A step that gives the key by which services know it."""
    return current_step().idempotency_key


@scenario(7)
async def a_run_begins_again_under_its_id(h: Harness) -> None:
    """`ctx.continue_with` begins the workflow again from its first line with other input; the run and its id stay."""

    @h.workflow
    async def flow(ctx: Context, number: int) -> int:
        await ctx.step(h.note, str(number))
        if number < 3:
            await ctx.continue_with(number + 1)
        return number

    execution = await h.start(flow, 1)
    assert await h.result(execution) == 3
    assert h.ledger == ["1", "2", "3"]
    events = await h.events(execution)
    assert [event.number for event in events] == list(range(1, len(events) + 1))
    begun = [event for event in events if event.type == "run.continued"]
    assert [event.name for event in begun] == ["2", "3"]
    assert [event.data for event in begun] == [{"input": {"number": 2}}, {"input": {"number": 3}}]
    assert execution.snapshot.chapter_event == begun[-1].number
    assert await h.statuses(execution) == ["pending", "in-progress", "completed"]


@scenario(7)
async def a_chapter_has_its_own_steps(h: Harness) -> None:
    """A step of a later chapter is another step, also for services: its key and random values are not those before."""

    @h.workflow
    async def flow(ctx: Context, known: list[str]) -> list[str]:
        known = [*known, await ctx.step(key_of_step), str(ctx.uuid())]
        if len(known) < 6:
            await ctx.continue_with(known)
        return known

    execution = await h.start(flow, [])
    known = await h.result(execution)
    assert len(set(known)) == 6
    assert known[0] == f"{execution.id}:1"
    assert [step.key for step in await execution.steps()] == ["1"]


@scenario(7)
async def the_next_input_has_to_fit(h: Harness) -> None:
    """Arguments that do not fit the workflow raise the error that `start` raises, and the run stays in its chapter."""

    @h.workflow
    async def flow(ctx: Context, number: int) -> list[str]:
        wrong: Any = "many"
        try:
            await ctx.continue_with(wrong)
        except InvalidValueError as error:
            return [path for path, _ in error.problems]

    execution = await h.start(flow, 1)
    assert await h.result(execution) == ["$.number"]


@scenario(7)
async def a_message_is_received_once_in_any_chapter(h: Harness) -> None:
    """Messages are received in their order and once each, in whichever chapter."""

    @h.workflow
    async def flow(ctx: Context, heard: list[str]) -> list[str]:
        for _ in range(2):
            heard.append(await ctx.wait_for_message("word", str))
        if len(heard) < 6:
            await ctx.continue_with(heard)
        return heard

    execution = await h.start(flow, [])
    words = ["a", "b", "c", "d", "e", "f"]
    for word in words[:3]:
        await execution.send("word", word)
    await h.settle()
    await asyncio.gather(*(execution.send("word", word) for word in words[3:]))
    assert await h.result(execution) == words


@scenario(7)
async def a_message_between_chapters_is_for_the_next(h: Harness) -> None:
    """A message that comes while a chapter ends is received in the next one, also if a branch was waiting for it."""
    latch = Latch()

    @h.workflow
    async def flow(ctx: Context, chapter: int) -> str:
        async def end() -> None:
            await ctx.wait_for_message("end")
            await ctx.continue_with(2)

        if chapter == 1:
            try:
                await ctx.gather(ctx.wait_for_message("word", str), end())
            finally:
                await ctx.step(latch.step)
        return await ctx.wait_for_message("word", str)

    execution = await h.start(flow, 1)
    await execution.send("end", None)
    await latch.reached.wait()
    await execution.send("word", "hello")
    latch.opened.set()
    assert await h.result(execution) == "hello"


def asking_flow(h: Harness, latch: Latch | None = None) -> Any:
    """A workflow that asks for an approval while messages end its chapters; two people have to approve."""

    @h.workflow
    async def flow(ctx: Context, chapter: int) -> tuple[int, str]:
        async def listen() -> None:
            await ctx.wait_for_message("next")
            await ctx.continue_with(chapter + 1)

        async def ask() -> str:
            if chapter == 2:
                await ctx.sleep(0)  # the same question at another place
            return (await ctx.wait_for_approval("Publish?", required=2)).outcome

        try:
            _, outcome = await ctx.first(listen(), ask())
        finally:
            if latch is not None and chapter == 1:
                await ctx.step(latch.step)
        return chapter, outcome

    return flow


@scenario(7)
async def an_open_request_continues_in_the_next_chapter(h: Harness) -> None:
    """A request that is open when a chapter ends continues, with its votes, if the next chapter asks the same."""
    execution = await h.start(asking_flow(h), 1)
    [asked] = execution.requests
    await execution.approve(by="ann")
    for _ in range(2):
        await execution.send("next", None)
        await h.settle()
    await execution.refresh()
    assert [request.id for request in execution.requests] == [asked.id]
    await execution.approve(by="bob")
    assert await h.result(execution) == (3, "approved")


@scenario(7)
async def an_answer_between_chapters_is_not_lost(h: Harness) -> None:
    """A request that is decided while a chapter ends is not asked again: the next chapter gets the decision."""
    latch = Latch()
    execution = await h.start(asking_flow(h, latch), 1)
    await execution.send("next", None)
    await latch.reached.wait()
    for person in ("ann", "bob"):
        await execution.approve(by=person)
    latch.opened.set()
    assert await h.result(execution) == (2, "approved")
    closed = [event for event in await h.events(execution) if event.type == "request.closed"]
    assert [event.name for event in closed].count("approval") == 1


@scenario(7)
async def an_answer_counts_for_one_chapter(h: Harness) -> None:
    """A question whose answer the code has seen is asked again by the next chapter."""

    @h.workflow
    async def flow(ctx: Context, chapter: int) -> str:
        approval = await ctx.wait_for_approval("Pay?")
        if chapter == 1:
            await ctx.continue_with(2)
        return approval.outcome

    execution = await h.start(flow, 1)
    await execution.approve(by="ann")
    assert await h.status(execution) is RunStatus.AWAITING
    await execution.reject(by="ann")
    assert await h.result(execution) == "rejected"


@scenario(7)
async def a_request_that_nobody_asks_again_closes(h: Harness) -> None:
    """A request that the next chapter does not ask again closes when that chapter ends."""

    @h.workflow
    async def flow(ctx: Context, chapter: int) -> None:
        async def end() -> None:
            await ctx.wait_for_message("next")
            await ctx.continue_with(chapter + 1)

        await ctx.gather(end(), *([ctx.wait_for_approval("Publish?")] if chapter == 1 else []))

    execution = await h.start(flow, 1)
    open_requests = []
    for _ in range(3):
        await execution.refresh()
        open_requests.append(len(execution.requests))
        await execution.send("next", None)
        await h.settle()
    assert open_requests == [1, 1, 0]
    await execution.cancel(graceful=False)


@scenario(7)
async def what_runs_is_finished_before_the_next_chapter(h: Harness) -> None:
    """Steps and child runs of other branches finish before the next chapter, and so do steps in `finally`."""
    latch = Latch()

    @h.workflow
    async def child(ctx: Context) -> None:
        await ctx.step(latch.step)
        await ctx.step(h.note, "child")

    @h.workflow
    async def flow(ctx: Context, chapter: int) -> None:
        await ctx.step(h.note, str(chapter))
        if chapter == 2:
            return
        try:
            await ctx.gather(ctx.run(child), ctx.continue_with(2))
        finally:
            await ctx.step(h.note, "finally")

    execution = await h.start(flow, 1)
    await latch.reached.wait()
    assert h.ledger == ["1"]
    latch.opened.set()
    await h.result(execution)
    assert h.ledger == ["1", "child", "finally", "2"]


@scenario(7)
async def each_chapter_has_its_own_attempts(h: Harness) -> None:
    """Attempts are counted anew in each chapter."""

    @h.workflow
    async def flow(ctx: Context, chapter: int) -> int:
        if ctx.attempt == 1:
            await ctx.step(h.fail, f"{chapter}")
        if chapter < 3:
            await ctx.continue_with(chapter + 1)
        return ctx.attempt

    execution = await h.start(flow, 1, options=RunOptions(retry=Retry(attempts=1, delay_ms=0)))
    assert await h.result(execution) == 2
    assert h.ledger == ["1", "2", "3"]


@scenario(7)
async def a_retry_continues_the_chapter_that_failed(h: Harness) -> None:
    """`execution.retry()` continues in the chapter that failed, with its steps and their keys."""
    shaky = Shaky(h, 1)

    @h.workflow
    async def flow(ctx: Context, chapter: int, keys: list[str]) -> list[str]:
        await ctx.step(h.note, str(chapter))
        keys = [*keys, await ctx.step(key_of_step)]
        if chapter == 2:
            await ctx.step(shaky.step)
        if chapter < 3:
            await ctx.continue_with(chapter + 1, keys)
        return keys

    failed = await h.start(flow, 1, [])
    await h.error(failed, RunFailedError)
    retried = await failed.retry()
    keys = await h.result(retried)
    assert h.ledger == ["1", "2", "shaky", "shaky", "3"]
    assert [key.startswith(failed.id) for key in keys] == [True, True, False]
    assert len(set(keys)) == 3
    assert (await retried.steps())[0].key == "1"


@scenario(7)
async def a_fork_begins_in_the_current_chapter(h: Harness) -> None:
    """`execution.fork()` begins with the input of the current chapter, and keeps steps of that chapter."""

    @h.workflow
    async def flow(ctx: Context, chapter: int) -> int:
        await ctx.step(h.note, f"{chapter}")
        if chapter == 1:
            await ctx.continue_with(2)
        await ctx.step(h.note, "end")
        return chapter

    execution = await h.start(flow, 1)
    await h.result(execution)
    forked = await execution.fork(after_step="1")
    assert await h.result(forked) == 2
    again = await execution.fork()
    assert await h.result(again) == 2
    assert h.ledger == ["1", "2", "end", "end", "2", "end"]


@scenario(7, CLOCK)
async def the_timeout_of_an_attempt_begins_anew(h: Harness) -> None:
    """The clock of a timeout starts with each chapter."""

    @h.workflow
    async def flow(ctx: Context, chapter: int) -> int:
        await ctx.sleep(6)
        if chapter < 3:
            await ctx.continue_with(chapter + 1)
        return chapter

    execution = await h.client.start(flow.with_options(timeout=10), 1)
    await h.advance(timedelta(seconds=20))
    assert await h.result(execution) == 3


@scenario(7)
async def a_paused_run_begins_no_chapter(h: Harness) -> None:
    """A run that is paused while its chapter ends continues when it is resumed."""
    latch = Latch()

    @h.workflow
    async def flow(ctx: Context, chapter: int) -> int:
        await ctx.step(h.note, f"{chapter}")
        if chapter == 1:
            try:
                await ctx.continue_with(2)
            finally:
                await ctx.step(latch.step)
        return chapter

    execution = await h.start(flow, 1)
    await latch.reached.wait()
    await execution.pause()
    latch.opened.set()
    assert await h.status(execution) is RunStatus.AWAITING
    assert h.ledger == ["1"]
    await execution.resume()
    assert await h.result(execution) == 2


@scenario(7)
async def a_cancel_reaches_a_run_that_never_waits(h: Harness) -> None:
    """A run that only begins chapters keeps no other run from its work, and can be cancelled."""

    @h.workflow
    async def endless(ctx: Context, number: int) -> None:
        while True:
            await ctx.continue_with(number + 1)

    @h.workflow
    async def other(ctx: Context) -> str:
        return await ctx.step(h.note, "other")

    execution = await h.client.start(endless, 1)
    assert await h.result(await h.client.start(other)) == "other"
    async for event in execution.events():
        if event.type == "run.continued" and int(event.name or 0) > 50:
            break
    await execution.cancel("enough")
    assert (await h.error(execution, RunCancelledError)).reason == "enough"


@scenario(7)
async def a_cancelled_run_begins_no_chapter(h: Harness) -> None:
    """Cleanup that calls `ctx.continue_with` ends the run `cancelled` all the same."""

    @h.workflow
    async def flow(ctx: Context, chapter: int) -> None:
        await ctx.step(h.note, f"{chapter}")
        try:
            await ctx.wait_for_approval("go?")
        except asyncio.CancelledError:
            await ctx.continue_with(chapter + 1)

    execution = await h.start(flow, 1)
    await execution.cancel()
    await h.error(execution, RunCancelledError)
    assert h.ledger == ["1"]


@scenario(7, CRASH)
async def a_crash_before_the_change_repeats_nothing(h: Harness) -> None:
    """A process that dies while a chapter ends leaves a run that ends it again, without what was done."""
    latch = Latch()

    @h.workflow
    async def flow(ctx: Context, chapter: int) -> int:
        await ctx.step(h.note, f"{chapter}")
        if chapter == 1:
            try:
                await ctx.continue_with(2)
            finally:
                await ctx.step(h.note, "cleanup")
                await ctx.step(latch.step)
        return chapter

    execution = await h.start(flow, 1)
    await latch.reached.wait()
    await h.restart()
    latch.opened.set()
    assert await h.result(await h.again(execution)) == 2
    assert h.ledger == ["1", "cleanup", "2"]


@scenario(7, CRASH)
async def a_crash_after_the_change_stays_in_the_chapter(h: Harness) -> None:
    """A process that dies in a later chapter leaves a run that continues in that one."""

    @h.workflow
    async def flow(ctx: Context, chapter: int) -> int:
        await ctx.step(h.note, f"{chapter}")
        if chapter < 3:
            await ctx.continue_with(chapter + 1)
        await ctx.wait_for_approval("go?")
        await ctx.step(h.note, "end")
        return chapter

    execution = await h.start(flow, 1)
    await h.restart()
    execution = await h.again(execution)
    await execution.approve(by="ann")
    assert await h.result(execution) == 3
    assert h.ledger == ["1", "2", "3", "end"]


@scenario(7)
async def others_see_one_run(h: Harness) -> None:
    """A parent gets the result of its child's last chapter, and a key leads to the run in any chapter."""

    @h.workflow
    async def child(ctx: Context, number: int) -> int:
        if number < 3:
            await ctx.continue_with(number + 1)
        return number

    @h.workflow
    async def flow(ctx: Context) -> int:
        return await ctx.run(child, 1)

    assert await h.result(await h.start(flow)) == 3
    keyed = child.with_options(key="chat", labels={"for": "ann"})
    first = await h.start(keyed, 1)
    assert await h.result(first) == 3
    assert (await h.client.start(keyed, 1)).id == first.id
    assert first.snapshot.labels == {"for": "ann"}


@scenario(7, CALLBACKS)
async def callbacks_outlive_a_chapter(h: Harness) -> None:
    """Functions that were given at the start are called in every chapter, and for a status once."""
    statuses: list[str] = []

    @h.workflow
    async def flow(ctx: Context, number: int) -> int:
        if number < 3:
            await ctx.continue_with(number + 1)
        return number

    options = RunOptions(on_status_change=lambda status: statuses.append(status.value))
    assert await h.result(await h.start(flow, 1, options=options)) == 3
    assert statuses == ["pending", "in-progress", "completed"]


@scenario(7)
async def except_exception_keeps_no_run_in_its_chapter(h: Harness) -> None:
    """`except Exception` does not keep a run from its next chapter."""

    @h.workflow
    async def flow(ctx: Context, number: int) -> int:
        with contextlib.suppress(Exception):
            if number < 3:
                await ctx.continue_with(number + 1)
        return number

    assert await h.result(await h.start(flow, 1)) == 3


@scenario(7)
async def code_with_tasks_of_its_own_can_end_a_chapter(h: Harness) -> None:
    """`ctx.continue_with` works in code that `ctx.host` runs, and open requests of its other tasks continue."""

    async def code(chapter: int) -> str:
        async def listen() -> None:
            await current_context().wait_for_message("next")
            await current_context().continue_with(chapter + 1)

        async with asyncio.TaskGroup() as tasks:
            asking = tasks.create_task(current_context().wait_for_approval("Publish?", required=2))
            if chapter == 1:
                tasks.create_task(listen())
        return asking.result().outcome

    @h.workflow
    async def flow(ctx: Context, chapter: int) -> tuple[int, str]:
        return chapter, await ctx.host(code(chapter))

    execution = await h.start(flow, 1)
    await execution.approve(by="ann")
    await execution.send("next", None)
    await h.settle()
    await execution.approve(by="bob")
    assert await h.result(execution) == (2, "approved")


@scenario(7)
async def steps_of_hosted_code_finish_before_the_next_chapter(h: Harness) -> None:
    """A step that another task of hosted code runs finishes before the next chapter."""
    latch = Latch()

    async def code(chapter: int) -> None:
        ctx = current_context()

        async def end() -> None:
            await ctx.step(h.note, str(chapter))
            await ctx.continue_with(chapter + 1)

        await asyncio.gather(ctx.step(latch.step), end())

    @h.workflow
    async def flow(ctx: Context, chapter: int) -> None:
        if chapter == 1:
            await ctx.host(code(chapter))
        await ctx.step(h.note, f"{chapter} after {latch.passes}")

    execution = await h.start(flow, 1)
    await latch.reached.wait()
    await h.settle()
    latch.opened.set()
    await h.result(execution)
    assert h.ledger == ["1", "2 after 1"]
