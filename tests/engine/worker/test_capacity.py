"""A worker holds only the runs that its threads and processes can begin, and says when waiting steps fill it."""

import contextlib
import threading
from unittest.mock import Mock

import pytest

from osprotocol import Context, connect, step, task, workflow
from osprotocol._engine.worker import capacity, membership, starvation
from osprotocol._engine.worker.capacity import Capacity
from osprotocol._runtime.core.pools import threads
from osprotocol._runtime.core.pools.slots import Slots
from tests.processes.waiting import until, until_it
from tests.runtime.processes import tasks
from tests.runtime.rig import Rig

gate = threading.Event()


@pytest.fixture(autouse=True)
def _two_threads(monkeypatch):
    monkeypatch.setattr(threads, "max_step_threads", lambda concurrency: 2)
    monkeypatch.setattr(capacity, "_CHECK_INTERVAL_S", 0.01)
    gate.clear()
    yield
    gate.set()


@step
def hold(number: int) -> None:
    gate.wait()


export = task(name="capacity-export")(hold)


@task(name="capacity-ping")
async def ping() -> int:
    return 1


@workflow(name="capacity-report")
async def report(ctx: Context, number: int) -> None:
    await ctx.step(abs, number)
    await ctx.step(hold, number)


@workflow(name="capacity-map")
async def long_map(ctx: Context) -> None:
    await ctx.map(hold, range(8))


@contextlib.asynccontextmanager
async def working(folder, **settings):
    async with connect(folder / "runs.db", durability="off", **settings) as client:
        try:
            yield client, client._engine.worker
        finally:
            gate.set()


async def finish(client, ids) -> None:
    gate.set()
    for one in ids:
        await (await client.get(one)).result


async def test_tasks_without_a_thread_stay_pending_and_hold_up_no_other_pool(tmp_path):
    async with working(tmp_path) as (client, _):
        ids = [*await client.start_many(export, range(8)), (await export.start(8)).id]
        assert await (await ping.start()).result == 1
        assert [one.status async for one in client.runs()].count("pending") == 7
        await finish(client, ids)


async def test_tasks_that_were_quick_and_turn_slow_go_to_another_worker(tmp_path, monkeypatch):
    monkeypatch.setattr(capacity, "_WORK_PER_SLOT_US", 10**9)
    async with working(tmp_path) as (client, first):
        first.claimer.capacity._expected_us_by_task[export.name] = 1
        ids = await client.start_many(export, range(8))
        await until(lambda: len(first.attempts) == 8)
        async with working(tmp_path) as (_, second):
            await until(lambda: len(first.attempts) == len(second.attempts) == 2)
            await finish(client, ids)


async def test_a_task_that_can_expire_is_not_claimed_ahead(tmp_path, monkeypatch):
    monkeypatch.setattr(capacity, "_CHECK_INTERVAL_S", 600)
    async with working(tmp_path) as (client, worker):
        worker.claimer.capacity._expected_us_by_task[export.name] = 1
        ids = await client.start_many(export.with_options(expires=600), range(8))
        assert await (await ping.start()).result == 1
        assert [one.status async for one in client.runs()].count("pending") == 6
        await finish(client, ids)


async def test_workflows_that_wait_for_a_thread_make_room_for_other_runs(tmp_path):
    async with working(tmp_path, concurrency=6) as (client, _):
        ids = await client.start_many(report, range(12))
        assert await (await ping.start()).result == 1
        await finish(client, ids)


async def test_one_task_waits_for_its_turn_beside_a_map(tmp_path):
    async with working(tmp_path) as (client, worker):
        await long_map.start()
        await until(lambda: len(worker.running.steps) == 2)
        ids = await client.start_many(export, range(4))
        await until(lambda: len(worker.attempts) == 2)
        await finish(client, ids)


@task(name="capacity-waits-in-a-thread")
def waits_in_a_thread() -> int:
    return tasks.follow_up.delay().result()


@task(name="capacity-waits-on-the-loop")
async def waits_on_the_loop() -> int:
    return await (await ping.start()).result


@pytest.mark.parametrize(
    ("waiter", "what"),
    [
        (waits_on_the_loop, "slots"),
        (waits_in_a_thread, "threads"),
        pytest.param(tasks.waiter, "step processes", marks=pytest.mark.slow),
    ],
)
async def test_tasks_that_wait_for_tasks_and_fill_a_worker_are_stuck(tmp_path, monkeypatch, waiter, what):
    monkeypatch.setattr(threads, "max_step_threads", lambda concurrency: 1)
    monkeypatch.setenv("PYTHON_CPU_COUNT", "1")
    monkeypatch.setattr(starvation, "_REPORT_AFTER_S", 0)
    monkeypatch.setattr(membership, "_ALONE_CHECK_INTERVAL_S", 0.01)
    async with working(tmp_path, concurrency=1 if what == "slots" else 9) as (client, _):
        execution = await waiter.start()

        async def stuck():
            return [one.stuck async for one in client.runs() if one.stuck]

        await until_it(stuck)
        assert [what in text and "ctx.run" in text for text in await stuck()] == [True, True]
        async with working(tmp_path):
            assert await execution.result
        assert not await stuck()


async def test_a_step_that_still_waits_after_its_code_has_ended_does_not_stop_the_checks():
    rig, slots, on_room = Rig(), Slots(0), Mock()
    capacity = Capacity(Mock(attempts={}, running=Mock(steps=())), on_room, Mock())
    capacity.scarce_pools["threads"] = slots
    await rig.start(lambda branch: slots.wait(rig.scheduler, branch))
    rig.claim.move("end")
    capacity._release_waiting_runs()
    capacity._release_waiting_runs()
    assert on_room.call_count == 2
