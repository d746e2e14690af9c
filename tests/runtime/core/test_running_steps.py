"""Steps that execute now, as other processes see them; the conformance suite has what this process sees."""

import asyncio
from datetime import datetime, timedelta
from pathlib import Path

import pytest

from osprotocol import Context, connect, current_step, step, testing, workflow
from osprotocol._engine.engine import EmbeddedEngine
from osprotocol._engine.views.steps import StepRecords
from osprotocol._lifecycle.state import Event
from osprotocol._values.json import encode
from osprotocol.client import Client
from osprotocol.protocol.events import STEPS_RUNNING, StepRecord
from osprotocol.protocol.run import RunStatus

PATIENCE_S = 20.0
_doors: dict[str, asyncio.Event] = {}


@step
async def wait_at(door: str) -> None:
    current_step().report_progress(1, 3, "at the door")
    await _doors[door].wait()


@workflow(name="running.waiting")
async def waiting(ctx: Context, door: str) -> None:
    ctx.report_progress(1, 2, "sent somebody")
    await ctx.step(wait_at, door)


@step
async def be_quick() -> None: ...


@workflow(name="running.quick")
async def quick(ctx: Context) -> None:
    for _ in range(20):
        await ctx.step(be_quick)


@pytest.fixture
def door() -> str:
    name = f"door {len(_doors)}"
    _doors[name] = asyncio.Event()
    return name


async def _told(client: Client, run_id: str) -> None:
    """Wait until the journal tells of running steps."""
    async with asyncio.timeout(PATIENCE_S):
        async for event in (await client.get(run_id)).events():
            if event.type == STEPS_RUNNING:
                return


async def test_a_step_that_takes_a_while_is_seen_elsewhere(tmp_path: Path, door: str) -> None:
    """By a process that only looks, with what the step reports, which is not the run's progress."""
    path = tmp_path / "runs.db"
    async with connect(path) as client, connect(path, worker=False) as other:
        execution = await client.create_run(waiting, door).start()
        await _told(other, execution.id)
        found = await other.get(execution.id)
        [record] = await found.steps()
        assert (record.name, record.status) == ("wait_at", "running")
        assert record.started_at is not None
        assert record.progress is not None
        assert record.progress.message == "at the door"
        assert found.progress.message == "sent somebody"
        _doors[door].set()
        await execution.result
        [record] = await found.steps()
        assert (record.status, record.progress) == ("completed", None)


async def test_short_steps_are_told_by_their_outcome_alone(tmp_path: Path) -> None:
    """However many follow each other."""
    async with connect(tmp_path / "runs.db") as client:
        execution = await client.create_run(quick).start()
        await execution.result
        types = {event.type async for event in execution.events()}
    assert STEPS_RUNNING not in types


async def test_a_long_step_is_told_of_less_and_less_often(door: str) -> None:
    """So that its reports never fill the journal of its run."""
    async with testing.connect(autojump=False) as client:
        engine = client._engine
        assert isinstance(engine, EmbeddedEngine)
        execution = await client.create_run(waiting, door).start()
        await client.clock.settle()
        [running] = engine.worker.running.of_run(await engine._key_of(execution.id))

        async def count_after(seconds: float) -> int:
            running.report_progress(round(client.clock.now()))
            client.clock.set(client.clock.moment + timedelta(seconds=seconds))
            engine.worker.running._record_long_steps()
            await engine.writer.drain()
            return sum([event.type == STEPS_RUNNING for event in await engine.read_events(execution.id, 0, 1_000)])

        assert [await count_after(seconds) for seconds in (1_000, 1, 1, 4, 1)] == [1, 1, 1, 2, 2]
        _doors[door].set()
        await execution.wait()


def _read(*events: tuple[str, RunStatus | None]) -> StepRecord:
    facts = {"key": "1", "name": "load", "attempt": 1, "startedAt": "2030-01-01T00:00:00.000Z"}
    records = StepRecords()
    records.read(Event(1, 0, STEPS_RUNNING, value=encode({"steps": [facts]})))
    for number, (kind, status) in enumerate(events, 2):
        records.read(Event(number, 0, kind, status))
    return records.records["1"]


def test_a_step_whose_worker_died_does_not_run_for_ever() -> None:
    """It was interrupted, until it is told of again."""
    assert _read().status == "running"
    assert _read(("run.paused", None)).status == "running"
    assert _read(("run.recovered", None)).status == "interrupted"
    assert _read(("run.failed", RunStatus.FAILED)).status == "interrupted"
    assert _read().started_at == datetime.fromisoformat("2030-01-01T00:00:00Z")
