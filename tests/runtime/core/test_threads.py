"""The threads of sync steps: waiting for one is not running, and one that hangs holds up nothing."""

import asyncio
import logging
import threading
from collections.abc import Iterator

import pytest

from osprotocol import Context, RunStatus, step, testing, workflow
from osprotocol._foundation import limits
from osprotocol._runtime.core.pools import threads
from osprotocol.errors import RunFailedError
from tests.patience import PATIENCE_S


class Gates:
    """Holds each call of a step until the test lets it go."""

    def __init__(self) -> None:
        self.begun = []
        self._arrivals = threading.Semaphore(0)
        self._passes = threading.Semaphore(0)

    def enter(self, name):
        self.begun.append(name)
        self._arrivals.release()
        self._passes.acquire(timeout=PATIENCE_S)
        return name

    async def arrival(self):
        assert await asyncio.to_thread(self._arrivals.acquire, timeout=PATIENCE_S)

    def open(self, count=1):
        self._passes.release(count)


gates = Gates()


@pytest.fixture(autouse=True)
def _fresh_gates() -> Iterator[None]:
    gates.__init__()
    yield
    gates.open(1_000)


@step(timeout=10)
def held(name: int) -> int:
    return gates.enter(name)


@step(at_most_once=True)
def held_once(name: int) -> int:
    return gates.enter(name)


@step
def quick() -> str:
    return "done"


@workflow(name="threads-held")
async def many_held(ctx: Context, names: list[int], once: bool = False) -> list[int]:
    return await ctx.map(held_once if once else held, names)


@workflow(name="threads-quick")
async def one_quick(ctx: Context) -> str:
    return await ctx.step(quick)


async def time_out(client, name):
    execution = await many_held.start([name])
    await gates.arrival()
    await client.clock.advance(11)
    with pytest.raises(RunFailedError):
        await execution.result


async def test_a_timeout_does_not_count_the_wait_for_a_thread() -> None:
    async with testing.connect(concurrency=1) as client:
        execution = await many_held.start([0, 1, 2])
        for _ in range(3):
            await gates.arrival()
            await client.clock.advance(9)
            gates.open()
        assert await execution.result == [0, 1, 2]


async def test_a_step_that_waits_for_a_thread_is_not_shown_as_running() -> None:
    async with testing.connect(concurrency=1) as client:
        execution = await many_held.start([0, 1, 2])
        await gates.arrival()
        await client.clock.settle()
        assert [one.status for one in await execution.steps()] == ["running"]
        gates.open(3)
        await execution.result


async def test_a_step_that_waits_for_a_thread_does_not_begin_in_a_paused_run() -> None:
    async with testing.connect(concurrency=1, always_park=True):
        execution = await many_held.start([0, 1])
        await gates.arrival()
        await execution.pause()
        gates.open(2)
        await (await one_quick.start()).result  # it is behind the second step in the line for the thread
        assert gates.begun == [0]
        await execution.resume()
        assert await execution.result == [0, 1]


async def test_an_at_most_once_step_is_not_recorded_as_begun_while_it_waits_for_a_thread() -> None:
    async with testing.connect(concurrency=1) as client:
        execution = await many_held.start([0, 1, 2], once=True)
        await gates.arrival()
        await client.clock.settle()
        events = await client._engine.read_events(execution.id, 0, 100)
        assert [one.key for one in events if one.type == "step.started"] == ["1.1.1"]
        gates.open(3)
        await execution.result


async def test_runs_take_turns_at_the_threads() -> None:
    async with testing.connect(concurrency=2) as client:
        large = await many_held.start([0, 1, 2, 3, 4])
        await gates.arrival()
        await gates.arrival()
        small = await many_held.start([100])
        await client.clock.settle()
        for _ in range(2):
            gates.open()
            await gates.arrival()
        assert gates.begun[2:] == [2, 100]
        gates.open(10)
        await large.result, await small.result


async def test_a_cancelled_run_gives_back_the_threads_that_it_waited_for() -> None:
    async with testing.connect(concurrency=1):
        execution = await many_held.start([0, 1, 2])
        await gates.arrival()
        await execution.cancel()
        assert await (await one_quick.start()).result == "done"


async def test_threads_that_hang_use_no_capacity() -> None:
    async with testing.connect(concurrency=2) as client:
        for name in range(3):
            await time_out(client, name)
        assert await (await one_quick.start()).result == "done"


async def test_abandoned_threads_of_one_step_are_reported_once(caplog, monkeypatch) -> None:
    monkeypatch.setattr(threads, "_REPORT_AFTER_S", 0)
    async with testing.connect() as client:
        for name in range(2):
            await time_out(client, name)
    assert caplog.text.count("step 'held' was given up, but Python cannot stop its thread") == 1


async def test_a_worker_with_too_many_abandoned_threads_takes_runs_again_when_one_ends(caplog, monkeypatch) -> None:
    monkeypatch.setattr(limits, "ABANDONED_THREADS", 1)
    async with testing.connect(autojump=False) as client:
        for name in range(2):
            await time_out(client, name)
        execution = await one_quick.start()
        await client.clock.settle()
        assert execution.status is RunStatus.PENDING
        (error,) = [one.getMessage() for one in caplog.records if one.levelno == logging.ERROR and "threads" in one.msg]
        assert "2 abandoned threads still execute step 'held', over the limit ABANDONED_THREADS = 1" in error
        gates.open()
        assert await execution.result == "done"


async def test_a_worker_with_too_many_abandoned_threads_hands_over_the_runs_that_it_has(monkeypatch) -> None:
    monkeypatch.setattr(limits, "ABANDONED_THREADS", 0)

    @workflow(name="threads-going-on")
    async def going_on(ctx: Context) -> str:
        await ctx.map(held, [0], return_exceptions=True)
        return await ctx.step(quick)

    async with testing.connect(autojump=False) as client:
        execution = await going_on.start()
        await gates.arrival()
        await client.clock.advance(11)
        assert not execution.status.is_final
        async with testing.connect(beside=client):
            assert await execution.result == "done"
        assert gates.begun == [0]


async def test_a_thread_that_a_step_starts_is_no_daemon() -> None:
    @step
    def spawns() -> bool:
        return threading.Thread().daemon

    @workflow(name="threads-spawning")
    async def spawning(ctx: Context) -> bool:
        return await ctx.step(spawns)

    async with testing.connect():
        assert await (await spawning.start()).result is False


async def test_steps_one_after_another_share_one_thread() -> None:
    @step
    def which() -> int:
        return threading.get_native_id()

    @workflow(name="threads-reused")
    async def reused(ctx: Context) -> set[int]:
        return {await ctx.step(which) for _ in range(20)}

    async with testing.connect():
        assert len(await (await reused.start()).result) == 1
