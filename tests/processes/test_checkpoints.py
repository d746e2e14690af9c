"""An import continues on real workers, in a thread, on the event loop and in a process, and on both engines."""

import signal

import pytest

from tests.postgres.conftest import server  # noqa: F401 - a fixture
from tests.processes.site import ENGINES, exit_code, named, site_on
from tests.processes.waiting import until_it

pytestmark = pytest.mark.slow

# It never looks at `cancelled`. Item 3 has the mishap once, and the first try goes on after it if it can.
_CODE = """
from osprotocol import Retry, current_step, task

def has_mishap(item):
    with open("calls", "a") as calls:
        print(item, file=calls)
    if item != 3 or Path("reached").exists():
        return False
    Path("reached").touch()
    if {mishap!r} == "error":
        raise ConnectionError
    if {mishap!r} == "segfault":
        os.abort()
    return True

def in_thread():
    step = current_step()
    for item in range(step.checkpoint or 0, 6):
        if has_mishap(item):
            wait_for("go")
        step.save_checkpoint(item + 1)

async def on_loop():
    step = current_step()
    for item in range(step.checkpoint or 0, 6):
        if has_mishap(item):
            await asyncio.Event().wait()
        step.save_checkpoint(item + 1)

def in_process():
    in_thread()

def in_tolerant_process():
    step = current_step()
    for item in range(step.checkpoint or 0, 6):
        try:
            if has_mishap(item):
                wait_for("go")
        except Exception:
            pass
        step.save_checkpoint(item + 1)

load = task(name="load", retry=Retry(3, delay_ms=0), process="process" in {where!r}, idle_timeout={idle})({where})
"""
ONCE_MORE = [0, 1, 2, 3, 3, 4, 5]
"""Only the item that was under way is repeated."""
everywhere = pytest.mark.parametrize("where", ["in_thread", "on_loop", "in_process"])


@pytest.fixture(params=ENGINES)
def site(request, tmp_path):
    made = site_on(request, tmp_path)
    yield made
    made.close()


def items(site):
    return list(map(int, (site.folder / "calls").read_text(encoding="utf-8").split()))


async def reach(site, client, where, mishap="wait", idle=None):
    """Return a worker, its file, and a run that has got to its mishap."""
    file = site.write(_CODE.format(where=where, mishap=mishap, idle=idle))
    worker = await site.worker(client, file, "--grace", "0.1")
    execution = await client.start(named("load"))
    await site.has("reached")
    return worker, file, execution


@everywhere
async def test_a_deploy_repeats_one_item(site, where):
    async with site.client() as client:
        worker, file, execution = await reach(site, client, where)
        worker.send_signal(signal.SIGTERM)
        await exit_code(worker)
        await site.worker(client, file)
        await execution.result
    assert items(site) == ONCE_MORE


@everywhere
async def test_a_kill_repeats_what_was_not_stored(site, where):
    async def is_stored():
        return [step.checkpoint for step in await execution.steps()] == [3]

    async with site.client() as client:
        worker, file, execution = await reach(site, client, where)
        await until_it(is_stored)
        worker.kill()
        await site.worker(client, file)
        await execution.result
    assert items(site) == ONCE_MORE


@everywhere
async def test_a_cancel_and_a_retry_repeat_one_item(site, where):
    async with site.client() as client:
        worker, _, execution = await reach(site, client, where)
        await execution.cancel()
        await execution.wait()
        site.touch("go")
        await (await execution.retry()).result
        worker.send_signal(signal.SIGTERM)
        await exit_code(worker)
    assert items(site) == ONCE_MORE


@everywhere
async def test_a_hang_repeats_no_finished_item(site, where):
    async with site.client() as client:
        _, _, execution = await reach(site, client, where, idle=3)
        await execution.result
    assert items(site) == ONCE_MORE


async def test_a_process_that_swallows_its_timeout_does_not_skip_that_item(site):
    async with site.client() as client:
        _, _, execution = await reach(site, client, "in_tolerant_process", idle=3)
        await execution.result
    assert items(site) == ONCE_MORE


@pytest.mark.parametrize("mishap", ["error", "segfault"])
async def test_a_process_that_fails_or_dies_repeats_no_finished_item(site, mishap):
    async with site.client() as client:
        _, _, execution = await reach(site, client, "in_process", mishap)
        await execution.result
    assert items(site) == ONCE_MORE
