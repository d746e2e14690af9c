"""What a worker that stops waits for, and what it leaves to the next worker."""

import asyncio
import threading

import pytest

from osprotocol import Context, Limit, connect, step, task, testing, workflow
from osprotocol._engine.worker.membership import Membership
from osprotocol._engine.worker.worker import Worker
from tests.patience import PATIENCE_S


class Steps:
    """Steps that return only once their worker has begun to stop."""

    def __init__(self):
        self.calls, self.began, self.is_stopping = [], asyncio.Event(), asyncio.Event()


steps = Steps()


@task
async def export_in_shutdown(name: str = "orders") -> str:
    steps.calls.append(name)
    steps.began.set()
    await steps.is_stopping.wait()
    return name


async def export(name: str) -> str:
    return await export_in_shutdown(name)


@workflow
async def one_export(ctx: Context) -> str:
    return (await ctx.step(export, "orders")).upper()


@workflow
async def parallel_exports(ctx: Context) -> list[str]:
    return list(await ctx.gather(ctx.step(export, "orders"), ctx.step(export, "users")))


@workflow
async def serial_exports(ctx: Context) -> list[str]:
    return [await ctx.step(export, "orders"), await ctx.step(export, "users")]


async def stop_during(target, path):
    steps.__init__()
    async with connect(path, durability="off", grace=PATIENCE_S) as client:
        execution = await target.start()
        await steps.began.wait()
        client._engine.shutdown.begin()
        steps.is_stopping.set()
    return execution.id


@pytest.mark.parametrize("target", [export_in_shutdown, one_export, parallel_exports], ids=lambda target: target.name)
async def test_a_run_whose_last_step_returns_in_the_grace_period_is_completed(target, tmp_path):
    run_id = await stop_during(target, tmp_path / "runs.db")
    async with connect(tmp_path / "runs.db", worker=False) as client:
        assert (await client.get(run_id)).status == "completed"


async def test_a_further_step_is_left_to_the_next_worker(tmp_path):
    run_id = await stop_during(serial_exports, tmp_path / "runs.db")
    assert steps.calls == ["orders"]
    async with connect(tmp_path / "runs.db", durability="off") as client:
        assert await (await client.get(run_id)).result == steps.calls == ["orders", "users"]


class Thread:
    """The state of a sync step that continues after its timeout."""

    def __init__(self):
        self.began, self.may_end, self.ended = threading.Event(), threading.Event(), threading.Event()
        self.happened = []


thread = Thread()


@pytest.fixture(autouse=True)
def _new_thread():
    thread.__init__()
    yield
    thread.may_end.set()
    if thread.began.is_set():
        thread.ended.wait(PATIENCE_S)


@step(timeout=5)
def upload() -> None:
    thread.began.set()
    thread.may_end.wait(PATIENCE_S)
    thread.happened.append("thread ended")
    thread.ended.set()


@workflow
async def plain_upload(ctx: Context) -> None:
    await ctx.step(upload)


@workflow
async def limited_upload(ctx: Context) -> None:
    await ctx.step(upload.with_options(limit=Limit(1)))


@workflow
async def upload_in_saga(ctx: Context) -> None:
    async with ctx.saga() as saga:
        saga.undo(export, "removal")
        await ctx.step(upload)


async def stop_after_timeout_of(target, grace_s):
    async with testing.connect(autojump=False) as client:
        client._engine.shutdown.grace_s = grace_s
        await target.start()
        await asyncio.to_thread(thread.began.wait)
        await client.clock.advance(30)


@pytest.mark.parametrize("target", [limited_upload, upload_in_saga], ids=lambda target: target.name)
async def test_an_abandoned_thread_that_blocks_other_work_gets_the_grace_period(target, monkeypatch):
    wait_until_idle, leave = Worker.wait_until_idle, Membership.leave

    async def end_thread_once_idle(self, timeout_s):
        await wait_until_idle(self, timeout_s)
        self.loop.call_soon(thread.may_end.set)

    async def note_leaving(self):
        thread.happened.append("worker left")
        await leave(self)

    monkeypatch.setattr(Worker, "wait_until_idle", end_thread_once_idle)
    monkeypatch.setattr(Membership, "leave", note_leaving)
    await stop_after_timeout_of(target, PATIENCE_S)
    assert thread.happened == ["thread ended", "worker left"]


async def test_it_gets_no_more_than_the_grace_period():
    await stop_after_timeout_of(limited_upload, 0)
    assert not thread.happened


async def test_any_other_abandoned_thread_does_not_delay_the_stop():
    await stop_after_timeout_of(plain_upload, 2 * PATIENCE_S)
    assert not thread.happened
