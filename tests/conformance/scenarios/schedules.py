"""Schedules: runs that start by themselves."""

from datetime import UTC, datetime, timedelta
from itertools import pairwise

from osprotocol.client import Client
from osprotocol.context import Context
from osprotocol.errors import (
    InvalidOptionError,
    InvalidTransitionError,
    ScheduleNotFoundError,
    UnknownWorkflowError,
    UsageError,
)
from osprotocol.protocol.limit import Limit
from osprotocol.protocol.run import RunOptions, RunStatus
from osprotocol.protocol.snapshot import RunSnapshot
from tests.conformance.scenarios.harness import CLOCK, CRASH, Harness, refused
from tests.conformance.scenarios.scenario import scenario

_HOUR = timedelta(hours=1)


async def _runs(client: Client, name: str) -> list[RunSnapshot]:
    return [*reversed((await client.runs(label={"schedule": name})).items)]


@scenario(1, CLOCK)
async def a_schedule_starts_a_run_at_each_tick(h: Harness) -> None:
    """A schedule starts one run at each tick of its rule, with its input, options and the tick as a label."""

    @h.workflow
    async def flow(ctx: Context, city: str) -> str:
        return city

    run = h.client.create_run(flow.with_options(labels={"team": "a"}), "Tokyo")
    schedule = await h.client.schedule("hourly", "0 * * * *", run)
    assert len(schedule.info.next_ticks) == 5
    for _ in range(3):
        await h.advance(_HOUR)
    runs = await _runs(h.client, "hourly")
    assert [one.status for one in runs] == [RunStatus.COMPLETED] * 3
    assert {one.labels["team"] for one in runs} == {"a"}
    ticks = [datetime.fromisoformat(one.labels["scheduled-at"]) for one in runs]
    assert [after - before for before, after in pairwise(ticks)] == [_HOUR, _HOUR]
    assert await (await h.client.get(runs[0].id, flow)).result == "Tokyo"


@scenario(1, CLOCK)
async def the_runs_of_a_schedule_have_its_options(h: Harness) -> None:
    """What the options of its run say holds for each run of a schedule; the rest is as the workflow says."""

    async def flow(ctx: Context, customer: str) -> None:
        await ctx.wait_for_approval("go?")

    sold = h.define(flow, name="sold", options=RunOptions(labels={"team": "a"}, limit=Limit(runs=9)))
    run = h.client.create_run(sold.with_options(retry=1, limit=Limit(runs=1, key=lambda customer: customer)), "ann")
    await h.client.schedule("limited", "0 * * * *", run, overlap="allow")
    await h.client.schedule("as-ever", "0 * * * *", h.client.create_run(sold, "ann"), overlap="allow")
    for _ in range(2):
        await h.advance(_HOUR)
    assert [one.status for one in await _runs(h.client, "limited")] == [RunStatus.AWAITING, RunStatus.PENDING]
    assert [one.status for one in await _runs(h.client, "as-ever")] == [RunStatus.AWAITING, RunStatus.AWAITING]
    assert {one.labels["team"] for one in await _runs(h.client, "limited")} == {"a"}


@scenario(1, CLOCK)
async def a_schedule_that_cannot_start_a_run_holds_up_nothing(h: Harness) -> None:
    """When the key of a limit cannot be worked out, the run counts as missed, and all other timers go on."""

    async def flow(ctx: Context, customer: str) -> None: ...

    limited = h.define(flow, name="no-key", options=RunOptions(limit=Limit(runs=1, key=lambda customer: customer)))
    await h.client.schedule("no-key", "0 * * * *", h.client.create_run(limited, "ann"))
    h.define(flow, name="no-key", options=RunOptions(limit=Limit(runs=1, key=lambda client: client)))

    @h.workflow
    async def sleeps(ctx: Context) -> None:
        await ctx.sleep(2 * _HOUR)

    execution = await h.start(sleeps)
    await h.advance(2 * _HOUR)
    assert await h.status(execution) is RunStatus.COMPLETED
    (schedule,) = await h.client.schedules()
    assert (schedule.info.missed, schedule.info.last_run) == (2, None)
    assert "cannot start its runs" in (schedule.info.problem or "")


@scenario(1, CLOCK)
async def a_tick_is_skipped_while_the_last_run_goes_on(h: Harness) -> None:
    """At a tick at which the last run has not ended nothing starts, and the schedule says so and for which run."""

    @h.workflow
    async def flow(ctx: Context) -> None:
        await ctx.wait_for_approval("go?")

    await h.client.schedule("asking", "0 * * * *", h.client.create_run(flow))
    for _ in range(3):
        await h.advance(_HOUR)
    (only,) = await _runs(h.client, "asking")
    (schedule,) = await h.client.schedules()
    assert (schedule.info.skipped, schedule.info.skipped_for) == (2, only.id)
    await (await h.client.get(only.id)).approve()
    await h.advance(_HOUR)
    assert len(await _runs(h.client, "asking")) == 2


@scenario(1, CLOCK)
async def a_schedule_may_let_runs_overlap_or_cancel_the_last(h: Harness) -> None:
    """With allow another run starts beside the last one; with cancel the last one is cancelled for it."""

    @h.workflow
    async def flow(ctx: Context) -> None:
        await ctx.wait_for_approval("go?")

    await h.client.schedule("beside", "0 * * * *", h.client.create_run(flow), overlap="allow")
    await h.client.schedule("instead", "0 * * * *", h.client.create_run(flow), overlap="cancel")
    for _ in range(2):
        await h.advance(_HOUR)
    await h.settle()
    assert [one.status for one in await _runs(h.client, "beside")] == [RunStatus.AWAITING, RunStatus.AWAITING]
    assert [one.status for one in await _runs(h.client, "instead")] == [RunStatus.CANCELLED, RunStatus.AWAITING]


@scenario(1, CLOCK)
async def a_paused_schedule_starts_nothing(h: Harness) -> None:
    """A paused schedule starts nothing, also when it is set again, and ticks during the pause are not made up."""

    @h.workflow
    async def flow(ctx: Context) -> None: ...

    schedule = await h.client.schedule("paused", "0 * * * *", h.client.create_run(flow))
    await schedule.pause(by="ann")
    assert (schedule.info.paused_by, schedule.info.next_ticks) == ("ann", ())
    await h.client.schedule("paused", "30 * * * *", h.client.create_run(flow))
    for _ in range(3):
        await h.advance(_HOUR)
    assert await _runs(h.client, "paused") == []
    await schedule.resume()
    await h.settle()
    assert await _runs(h.client, "paused") == []
    await h.advance(_HOUR)
    assert len(await _runs(h.client, "paused")) == 1


@scenario(1, CLOCK, CRASH)
async def the_newest_missed_tick_starts_late(h: Harness) -> None:
    """Of the ticks that passed while no process worked the newest starts late, once, and the others are counted."""

    @h.workflow
    async def flow(ctx: Context) -> None: ...

    await h.client.schedule("missed", "0 * * * *", h.client.create_run(flow))
    await h.crash(h.client)
    h.set_clock(h.now() + 5 * _HOUR)
    h.client = await h.connect()
    await h.advance(0.001)
    assert len(await _runs(h.client, "missed")) == 1
    (schedule,) = await h.client.schedules()
    assert schedule.info.missed == 4


@scenario(1, CLOCK)
async def a_backfill_starts_each_tick_once(h: Harness) -> None:
    """A backfill starts the runs of all ticks between two moments, and never one for a tick that has had its run."""

    @h.workflow
    async def flow(ctx: Context) -> None: ...

    schedule = await h.client.schedule("filled", "0 * * * *", h.client.create_run(flow))
    await h.advance(_HOUR)
    (first,) = await _runs(h.client, "filled")
    tick = datetime.fromisoformat(first.labels["scheduled-at"])
    ids = await schedule.backfill(tick - 2 * _HOUR, tick)
    assert len(ids) == 3
    assert first.id in ids
    assert await schedule.backfill(tick - 2 * _HOUR, tick) == ids
    assert len(await _runs(h.client, "filled")) == 3


@scenario(1, CLOCK)
async def a_clock_that_is_set_back_starts_no_tick_twice(h: Harness) -> None:
    """However the clock jumps, a tick has one run."""

    @h.workflow
    async def flow(ctx: Context) -> None: ...

    await h.client.schedule("jumping", "0 * * * *", h.client.create_run(flow))
    await h.advance(_HOUR)
    h.set_clock(h.now() - 2 * _HOUR)
    for _ in range(3):
        await h.advance(_HOUR)
    ticks = [one.labels["scheduled-at"] for one in await _runs(h.client, "jumping")]
    assert len(ticks) == len(set(ticks))


@scenario(1)
async def a_schedule_that_makes_no_sense_is_refused(h: Harness) -> None:
    """A rule that is none, or never due, an unknown zone and an unknown schedule are errors, and nothing is stored."""

    @h.workflow
    async def flow(ctx: Context) -> None: ...

    run = h.client.create_run(flow)
    for options in (RunOptions(idempotency_key="k"), RunOptions(start_at=_HOUR), RunOptions(on_complete=print)):
        with refused(UsageError):
            await h.client.schedule("odd", "@daily", h.client.create_run(flow.with_options(options)))
    for rule, zone in (("0 0 9 * * *", "UTC"), ("0 0 30 2 *", "UTC"), ("@daily", "Mars/Olympus")):
        with refused(InvalidOptionError):
            await h.client.schedule("odd", rule, run, zone=zone)
    assert await h.client.schedules() == []
    schedule = await h.client.schedule("gone", timedelta(days=1), run)
    await schedule.delete()
    with refused(ScheduleNotFoundError):
        await schedule.backfill(datetime(2026, 1, 1, tzinfo=UTC), datetime(2026, 1, 2, tzinfo=UTC))


@scenario(1, CLOCK)
async def a_run_knows_its_tick(h: Harness) -> None:
    """The tick is the same in a backfill, after a wait, in a later chapter, a retry and a fork; a child has none."""
    seen: list[tuple[datetime | None, datetime | None]] = []

    @h.workflow
    async def child(ctx: Context) -> datetime | None:
        return ctx.scheduled_at

    @h.workflow
    async def flow(ctx: Context, chapter: int = 1) -> None:
        if chapter == 1:
            await ctx.sleep(1)
            await ctx.continue_with(2)
        seen.append((ctx.scheduled_at, await ctx.run(child)))
        raise ValueError("down")

    schedule = await h.client.schedule("daily", "@daily", h.client.create_run(flow))
    tick = schedule.info.next_ticks[0] - 48 * _HOUR
    (run_id,) = await schedule.backfill(tick, tick)
    await h.advance(2)
    first = await h.client.get(run_id)
    for again in (first.retry, first.fork):
        execution = await again()
        await h.advance(2)
        assert await h.status(execution) is RunStatus.FAILED
    assert seen == [(tick, None)] * 3


@scenario(1, CLOCK)
async def labels_do_not_make_a_run_a_scheduled_one(h: Harness) -> None:
    """A run with the labels of a scheduled run has no tick, and is not in the schedule's way."""

    @h.workflow
    async def flow(ctx: Context) -> datetime | None:
        await ctx.wait_for_approval("go?")
        return ctx.scheduled_at

    schedule = await h.client.schedule("real", "@hourly", h.client.create_run(flow))
    tick = schedule.info.next_ticks[0]
    fake = await h.start(flow.with_options(labels={"schedule": "real", "scheduled-at": tick.isoformat()}))
    await h.advance(_HOUR)
    (real,) = [await h.client.get(one.id, flow) for one in await _runs(h.client, "real") if one.id != fake.id]
    for execution in (fake, real):
        await execution.approve()
    assert [await h.result(fake), await h.result(real)] == [None, tick]


@scenario(1, CLOCK)
async def a_backfill_repeats_no_pruned_tick(h: Harness) -> None:
    """It starts exactly the ticks that never had a run, also after the schedule was made anew with another rule."""
    ticks: list[datetime | None] = []

    @h.workflow
    async def flow(ctx: Context) -> None:
        ticks.append(ctx.scheduled_at)

    schedule = await h.client.schedule("pruned", "0 * * * *", h.client.create_run(flow))
    first = schedule.info.next_ticks[0] - 9 * _HOUR
    for hours in ((5, 5), (0, 2), (4, 4)):
        await schedule.backfill(first + hours[0] * _HOUR, first + hours[1] * _HOUR)
        await h.advance(1)
        await h.client.prune(older_than=timedelta(0))
    await schedule.delete()
    schedule = await h.client.schedule("pruned", "0,30 * * * *", h.client.create_run(flow))
    ids = await schedule.backfill(first, first + 5 * _HOUR)
    await h.advance(1)
    assert len(ids) == 6
    assert ticks == [first + hours * _HOUR for hours in (5, 0, 1, 2, 4, 0.5, 1.5, 2.5, 3, 3.5, 4.5)]


@scenario(1, CLOCK)
async def a_backfill_starts_no_future_tick(h: Harness) -> None:
    """A period ends now at the latest."""

    @h.workflow
    async def flow(ctx: Context) -> None: ...

    schedule = await h.client.schedule("early", "@hourly", h.client.create_run(flow))
    coming = schedule.info.next_ticks[0]
    assert await schedule.backfill(coming, coming + _HOUR) == []
    assert len(await schedule.backfill(coming - _HOUR, coming + 5_000 * _HOUR)) == 1


@scenario(1, CLOCK)
async def backfilled_runs_take_turns_unless_runs_may_overlap(h: Harness) -> None:
    """The oldest goes first, and a tick that comes meanwhile is skipped."""

    @h.workflow
    async def flow(ctx: Context) -> None:
        await ctx.wait_for_approval("go?")

    turns = await h.client.schedule("turns", "@hourly", h.client.create_run(flow))
    beside = await h.client.schedule("beside", "@hourly", h.client.create_run(flow), overlap="allow")
    period = turns.info.next_ticks[0] - 3 * _HOUR, turns.info.next_ticks[0] - _HOUR
    ids, _ = await turns.backfill(*period), await beside.backfill(*period)
    await h.advance(_HOUR)
    await (await h.client.get(ids[0])).approve()
    await h.settle()
    assert [one.status.value for one in await _runs(h.client, "turns")] == ["completed", "awaiting", "pending"]
    assert [one.status.value for one in await _runs(h.client, "beside")] == ["awaiting"] * 4


@scenario(1, CLOCK)
async def a_retry_counts_as_a_run_of_its_schedule(h: Harness) -> None:
    """A tick is skipped for it, or cancels it."""
    down = [True]

    @h.workflow
    async def flow(ctx: Context) -> None:
        if down:
            raise ConnectionError("down")
        await ctx.wait_for_approval("go?")

    await h.client.schedule("skips", "@hourly", h.client.create_run(flow))
    await h.client.schedule("cancels", "@hourly", h.client.create_run(flow), overlap="cancel")
    await h.advance(_HOUR)
    down.clear()
    await h.client.retry_many(workflow=flow.name)
    await h.advance(_HOUR)
    await h.settle()
    assert [one.status.value for one in await _runs(h.client, "skips")] == ["failed", "awaiting"]
    assert [one.status.value for one in await _runs(h.client, "cancels")] == ["failed", "cancelled", "awaiting"]


@scenario(1, CLOCK)
async def a_schedule_that_keeps_skipping_is_blocked(h: Harness) -> None:
    """From the second skip in a row until the run that is in its way has ended."""

    @h.workflow
    async def flow(ctx: Context) -> None:
        await ctx.wait_for_approval("go?")

    async def is_blocked() -> bool:
        return (await h.client.schedules())[0].info.is_blocked

    await h.client.schedule("blocked", "@hourly", h.client.create_run(flow))
    for expected in (False, False, True):
        await h.advance(_HOUR)
        assert await is_blocked() is expected
    await (await h.client.get((await _runs(h.client, "blocked"))[0].id)).approve()
    await h.settle()
    assert not await is_blocked()
    await h.advance(_HOUR)
    assert (await h.client.schedules())[0].info.skipped_in_a_row == 0


@scenario(1, CLOCK)
async def a_schedule_whose_workflow_no_worker_has_is_overdue(h: Harness) -> None:
    """It says since when, and is not once it is paused."""

    @h.workflow
    async def flow(ctx: Context) -> None: ...

    schedule = await h.client.schedule("dead", "@hourly", h.client.create_run(flow))
    h.forget(flow)
    await h.restart()
    await h.advance(_HOUR + timedelta(seconds=6))
    (dead,) = await h.client.schedules()
    assert dead.info.overdue_since == schedule.info.next_ticks[0]
    assert f"no running worker has workflow {flow.name}" in (dead.info.problem or "")
    await dead.pause()
    assert (dead.info.overdue_since, dead.info.problem) == (None, None)


@scenario(1)
async def a_trigger_starts_one_run_with_the_input_and_options_of_the_schedule(h: Harness) -> None:
    """It returns the handle to that run, which is the schedule's last run."""

    @h.workflow
    async def flow(ctx: Context, city: str) -> str:
        return city

    run = h.client.create_run(flow.with_options(labels={"team": "a"}), "Tokyo")
    schedule = await h.client.schedule("by-hand", "@yearly", run)
    execution = await schedule.trigger()
    assert await execution.result == "Tokyo"
    (only,) = await _runs(h.client, "by-hand")
    assert (only.id, only.labels["team"]) == (execution.id, "a")
    assert [one.info.last_run for one in await h.client.schedules() if one.name == "by-hand"] == [execution.id]


@scenario(1, CLOCK)
async def a_triggered_run_is_scheduled_at_that_moment(h: Harness) -> None:
    """A second one in the same millisecond gets the next, even if the first has been deleted."""

    @h.workflow
    async def flow(ctx: Context) -> datetime | None:
        return ctx.scheduled_at

    schedule = await h.client.schedule("by-hand", "@yearly", h.client.create_run(flow))
    await h.advance(90)
    now = h.now()
    assert await (await schedule.trigger()).result == now
    await h.client.prune(older_than=timedelta(0))
    assert await (await schedule.trigger()).result == now + timedelta(milliseconds=1)


@scenario(1, CLOCK)
async def a_trigger_moves_no_tick(h: Harness) -> None:
    """An interval keeps counting from when the schedule was set."""

    @h.workflow
    async def flow(ctx: Context) -> None: ...

    schedule = await h.client.schedule("steady", _HOUR, h.client.create_run(flow))
    await h.advance(_HOUR / 2)
    await (await schedule.trigger()).result
    await h.advance(_HOUR / 2)
    _, tick = await _runs(h.client, "steady")
    assert datetime.fromisoformat(tick.labels["scheduled-at"]) == schedule.info.next_ticks[0]


@scenario(1, CLOCK)
async def a_trigger_does_not_stand_for_the_tick_of_the_same_moment(h: Harness) -> None:
    """A backfill still starts that tick."""

    @h.workflow
    async def flow(ctx: Context) -> None: ...

    schedule = await h.client.schedule("punctual", "@hourly", h.client.create_run(flow))
    tick = schedule.info.next_ticks[0]
    await schedule.pause()
    await h.advance(tick - h.now())
    execution = await schedule.trigger()
    (backfilled,) = await schedule.backfill(tick, tick)
    assert backfilled != execution.id


@scenario(1, CLOCK)
async def a_paused_schedule_can_be_triggered(h: Harness) -> None:
    """It stays paused."""

    @h.workflow
    async def flow(ctx: Context) -> None: ...

    schedule = await h.client.schedule("resting", "@hourly", h.client.create_run(flow))
    await schedule.pause()
    execution = await schedule.trigger()
    await h.advance(2 * _HOUR)
    assert [(one.id, one.status) for one in await _runs(h.client, "resting")] == [(execution.id, RunStatus.COMPLETED)]


@scenario(1, CLOCK)
async def a_trigger_is_rejected_where_a_tick_would_be_skipped(h: Harness) -> None:
    """The error names the run that has not ended, and no tick counts as skipped."""

    @h.workflow
    async def flow(ctx: Context) -> None:
        await ctx.wait_for_approval("go?")

    schedule = await h.client.schedule("alone", "@hourly", h.client.create_run(flow))
    await h.advance(_HOUR)
    with refused(InvalidTransitionError) as caught:
        await schedule.trigger()
    assert [one.id for one in await _runs(h.client, "alone")] == [caught.error.run_id]
    assert (await h.client.schedules())[0].info.skipped == 0


@scenario(1, CLOCK)
async def the_overlap_rule_treats_a_triggered_run_like_that_of_a_tick(h: Harness) -> None:
    """With skip, it prevents the next tick. With cancel, it replaces the last run, and the next tick replaces it."""

    @h.workflow
    async def flow(ctx: Context) -> None:
        await ctx.wait_for_approval("go?")

    run = h.client.create_run(flow)
    await (await h.client.schedule("alone", "@hourly", run)).trigger()
    for schedule in (
        await h.client.schedule("beside", "@hourly", run, overlap="allow"),
        await h.client.schedule("instead", "@hourly", run, overlap="cancel"),
    ):
        await schedule.trigger()
        await schedule.trigger()
    await h.advance(_HOUR)
    await h.settle()
    awaiting, cancelled = RunStatus.AWAITING, RunStatus.CANCELLED
    assert [one.status for one in await _runs(h.client, "alone")] == [awaiting]
    assert [one.status for one in await _runs(h.client, "beside")] == [awaiting] * 3
    assert [one.status for one in await _runs(h.client, "instead")] == [cancelled, cancelled, awaiting]


@scenario(1, CLOCK)
async def a_trigger_that_cannot_start_its_run_cancels_nothing(h: Harness) -> None:
    """The caller gets the error, and no tick counts as missed."""

    @h.workflow
    async def flow(ctx: Context) -> None:
        await ctx.wait_for_approval("go?")

    schedule = await h.client.schedule("unknown", "@yearly", h.client.create_run(flow), overlap="cancel")
    execution = await schedule.trigger()
    await h.settle()
    h.forget(flow)
    with refused(UnknownWorkflowError):
        await schedule.trigger()
    assert await h.status(execution) is RunStatus.AWAITING
    assert (await h.client.schedules())[0].info.missed == 0


@scenario(1)
async def a_deleted_schedule_cannot_be_triggered(h: Harness) -> None:
    """Its old handle starts nothing."""

    @h.workflow
    async def flow(ctx: Context) -> None: ...

    schedule = await h.client.schedule("gone", "@yearly", h.client.create_run(flow))
    await schedule.delete()
    with refused(ScheduleNotFoundError):
        await schedule.trigger()
