"""What a closed client keeps from other workers while the thread of a step still executes, on both engines."""

import asyncio
import threading

import pytest

from osprotocol import Cancel, Context, Limit, connect, step, workflow
from tests.patience import PATIENCE_S
from tests.postgres.conftest import server  # noqa: F401 - a fixture
from tests.postgres.step_rows import count
from tests.processes.site import ENGINES, site_on
from tests.processes.waiting import until

pytestmark = pytest.mark.slow


class Calls:
    """The calls of `upload`. Only the first one hangs."""

    def __init__(self):
        self.began, self.may_end = threading.Event(), threading.Event()
        self.happened = []


calls = Calls()


@pytest.fixture(params=ENGINES)
def url(request, tmp_path):
    calls.__init__()
    yield site_on(request, tmp_path).url
    calls.may_end.set()


@step
def upload() -> None:
    may_end, happened = calls.may_end, calls.happened
    if calls.began.is_set():
        happened.append("next upload")
        return
    calls.began.set()
    may_end.wait(PATIENCE_S)
    happened.append("thread ended")


@step
async def remove() -> None:
    calls.happened.append("cleanup")


@workflow
async def unlimited(ctx: Context) -> None:
    await ctx.step(upload)


@workflow
async def limited_step(ctx: Context) -> None:
    await ctx.step(upload.with_options(limit=Limit(1)))


@workflow
async def limited_step_with_timeout(ctx: Context) -> None:
    await ctx.step(upload.with_options(limit=Limit(1), timeout=0.2))


@workflow(limit=Limit(1))
async def limited_run(ctx: Context) -> None:
    await ctx.step(upload)


@workflow(limit=Limit(1))
async def limited_run_with_timeout(ctx: Context) -> None:
    await ctx.step(upload.with_options(timeout=0.2))


@workflow(limit=Limit(1))
async def limited_parent(ctx: Context) -> None:
    await ctx.run(unlimited)


@workflow
async def with_cleanup(ctx: Context) -> None:
    try:
        await ctx.step(upload)
    finally:
        await ctx.step(remove)


@workflow(cancel=Cancel(graceful_timeout_ms=500))  # The rollback then soon parks.
async def with_undo(ctx: Context) -> None:
    async with ctx.saga() as saga:
        saga.undo(remove)
        await ctx.step(upload.with_options(timeout=0.2))


@workflow
async def nothing(ctx: Context) -> None:
    pass


async def close_during(target, url, *, cancels=False):
    """Close a client while the thread of its run hangs, and return the run's id."""
    async with connect(url, durability="off", grace=0.5) as client:
        run = await target.start()
        await until(calls.began.is_set)
        if cancels:
            await run.cancel()
        if cancels or target in (limited_step_with_timeout, limited_run_with_timeout, with_undo):
            await until(lambda: bool(client._engine.worker.threads.abandoned_step_by_future))
    return run.id


async def end_thread_once_idle(client):
    """Let the thread end once the client's worker has done all that it may."""
    await (await nothing.start()).result
    await until(lambda: not client._engine.worker.executing)
    calls.may_end.set()


@pytest.mark.parametrize(
    "target",
    [limited_step, limited_step_with_timeout, limited_run, limited_run_with_timeout, limited_parent],
    ids=lambda target: target.name,
)
async def test_a_slot_passes_on_only_when_the_thread_has_ended(target, url):
    await close_during(target, url)
    async with asyncio.timeout(PATIENCE_S), connect(url, durability="off") as client:
        following = await target.start()
        await end_thread_once_idle(client)
        await following.result
    assert calls.happened[:2] == ["thread ended", "next upload"]


@pytest.mark.parametrize("target", [with_cleanup, with_undo], ids=lambda target: target.name)
async def test_a_cleanup_begins_only_when_the_thread_has_ended(target, url):
    await close_during(target, url, cancels=target is with_cleanup)
    async with asyncio.timeout(PATIENCE_S), connect(url, durability="off") as client:
        await end_thread_once_idle(client)
        await until(lambda: len(calls.happened) == 2)
    assert calls.happened == ["thread ended", "cleanup"]


async def test_a_run_whose_thread_blocks_nothing_is_handed_over_at_once(url):
    run_id = await close_during(unlimited, url)
    async with connect(url, durability="off") as client:
        await (await client.get(run_id)).result
    assert calls.happened == ["next upload"]


async def test_the_other_runs_of_the_client_are_handed_over_at_once(url):
    async with connect(url, durability="off", grace=0.5):
        await limited_run.start()
        await until(calls.began.is_set)
        calls.began.clear()
        other = await unlimited.start()
        await until(calls.began.is_set)
    async with connect(url, durability="off") as client:
        await (await client.get(other.id)).result
    assert "thread ended" not in calls.happened


async def test_a_forced_cancel_frees_the_slot_of_a_kept_run(url):
    run_id = await close_during(limited_run, url)
    async with connect(url, durability="off") as client:
        await (await client.get(run_id)).cancel(graceful=False)
        await (await limited_run.start()).result
    assert "thread ended" not in calls.happened


async def test_a_kept_run_is_not_charged_with_a_crash(url):
    run_id = await close_during(limited_run, url)
    calls.may_end.set()
    async with connect(url, durability="off") as client:
        await (await client.get(run_id)).result
    assert count(url, "runs WHERE deaths > 0") == 0


async def test_the_next_worker_takes_over_the_duties_of_the_oldest(url):
    await close_during(limited_step, url)
    async with connect(url, durability="off") as client:
        is_oldest = asyncio.Queue()
        client._engine._membership._on_check = is_oldest.put
        assert await is_oldest.get()
