"""How the process of a step ends: by a SIGTERM that is meant for it, or in its own time when it is no longer needed."""

import os
import signal

import pytest

from osprotocol.errors import RunFailedError
from tests.processes.site import exit_code, named
from tests.processes.waiting import until
from tests.runtime.processes.steps import is_alive

pytestmark = pytest.mark.slow

_STEP = """
import ctypes
from osprotocol._runtime.core.pools import process_pool
from osprotocol._runtime.operations.steps import interruption

process_pool.STOP_NOTICE_S = interruption.STOP_NOTICE_S = 0.05

def announce():
    Path("pid").write_text(str(os.getpid()))
    Path("began").touch()

def hang_in_c():
    pipe, _ = os.pipe()
    announce()
    ctypes.PyDLL(None).read(pipe, ctypes.create_string_buffer(1), 1)  # holds the interpreter lock

def hang_after_restoring_the_handler():
    signal.signal(signal.SIGTERM, signal.signal(signal.SIGTERM, signal.SIG_IGN))
    announce()
    wait_for("never")

def handle_it():
    signal.signal(signal.SIGTERM, lambda *_: Path("handled").touch())
    announce()
    wait_for("handled")
    os.kill(os.getpid(), signal.SIGTERM)

def kill_itself():
    os.kill(os.getpid(), signal.SIGTERM)

def raise_the_signal():
    signal.raise_signal(signal.SIGTERM)

def be_killed_by_its_guard():
    threading.Thread(target=os.kill, args=(os.getpid(), signal.SIGTERM)).start()
    wait_for("never")

def outlast_the_notice():
    announce()
    wait_for("gate")

def upload_at_exit():
    atexit.register(lambda: (Path("exiting").touch(), wait_for("gate"), Path("sent").touch()))

@step(process=True)
def work() -> int:
    {function}()
    return os.getpid()

@workflow
async def job(ctx: Context) -> int:
    return await ctx.step(work)

async def host():
    signal.signal(signal.SIGTERM, lambda *_: None)
    async with osprotocol.connect() as client:
        while not Path("signalled").exists():
            await asyncio.sleep(0.01)
        await asyncio.sleep(5 * process_pool.STOP_NOTICE_S)
        Path("gate").touch()
        await asyncio.Event().wait()

if __name__ == "__main__":
    asyncio.run(host())
"""


def code_of(function):
    return _STEP.format(function=function)


async def terminate_step(site):
    await site.has("began")
    pid = int((site.folder / "pid").read_text())
    os.kill(pid, signal.SIGTERM)
    return pid


@pytest.mark.parametrize("function", ["hang_in_c", "hang_after_restoring_the_handler"])
async def test_under_osp_worker_a_sigterm_for_it_alone_ends_it_and_the_log_says_where(site, function) -> None:
    async with site.client() as client:
        execution = await client.start(named("job"))
        site.osp("worker", site.write(code_of(function)))
        await terminate_step(site)
        with pytest.raises(RunFailedError, match="was killed by SIGTERM"):
            await execution.result
        assert f"in {function}" in str(await execution.read_logs())


async def test_a_step_with_its_own_handler_is_not_ended(site) -> None:
    async with site.client() as client:
        execution = await client.start(named("job"))
        site.osp("worker", site.write(code_of("handle_it")))
        assert await terminate_step(site) == await execution.result


async def test_an_idle_process_with_a_sigterm_gets_no_further_step(site) -> None:
    async with site.client() as client:
        site.osp("worker", site.write(code_of("announce")))
        await (await client.start(named("job"))).result
        pid = await terminate_step(site)
        await until(lambda: not is_alive(pid))
        assert await (await client.start(named("job"))).result != pid


async def test_under_a_host_with_its_own_handler_it_outlasts_the_signal(site) -> None:
    async with site.client() as client:
        execution = await client.start(named("job"))
        site.python(code_of("outlast_the_notice"))
        pid = await terminate_step(site)
        site.touch("signalled")
        assert await execution.result == pid


@pytest.mark.parametrize("function", ["kill_itself", "raise_the_signal", "be_killed_by_its_guard"])
async def test_it_can_terminate_itself_under_any_host(site, function) -> None:
    async with site.client() as client:
        execution = await client.start(named("job"))
        site.python(code_of(function))
        with pytest.raises(RunFailedError, match="was killed by SIGTERM"):
            await execution.result


@pytest.mark.parametrize("recycle", [(), ("--recycle", "1")], ids=["at shutdown", "when recycled"])
async def test_its_atexit_functions_have_the_grace_period(site, recycle) -> None:
    shortened = "process_pool._LEAST_EXIT_S = 0\n"  # so that only the grace period can save them
    async with site.client() as client:
        worker = site.osp("worker", site.write(code_of("upload_at_exit") + shortened), "--grace", "10m", *recycle)
        await (await client.start(named("job"))).result
        worker.terminate()
        await site.has("exiting")
        site.touch("gate")
        assert await exit_code(worker) == 0
    assert (site.folder / "sent").exists()
    assert "was killed" not in site.output


@pytest.mark.parametrize("grace", ["0", "10m"])
async def test_they_are_cut_off_at_the_grace_period_or_the_limit_and_that_is_logged(site, grace) -> None:
    shortened = "process_pool._MOST_EXIT_S = 1.5\n"
    async with site.client() as client:
        worker = site.osp("worker", site.write(code_of("upload_at_exit") + shortened), "--grace", grace)
        pid = await (await client.start(named("job"))).result
        worker.terminate()
        assert await exit_code(worker) == 0
    assert site.output.count(f"step process {pid} was killed, because its atexit functions") == 1
