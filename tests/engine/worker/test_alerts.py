"""What whoever runs workers, or awaits a run, is told on the logger `osprotocol`."""

import asyncio
import logging
import re
from datetime import timedelta
from pathlib import Path

import pytest

from osprotocol import Context, RunStatus, Workflow, step, testing, workflow
from osprotocol._engine.engine import EmbeddedEngine
from osprotocol.errors import RunFailedError
from osprotocol.workflow import known_workflows


@step
async def charge(amount: int) -> int:
    return amount


@workflow(name="notices.failing")
async def failing(ctx: Context, number: int) -> None:
    raise ValueError(f"no card {number}")


def told(caplog: pytest.LogCaptureFixture) -> list[str]:
    return [record.getMessage() for record in caplog.records if record.name == "osprotocol"]


async def test_a_failed_run_is_told_with_the_command_that_helps(caplog: pytest.LogCaptureFixture) -> None:
    """In one line of level ERROR, which names the run also to programs."""
    async with testing.connect() as client:
        execution = await client.create_run(failing, 1).start()
        await execution.wait()
    [record] = [one for one in caplog.records if one.name == "osprotocol"]
    run_id = execution.id
    assert (record.levelno, vars(record)["run_id"]) == (logging.ERROR, run_id)
    line = f"run {run_id} of workflow 'notices.failing' failed: ValueError: no card 1; see: osp .*logs {run_id}"
    assert re.fullmatch(line, record.getMessage())


@pytest.mark.slow
async def test_equal_failures_are_counted(caplog: pytest.LogCaptureFixture) -> None:
    """The first three as they come, then how many more; none is left out."""
    async with testing.connect() as client:
        runs = [await client.create_run(failing, number).start() for number in range(40)]
        for execution in runs:
            await execution.wait()
    lines = told(caplog)
    counts = [
        re.match(r"([\d,]+) more runs of workflow 'notices.failing' failed with ValueError", line) for line in lines
    ]
    assert [count is None for count in counts[:4]] == [True, True, True, False]
    assert sum(int(count[1]) for count in counts if count is not None) == 37


def _define(amount: int) -> Workflow[[], None]:
    """The same workflow with other code, as after an edit."""

    @workflow(name="notices.changing")
    async def changing(ctx: Context) -> None:
        await ctx.step(charge, amount)
        await ctx.wait_for_approval("Ship?")

    return changing


async def test_a_run_that_needs_attention_is_told_once(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    """Although its worker saw it stop, and a task of the same process awaits it."""
    async with testing.connect(path=tmp_path / "runs.db", autojump=False, seed=1) as client:
        execution = await client.create_run(_define(5)).start()
        await client.clock.settle()
    _define(6)
    async with testing.connect(path=tmp_path / "runs.db", autojump=False, seed=2) as client:
        execution = await client.get(execution.id)
        waiting = asyncio.create_task(execution.wait())
        await execution.approve()
        await client.clock.settle()
        [request] = execution.requests
        waiting.cancel()
    [line] = told(caplog)
    assert line.startswith(f"run {execution.id} awaits attention: ")
    assert f"respond {request.id} " in line


async def test_whoever_awaits_a_run_hears_that_it_needs_attention(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    """Also in a process that does not work on runs, and if it stopped long before."""
    path = tmp_path / "runs.db"
    async with testing.connect(path=path, autojump=False, seed=3) as client:
        execution = await client.create_run(_define(5)).start()
        await client.clock.settle()
    _define(6)
    async with testing.connect(path=path, autojump=False, seed=4) as client:
        await (await client.get(execution.id)).approve()
        await client.clock.settle()
    caplog.clear()
    async with testing.connect(path=path, worker=False, seed=5) as client:
        execution = await client.get(execution.id)
        for _ in range(2):
            await execution.wait(0.01)
    assert [line.partition(": ")[0] for line in told(caplog)] == [f"run {execution.id} awaits attention"]


async def test_a_workflow_that_nobody_knows_is_told_once(caplog: pytest.LogCaptureFixture) -> None:
    """After a while, in which another worker may come, with how many runs wait for it."""

    @workflow(name="notices.forgotten")
    async def forgotten(ctx: Context) -> None: ...

    async with testing.connect(worker=False, autojump=False) as client:
        runs = [await client.create_run(forgotten).start() for _ in range(3)]
        del known_workflows()["notices.forgotten"]
        async with testing.connect(beside=client) as worker:
            engine = worker._engine
            assert isinstance(engine, EmbeddedEngine)
            for _ in range(4):
                await engine.reporter.check()
                await client.clock.advance(timedelta(seconds=6))
    [line] = told(caplog)
    assert line.startswith("no running worker has workflow 'notices.forgotten': 3 runs are waiting, the oldest is ")
    assert "worker TARGET" in line
    assert {one.status for one in runs} == {RunStatus.PENDING}


async def test_a_run_that_only_waits_its_turn_is_not_stuck(caplog: pytest.LogCaptureFixture) -> None:
    """The worker knows its workflow and is busy."""
    door = asyncio.Event()

    @workflow(name="notices.busy")
    async def busy(ctx: Context) -> None:
        await ctx.step(door.wait)

    async with testing.connect(concurrency=1, autojump=False) as client:
        first, second = [await client.create_run(busy).start() for _ in range(2)]
        engine = client._engine
        assert isinstance(engine, EmbeddedEngine)
        client.clock.set(client.clock.moment + timedelta(seconds=30))
        await engine.reporter.check()
        assert (second.status, second.snapshot.stuck) == (RunStatus.PENDING, None)
        door.set()
        await first.wait()
        await second.wait()
    assert told(caplog) == []


async def test_whoever_awaits_the_result_is_not_told_twice(caplog: pytest.LogCaptureFixture) -> None:
    """The error tells it; the logger has the line for those who want it, below the level that Python prints."""
    caplog.set_level(logging.INFO)
    async with testing.connect() as client:
        execution = await client.create_run(failing, 1).start()
        with pytest.raises(RunFailedError):
            await execution.result
    [record] = [one for one in caplog.records if one.name == "osprotocol"]
    assert (record.levelno, vars(record)["run_id"]) == (logging.INFO, execution.id)
