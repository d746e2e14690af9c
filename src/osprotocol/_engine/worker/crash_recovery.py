"""Restarts gradually the runs that were executing when a worker died.

Any of these *crash suspects* may have killed the worker, for example by using up its memory. A run that is in too many
crashes in a row (`RunState.deaths`) is held as poison. If all suspects restarted together, the innocent ones would
crash again with the culprit, and be held too. `Claimer` asks `CrashSuspects` how many it may claim.
"""

import asyncio
from collections.abc import Callable

from osprotocol._lifecycle.state import RunState

UNSUSPECTED = range(1)
"""The values of `RunState.deaths` for runs that were in no worker crash.

`Claimer` passes one of these three ranges to a search for ready runs, which then finds only runs of that class.
"""
SUSPECTS = range(1, 2)
"""The same for runs that were in one crash."""
PRIME_SUSPECTS = range(2, 2**31)
"""The same for runs that were in two or more."""
_PROBATION_S = 1.0
"""How long a suspect must execute without a crash to be cleared."""


class CrashSuspects:
    """Limits how many crash suspects execute at once.

    A run that was in one crash is on *probation* for its first `_PROBATION_S`. Such runs start one at a time, and the
    limit doubles with each run that is still executing at the end of its probation. *Prime suspects*, which were in two
    or more crashes, never start beside another prime suspect or a run on probation, so that no run is held as poison
    merely for executing beside the cause.

    `Claimer` calls `slots_by_deaths` before it searches for suspects, `on_started` for each suspect that it has
    claimed, and `on_stopped` for any run that frees its slot. It does not call `on_started` again when a lingering run
    continues. *Clearing* a suspect only affects this object, and not `RunState.deaths`.

    Args:
        on_slot: called when another suspect may start.
    """

    def __init__(self, loop: asyncio.AbstractEventLoop, on_slot: Callable[[], None]) -> None:
        self._loop = loop
        self._on_slot = on_slot
        self._on_probation: set[int] = set()
        """The keys of the runs that are on probation."""
        self._max_on_probation = 1
        """How many suspects may be on probation at once."""
        self._prime_suspect_key: int | None = None
        """The key of the prime suspect that is executing, if any."""

    def slots_by_deaths(self) -> dict[range, int]:
        """Return how many suspects and prime suspects may start now. The caller must not start both kinds at once."""
        if self._prime_suspect_key is not None:
            return {SUSPECTS: 0, PRIME_SUSPECTS: 0}
        return {
            SUSPECTS: self._max_on_probation - len(self._on_probation),
            PRIME_SUSPECTS: 0 if self._on_probation else 1,
        }

    def on_started(self, state: RunState) -> None:
        """Put a claimed run on probation, or note that it is the executing prime suspect."""
        if state.deaths > 1:
            self._prime_suspect_key = state.key
        elif state.deaths:
            self._on_probation.add(state.key)
            self._loop.call_later(_PROBATION_S, self._end_probation, state.key)

    def on_stopped(self, key: int) -> None:
        """Clear a run that has ended or is only waiting, since it did not crash the worker."""
        if key in self._on_probation or key == self._prime_suspect_key:
            self._on_probation.discard(key)
            if key == self._prime_suspect_key:
                self._prime_suspect_key = None
            self._on_slot()

    def _end_probation(self, key: int) -> None:
        """Clear a suspect that is still executing after its probation, and let twice as many start."""
        if key in self._on_probation:
            self._max_on_probation *= 2
            # The run keeps executing, but no longer counts against the limit.
            self.on_stopped(key)
