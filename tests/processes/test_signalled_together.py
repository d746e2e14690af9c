"""A platform sends SIGTERM to every process of a worker, and the worker itself may be the last to get it."""

import os
import signal

import pytest

from tests.processes.site import exit_code, named
from tests.processes.waiting import until

pytestmark = pytest.mark.slow

_PROCESS_STEP = """
@step(process=True, at_most_once=True)
def work() -> str:
    Path("pid").write_text(str(os.getpid()))
    Path("began").touch()
    wait_for("gate")
    return "done"

@workflow
async def job(ctx: Context) -> str:
    return await ctx.step(work)
"""
_SUBPROCESS = """
import subprocess
from osprotocol._runtime.operations.steps import step_try

async def signal_the_worker_late(attempt, wait=step_try.wait_for_stop_notice):
    asyncio.get_running_loop().call_soon(signal.raise_signal, signal.SIGTERM)
    await wait(attempt)

step_try.wait_for_stop_notice = signal_the_worker_late

@step(process={process})
def work() -> str:
    if not Path("again").exists():
        subprocess.run("kill $$", shell=True, check=True)
    return "done"

@workflow
async def job(ctx: Context) -> str:
    return await ctx.step(work)
"""
_EARLY = """
import subprocess

class Terminated(subprocess.Popen):
    def __init__(self, *args, **options):
        super().__init__(*args, **options)
        self.terminate()

@step(process=True)
def work() -> list[int]:
    fork = multiprocessing.get_context("fork").Process(target=signal.pause)
    fork.start()
    fork.terminate()
    fork.join()
    return [fork.exitcode, Terminated(["sleep", "600"]).wait()]

@workflow
async def job(ctx: Context) -> list[int]:
    return await ctx.step(work)

if __name__ == "__main__":
    subprocess.Popen = Terminated
    signal.signal(signal.SIGTERM, lambda *_: None)  # a host that may stop its worker much later
    print(osprotocol.run(job))
"""


async def test_a_step_in_a_process_finishes(site) -> None:
    async with site.client() as client:
        execution = await client.start(named("job"))
        worker = site.osp("worker", site.write(_PROCESS_STEP), "--grace", "10m")
        await site.has("began")
        os.killpg(int((site.folder / "pid").read_text()), signal.SIGTERM)
        worker.terminate()
        await until(lambda: "stopping" in site.output)
        site.touch("gate")
        await exit_code(worker)
        assert [step.status for step in await execution.steps()] == ["completed"]


@pytest.mark.parametrize("process", [False, True])
async def test_a_step_whose_subprocess_ends_first_runs_again_without_retries(site, process) -> None:
    code = site.write(_SUBPROCESS.format(process=process))
    async with site.client() as client:
        execution = await client.start(named("job"))
        await exit_code(site.osp("worker", code))
        site.touch("again")
        site.osp("worker", code)
        assert await execution.result == "done"


async def test_a_step_process_outlasts_the_signal_from_its_start_and_its_own_children_do_not(site) -> None:
    await exit_code(site.python(_EARLY))
    assert "[-15, -15]" in site.output
