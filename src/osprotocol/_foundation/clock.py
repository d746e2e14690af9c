"""The one place that asks for the time and sets timers.

Instants are integer microseconds since 1970-01-01 UTC; durations are integer microseconds unless a name says otherwise.
The time is real even under freezegun and time-machine: timers must fire, and other processes share the database.
`frozen_time.py` translates between it and the time that the user's code sees.
"""

from __future__ import annotations

import asyncio
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import Any, Protocol

from osprotocol._foundation.platform import system

US_PER_MS = 1_000
US_PER_S = 1_000_000
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_RECHECK_S = 1.0
"""How late a timer can be after the clock was set forward, or the machine slept."""
# In a `partial`, because freezegun replaces these functions in the globals of every module.
_real_time_ns = partial[int](getattr(sys.modules.get("freezegun.api"), "real_time_ns", time.time_ns))
_time_ns = system.finer_clock() or _real_time_ns
_perf_counter = partial[float](getattr(sys.modules.get("freezegun.api"), "real_perf_counter", time.perf_counter))


class Timer(Protocol):
    """A timer that was set and can be taken back."""

    def cancel(self) -> None: ...


class Clock(Protocol):
    """What the engine needs to know about time. `SystemClock` is the real one, `testing.VirtualClock` another."""

    def now(self) -> int:
        """The current instant in microseconds since 1970 UTC."""

    def call_at(self, when: int, callback: Callable[[], None]) -> Timer:
        """Call back on the running event loop once the instant `when` has come, never before."""


class SystemClock:
    """The operating system's wall clock, with timers that follow it when it is set or the machine sleeps."""

    def now(self) -> int:
        if getattr(sys.modules.get("time_machine"), "traveller_stack", None):
            with suppress(ValueError):  # another thread has just ended the travel
                return int(sys.modules["time_machine"].escape_hatch.time.time_ns()) // 1_000
        return _time_ns() // 1_000

    def call_at(self, when: int, callback: Callable[[], None]) -> Timer:
        return _SystemTimer(self, when, callback)


class _SystemTimer:
    __slots__ = ("_callback", "_clock", "_handle", "_when")

    def __init__(self, clock: SystemClock, when: int, callback: Callable[[], None]) -> None:
        self._clock = clock
        self._when = when
        self._callback = callback
        self._handle: asyncio.TimerHandle | None = None
        self._arm()

    def _arm(self) -> None:
        delay_s = (self._when - self._clock.now()) / US_PER_S
        # The loop counts monotonic time; looking again keeps us on the wall clock after a jump.
        delay_s = min(max(delay_s, 0.0), _RECHECK_S)
        self._handle = asyncio.get_running_loop().call_later(delay_s, self._fire)

    def _fire(self) -> None:
        if self._clock.now() < self._when:
            self._arm()
        else:
            self._handle = None
            self._callback()

    def cancel(self) -> None:
        if self._handle is not None:
            self._handle.cancel()
            self._handle = None


def frozen_now(clock: Clock) -> int | None:
    """The instant that freezegun or time-machine shows the user's code; None without them, and for a virtual clock."""
    if not isinstance(clock, SystemClock):
        return None
    if getattr(sys.modules.get("freezegun.api"), "freeze_factories", None):
        # Not `time.time_ns`, which freezegun rounds, and leaves real near the start of a thread.
        with suppress(IndexError):  # another thread has just ended the freeze
            return from_datetime(sys.modules["freezegun.api"].get_current_time().replace(tzinfo=UTC))
    if getattr(sys.modules.get("time_machine"), "traveller_stack", None):
        return from_datetime(datetime.now(UTC))
    return None


def monotonic_s() -> float:
    """Seconds on a clock that is never set, for measuring how long something took in this process."""
    return _perf_counter()


def keep_ticking(loop: asyncio.AbstractEventLoop) -> None:
    """Let the timers of this one loop run in real time from now on, unless it has a clock of its own."""
    if type(loop).__module__.startswith("asyncio.") and "time" not in vars(loop):
        ahead_s = loop.time() - _perf_counter()
        vars(loop)["time"] = lambda: _perf_counter() + ahead_s


def unfrozen(cls: type) -> Any:
    """The real class for freezegun's `date` or `datetime`; any other class as it is."""
    return cls.__base__ if cls.__module__ == "freezegun.api" else cls


def stand_still(seconds: float) -> None:
    """Hold this thread, where nobody tells that another process has finished."""
    time.sleep(seconds)


def loop_s(loop: asyncio.AbstractEventLoop) -> float:
    """Seconds on the clock of an event loop, which is never set either; from any thread."""
    return loop.time()


def to_datetime(instant: int) -> datetime:
    """The aware UTC datetime of an instant in microseconds."""
    return _EPOCH + timedelta(microseconds=instant)


def from_datetime(moment: datetime) -> int:
    """The instant of an aware datetime, in microseconds.

    Raises:
        ValueError: the datetime has no time zone.
    """
    if moment.tzinfo is None:
        raise ValueError("a datetime without a time zone names no instant; add tzinfo, for example datetime.UTC")
    return (moment - _EPOCH) // timedelta(microseconds=1)


def to_iso(instant: int) -> str:
    """ISO 8601 in UTC with milliseconds, the protocol's wire form."""
    return f"{to_datetime(instant).isoformat(timespec='milliseconds')[:-6]}Z"


def to_ms(duration: int | timedelta) -> int:
    """Whole milliseconds of a duration given as milliseconds or as a timedelta, rounded up so nothing fires early."""
    return -(-duration // timedelta(milliseconds=1)) if isinstance(duration, timedelta) else duration
