"""`osp check` replays blocks of `ctx.saga` and their rollbacks."""

import asyncio
import json
import sys
from contextlib import contextmanager
from types import ModuleType
from unittest import mock

import pytest

from osprotocol import testing
from osprotocol.cli import main
from osprotocol.workflow import known_workflows

pytestmark = pytest.mark.slow

SOURCE = """
import asyncio
from osprotocol import Context, workflow

async def charge(how): ...
async def recall(how): ...
async def credit(how): ...

async def ship(how):
    raise ConnectionError("no answer")

async def refund(how):
    if "hangs" in how:
        await asyncio.Event().wait()
    if how != "handled":
        raise ConnectionError("no answer")

@workflow(name="checked.saga")
async def order(ctx: Context, how: str) -> None:
    try:
        async with ctx.saga() as saga:
            saga.undo(refund, how)
            await ctx.step(charge, how)
            saga.undo(recall, how)
            if how.startswith(("failed", "handled")):
                await ctx.step(ship, how)
            if how != "completed":
                await ctx.sleep(1_000)
    except Exception:
        pass
    await ctx.sleep(1_000)
"""
ROLLBACKS = [
    f"{cause}, and its undo {end}" for cause in ("failed", "cancelled", "timed out") for end in ("hangs", "asks")
]
SITUATIONS = ("open", "completed", "handled", *ROLLBACKS)


@contextmanager
def deployed(source, folder):
    file = folder.resolve() / "checked_saga.py"
    file.write_text(source, encoding="utf-8")
    module = ModuleType(file.stem)
    module.__file__ = str(file)
    with pytest.MonkeyPatch.context() as patch, mock.patch.dict(known_workflows(), clear=True):
        patch.setitem(sys.modules, file.stem, module)
        exec(compile(source, file, "exec"), vars(module))
        yield module


@pytest.fixture(scope="module")
def database(tmp_path_factory):
    """A database with a run in each situation, and the situations by the ids of their runs."""
    folder = tmp_path_factory.mktemp("sagas")
    situation_by_id = {}

    async def fill(order):
        async with testing.connect(path=folder / "live.db") as client:
            with client.clock.hold():
                for how in SITUATIONS:
                    run = await order.with_options(timeout=5 if how.startswith("timed out") else None).start(how)
                    situation_by_id[run.id] = how
                    await client.clock.settle()
                    if how.startswith("cancelled"):
                        await run.cancel()
                await client.clock.advance(6)
                assert len((await client.requests(kind="attention")).items) == 3
                await client.backup(folder / "runs.db")
                await client.crash()

    with deployed(SOURCE, folder) as module:
        asyncio.run(fill(module.order))
    return folder / "runs.db", situation_by_id


@pytest.fixture
def problems_with(database, tmp_path, capsys):
    path, situation_by_id = database

    def check(source):
        with deployed(source, tmp_path) as module, pytest.raises(SystemExit):
            main(["check", module.__file__, "--db", str(path), "--json"])
        report = json.loads(capsys.readouterr().out)
        assert report["runs"] == len(SITUATIONS)
        return {situation_by_id[problem["runId"]]: problem["message"] for problem in report["stop"]}

    return check


def test_unchanged_code_continues_every_block_and_rollback(problems_with):
    assert problems_with(SOURCE) == {}


def test_the_body_of_an_undo_may_be_repaired(problems_with):
    assert problems_with(SOURCE.replace('how != "handled"', "False")) == {}


@pytest.mark.parametrize("name", ["refund", "recall"])
@pytest.mark.parametrize("edited", ["pass", "saga.undo(credit, how)", "saga.undo({name}, 'other')"])
def test_a_removed_or_changed_undo_is_reported_by_its_name(problems_with, name, edited):
    problems = problems_with(SOURCE.replace(f"saga.undo({name}, how)", edited.format(name=name)))
    assert {how for how, problem in problems.items() if name in problem} == set(SITUATIONS), problems
