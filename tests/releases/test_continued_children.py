"""A retry of a parent continues its failed child as a new run, with the records that 376b92e wrote."""

import subprocess
import sys

import pytest

from tests.patience import PATIENCE_S
from tests.releases.catalog import ROOT, environment_of, is_in_history, shared_checkout

PROGRAM = """
import asyncio, sys
from osprotocol import Context, connect, step, workflow

class OutOfStock(Exception):
    def __init__(self, item):
        super().__init__(item)
        self.item = item

@step(raises=(OutOfStock,))
async def reserve():
    raise OutOfStock("tea")

@step
async def reorder(item):
    if len(sys.argv) == 1:
        raise ConnectionError("down")
    return item

@workflow
async def child(ctx: Context):
    try:
        await ctx.step(reserve)
    except OutOfStock as error:
        return await ctx.step(reorder, error.item)

@workflow
async def parent(ctx: Context):
    return await ctx.run(child)

async def main():
    async with connect("runs.db") as client:
        if len(sys.argv) == 1:
            run = await parent.start()
            await run.wait()
            print(run.id)
        else:
            print(await (await (await client.get(sys.argv[1])).retry()).result)

asyncio.run(main())
"""


@pytest.mark.slow
def test_a_continued_child_gets_its_declared_error_as_it_was(tmp_path):
    if not is_in_history("376b92e"):
        pytest.skip("this checkout lacks 376b92e")

    def run(checkout, *words):
        command, environment = [sys.executable, "-c", PROGRAM, *words], environment_of(checkout)
        return subprocess.check_output(command, cwd=tmp_path, env=environment, text=True, timeout=PATIENCE_S).strip()

    assert run(ROOT, run(shared_checkout("376b92e"))) == "tea"
