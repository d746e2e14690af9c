"""How the fixture's time passes for a guest: an engine that the application has opened on another event loop."""

from __future__ import annotations

import asyncio
import sys
import threading
from collections.abc import AsyncGenerator, Callable
from contextlib import aclosing
from contextvars import Context
from functools import partial
from types import FrameType
from typing import Any

from osprotocol._foundation import debugger
from osprotocol._foundation.clock import US_PER_S, Timer
from osprotocol._foundation.tasks import start_task
from osprotocol._introspection.cleanup import waits_with_timer
from osprotocol.testing._engine_calls import post
from osprotocol.testing._resting import RestingClock
from osprotocol.testing.stuck import _may_answer

_POLL_S = 0.005
_RESPONSE_S = 0.25
"""A route that only leaves a task behind to await the run has responded by then."""
_CALLING_MODULES = ("starlette.testclient", "osprotocol._blocking.call")


class GuestClock:
    """The fixture's clock, with timers that call back on the guest's loop."""

    takes_real_dates = True
    """`frozen_time` shifts the dates that the application computes from ``datetime.now()``."""

    def __init__(self, clock: RestingClock) -> None:
        self._clock = clock

    def now(self) -> int:
        return self._clock.now()

    def call_at(self, when: int, callback: Callable[[], None]) -> Timer:
        if when <= self.now():
            return asyncio.get_running_loop().call_soon(callback)
        return _GuestTimer(self._clock, when, callback)


class _GuestTimer:
    """It pulls the clock along once its duration has really passed, for tests that poll until a retry has happened."""

    def __init__(self, clock: RestingClock, when: int, callback: Callable[[], None]) -> None:
        self._clock, self._when, self._callback = clock, when, callback
        self._loop = asyncio.get_running_loop()
        self._duration_s = (when - clock.now()) / US_PER_S
        self._stopwatch = debugger.Stopwatch()
        self._is_over = False
        post(clock.own.loop, self._arm)

    def cancel(self) -> None:
        self._is_over = True
        post(self._clock.own.loop, self._disarm)

    def _fire(self) -> None:
        if not self._is_over:
            self.cancel()
            self._callback()

    # The rest executes on the fixture's loop.

    def _arm(self) -> None:
        self._virtual = self._clock.call_at(self._when, lambda: post(self._loop, self._fire))
        self._real = self._clock.own.loop.call_later(self._duration_s, self._pull_clock)

    def _disarm(self) -> None:
        self._virtual.cancel()
        self._real.cancel()

    def _pull_clock(self) -> None:
        left_s = self._duration_s - self._stopwatch.read()
        if self._clock.follows_real_time and left_s <= 0:
            self._clock.reach(self._when)
        elif self._clock.guests:
            self._real = self._clock.own.loop.call_later(max(left_s, _POLL_S), self._pull_clock)


class GuestWaits:
    """Skips time while the test waits for the application, and that awaits or streams a run without a timeout."""

    def __init__(self, engine: Any, clock: RestingClock, test_thread: int) -> None:
        self._clock, self._test_thread = clock, test_thread
        self._call_by_wait: dict[asyncio.Future[None], FrameType | None] = {}
        self.task: asyncio.Task[None] | None = None
        engine.notices.on_wait = self._add
        engine.notices.on_pending = lambda: setattr(clock, "follows_real_time", True)
        for name in ("stream_items", "parts", "events"):
            setattr(engine, name, partial(self._follow, getattr(engine, name)))

    async def _follow(
        self, follow: Callable[..., AsyncGenerator[Any]], run_id: str | None, *args: Any
    ) -> AsyncGenerator[Any]:
        """Yield what `follow` yields. Time skips only while the reader waits, since it may act on what it has read."""
        wait = self._begin_wait(run_id)
        try:
            async with aclosing(follow(run_id, *args)) as items:
                async for item in items:
                    is_empty_poll = item == []
                    if not is_empty_poll:
                        wait.cancel()
                    yield item
                    if wait.done():
                        wait = self._begin_wait(run_id)
        finally:
            wait.cancel()

    def _begin_wait(self, run_id: str | None) -> asyncio.Future[None]:
        wait: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        if run_id is not None:  # the events of all runs never end
            self._clock.follows_real_time = True
            self._add(run_id, wait)
        return wait

    def _add(self, execution: object, ended: asyncio.Future[None]) -> None:
        self._call_by_wait[ended] = self._call_of_test()
        ended.add_done_callback(self._call_by_wait.pop)
        if self.task is None or self.task.done():
            self.task = start_task(self._skip_time(), context=Context())

    async def _skip_time(self) -> None:
        awaited: list[asyncio.Future[None]] = []
        while self._call_by_wait:
            before, awaited = awaited, self._awaited_by_test()
            if not awaited or set(before).isdisjoint(awaited):
                await asyncio.sleep(_RESPONSE_S)
            else:
                await self._skip(awaited)
                await asyncio.sleep(_POLL_S)

    async def _skip(self, awaited: list[asyncio.Future[None]]) -> None:
        skipping = self._clock.skip(lambda: not any(ended.done() for ended in awaited))
        await asyncio.wrap_future(asyncio.run_coroutine_threadsafe(skipping, self._clock.own.loop))

    def _awaited_by_test(self) -> list[asyncio.Future[None]]:
        tasks = asyncio.all_tasks()
        if debugger.is_stopped() or any(waits_with_timer(task.get_coro()) for task in tasks):
            return []
        if threading.get_ident() == self._test_thread:
            return [] if any(map(_may_answer, tasks)) else list(self._call_by_wait)
        call = self._call_of_test()
        return [ended for ended, began_in in self._call_by_wait.items() if call is not None and began_in is call]

    def _call_of_test(self) -> FrameType | None:
        """Return the frame in which the test waits for a response or for a blocking call, if it does."""
        frame = sys._current_frames().get(self._test_thread)
        outermost = None
        while frame is not None:
            if frame.f_globals.get("__name__") in _CALLING_MODULES:
                outermost = frame
            frame = frame.f_back
        return outermost
