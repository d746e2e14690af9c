"""Reads the time and sets timers. No other module does, so that tests can substitute a virtual clock.

An *instant* is an integer of microseconds since 1970-01-01 UTC. Durations are integer microseconds too, unless a name
says otherwise.

The time here is real even if the user's tests freeze it with freezegun or time-machine: timers must still fire, and
other processes share the database. `frozen_time.py` translates between the real time and the time that the user's code
sees. The two libraries are looked up in `sys.modules`, never imported.
"""

import asyncio
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import Any, Protocol

US_PER_MS = 1_000
US_PER_S = 1_000_000
_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_RECHECK_S = 1.0
"""The longest that a timer sleeps before it reads the wall clock again. This bounds how late the timer can be after the
clock was set forward, or the machine slept."""
# freezegun replaces the functions of `time` in the globals of every module, but does not see them inside a `partial`.
# If freezegun is already loaded, the time may be frozen by now, so use the originals that it has saved.
_time_ns = partial[int](getattr(sys.modules.get("freezegun.api"), "real_time_ns", time.time_ns))
_perf_counter = partial[float](getattr(sys.modules.get("freezegun.api"), "real_perf_counter", time.perf_counter))


class Timer(Protocol):
    """A scheduled callback that can be cancelled."""

    def cancel(self) -> None: ...


class Clock(Protocol):
    """The engine's source of time and timers: `SystemClock` in production, `testing.VirtualClock` in tests."""

    def now(self) -> int:
        """Return the current instant in microseconds since 1970 UTC."""

    def call_at(self, when: int, callback: Callable[[], None]) -> Timer:
        """Schedule `callback` on the running event loop for the instant `when`. It is never called earlier."""


class SystemClock:
    """The operating system's wall clock, with timers that follow it when it is set or the machine sleeps."""

    def now(self) -> int:
        # time-machine patches the C functions themselves, so while it is active only its escape hatch is real.
        if getattr(sys.modules.get("time_machine"), "traveller_stack", None):
            with suppress(ValueError):  # another thread has just ended the travel
                return int(sys.modules["time_machine"].escape_hatch.time.time_ns()) // 1_000
        return _time_ns() // 1_000

    def call_at(self, when: int, callback: Callable[[], None]) -> Timer:
        return _SystemTimer(self, when, callback)


class _SystemTimer:
    """A timer for a wall-clock instant, which sleeps in short intervals until that instant has come."""

    __slots__ = ("_callback", "_clock", "_handle", "_when")

    def __init__(self, clock: SystemClock, when: int, callback: Callable[[], None]) -> None:
        self._clock = clock
        self._when = when
        self._callback = callback
        self._handle: asyncio.TimerHandle | None = None
        self._arm()

    def _arm(self) -> None:
        delay_s = (self._when - self._clock.now()) / US_PER_S
        # The loop's timers use monotonic time, so they would miss a jump of the wall clock during a long sleep.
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
    """Return the instant that freezegun or time-machine shows to the user's code.

    Returns None if neither library is active, or if `clock` is a virtual clock.
    """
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
    """Return the seconds on a monotonic clock, for measuring elapsed time within this process."""
    return _perf_counter()


def keep_ticking(loop: asyncio.AbstractEventLoop) -> None:
    """Make an event loop's timers run in real time, even if freezegun freezes the time later.

    This overrides `loop.time` on the instance. A loop that is not asyncio's own, or whose `time` is already overridden,
    is left unchanged.
    """
    if type(loop).__module__.startswith("asyncio.") and "time" not in vars(loop):
        offset_s = loop.time() - _perf_counter()
        vars(loop)["time"] = lambda: _perf_counter() + offset_s


def unfrozen(cls: type) -> Any:
    """Return the real class behind freezegun's fake `date` or `datetime`, and any other class unchanged."""
    return cls.__base__ if cls.__module__ == "freezegun.api" else cls


def blocking_sleep(seconds: float) -> None:
    """Block this thread. This is for polling, where no notification says that another process has finished."""
    time.sleep(seconds)


def loop_s(loop: asyncio.AbstractEventLoop) -> float:
    """Return the seconds on an event loop's monotonic clock. Any thread may call this."""
    return loop.time()


def to_datetime(instant: int) -> datetime:
    """Convert an instant in microseconds to an aware datetime in UTC."""
    return _EPOCH + timedelta(microseconds=instant)


def from_datetime(moment: datetime) -> int:
    """Convert an aware datetime to an instant in microseconds.

    Raises:
        ValueError: the datetime has no time zone.
    """
    if moment.tzinfo is None:
        raise ValueError("a datetime without a time zone names no instant; add tzinfo, for example datetime.UTC")
    return (moment - _EPOCH) // timedelta(microseconds=1)


def to_iso(instant: int) -> str:
    """Format an instant as the protocol sends it, such as ``2025-01-31T09:30:00.000Z``."""
    return f"{to_datetime(instant).isoformat(timespec='milliseconds')[:-6]}Z"


def to_ms(duration: int | timedelta) -> int:
    """Convert a timedelta to whole milliseconds, rounding up so that nothing fires early. An int is returned as is."""
    return -(-duration // timedelta(milliseconds=1)) if isinstance(duration, timedelta) else duration
