"""On a real database, workflows see the frozen date, and the times that a test passes count from it."""

from datetime import UTC, datetime, timedelta

import freezegun
import pytest
import time_machine

from osprotocol import Context, connect, testing, workflow
from osprotocol._foundation.clock import SystemClock, from_datetime, to_datetime
from osprotocol._foundation.frozen_time import for_server, real_bound, real_instant

HOUR = timedelta(hours=1)
CLOCK = SystemClock()


@workflow(name="frozen_dates.dated")
async def dated(ctx: Context) -> int:
    due = ctx.now() + timedelta(milliseconds=1)
    await ctx.sleep(due - ctx.now())
    return due.year


@pytest.fixture(
    params=[
        pytest.param((freezegun.freeze_time, 2020, False), marks=pytest.mark.slow, id="freezegun past"),
        pytest.param((freezegun.freeze_time, 2090, True), marks=pytest.mark.slow, id="freezegun future ticking"),
        pytest.param((time_machine.travel, 2020, True), id="time-machine past ticking"),
        pytest.param((time_machine.travel, 2090, False), id="time-machine future"),
    ]
)
def frozen(request):
    freeze, year, tick = request.param
    moment = datetime(year, 6, 1, tzinfo=UTC)
    with freeze(moment, tick=tick):
        yield moment


async def test_a_workflow_sees_the_frozen_date(frozen, tmp_path):
    async with connect(tmp_path / "runs.db"):
        assert await (await dated.start()).result == frozen.year


async def test_a_start_time_counts_from_the_frozen_date(frozen, tmp_path):
    async with connect(tmp_path / "runs.db"):
        run = await dated.with_options(start_at=frozen + HOUR).start()
        assert round((run.snapshot.start_at - to_datetime(CLOCK.now())) / HOUR) == 1


@pytest.mark.parametrize(("hours", "status"), [(1, "completed"), (-1, "cancelled")])
async def test_an_expiry_counts_from_the_frozen_date(frozen, tmp_path, hours, status):
    async with connect(tmp_path / "runs.db"):
        run = await dated.with_options(expires=frozen + hours * HOUR).start()
        assert await run.wait() == status


async def test_a_filter_takes_frozen_and_stored_times(frozen, tmp_path):
    async with connect(tmp_path / "runs.db") as client:
        run = await dated.start()
        bounds = (frozen, run.snapshot.created_at, frozen + HOUR)
        assert [len((await client.runs(started_after=bound)).items) for bound in bounds] == [1, 1, 0]


async def test_a_prune_counts_from_the_frozen_date(frozen, tmp_path):
    async with connect(tmp_path / "runs.db") as client:
        await (await dated.start()).wait()
        assert [await client.prune(older_than=bound) for bound in (frozen - HOUR, frozen + HOUR)] == [0, 1]


async def test_the_virtual_clock_ignores_the_frozen_date(frozen):
    async with testing.connect() as client:
        due = client.clock.moment + HOUR
        assert await (await dated.with_options(start_at=due).start()).result == due.year


def test_a_server_gets_a_duration_or_a_time_that_is_past_on_both_clocks(frozen):
    assert round(for_server(frozen + HOUR, CLOCK) / HOUR) == 1
    assert for_server(frozen - HOUR, CLOCK) < min(frozen, to_datetime(CLOCK.now()))


def test_nothing_shifts_while_no_time_is_frozen():
    moment = datetime(2030, 1, 1, microsecond=1, tzinfo=UTC)
    assert real_instant(moment, CLOCK) == from_datetime(moment)
    assert real_bound(moment, CLOCK) == for_server(moment, CLOCK) == moment
