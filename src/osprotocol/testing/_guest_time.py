"""Makes the virtual time of the fixture ``osp`` pass for the engines that an application opens during a test.

Such an engine is a *guest* (`_applications.py`). It runs on the application's event loop, while the virtual clock
belongs to the fixture's loop. `GuestClock` carries timers between the two loops. The application knows nothing of
virtual time, so time also moves without `advance` in two cases:

- A guest's timer fires once its duration has passed in real time (`_GuestTimer`).
- The clock skips to the next timer while the test waits for the application, and the application waits for a run
  (`GuestWaits`).
"""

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
"""How long to wait before time skips. A route that awaits the run only in a background task has responded by then."""
_BLOCKING_MODULES = ("starlette.testclient", "osprotocol._blocking.call")
"""The modules in which the test's thread blocks while it waits for a response or for a blocking call."""


class GuestClock:
    """The `Clock` of a guest: the fixture's time, in microseconds, with timers that call back on the guest's loop."""

    takes_real_dates = True
    """Tells `_foundation/frozen_time.py` to convert dates that come from ``datetime.now()`` to virtual time."""

    def __init__(self, clock: RestingClock) -> None:
        self._clock = clock

    def now(self) -> int:
        return self._clock.now()

    def call_at(self, when: int, callback: Callable[[], None]) -> Timer:
        if when <= self.now():
            return asyncio.get_running_loop().call_soon(callback)
        return _GuestTimer(self._clock, when, callback)


class _GuestTimer:
    """A timer on the fixture's clock whose callback runs on the guest's loop, on which the timer is created.

    Once the timer's duration has passed in real time, it moves the virtual clock forward to its own instant. This
    serves tests that poll until, for example, a retry has happened.
    """

    def __init__(self, clock: RestingClock, when: int, callback: Callable[[], None]) -> None:
        self._clock, self._when, self._callback = clock, when, callback
        self._loop = asyncio.get_running_loop()
        self._duration_s = (when - clock.now()) / US_PER_S
        self._stopwatch = debugger.Stopwatch()
        """Measures real time, without the time spent stopped in a debugger."""
        self._is_over = False
        """Whether the timer has fired or is cancelled. A call of `_fire` may already be on its way from the other
        loop."""
        post(clock.fixture_engine.loop, self._arm)

    def cancel(self) -> None:
        self._is_over = True
        post(self._clock.fixture_engine.loop, self._disarm)

    def _fire(self) -> None:
        if not self._is_over:
            self.cancel()
            self._callback()

    # The methods below execute on the fixture's loop.

    def _arm(self) -> None:
        """Set a virtual timer that calls back, and a real timer that moves the clock to the virtual one."""
        self._virtual_timer = self._clock.call_at(self._when, lambda: post(self._loop, self._fire))
        self._real_timer = self._clock.fixture_engine.loop.call_later(self._duration_s, self._advance_clock_if_due)

    def _disarm(self) -> None:
        self._virtual_timer.cancel()
        self._real_timer.cancel()

    def _advance_clock_if_due(self) -> None:
        """Move the virtual clock to this timer if its duration has really passed; otherwise check again later.

        `follows_real_time` is False after the test has moved the clock itself, until the application waits for a run.
        """
        remaining_s = self._duration_s - self._stopwatch.read()
        if self._clock.follows_real_time and remaining_s <= 0:
            self._clock.fire_timers_until(self._when)
        # Once all guests have closed, nobody waits for this timer.
        elif self._clock.guests:
            self._real_timer = self._clock.fixture_engine.loop.call_later(
                max(remaining_s, _POLL_S), self._advance_clock_if_due
            )


class GuestWaits:
    """Skips time while the test waits for the application, which awaits or streams a run without a timeout.

    For example, the test posts to a route that awaits a run, and the run sleeps for a day. Without skipping, the
    request would not return. Each wait of the application is represented by a future that is done when the wait ends.

    Attributes:
        task: the task that skips time while there are waits; None before the first wait.
        _test_frame_by_wait: for each wait, the result of `_blocked_test_frame` when the wait began.
    """

    def __init__(self, engine: Any, clock: RestingClock, test_thread: int) -> None:
        self._clock, self._test_thread = clock, test_thread
        self._test_frame_by_wait: dict[asyncio.Future[None], FrameType | None] = {}
        self.task: asyncio.Task[None] | None = None
        # When `Execution` waits for a run, it calls `on_pending`, and also `on_wait` if the wait has no timeout.
        engine.notices.on_wait = self._add
        engine.notices.on_pending = lambda: setattr(clock, "follows_real_time", True)
        for name in ("stream_items", "parts", "events"):
            setattr(engine, name, partial(self._follow, getattr(engine, name)))

    async def _follow(
        self, follow: Callable[..., AsyncGenerator[Any]], run_id: str | None, *args: Any
    ) -> AsyncGenerator[Any]:
        """Wrap `follow`, a streaming method of the engine, so that waiting for its next item counts as a wait.

        Time does not skip while the reader handles an item, because the reader may act on what it has read.
        """
        wait = self._begin_wait(run_id)
        try:
            async with aclosing(follow(run_id, *args)) as items:
                async for item in items:
                    # A stream of batches yields an empty one if nothing is new, and then the reader is still waiting.
                    is_empty_poll = item == []
                    if not is_empty_poll:
                        wait.cancel()
                    yield item
                    if wait.done():
                        wait = self._begin_wait(run_id)
        finally:
            wait.cancel()

    def _begin_wait(self, run_id: str | None) -> asyncio.Future[None]:
        """Return the future of a new wait for a run's stream. The caller cancels the future to end the wait."""
        wait: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        # None stands for the stream of all runs, which never ends, so time must not skip for it.
        if run_id is not None:
            self._clock.follows_real_time = True
            self._add(run_id, wait)
        return wait

    def _add(self, execution: object, ended: asyncio.Future[None]) -> None:
        """Register a wait, and start skipping time. `execution` is unused; `notices.on_wait` passes it."""
        self._test_frame_by_wait[ended] = self._blocked_test_frame()
        ended.add_done_callback(self._test_frame_by_wait.pop)
        if self.task is None or self.task.done():
            # The empty context keeps the task from inheriting the context variables of the request.
            self.task = start_task(self._skip_time(), context=Context())

    async def _skip_time(self) -> None:
        """Skip from timer to timer while the test is blocked on a wait, and return when no wait is left."""
        awaited: list[asyncio.Future[None]] = []
        while self._test_frame_by_wait:
            previously_awaited, awaited = awaited, self._awaited_by_test()
            # Skip only for a wait that two checks in a row have found, so that a route has time to respond first.
            if not awaited or set(previously_awaited).isdisjoint(awaited):
                await asyncio.sleep(_RESPONSE_S)
            else:
                await self._skip(awaited)
                await asyncio.sleep(_POLL_S)

    async def _skip(self, awaited: list[asyncio.Future[None]]) -> None:
        """Jump to the next timer, on the fixture's loop, unless one of the waits has ended by then."""
        skipping = self._clock.skip(lambda: not any(wait.done() for wait in awaited))
        await asyncio.wrap_future(asyncio.run_coroutine_threadsafe(skipping, self._clock.fixture_engine.loop))

    def _awaited_by_test(self) -> list[asyncio.Future[None]]:
        """Return the waits that block the test; an empty list if time must not skip.

        Time does not skip while a debugger is stopped. Nor does it while a task of this loop waits with an asyncio
        timeout, because that task will continue in real time by itself.
        """
        tasks = asyncio.all_tasks()
        if debugger.is_stopped() or any(waits_with_timer(task.get_coro()) for task in tasks):
            return []
        # An async test shares this loop. It is blocked unless one of its tasks may still act on the run.
        if threading.get_ident() == self._test_thread:
            return [] if any(map(_may_answer, tasks)) else list(self._test_frame_by_wait)
        # A test in another thread is blocked only by the waits that began during its current call.
        test_frame = self._blocked_test_frame()
        return [
            wait
            for wait, began_in in self._test_frame_by_wait.items()
            if test_frame is not None and began_in is test_frame
        ]

    def _blocked_test_frame(self) -> FrameType | None:
        """Return the frame in which the test's thread waits for a response or a blocking call; None if it does not.

        The frame serves only to identify that call.
        """
        frame = sys._current_frames().get(self._test_thread)
        outermost = None
        while frame is not None:
            if frame.f_globals.get("__name__") in _BLOCKING_MODULES:
                outermost = frame
            frame = frame.f_back
        return outermost
