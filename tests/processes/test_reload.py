"""`osp worker --reload`, and what `osp worker` checks before it takes a run."""

import os
import signal

import pytest

from tests.processes.site import HEADER, exit_code, named
from tests.processes.waiting import until, until_it

pytestmark = pytest.mark.slow

CODE = """
@osprotocol.lifespan
async def resources():
    Path("entered.VERSION").write_text(str(os.getpid()))
    yield
    Path("left.VERSION").touch()

@step
def slow():
    Path("began").touch()
    wait_for("go")
    return "step VERSION"

@workflow
async def flow(ctx: Context):
    return [await ctx.step(slow), "workflow VERSION", await ctx.wait_for_input("And?")]
"""


def edit(site, name, code):
    (site.folder / "saving").write_text(HEADER + code, encoding="utf-8")
    (site.folder / "saving").replace(site.folder / name)


async def test_edits_restart_the_worker_in_order_and_a_syntax_error_only_interrupts_it(site):
    name = site.write(CODE.replace("VERSION", "1"))
    supervisor = site.osp("worker", name, "--reload", "--grace", "5m")
    try:
        await site.has("entered.1")
        async with site.client() as client:
            execution = await client.start(named("flow"))
            await site.has("began")
            edit(site, name, "def broken(:")
            await until(lambda: "stopping" in site.output)
            site.touch("go")
            await until(lambda: "waiting for a change" in site.output)
            assert (site.folder / "left.1").exists()
            edit(site, name, CODE.replace("VERSION", "22"))

            async def is_asking():
                await execution.refresh()
                return execution.requests

            await until_it(is_asking)
            await execution.respond("done")
            assert await execution.result == ["step 1", "workflow 22", "done"]
    finally:
        site.touch("go")
        supervisor.send_signal(signal.SIGTERM)
        code = await exit_code(supervisor)
    assert (code, (site.folder / "left.22").exists()) == (0, True)
    with pytest.raises(ProcessLookupError):
        os.kill(int((site.folder / "entered.22").read_text()), 0)


async def test_a_session_factory_without_an_engine_keeps_the_worker_from_starting(site):
    code = "from sqlalchemy.orm import sessionmaker\n" + CODE.replace("@step", "@step(transaction=sessionmaker())")
    assert await exit_code(site.osp("worker", site.write(code))) == 2
    assert "step.transaction of 'slow' makes sessions without an engine" in site.output.replace(":", "")
