"""Runs with failed items pass between 0.5.0, whose errors had no notes, and today's code."""

import subprocess
import sys

import pytest

from tests.patience import PATIENCE_S
from tests.releases.catalog import ROOT, environment_of
from tests.releases.checkouts import checked_out

pytestmark = pytest.mark.slow

WITHOUT_NOTES = "519f41e5"
PROGRAM = """
import asyncio, os, sys
from osprotocol import Context, Retry, connect, step, task, workflow

story, is_first = sys.argv[1], sys.argv[2] == "first"

class BadFile(Exception):
    pass

def parse(path: str) -> None:
    raise BadFile("no header")

declared, child = step(name="declared", raises=(BadFile,))(parse), task(name="child")(parse)

def report(what) -> None:
    print("reported", flush=True)

def stop() -> None:
    if is_first:
        os._exit(0)

@workflow(retry=Retry(attempts=1, delay_ms=1))
async def load(ctx: Context) -> str:
    callees = [declared] if story == "retry" else [parse, declared, child]
    errors = [(await ctx.map(callee, ["bad.csv"], return_exceptions=True))[0] for callee in callees]
    await ctx.step(report, [getattr(error, "__notes__", None) for error in errors] if story == "notes" else errors)
    await ctx.step(stop)
    if story == "retry" and ctx.attempt == 1:
        raise RuntimeError("once")
    return "done"

async def main():
    async with connect(sys.argv[3]):
        run = await load.with_options(key="only").start()
        print(await run.result)

asyncio.run(main())
"""


def outputs_of(folder, story, first, second, url="runs.db"):
    """Return what the program prints until it is killed, and what it prints when other code continues its run."""
    (folder / "program.py").write_text(PROGRAM, encoding="utf-8")
    return [
        subprocess.run(
            [sys.executable, "program.py", story, turn, url],
            cwd=folder,
            env=environment_of(checkout),
            stdout=subprocess.PIPE,
            text=True,
            timeout=PATIENCE_S,
            check=True,
        ).stdout.split()
        for turn, checkout in (("first", first), ("second", second))
    ]


@pytest.mark.parametrize("story", ["notes", "errors", "retry"])
def test_a_step_that_got_errors_or_their_notes_is_not_repeated_after_an_upgrade(story, tmp_path):
    assert outputs_of(tmp_path, story, checked_out(WITHOUT_NOTES), ROOT) == [["reported"], ["done"]]
