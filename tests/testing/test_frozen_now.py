"""A workflow that waits for a deadline under a frozen date gets a warning, and each remedy in it ends the loop."""

from datetime import UTC, datetime, timedelta

import freezegun
import pytest
import time_machine

from osprotocol import Context, connect, testing, workflow
from osprotocol.errors import InputExpiredError

MOMENT = datetime(2020, 6, 1, tzinfo=UTC)


@pytest.fixture(params=[pytest.param(freezegun.freeze_time, marks=pytest.mark.slow), time_machine.travel])
def frozen(request, tick):
    with request.param(MOMENT, tick=tick):
        yield


@workflow(name="frozen_now.poll")
async def poll(ctx: Context, total_s: float, wait: str = "sleep", most_rounds: int = 1_000) -> bool:
    """Return whether the deadline has passed within some rounds."""
    deadline = ctx.now() + timedelta(seconds=total_s)
    for _ in range(most_rounds):
        if ctx.now() >= deadline:
            return True
        if wait == "sleep":
            await ctx.sleep(total_s / 2)
        elif wait == "message":
            with pytest.raises(InputExpiredError):
                await ctx.wait_for_message("paid", timeout=total_s / 2)
        else:
            await ctx.step(str, "no wait")
    return False


async def outcome(run):
    """Return the result of a run, and how many warnings about the frozen time it has logged."""
    result = await run.result
    return result, sum("tick=True" in line.message for line in await run.read_logs())


@pytest.mark.parametrize("tick", [False])
@pytest.mark.parametrize("wait", ["sleep", "message"])
async def test_a_time_that_repeats_after_waits_is_reported_once(frozen, wait, tmp_path):
    async with connect(tmp_path / "runs.db"):
        assert await outcome(await poll.start(0.01, wait, 4)) == (False, 1)


@pytest.mark.parametrize("tick", [False])
async def test_a_time_that_repeats_without_a_wait_is_not_reported(frozen, tmp_path):
    async with connect(tmp_path / "runs.db"):
        assert await outcome(await poll.start(0.01, "step", 4)) == (False, 0)


@pytest.mark.parametrize("tick", [True])
async def test_a_ticking_date_ends_the_loop(frozen, tmp_path):
    async with connect(tmp_path / "runs.db"):
        assert await outcome(await poll.start(0.01)) == (True, 0)


@pytest.mark.parametrize("tick", [False, True])
async def test_the_virtual_clock_ends_the_loop(frozen):
    async with testing.connect():
        assert await outcome(await poll.start(86_400)) == (True, 0)
