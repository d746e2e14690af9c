"""Which limit applies while workers of several versions come and go, and to runs that a release stored."""

import asyncio
import contextlib
import importlib.util
import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import apsw
import pytest

from osprotocol import Context, Limit, RunOptions, Workflow, testing, workflow
from osprotocol._engine.runs import admission
from osprotocol._engine.worker import deployed_limits
from osprotocol.workflow import known_workflows, register

NAME = "deployed-limit"


async def waits(ctx: Context) -> None:
    await ctx.wait_for_message("go")


def define(limit: Limit | None) -> Workflow[[], None]:
    return register(Workflow(waits, name=NAME, options=RunOptions(limit=limit)))


@pytest.fixture(autouse=True)
def forget() -> Iterator[None]:
    yield
    known_workflows().pop(NAME, None)


async def begun(client: Any) -> int:
    await client.clock.settle()
    return len([run async for run in client.runs(status="awaiting")])


def worker(status: str, code: str, runs: int | None) -> tuple[str, dict[str, Any], dict[str, Any]]:
    return status, {NAME: code}, {} if runs is None else {NAME: runs}


@pytest.mark.parametrize(
    ("workers", "expected"),
    [
        ([worker("alive", "old", 1), worker("alive", "new", 9)], "9"),
        ([worker("dead", "old", 1), worker("alive", "new", 9), worker("alive", "old", 1)], "9"),
        ([worker("dead", "old", None), worker("alive", "new", 9), worker("alive", "old", None)], "9"),
        ([worker("dead", "old", 1), worker("stopped", "new", 9), worker("alive", "old", 1)], "1"),
        ([worker("stopped", "first", None), worker("alive", "old", 1), worker("alive", "new", None)], "null"),
        ([worker("alive", "old", 1), ("alive", {}, {})], "1"),
    ],
    ids=["rolling", "old restarts", "old restarts without one", "rollback", "removed", "another program"],
)
def test_the_newest_living_code_decides(workers: list[Any], expected: str) -> None:
    """Code is as old as the first worker that had it."""
    assert deployed_limits._newest_limit([*map(deployed_limits._WorkerLimits._make, workers)], NAME) == expected


async def test_starts_by_old_code_follow_the_deployed_limit() -> None:
    """A web process that is not deployed yet does not bring the old limit back."""
    old = define(Limit(1))
    define(Limit(3))
    async with testing.connect() as client:
        for _ in range(4):
            await client.start(old)
        assert await begun(client) == 3


async def test_a_limit_that_is_defined_after_the_connection_applies_at_once(tmp_path: Path) -> None:
    """Not the one that an earlier process deployed."""
    define(Limit(3))
    async with testing.connect(path=tmp_path / "runs.db") as client:
        lowered = define(Limit(1))
        for _ in range(3):
            await client.start(lowered)
        assert await begun(client) == 1


@pytest.mark.slow
async def test_more_are_admitted_than_one_commit_takes(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """No run has to end for that."""
    monkeypatch.setattr(admission, "_MAX_ADMITTED_PER_COMMIT", 2)
    monkeypatch.setattr(deployed_limits, "_BATCH_SIZE", 2)
    flow = define(Limit(1, name="before"))
    async with testing.connect(path=tmp_path / "runs.db") as client:
        for _ in range(8):
            await client.start(flow)
    for limit, expected in ((Limit(2), 2), (Limit(7), 7)):
        define(limit)
        async with testing.connect(path=tmp_path / "runs.db", seed=expected) as client:
            assert await begun(client) == expected


@pytest.mark.parametrize(("stored", "expected"), [(Limit(1), 3), (Limit(1, name="given"), 1)], ids=["same", "other"])
async def test_runs_of_a_release_follow_in_the_line_of_their_workflow(
    tmp_path: Path, stored: Limit, expected: int
) -> None:
    """A release did not store where a limit came from."""
    path, flow = tmp_path / "runs.db", define(None)
    async with testing.connect(path=path) as client:
        for _ in range(3):
            await client.start(flow.with_options(limit=stored))
    with contextlib.closing(apsw.Connection(str(path))) as connection:
        connection.execute("UPDATE runs SET limit_source = NULL")
    define(Limit(5))
    async with testing.connect(path=path, seed=1) as client:
        assert await begun(client) == expected


_RATE = Limit(starts=9, per=60)


@pytest.mark.parametrize(
    ("old", "new", "outlasts_child"),
    [(_RATE, Limit(1), True), (Limit(1), _RATE, False), (Limit(1), None, False)],
    ids=["rate to slots", "slots to rate", "removed"],
)
async def test_a_cancelled_run_keeps_a_slot_for_its_stopped_work_under_the_deployed_limit(
    tmp_path: Path, old: Limit, new: Limit | None, outlasts_child: bool
) -> None:
    @workflow(name=f"{NAME}-child")
    async def child(ctx: Context) -> None:
        try:
            await ctx.wait_for_message("go")
        except asyncio.CancelledError:
            await ctx.sleep(5)
            raise

    async def parent(ctx: Context) -> None:
        await ctx.run(child)

    async with testing.connect(path=tmp_path / "runs.db") as client:
        run = await client.start(workflow(name=NAME, limit=old)(parent))
        await client.clock.settle()
    workflow(name=NAME, limit=new)(parent)
    async with testing.connect(path=tmp_path / "runs.db", seed=1) as client:
        await client.clock.settle()
        await (await client.get(run.id)).cancel()
        await client.clock.settle()
        assert (await client.get(run.id)).snapshot.cancelling == outlasts_child


_PROGRAM = """
from osprotocol import Context, Limit, workflow

def tenant(who):
    return {tenant}

def by(length):
    return lambda who: "eu" if who in {{"de", "fr", "it", "es", "nl"}} else tenant(who)[:length]

@workflow(name="deployed-limit", version={version!r}, limit=Limit(1, key=by({length})))
async def waits(ctx: Context, who: str) -> None:
    await ctx.wait_for_message("go")
"""


def write(file: Path, tenant: str = "who", length: int = 9, version: str | None = None) -> Path:
    file.write_text(_PROGRAM.format(tenant=tenant, length=length, version=version))
    return file


def load(file: Path) -> Any:
    known_workflows().pop(NAME, None)
    spec = importlib.util.spec_from_file_location(file.stem, file)
    assert spec is not None
    assert spec.loader is not None
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module.waits


@pytest.mark.parametrize("version", [None, "1"])
@pytest.mark.parametrize("old", [{"tenant": "'all'"}, {"length": 1}], ids=["helper", "closure"])
async def test_a_key_changes_with_the_code_around_it(tmp_path: Path, old: dict[str, Any], version: str | None) -> None:
    """The key function itself is the same."""
    flow = load(write(tmp_path / "old.py", version=version, **old))
    async with testing.connect(path=tmp_path / "runs.db") as client:
        for who in ("ann", "amy", "abe"):
            await client.start(flow, who)
        assert await begun(client) == 1
    load(write(tmp_path / "new.py", version=version))
    async with testing.connect(path=tmp_path / "runs.db", seed=1) as client:
        assert await begun(client) == 3


@pytest.mark.slow
def test_the_same_code_has_the_same_limit_in_every_process(tmp_path: Path) -> None:
    """The order of a set literal differs between these processes."""
    write(tmp_path / "flows.py")
    show = (
        "import flows; from osprotocol._engine.worker.deployed_limits import declared_limit; "
        "print(declared_limit(flows.waits))"
    )
    shown = {
        subprocess.check_output([sys.executable, "-c", show], cwd=tmp_path, env={**os.environ, "PYTHONHASHSEED": seed})
        for seed in "12"
    }
    assert len(shown) == 1
