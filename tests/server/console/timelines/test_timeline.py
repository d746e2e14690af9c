"""What a run's events say about its bars, attempts, pauses and clocks."""

from datetime import timedelta

from osprotocol import Context, Retry, RunStatus, current_step, step, testing, workflow
from osprotocol._foundation.clock import to_datetime
from osprotocol.protocol.events import Event
from osprotocol.protocol.snapshot import RunSnapshot
from osprotocol.server.console.summaries.headline import headline
from osprotocol.server.console.timelines.cache import TimelineCache
from osprotocol.server.console.timelines.timeline import Timeline, time_breakdown
from tests.server.console.histories import BEGUN, START, at, event, timeline


@step(retry=Retry(attempts=2, delay_ms=1_000, backoff="none", jitter=0))
async def flaky() -> str:
    if current_step().attempt < 3:
        raise ValueError("not yet")
    return "done"


@step
async def fails() -> None:
    raise ValueError("no")


@workflow(name="timeline-mixed")
async def mixed(ctx: Context) -> str:
    await ctx.step(flaky)
    await ctx.sleep(5)
    await ctx.wait_for_approval("Go?", timeout=3_600)
    return "end"


@workflow(name="timeline-again", retry=Retry(attempts=1, delay_ms=2_000, jitter=0))
async def again(ctx: Context) -> None:
    await ctx.step(flaky)
    await ctx.step(fails)


async def read(client: testing.VirtualClient, run_id: str) -> Timeline:
    created = (await client.get(run_id)).snapshot.created_at
    return await TimelineCache().read(client._engine, run_id, created)


async def test_steps_sleeps_and_questions_are_bars() -> None:
    """In the order in which they began."""
    async with testing.connect(autojump=False) as client:
        execution = await client.create_run(mixed).start()
        await client.clock.advance(timedelta(seconds=60))
        found = await read(client, execution.id)
        assert [(bar.kind, bar.outcome) for bar in found.rows()] == [
            ("step", "completed"), ("sleep", "completed"), ("approval", ""),
        ]  # fmt: skip


async def test_failed_tries_of_a_step_are_kept() -> None:
    """With the instant of each failure and the begin of the last try."""
    async with testing.connect(autojump=False) as client:
        execution = await client.create_run(mixed).start()
        await client.clock.advance(timedelta(seconds=60))
        bar = (await read(client, execution.id)).rows()[0]
        assert bar.tries == 3
        assert len(bar.failures) == 2
        assert bar.last_try_at == bar.ended_at


async def test_a_new_attempt_begins_a_band_and_marks_what_it_does_again() -> None:
    """The failed step of attempt 1 is forgotten, the completed one is not."""
    async with testing.connect(autojump=False) as client:
        execution = await client.create_run(again).start()
        await client.clock.advance(timedelta(seconds=60))
        found = await read(client, execution.id)
        assert [span.name for span in found.attempts] == ["1", "2"]
        assert [(bar.name, bar.attempt, bar.is_superseded) for bar in found.rows()] == [
            ("flaky", 1, False), ("fails", 1, True), ("fails", 2, False),
        ]  # fmt: skip


async def test_reading_again_reads_only_what_is_new() -> None:
    """The same timeline object grows."""
    async with testing.connect(autojump=False) as client:
        execution = await client.create_run(mixed).start()
        await client.clock.settle()
        histories, created = TimelineCache(), execution.snapshot.created_at
        first = await histories.read(client._engine, execution.id, created)
        before = first.event
        await client.clock.advance(timedelta(seconds=60))
        assert await histories.read(client._engine, execution.id, created) is first
        assert first.event > before


async def test_another_run_of_the_same_id_is_not_mixed_in() -> None:
    """A run that was deleted and started anew has another begin."""
    async with testing.connect(autojump=False) as client:
        execution = await client.create_run(mixed).start()
        histories, created = TimelineCache(), execution.snapshot.created_at
        first = await histories.read(client._engine, execution.id, created)
        assert await histories.read(client._engine, execution.id, created + timedelta(seconds=1)) is not first


def executing(number: int, at_s: float, *keys: str, current: int | None = None) -> Event:
    progress = {} if current is None else {"progress": {"current": current, "total": 9, "message": None}}
    steps = [{"key": key, "name": f"load {key}", "attempt": 1, "startedAt": at(2), **progress} for key in keys]
    return event(number, "steps.running", at_s, steps=steps)


def test_a_step_that_takes_a_while_is_a_bar_before_it_ends() -> None:
    """From when it began, with how far it says it is, and the headline names it."""
    seen = timeline(*BEGUN, executing(3, 3, "1"), executing(4, 4, "1", current=5))
    [bar] = seen.bars
    assert (bar.name, bar.started_at, bar.outcome, bar.ended_at) == ("load 1", START + timedelta(seconds=2), "", None)
    assert bar.progress is not None
    assert bar.progress.current == 5
    run = RunSnapshot(id="r", workflow="w", status=RunStatus.IN_PROGRESS, created_at=START, updated_at=START)
    assert headline(run, (), seen, START + timedelta(seconds=14)).text == "Working on load 1, 12 s"
    seen.feed([event(5, "step.completed", 6, key="1", name="load 1", startedAt=at(2), result=1)])
    assert (len(seen.bars), bar.outcome, seen.running_steps) == (1, "completed", {})


def test_a_step_whose_worker_died_stands_still_until_it_is_executed_again() -> None:
    """It is one bar all the same."""
    seen = timeline(*BEGUN, executing(3, 3, "1", "2"), event(4, "run.recovered", 5))
    assert [(bar.outcome, bar.ended_at) for bar in seen.bars] == [("abandoned", START + timedelta(seconds=5))] * 2
    seen.feed([event(5, "run.claimed", 6, attempt=1), executing(6, 7, "1")])
    assert (seen.bars[0].outcome, seen.bars[0].ended_at) == ("", None)


def test_what_is_given_to_a_new_attempt_is_not_drawn_again() -> None:
    """A step that the code asked for again, and that was not done again, is one bar; another in its place is two."""
    first = [
        event(3, "step.failed", 2, key="1", name="load", startedAt=at(1), type="E", message="no", attempts=1),
        event(4, "step.completed", 4, key="2", name="tell", startedAt=at(3)),
        event(5, "run.retrying", 5, forgotten=["1"], offered=["2"]),
        event(6, "step.completed", 7, key="1", name="load", startedAt=at(6)),
    ]
    given = timeline(*BEGUN, *first, event(7, "step.completed", 8, key="2", name="tell"))
    assert [(bar.name, bar.is_superseded) for bar in given.rows()] == [("load", True), ("tell", False), ("load", False)]
    other = timeline(*BEGUN, *first, event(7, "step.completed", 9, key="2", name="end", startedAt=at(8)))
    assert [bar.name for bar in other.rows()] == ["load", "tell", "load", "end"]


def test_events_that_were_read_are_skipped() -> None:
    """Feeding the same events twice changes nothing."""
    made = timeline(*BEGUN, event(3, "step.completed", 2, key="1", name="a", startedAt=at(1)))
    made.feed([event(3, "step.completed", 2, key="1", name="a", startedAt=at(1))])
    assert len(made.bars) == 1


def test_a_request_closes_with_its_outcome_and_person() -> None:
    """Which the bar tells."""
    made = timeline(
        *BEGUN,
        event(3, "request.opened", 2, key="1", name="approval", requestId="r-3", kind="approval", prompt="Go?"),
        event(4, "request.closed", 9, key="1", name="approval", requestId="r-3", by="ada", outcome="approved"),
    )
    bar = made.bars[0]
    assert (bar.key, bar.outcome, bar.by, bar.ended_at) == ("r-3", "approved", "ada", START + timedelta(seconds=9))


def test_a_refused_answer_opens_the_bar_again() -> None:
    """It goes on, as the same bar."""
    made = timeline(
        *BEGUN,
        event(3, "request.opened", 2, key="1", name="input", requestId="r-3", kind="input", prompt="How?"),
        event(4, "request.closed", 3, key="1", name="input", requestId="r-3", outcome="answered"),
        event(5, "request.reopened", 4, key="1", name="input", requestId="r-3", revision=2),
    )
    assert [(bar.outcome, bar.ended_at) for bar in made.bars] == [("", None)]


def test_a_gate_is_found_by_its_request() -> None:
    """It has no position in the code."""
    made = timeline(
        *BEGUN, event(3, "request.opened", 2, name="approval", requestId="r-3", kind="approval", prompt="Stop?")
    )
    found = made.find("r-3")
    assert found is not None
    assert found.position is None


def test_the_end_of_the_run_ends_everything() -> None:
    """Bars, attempts and pauses."""
    made = timeline(
        *BEGUN,
        event(3, "sleep.started", 2, key="1", name="sleep"),
        event(4, "run.paused", 3, by="ada"),
        event(5, "run.cancelled", 8, status="cancelled"),
    )
    end = START + timedelta(seconds=8)
    assert (made.bars[0].ended_at, made.bars[0].outcome) == (end, "cancelled")
    assert made.attempts[0].ended_at == made.pauses[0].ended_at == made.ended_at == end


def test_what_comes_from_another_run_begins_with_this_one() -> None:
    """Its own begin lies before this run."""
    made = timeline(
        event(1, "run.started", 0, status="pending"),
        event(2, "step.completed", 0, key="1", name="a", startedAt=at(-500)),
    )
    assert made.bars[0].is_inherited
    assert made.bars[0].started_at == START


def test_clocks_part_the_time() -> None:
    """Queued, active, waiting and paused add up to the total."""
    made = timeline(
        *BEGUN,
        event(3, "request.opened", 5, key="1", name="approval", requestId="r-3", kind="approval", status="awaiting"),
        event(4, "run.paused", 10, by="ada"),
        event(5, "run.resumed", 30),
        event(6, "request.closed", 35, key="1", requestId="r-3", outcome="approved", status="in-progress"),
    )
    found = time_breakdown(made, START + timedelta(seconds=40))
    seconds = [part.total_seconds() for part in (found.queued, found.active, found.waiting, found.paused, found.total)]
    assert seconds == [1, 9, 10, 20, 40]


async def test_a_pause_names_its_person() -> None:
    """And its reason."""
    async with testing.connect(autojump=False) as client:
        execution = await client.create_run(mixed).start()
        await client.clock.settle()
        await execution.pause("lunch", by="ada")
        pause = (await read(client, execution.id)).pause
        assert pause is not None
        assert (pause.name, pause.reason) == ("ada", "lunch")
        assert pause.started_at == to_datetime(client.clock.now())


async def test_the_delay_between_attempts_is_not_active() -> None:
    """Nothing of the run works then."""
    async with testing.connect(autojump=False) as client:
        execution = await client.create_run(again).start()
        await client.clock.advance(timedelta(seconds=60))
        found = time_breakdown(await read(client, execution.id), to_datetime(client.clock.now()))
        assert found.total - found.active == timedelta(seconds=2)


def test_a_retry_that_plans_again_supersedes_the_failed_step_within_its_attempt() -> None:
    read = timeline(
        event(1, "run.started", 0),
        event(2, "run.claimed", 0, attempt=1),
        event(3, "step.failed", 1, key="1", name="upload", startedAt=at(0)),
        event(4, "run.offered", 2, forgotten=["1"], offered=[]),
        event(5, "run.claimed", 2, attempt=1),
        event(6, "step.completed", 3, key="1", name="upload", startedAt=at(2)),
    )
    assert ([bar.is_superseded for bar in read.bars], len(read.attempts)) == ([True, False], 1)
