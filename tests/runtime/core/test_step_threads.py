"""Quick calls share a thread, and no call or result waits for a slow call."""

import asyncio
import threading
from contextlib import asynccontextmanager

import pytest

from osprotocol._runtime.core.pools import threads


@asynccontextmanager
async def after_a_quick_call():
    made = threads.StepThreads(100, lambda: None)
    await made.submit(int)
    yield made
    made.shutdown()


async def test_calls_that_wait_for_each_other_all_begin_among_quick_ones():
    async with after_a_quick_call() as pool:
        barrier = threading.Barrier(20)
        results = await asyncio.gather(*(pool.submit(one) for one in [int, barrier.wait] * 20))
        assert sorted(results[1::2]) == list(range(20))


@pytest.mark.parametrize("slow_calls", [1, 3])
async def test_a_result_does_not_wait_for_the_next_call_of_its_thread(slow_calls):
    async with after_a_quick_call() as pool:
        ended = threading.Event()
        quick, *slow = (pool.submit(one) for one in [int, *[ended.wait] * slow_calls])
        assert await quick == 0
        ended.set()
        await asyncio.gather(*slow)


async def test_a_call_fails_if_no_thread_can_start(monkeypatch):
    def refuse(self):
        raise RuntimeError("can't start new thread")

    with monkeypatch.context() as patch:
        patch.setattr(threading.Thread, "start", refuse)
        call = threads.StepThreads(1, lambda: None).submit(int)
    with pytest.raises(RuntimeError, match="new thread"):
        await call


async def test_each_call_with_a_timeout_has_a_thread_at_once():
    async with after_a_quick_call() as pool:
        ended, calls = threading.Event(), []
        for _ in range(20):
            pool.hurry_next()
            calls.append(pool.submit(ended.wait))
        with pool._lock:
            waiting = len(pool._jobs) - pool._waking
        ended.set()
        await asyncio.gather(*calls)
    assert waiting <= 0


async def test_no_thread_is_left_after_a_shutdown():
    before = set(threading.enumerate())
    async with after_a_quick_call():
        pass
    assert not [one for one in set(threading.enumerate()) - before if one.name == "osprotocol-step"]
