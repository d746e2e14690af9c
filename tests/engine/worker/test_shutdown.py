"""What a worker that stops waits for, and what it leaves to the next worker."""

import asyncio
import threading

import pytest

from osprotocol import Context, Limit, connect, task, workflow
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


@pytest.fixture
def outlasting():
    """A function that leaves the thread of a cancelled task behind, the event that ends it, and what has happened."""
    began, may_end, happened = threading.Event(), threading.Event(), []

    @task(timeout=PATIENCE_S, step_limit=Limit(1))
    def outlasts_its_run() -> None:
        began.set()
        may_end.wait(PATIENCE_S)
        happened.append("thread ended")

    async def leave_thread():
        execution = await outlasts_its_run.start()
        await asyncio.to_thread(began.wait)
        await execution.cancel()
        assert await execution.wait() == "cancelled"

    yield leave_thread, may_end, happened
    may_end.set()


async def test_a_worker_keeps_the_slot_of_a_thread_that_ends_in_the_grace_period(outlasting, tmp_path, monkeypatch):
    leave_thread, may_end, happened = outlasting
    wait_until_idle, leave = Worker.wait_until_idle, Membership.leave

    async def end_thread_once_idle(self, timeout_s):
        await wait_until_idle(self, timeout_s)
        self.loop.call_soon(may_end.set)

    async def note_leaving(self):
        happened.append("slots freed")
        await leave(self)

    monkeypatch.setattr(Worker, "wait_until_idle", end_thread_once_idle)
    monkeypatch.setattr(Membership, "leave", note_leaving)
    async with connect(tmp_path / "runs.db", durability="off", grace=PATIENCE_S):
        await leave_thread()
    assert happened == ["thread ended", "slots freed"]


async def test_it_does_not_wait_for_that_thread_beyond_the_grace_period(outlasting, tmp_path):
    leave_thread, _, happened = outlasting
    async with connect(tmp_path / "runs.db", durability="off", grace=0):
        await leave_thread()
    assert not happened
