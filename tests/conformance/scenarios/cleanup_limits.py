"""Section 5: a cleanup limit of ten seconds that the program has set is a limit like any other."""

import asyncio
from datetime import timedelta
from typing import Any

from osprotocol.context import Context
from osprotocol.execution import Execution
from osprotocol.protocol.cancel import Cancel
from osprotocol.protocol.retry import Retry
from osprotocol.protocol.run import RunOptions, RunStatus
from osprotocol.workflow import Workflow, step
from tests.conformance.scenarios.harness import CLOCK, Harness
from tests.conformance.scenarios.scenario import scenario

_TEN_SECONDS = Cancel(graceful_timeout_ms=10_000)


def _booking(h: Harness, **settings: Any) -> Workflow[..., Any]:
    """Define a workflow whose cleanup step fails, and is tried again every minute."""

    @step(retry=Retry(attempts=30, delay_ms=60_000, backoff="none", jitter=0))
    async def free_seat() -> None:
        raise ConnectionError("the airline is down")

    async def booking(ctx: Context) -> None:
        try:
            await ctx.wait_for_message("paid")
        except asyncio.CancelledError:
            await ctx.step(free_seat)
            raise

    return h.define(booking, **settings)


async def _ends_in_ten_seconds(h: Harness, run: Execution[Any]) -> bool:
    await h.settle()
    await run.cancel()
    await h.settle()
    await h.advance(11)
    return await h.status(run) is RunStatus.CANCELLED


@scenario(5, CLOCK)
async def retry_delays_count_toward_ten_seconds_that_a_start_sets(h: Harness) -> None:
    """The run ends after ten seconds, although its cleanup step would be tried again."""
    assert await _ends_in_ten_seconds(h, await h.start(_booking(h).with_options(cancel=_TEN_SECONDS)))


@scenario(5, CLOCK)
async def retry_delays_count_toward_ten_seconds_that_a_workflow_sets(h: Harness) -> None:
    """The limit of the decorator applies to a start with other options too."""
    booking = _booking(h, options=RunOptions(cancel=_TEN_SECONDS)).with_options(labels={"team": "a"})
    assert await _ends_in_ten_seconds(h, await h.start(booking))


@scenario(5, CLOCK)
async def cancel_options_without_a_limit_keep_the_default(h: Harness) -> None:
    """They replace the workflow's options with their limit, so there is none."""
    booking = _booking(h, options=RunOptions(cancel=_TEN_SECONDS)).with_options(cancel=Cancel("sold out"))
    assert not await _ends_in_ten_seconds(h, await h.start(booking))


@scenario(5, CLOCK)
async def a_retry_and_a_fork_keep_a_limit_of_ten_seconds(h: Harness) -> None:
    """A run that continues another has the limit of that run's start."""
    first = await h.start(_booking(h).with_options(cancel=_TEN_SECONDS))
    await first.cancel(graceful=False)
    await h.settle()
    assert await _ends_in_ten_seconds(h, await first.retry())
    assert await _ends_in_ten_seconds(h, await first.fork())


@scenario(5, CLOCK)
async def a_child_run_has_its_limit_of_ten_seconds(h: Harness) -> None:
    """The options of ctx.run set it as those of a start do."""
    booking = _booking(h).with_options(cancel=_TEN_SECONDS)

    @h.workflow
    async def trip(ctx: Context) -> None:
        await ctx.run(booking)

    parent = await h.start(trip)
    [child] = (await h.client.runs(parent=parent.id)).items
    assert await _ends_in_ten_seconds(h, await h.client.get(child.id))


@scenario(5, CLOCK)
async def the_runs_of_a_schedule_have_its_limit_of_ten_seconds(h: Harness) -> None:
    """The limit is stored with the schedule."""
    await h.client.schedule("hourly", "0 * * * *", h.client.create_run(_booking(h).with_options(cancel=_TEN_SECONDS)))
    await h.advance(timedelta(hours=1))
    [tick] = (await h.client.runs(label={"schedule": "hourly"})).items
    assert await _ends_in_ten_seconds(h, await h.client.get(tick.id))
