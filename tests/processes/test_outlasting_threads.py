"""A process keeps what an abandoned thread blocks until it exits, and no longer, on both engines."""

import asyncio

import pytest

from osprotocol import Cancel
from tests.patience import PATIENCE_S
from tests.postgres.conftest import server  # noqa: F401 - a fixture
from tests.postgres.step_rows import count
from tests.processes.site import ENGINES, exit_code, named, site_on

pytestmark = pytest.mark.slow

_CODE = """
@step(timeout=0.2, limit=osprotocol.Limit(1))
def upload() -> None:
    if not Path("began").exists():
        Path("began").touch()
        threading.Event().wait()

@workflow
async def job(ctx: Context) -> None:
    await ctx.step(upload)
"""
_CANCELLED = """
@step
def upload() -> None:
    Path("began").touch()
    osprotocol.current_step().cancelled.wait()
    Path("stopped").touch()
    threading.Event().wait()

@workflow
async def job(ctx: Context) -> None:
    try:
        await ctx.step(upload)
    finally:
        await ctx.step(os.getpid)
"""
_SLOW_EXIT = """
@osprotocol.lifespan
def pool():
    yield
    Path("closed").touch()
    wait_for("exit")
"""
_PROGRAM = """
async def main():
    async with osprotocol.connect(grace=0.2):
        await (await job.start()).wait()

asyncio.run(main())
"""


@pytest.fixture(params=ENGINES)
def site(request, tmp_path):
    made = site_on(request, tmp_path)
    yield made
    made.close()


async def test_a_worker_keeps_the_slot_until_it_exits(site):
    async with site.client() as client:
        worker = await site.worker(client, site.write(_CODE + _SLOW_EXIT), "--grace", "0.2")
        await (await client.start(named("job"))).wait(PATIENCE_S)
        worker.terminate()
        await site.has("closed")
        assert count(site.url, "step_slots") == 1


async def test_a_worker_keeps_a_cancelled_run_until_it_exits(site):
    async with site.client() as client:
        worker = await site.worker(client, site.write(_CANCELLED + _SLOW_EXIT), "--grace", "0.2")
        run = await client.start(named("job").with_options(cancel=Cancel(graceful_timeout_ms=600_000)))
        await site.has("began")
        await run.cancel()
        await site.has("stopped")
        worker.terminate()
        await site.has("closed")
        assert count(site.url, "runs WHERE owner IS NOT NULL") == 1


async def test_the_slot_passes_on_when_a_program_exits_after_closing_its_client(site):
    assert await exit_code(site.python(_CODE + _PROGRAM)) == 0
    async with asyncio.timeout(PATIENCE_S), site.client() as client:
        await site.worker(client, site.write(_CODE))
        await (await client.start(named("job"))).result


async def test_osp_run_still_reports_the_failure_in_its_exit_code(site):
    assert await exit_code(site.osp("run", site.write(_CODE), "--quiet")) == 1
