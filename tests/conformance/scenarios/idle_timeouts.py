"""The idle timeout of a step: it counts from the last checkpoint or report of progress."""

import asyncio

from osprotocol.context import current_step
from osprotocol.errors import RunFailedError, StepTimedOutError
from osprotocol.protocol.retry import Retry
from osprotocol.workflow import step
from tests.conformance.scenarios.checkpoints import Import, caller_of
from tests.conformance.scenarios.harness import CLOCK, CRASH, Latch
from tests.conformance.scenarios.scenario import scenario


async def beat_every_40_seconds(h, beat, **options):
    """Start a step that gives five signs of life, and return its run."""
    ticks, began = asyncio.Queue(), asyncio.Event()

    @step(idle_timeout=60, **options)
    async def work():
        began.set()
        for number in range(5):
            await ticks.get()
            beat(current_step(), number)

    execution = await h.start(caller_of(h, work))
    await began.wait()
    for _ in range(5):
        await h.advance(40)
        ticks.put_nowait(None)
        await h.settle()
    return execution


@scenario(6, CLOCK)
async def a_step_that_saves_is_not_idle(h):
    """Each checkpoint gives a step the whole idle timeout again, even if it has the same value."""
    await h.result(await beat_every_40_seconds(h, lambda current, _: current.save_checkpoint("same")))


@scenario(6, CLOCK)
async def a_step_that_reports_progress_is_not_idle(h):
    """Progress counts as a checkpoint does."""
    await h.result(await beat_every_40_seconds(h, lambda current, number: current.report_progress(number)))


@scenario(6, CLOCK)
async def a_step_that_only_logs_is_idle(h):
    """A step that merely writes to the log times out."""
    execution = await beat_every_40_seconds(h, lambda current, _: current.log("still waiting"))
    assert "saved no checkpoint and reported no progress for 60000 ms" in str(await h.error(execution, RunFailedError))


@scenario(6, CLOCK)
async def the_timeout_of_a_step_applies_beside_its_idle_timeout(h):
    """A step that keeps saving still ends at its timeout."""
    execution = await beat_every_40_seconds(h, lambda current, number: current.save_checkpoint(number), timeout=150)
    assert "ran longer than 150000 ms" in str(await h.error(execution, RunFailedError))


@scenario(6, CLOCK)
async def the_try_after_a_hang_continues_from_the_checkpoint(h):
    """A try ends when it has been idle for that long, and no item is repeated."""
    work = Import(latch := Latch())
    execution = await h.start(h.task(work.run, idle_timeout=60, retry=Retry(1, delay_ms=0)))
    await latch.reached.wait()
    await h.advance(59)
    assert work.starts == [None]
    await h.advance(2)
    await h.result(execution)
    assert (work.starts, work.items) == ([None, 3], [0, 1, 2, 3, 4])


@scenario(6, CLOCK, CRASH)
async def an_idle_timeout_raises_alike_on_replay(h):
    """The workflow gets StepTimedOutError with the idle timeout, also on replay and beside a longer timeout."""
    latch, seen = Latch(), []

    @step(idle_timeout=2, timeout=3_600)
    async def work():
        await latch.step()

    async def flow(ctx):
        try:
            await ctx.step(work)
        except StepTimedOutError as error:
            seen.append((error.timeout_ms, str(error)))
        await ctx.wait_for_approval("go?")

    execution = await h.start(h.define(flow))
    await latch.reached.wait()
    await h.advance(3)
    await h.restart()
    await (execution := await h.again(execution)).approve(by="ann")
    await h.result(execution)
    [(timeout_ms, text)] = set(seen)
    assert (len(seen) > 1, timeout_ms, "reported no progress" in text) == (True, 2_000, True)
