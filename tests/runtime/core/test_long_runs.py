"""A run whose journal grows towards its limit."""

import pytest

from osprotocol import Context, RunStatus, step, testing, workflow
from osprotocol._foundation import limits


@step(name="long.count")
async def count(number: int) -> int:
    return number


@workflow(name="long.counts")
async def counts(ctx: Context, steps: int) -> int:
    for number in range(steps):
        await ctx.step(count, number)
        if number == 40:
            await ctx.sleep(1)
    return steps


@pytest.mark.parametrize("always_park", [False, True], ids=["lingering", "parking"])
async def test_a_run_is_warned_once_before_it_reaches_its_limit(
    always_park: bool, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    """In its log, in its history and on the terminal of the workers, also if it goes on elsewhere in between."""
    monkeypatch.setattr(limits, "EVENTS_PER_RUN", 50)
    async with testing.connect(always_park=always_park) as client:
        execution = await client.create_run(counts, 42).start()
        assert await execution.result == 42
        await client.clock.settle()
        [line] = [line.message for line in await execution.read_logs()]
        assert "events and stops at EVENTS_PER_RUN = 50" in line
        assert [event.type async for event in execution.events()].count("run.near-limit") == 1
    [told] = [record.getMessage() for record in caplog.records if record.name == "osprotocol"]
    assert f"run {execution.id} of workflow 'long.counts' has " in told
    assert "events and stops at 50" in told


async def test_a_run_at_its_limit_is_stopped_and_a_person_is_asked(monkeypatch: pytest.MonkeyPatch) -> None:
    """What it has done is kept."""
    monkeypatch.setattr(limits, "EVENTS_PER_RUN", 50)
    async with testing.connect() as client:
        execution = await client.create_run(counts, 100).start()
        await client.clock.advance(2)
        assert execution.status is RunStatus.AWAITING
        assert "EVENTS_PER_RUN = 50" in execution.requests[0].prompt
        await execution.cancel(graceful=False)
