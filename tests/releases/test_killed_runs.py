"""A worker of a release is killed in a step, and today's worker continues the run."""

import subprocess
import sys

import pytest

from tests.patience import PATIENCE_S
from tests.releases.catalog import RELEASES, ROOT, environment_of
from tests.releases.checkouts import checked_out

pytestmark = pytest.mark.slow

PROGRAM = """
import asyncio, os, sys
from osprotocol import Context, connect, current_step, step, workflow

@step
async def charge() -> None:
    print(current_step().idempotency_key, flush=True)
    if len(sys.argv) == 1:
        os._exit(0)

@workflow
async def order(ctx: Context) -> None:
    {}
    await ctx.step(charge)

async def main():
    async with connect("runs.db") as client:
        run = await (client.get(sys.argv[1]) if sys.argv[1:] else order.start())
        async for event in run.events():
            if event.type == "request.opened":
                print("asks")
                break

asyncio.run(main())
"""


@pytest.fixture(scope="module", params=RELEASES[1:])  # the first release recorded no digest of the code
def release(request):
    return checked_out(request.param)


def output_of(checkout, folder, edit, *arguments):
    (folder / "app.py").write_text(PROGRAM.format(edit), encoding="utf-8")
    command, environment = [sys.executable, "app.py", *arguments], environment_of(checkout)
    return subprocess.check_output(command, cwd=folder, env=environment, text=True, timeout=PATIENCE_S).strip()


@pytest.mark.parametrize(
    ("edit", "asks"), [("", False), ("if ctx.patched('now'): ctx.now()", False), ("ctx.now()", True)]
)
def test_the_step_keeps_its_key_or_the_run_asks(release, tmp_path, edit, asks):
    key = output_of(release, tmp_path, "")
    assert output_of(ROOT, tmp_path, edit, key.partition(":")[0]) == ("asks" if asks else key)
