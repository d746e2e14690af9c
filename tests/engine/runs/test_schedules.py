"""Schedules on a worker that lacks something, and ticks as the store has them."""

from datetime import datetime, timedelta
from zoneinfo import TZPATH, reset_tzpath

import pytest

from osprotocol import Context, testing, workflow
from osprotocol._foundation.ids import derived_id
from osprotocol._lifecycle.schedules import Tick, tick_of
from osprotocol._lifecycle.ticks import check_rule
from tests.zones import lose_zone


@workflow(name="schedules.tick")
async def tick(ctx: Context) -> datetime | None:
    await ctx.sleep(1)
    return ctx.scheduled_at


async def test_an_unknown_zone_stops_no_other_schedule_and_is_logged_once(caplog: pytest.LogCaptureFixture) -> None:
    async with testing.connect(autojump=False) as client:
        await client.schedule("a", "* * * * *", tick.create_run())
        await client.schedule("b", "*/2 * * * *", tick.create_run())
        await lose_zone(client, "a")
        await client.clock.advance(400)
        assert [run.labels["schedule"] async for run in client.runs()] == ["b"] * 3
        assert ["Mars/Olympus" in (one.info.problem or "") for one in await client.schedules()] == [True, False]
    assert sum("Mars/Olympus" in line for line in caplog.messages) == 1


def test_zones_need_no_files_of_the_system() -> None:
    before = TZPATH
    reset_tzpath([])
    try:
        assert check_rule("@daily", "US/Samoa", 0).next_tick(0) == 11 * 3_600_000_000
    finally:
        reset_tzpath(before)


def test_a_run_of_a_release_has_its_tick_to_the_microsecond() -> None:
    seed = derived_id("schedule", "often", "1717200001509793")
    labels = '{"schedule":"often","scheduled-at":"2024-06-01T00:00:01.509Z"}'
    assert tick_of(seed, labels) == Tick("often", 1717200001509793)


@pytest.mark.parametrize("labels", ['{"scheduled-at":"soon","schedule":"a"}', '{"scheduled-at":"2024-06-01"}'])
def test_labels_that_name_no_tick_are_harmless(labels: str) -> None:
    assert tick_of("seed", labels) is None


async def test_pruned_ticks_at_equal_distances_share_one_row() -> None:
    async with testing.connect(autojump=False) as client:
        await client.schedule("often", timedelta(minutes=1), tick.create_run())
        for _ in range(2):
            await client.clock.advance(305)
            assert await client.prune(older_than=timedelta(0)) == 5
        assert len(client._engine.store.loop_reader.rows("deleted_ticks_between", ("often", 0, 2**62))) == 1


@pytest.mark.parametrize("always_park", [False, True])
async def test_a_replayed_run_has_its_tick(always_park: bool) -> None:
    async with testing.connect(autojump=False, always_park=always_park) as client:
        schedule = await client.schedule("often", timedelta(minutes=1), tick.create_run())
        await client.clock.advance(65)
        (run,) = (await client.runs()).items
        assert await (await client.get(run.id, tick)).result == schedule.info.next_ticks[0]
