"""Work that a release stopped, and that today's code finishes or retries."""

import subprocess
import sys

import pytest

from tests.patience import PATIENCE_S
from tests.releases.catalog import ROOT, environment_of
from tests.releases.checkouts import checked_out

pytestmark = pytest.mark.slow

PROGRAM = """
import asyncio, os, sys
from osprotocol import Context, connect, current_step, step, workflow

story, is_old = sys.argv[1], sys.argv[2] == "old"
began = asyncio.Event()

async def do(what: str) -> None:
    if is_old and what == "last":
        os._exit(0)
    if is_old and what == "hang":
        began.set()
        await asyncio.Event().wait()
    if what == "fail":
        raise ConnectionError
    print(what)

async def guarded(ctx, first, *cleanup):
    try:
        await ctx.step(do, first)
    finally:
        for what in cleanup:
            await ctx.step(do, what)

@step(timeout=0.5)
def gives_up() -> None:
    print("executed")
    current_step().cancelled.wait()

async def losing(ctx):
    try:
        for what in "abc":
            await ctx.step(do, what)
    finally:
        await ctx.step(do, "unlock")

async def framework(ctx):
    await asyncio.gather(ctx.sleep(600), guarded(ctx, "hang", "flush", "unlock"))

STORIES = {
    "finally": lambda ctx: guarded(ctx, "work", "hang"),
    "hosted": lambda ctx: ctx.host(framework(ctx)),
    "loser": lambda ctx: ctx.first(ctx.step(do, "win"), losing(ctx)),
    "payment": lambda ctx: ctx.step(step(timeout=0.1, at_most_once=True)(do), "hang"),
    "late": lambda ctx: ctx.step(gives_up),
}

@workflow
async def order(ctx: Context) -> None:
    try:
        await STORIES[story](ctx)
    except asyncio.CancelledError:
        await ctx.step(do, "handler")
    await ctx.step(do, "last")

async def main():
    async with connect("runs.db") as client:
        run = await order.with_options(key="A7").start()
        if is_old:
            if story in ("finally", "hosted"):
                await began.wait()
                await run.cancel()
            await run.wait()
            async for event in client.events():
                if story != "late" or event.type == "attempt.late-result":
                    return
        if run.status == "failed":
            run = await run.retry()
        async for _ in run.events():
            if (await run.refresh()).requests:
                return print("asks:", run.requests[0].payload["reason"])
        print(run.status.value, *(line.level for line in await run.read_logs() if line.level != "info"))

asyncio.run(main())
"""
OUTCOMES = {
    "finally": "last cancelled error",
    "hosted": "last cancelled",
    "loser": "last completed",
    "payment": "asks: interrupted",
    "late": "last completed warning",
}


@pytest.mark.parametrize("story", OUTCOMES)
@pytest.mark.parametrize("release", ["f22270a5", "a2245f52"])
def test_nothing_that_a_release_stopped_is_executed_after_all(tmp_path, release, story):
    def run(source, age):
        command = [sys.executable, "app.py", story, age]
        return subprocess.check_output(command, cwd=tmp_path, env=environment_of(source), text=True, timeout=PATIENCE_S)

    (tmp_path / "app.py").write_text(PROGRAM, encoding="utf-8")
    run(checked_out(release), "old")
    assert " ".join(run(ROOT, "new").split()) == OUTCOMES[story]
