"""How a process with a worker ends, and what its forked children inherit."""

import os
import signal
import sys

import pytest

from tests.processes.site import exit_code, named
from tests.runtime.processes.steps import is_alive

pytestmark = pytest.mark.slow

_HUNG = """
@step(timeout=0.2)
def in_its_thread() -> None:
    threading.Event().wait()

@step(timeout=0.2)
async def in_a_thread_of_asyncio() -> None:
    await asyncio.to_thread(threading.Event().wait)

@workflow
async def job(ctx: Context) -> int:
    await ctx.gather(ctx.step({step}), return_exceptions=True)
    return 7

if __name__ == "__main__":
    print(osprotocol.run(job))
"""
_BLOCKING = """
@step
async def block() -> None:
    Path("began").touch()
    threading.Event().wait()

@workflow
async def job(ctx: Context) -> None:
    await ctx.step(block)
"""
_HOST = """
async def main():
    {before}
    async with osprotocol.connect(grace=0):
        {after}
        Path("began").touch()
        await asyncio.to_thread(wait_for, "handled")
        print(await (await job.start()).result)
    print(signal.getsignal(signal.SIGTERM) is signal.SIG_DFL)

@workflow
async def job(ctx: Context) -> str:
    return "still working"

asyncio.run(main())
"""
_OWN_HANDLER = "signal.signal(signal.SIGTERM, lambda *_: Path('handled').touch())"
_LOOP_HANDLER = "asyncio.get_running_loop().add_signal_handler(signal.SIGTERM, Path('handled').touch)"
_POOLS = """
@step
def compute() -> int:
    for _ in range(10):
        with multiprocessing.get_context("fork").Pool(2) as pool:
            pool.apply_async(signal.pause)
    return 7

@workflow
async def job(ctx: Context) -> int:
    return await ctx.step(compute)

async def main():
    {before}
    async with osprotocol.connect():
        print(await (await job.start()).result, Path("handled").exists())

if __name__ == "__main__":
    asyncio.run(main())
"""
_REPLACED = f"""
def ends_on_sigterm() -> bool:
    return signal.getsignal(signal.SIGTERM) is signal.SIG_DFL and signal.set_wakeup_fd(-1) == -1

@step
def compute() -> list[bool]:
    pool = multiprocessing.get_context("fork").Pool(1, maxtasksperchild=1)
    answers = [pool.apply(ends_on_sigterm) for _ in range(2)]
    pool.close()
    pool.join()
    return answers

@workflow
async def job(ctx: Context) -> list[bool]:
    return await ctx.step(compute)

async def main():
    {_LOOP_HANDLER}
    async with osprotocol.connect():
        print(await (await job.start()).result)

asyncio.run(main())
"""


async def test_a_hung_thread_does_not_keep_a_script_alive(site) -> None:
    assert await exit_code(site.python(_HUNG.format(step="in_its_thread"))) == 0


@pytest.mark.parametrize("step", ["in_its_thread", "in_a_thread_of_asyncio"])
async def test_a_hung_thread_does_not_keep_osp_run_alive(site, step) -> None:
    assert await exit_code(site.osp("run", site.write(_HUNG.format(step=step)), "--quiet")) == 0
    assert "7" in site.output.splitlines()


async def test_a_worker_whose_event_loop_is_blocked_ends_after_its_grace_time(site) -> None:
    async with site.client() as client:
        worker = await site.worker(client, site.write(_BLOCKING), "--grace", "0")
        await client.start(named("job"))
        await site.has("began")
        worker.terminate()
        assert await exit_code(worker) == 128 + signal.SIGTERM
    assert "code is still running after the time to stop" in site.output


async def test_a_sigterm_that_nobody_handles_ends_the_program(site) -> None:
    program = site.python(_HOST.format(before="", after=""))
    await site.has("began")
    program.terminate()
    assert await exit_code(program) == -signal.SIGTERM


async def test_a_program_ends_even_if_it_cannot_signal_itself(site) -> None:
    """So it is for process 1 of a container."""
    program = site.python(_HOST.format(before="signal.raise_signal = lambda number: None", after=""))
    await site.has("began")
    program.terminate()
    assert await exit_code(program) == 128 + signal.SIGTERM


@pytest.mark.parametrize(
    ("before", "after"),
    [(_OWN_HANDLER, ""), ("", _OWN_HANDLER), ("", _LOOP_HANDLER)],
    ids=["before connecting", "after connecting", "on the event loop"],
)
async def test_a_program_that_handles_sigterm_goes_on_and_keeps_its_handler(site, before, after) -> None:
    program = site.python(_HOST.format(before=before, after=after))
    await site.has("began")
    program.terminate()
    assert await exit_code(program) == 0
    assert site.output.splitlines() == ["still working", "False"]


@pytest.mark.parametrize("before", ["", _LOOP_HANDLER], ids=["our handler", "the program's handler"])
async def test_a_pool_in_a_step_ends_only_its_own_processes(site, before) -> None:
    assert await exit_code(site.python(_POOLS.format(before=before))) == 0
    assert site.output == "7 False\n"


async def test_a_process_that_a_pool_in_a_step_replaced_ends_on_sigterm_too(site) -> None:
    assert await exit_code(site.python(_REPLACED)) == 0
    assert site.output == "[True, True]\n"


async def test_a_pool_in_a_step_ends_under_osp(site) -> None:
    assert await exit_code(site.osp("run", site.write(_POOLS.format(before="")), "--quiet")) == 0
    assert site.output == "7\n"


_PROGRAMS = """
import subprocess

def note(name, **options):
    Path(name).write_text(str(subprocess.Popen(["sleep", "60"], **options).pid))

@osprotocol.lifespan
def sidecar():
    note("sidecar")
    yield

@step
def convert() -> None:
    note("detached", start_new_session=True)
    subprocess.run("sleep 60 & echo $! >> doomed", shell=True)
    while True:
        subprocess.run("sleep 60 & echo $$ $! >> doomed; touch sync; wait", shell=True)

@step
async def fetch() -> None:
    shell = await asyncio.create_subprocess_shell("sleep 60 & echo $! >> doomed; touch async; wait", env={})
    try:
        await shell.wait()
    finally:
        shell.kill()

@workflow
async def job(ctx: Context) -> None:
    await ctx.gather(ctx.step(convert), ctx.step(fetch))

@workflow
async def launch(ctx: Context) -> None:
    await ctx.step(note, "finished")
"""


@pytest.mark.skipif(sys.platform != "linux", reason="needs /proc")
async def test_only_the_programs_of_steps_that_are_given_up_end_with_the_worker(site) -> None:
    async with site.client() as client:
        worker = await site.worker(client, site.write(_PROGRAMS), "--grace", "0", "--recycle", "1")
        await client.start(named("job"))
        await site.has("sync")
        await site.has("async")
        await (await client.start(named("launch"))).result
        neighbor = site._spawn("sleep", "60")  # in the worker's process group, as in a pipeline
        worker.terminate()
        assert await exit_code(worker) == 0
    for name in ("sidecar", "detached", "finished"):
        pid = int((site.folder / name).read_text())
        assert is_alive(pid)
        os.kill(pid, signal.SIGKILL)
    assert neighbor.poll() is None
    assert [is_alive(int(one)) for one in (site.folder / "doomed").read_text().split()] == [False] * 4
    assert "--recycle affects only" in site.output
