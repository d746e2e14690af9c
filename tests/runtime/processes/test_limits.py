"""Steps with ``process=True`` under a limit."""

import time
from pathlib import Path

import pytest

from osprotocol import Context, Limit, testing, workflow
from osprotocol._client.engine_access import engine_of
from osprotocol._engine.runs import step_admission
from osprotocol.errors import RunFailedError
from osprotocol.testing.clock import START
from tests.processes.waiting import until
from tests.runtime.processes import steps

pytestmark = pytest.mark.slow


@pytest.fixture(autouse=True)
def _two_cores(monkeypatch):
    monkeypatch.setenv("PYTHON_CPU_COUNT", "2")


@workflow(name="process_limit_asks")
async def asks(ctx: Context, tenant: str, is_refused: bool) -> None:
    await ctx.step(steps.ask_carrier, tenant, is_refused)


@workflow(name="process_limit_hangs")
async def hangs(ctx: Context, marker: Path) -> list[int]:
    return await ctx.step(steps.hang.with_options(timeout=60, limit=Limit(1)), marker)


@workflow(name="process_limit_pids")
async def pids(ctx: Context, count: int) -> int:
    return len(await ctx.map(steps.pid.with_options(limit=Limit(starts=1, per=3_600)), range(count)))


async def test_a_process_pauses_the_limit_of_its_key():
    async with testing.connect() as client:
        with pytest.raises(RunFailedError):
            await (await asks.start("ann", True)).result
        seconds = []
        for tenant in ("bob", "ann"):
            await (await asks.start(tenant, False)).result
            seconds.append((client.clock.moment - START).total_seconds())
        assert seconds == [0, 3_600]


@pytest.mark.parametrize("ending", ["timeout", "cancel"])
async def test_the_next_try_begins_only_after_a_killed_process_is_gone(tmp_path, ending):
    marker = tmp_path / "pids"
    async with testing.connect(autojump=False) as client:
        first = await hangs.start(marker)
        await until(marker.exists)
        second = await hangs.start(marker)
        await client.clock.settle()
        await (client.clock.advance(60) if ending == "timeout" else first.cancel())
        assert steps.pids_in(marker)[0] not in await second.result


async def test_a_step_that_waits_for_its_limit_holds_no_process():
    async with testing.connect(autojump=False) as client:
        await pids.start(4)
        await client.clock.settle()
        assert await (await asks.start("ann", False)).wait() == "completed"


@workflow(name="process_limit_imports")
async def imports(ctx: Context) -> float:
    return await ctx.step(steps.imported_at)


async def test_a_try_asks_for_its_rate_once_its_process_has_imported_it(monkeypatch):
    ask, asked_at = step_admission.try_acquire, []
    monkeypatch.setattr(
        step_admission, "try_acquire", lambda *args, **kwargs: asked_at.append(time.time()) or ask(*args, **kwargs)
    )
    async with testing.connect():
        assert await (await imports.start()).result < asked_at[0]


async def test_a_cancel_while_the_process_loads_leaves_no_process_taken():
    async with testing.connect() as client:
        processes = engine_of(client).worker.processes
        run = await imports.start()
        await until(lambda: processes.session_by_branch)
        await run.cancel()
        await run.wait()
        assert (processes.session_by_branch, processes.slots.free) == ({}, 2)


async def test_a_call_that_cannot_reach_its_process_fails_under_a_rate_too():
    @workflow(name="process_limit_unpicklable")
    async def unpicklable(ctx: Context) -> None:
        await ctx.step(steps.ask_carrier.with_options(limit=Limit(starts=1, per=1)), lambda: None, False)

    async with testing.connect() as client:
        with pytest.raises(RunFailedError, match="cannot be pickled"):
            await (await unpicklable.start()).result
        assert not engine_of(client).worker.processes.session_by_branch


async def test_verify_passes_limited_process_steps():
    assert await testing.Verifier(max_crashes=3).verify(pids, 2) == 2
