"""Keeps the suspended code of parked runs in memory if replaying them would be slow.

Such a *warm* run is parked in the store like any other, and any worker may claim it. Its attempt stays here as a
*copy*. `Worker` calls `add` when a run is about to park, and `take` if it claims the run again. Otherwise the copy is
*evicted*: its code is unwound, and the next claim replays the run.

Code that would execute anything while it is unwound, such as a ``finally`` block or the exit of a ``with`` block, is
never kept (`has_cleanup`). So a copy can be evicted at any time without a visible effect.
"""

import asyncio
import contextvars
from collections.abc import Callable, Coroutine, Iterator
from typing import Any, NamedTuple

from osprotocol._foundation import limits
from osprotocol._introspection.cleanup import has_cleanup
from osprotocol._lifecycle.state import RunState
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._store.transaction import SHORT_JOURNAL_EVENTS
from osprotocol.context import Context
from osprotocol.workflow import Workflow

_EVENT_BYTES = 1_024
"""The memory that one event is estimated to need, apart from its value."""
_BRANCH_BYTES = 8_192
"""The memory that one suspended branch is estimated to need."""
_MIN_WARM_BYTES = SHORT_JOURNAL_EVENTS * _EVENT_BYTES
"""The estimated size from which a run is kept. Smaller runs are replayed in a few milliseconds."""


class _WarmCopy(NamedTuple):
    """A warm attempt, its estimated size in bytes, and the timer that evicts it."""

    attempt: Attempt
    size: int
    expiry: asyncio.TimerHandle


def _estimated_size(attempt: Attempt) -> int:
    """Estimate the bytes that an attempt's history needs."""
    # `counts.size` is the size of the recorded values.
    return attempt.history.counts.size + attempt.claim.state.chapter_length * _EVENT_BYTES


def _is_worth_keeping(attempt: Attempt) -> bool:
    """Return whether a replay would be slow. Tests that want a replay at every wait set a linger time of zero."""
    return attempt.worker.linger_s > 0 and _estimated_size(attempt) >= _MIN_WARM_BYTES


class WarmRuns:
    """The warm attempts of one worker. At the limits on their number and size, the oldest is evicted first.

    Args:
        spawn: runs a coroutine that the worker awaits before it stops.

    Attributes:
        copies: the attempts by run key, oldest first.
        size: the estimated bytes of all copies, which `WARM_BYTES` limits.
    """

    def __init__(self, spawn: Callable[[Coroutine[Any, Any, Any]], None]) -> None:
        self.copies: dict[int, _WarmCopy] = {}
        self.size = 0
        self._spawn = spawn

    def __iter__(self) -> Iterator[Attempt]:
        return (copy.attempt for copy in self.copies.values())

    def add(self, attempt: Attempt) -> bool:
        """Keep an idle attempt if that is worthwhile and safe, and return whether it is kept. This may evict others."""
        if not _is_worth_keeping(attempt):
            return False
        # The next claim continues from the last event. Code that has misused its context has to fail instead.
        if attempt.journal.last_event is None or attempt.diagnostics.error is not None:
            return False
        key = attempt.claim.key
        size = _estimated_size(attempt) + len(attempt.scheduler.branches) * _BRANCH_BYTES
        if size > limits.WARM_BYTES:
            return False
        if any(has_cleanup(code, Context) for code in attempt.scheduler.suspended_code_by_branch.values()):
            return False
        # The timer gets an empty context. The loop holds even a cancelled timer for a while, and the current context
        # variables could keep an attempt alive.
        expiry = attempt.worker.loop.call_later(limits.WARM_MS / 1_000, self.evict, key, context=contextvars.Context())
        self.copies[key] = _WarmCopy(attempt, size, expiry)
        self.size += size
        while len(self.copies) > limits.WARM_RUNS or self.size > limits.WARM_BYTES:
            self.evict(next(iter(self.copies)))
        return True

    def take(self, claimed: RunState, workflow: Workflow[..., Any]) -> Attempt | None:
        """Remove and return the warm attempt of a run that was just claimed here. The run must have a copy.

        If there was another claim in between, or the workflow was redefined, or the attempt is no longer usable, the
        copy is evicted and the result is None.
        """
        attempt = self.copies[claimed.key].attempt
        claim = attempt.claim
        # Each claim raises the epoch by one, so any other epoch means that the run has moved on without this copy.
        is_next_claim = (claim.id, claim.epoch + 1) == (claimed.id, claimed.epoch)
        if is_next_claim and claim.workflow is workflow and not claim.is_over and attempt.diagnostics.error is None:
            return self._remove(claimed.key)
        self.evict(claimed.key)
        return None

    def on_run_changed(self, state: RunState, worker_key: int | None) -> None:
        """Evict the copy of a run that has ended, or that another worker has claimed."""
        if state.is_final or state.owner not in (None, worker_key):
            self.evict(state.key)

    def on_attempt_ended(self, attempt: Attempt) -> None:
        """Evict an attempt whose code has been unwound, if it is still kept here."""
        if attempt.claim.key in self.copies and self.copies[attempt.claim.key].attempt is attempt:
            self.evict(attempt.claim.key)

    def evict(self, key: int) -> None:
        """Discard the copy of a run, and unwind its code."""
        attempt = self._remove(key)
        # None: the run is parked already, so no command is needed.
        attempt.eviction.leave(None)
        if attempt.scheduler.branches:
            # The branches end in the background, and a shutdown waits for them.
            self._spawn(asyncio.wait(list(attempt.scheduler.branches)))

    def clear(self) -> None:
        """Discard all copies."""
        for key in list(self.copies):
            self.evict(key)

    def _remove(self, key: int) -> Attempt:
        attempt, size, expiry = self.copies.pop(key)
        expiry.cancel()
        self.size -= size
        return attempt
