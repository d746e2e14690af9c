"""What tasks need of step processes: the worker's database, a soft limit and recycling."""

import asyncio
import os
from importlib import import_module
from pathlib import Path
from unittest import mock

import pytest

from osprotocol import Context, connect, task, testing, workflow
from osprotocol._definition.hooks import start_hooks
from osprotocol._runtime.core.pools import session
from osprotocol.connect import connect_hooked
from osprotocol.errors import RunFailedError
from tests.processes.waiting import until
from tests.runtime.processes import tasks

pytestmark = pytest.mark.slow


async def test_every_kind_of_start_goes_to_the_database_of_the_worker(tmp_path, monkeypatch) -> None:
    monkeypatch.setenv("OSP_URL", other := str(tmp_path / "other.db"))
    async with testing.connect() as client:
        ids, variable = await (await tasks.starter.start()).result
        assert [await (await client.get(one)).result for one in ids] == [7, 7, 7]
    assert variable == other


async def start_with_own_client() -> str:
    async with connect(worker=False):
        return (await tasks.follow_up.start()).id


def start_with_own_loop() -> str:
    return asyncio.run(start_with_own_client())


@pytest.mark.parametrize("function", [start_with_own_client, start_with_own_loop])
async def test_a_step_in_the_worker_connects_to_its_database_too(tmp_path, monkeypatch, function) -> None:
    monkeypatch.setenv("OSP_URL", str(tmp_path / "other.db"))
    async with connect(tmp_path / "runs.db") as client:
        started = await (await task(function).start()).result
        assert await (await client.get(started)).result == 7


async def test_a_process_is_replaced_after_so_many_steps(tmp_path) -> None:
    async with connect_hooked(tmp_path / "runs.db", recycle=2):
        first, second, third = [await (await tasks.own_pid.start()).result for _ in range(3)]
    assert first == second != third


@workflow(name="process_tidies", timeout=600)
async def tidies(ctx: Context, marker: Path, how: str = "", timeout: float | None = None) -> None:
    step = (tasks.tidy_async if "async" in how else tasks.tidy).with_options(timeout=timeout)
    await ctx.first(ctx.step(step, marker, how), ctx.wait_for_message("stop"))


@pytest.mark.parametrize("how", ["logs", "returns", "swallows", "async", "async blocks"])
async def test_a_step_gets_an_exception_at_its_timeout_and_fails_whatever_it_does(tmp_path, how, monkeypatch) -> None:
    monkeypatch.setattr(session, "_CLEANUP_S", 0.1 if how == "swallows" else 600)
    async with testing.connect(autojump=False) as client:
        execution = await tidies.start(marker := tmp_path / "marker", how, 60)
        await until(lambda: marker.exists() and not client._engine.worker.processes.is_starting)
        await client.clock.advance(60)
        with pytest.raises(RunFailedError, match="StepTimedOutError"):
            await execution.result
    if how != "swallows":
        assert marker.read_text() == ("awaited True" if "async" in how else "StepTimedOutError True")


@pytest.mark.parametrize("reason", ["cancel", "race", "run timeout"])
async def test_a_step_cleans_up_before_its_run_ends(tmp_path, reason, monkeypatch) -> None:
    monkeypatch.setattr(session, "_CLEANUP_S", 600)
    async with testing.connect(autojump=False) as client:
        execution = await tidies.start(marker := tmp_path / "marker")
        await until(lambda: marker.exists() and not client._engine.worker.processes.is_starting)
        if reason == "run timeout":
            await client.clock.advance(600)
        else:
            await (execution.cancel() if reason == "cancel" else execution.send("stop"))
        assert await execution.wait() == {"cancel": "cancelled", "race": "completed"}.get(reason, "failed")
        assert marker.read_text() == "CancelledError True"


async def test_a_step_cleans_up_when_its_worker_stops_and_has_no_result(tmp_path) -> None:
    async with connect(tmp_path / "runs.db", grace=0) as client:
        execution = await tidies.start(marker := tmp_path / "marker", "returns")
        await until(lambda: marker.exists() and not client._engine.worker.processes.is_starting)
    assert marker.read_text() == "CancelledError True"
    async with connect(tmp_path / "runs.db", worker=False) as client:
        assert not {"completed", "failed"} & {one.status for one in await (await client.get(execution.id)).steps()}


async def test_a_process_has_the_start_hooks_of_modules_that_its_step_does_not_import(tmp_path, monkeypatch) -> None:
    source = "import os, osprotocol\n@osprotocol.on_start\ndef mark(workflow): return {'pid': os.getpid()}"
    (tmp_path / "separate_hooks.py").write_text(source)
    monkeypatch.syspath_prepend(tmp_path)
    with mock.patch.dict(start_hooks):
        import_module("separate_hooks")
        async with testing.connect() as client:
            ids, _ = await (await tasks.starter.start()).result
            assert (await client.get(ids[0])).snapshot.labels["pid"] != str(os.getpid())


async def test_a_prune_follows_the_starts_of_a_process(tmp_path) -> None:
    async with connect(tmp_path / "runs.db") as client:
        ids, _ = await (await tasks.starter.start()).result
        for one in ids:
            await (await client.get(one)).wait()
        assert await client.prune(older_than=0, workflow=tasks.starter, started=True) == 4
