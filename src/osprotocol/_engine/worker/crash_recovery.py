"""Crash suspects: one of the runs that executed when a worker died may have killed it, so they restart gradually."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

from osprotocol._lifecycle.state import RunState

UNSUSPECTED, SUSPECTS, PRIME_SUSPECTS = range(1), range(1, 2), range(2, 2**31)
"""The number of worker crashes that a run was in."""
_PROBATION_S = 1.0


class CrashSuspects:
    """Limits how many crash suspects execute at once.

    Runs that were in one crash start one at a time, and the limit doubles with each that survives its probation. Runs
    that were in two execute strictly one at a time, so that none is held as poison for merely running beside the cause.

    Args:
        on_slot: called when another suspect may start.
    """

    def __init__(self, loop: asyncio.AbstractEventLoop, on_slot: Callable[[], None]) -> None:
        self._loop = loop
        self._on_slot = on_slot
        self._on_probation: set[int] = set()
        self._at_once = 1
        self._prime: int | None = None

    def slots_by_deaths(self) -> dict[range, int]:
        """Return how many runs of each kind may start now. The two kinds never execute together."""
        return {
            SUSPECTS: self._at_once - len(self._on_probation) if self._prime is None else 0,
            PRIME_SUSPECTS: 1 if self._prime is None and not self._on_probation else 0,
        }

    def on_started(self, state: RunState) -> None:
        """Account for a claimed run that starts executing."""
        if state.deaths > 1:
            self._prime = state.key
        elif state.deaths:
            self._on_probation.add(state.key)
            self._loop.call_later(_PROBATION_S, self._end_probation, state.key)

    def on_stopped(self, key: int) -> None:
        """Clear a run that ended or is only waiting: it did not crash the worker."""
        if key in self._on_probation or key == self._prime:
            self._on_probation.discard(key)
            self._prime = None if key == self._prime else self._prime
            self._on_slot()

    def _end_probation(self, key: int) -> None:
        if key in self._on_probation:
            self._at_once *= 2
            self.on_stopped(key)
