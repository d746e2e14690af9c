"""Warm runs: a worker keeps the suspended code of parked runs in memory if replaying them would be slow.

Such a run is parked in the store like any other, and any worker may claim it. The copy is used only if the next claim
is made here. Code with pending cleanup is never kept, so evicting a copy has no visible effect.
"""

from __future__ import annotations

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
_BRANCH_BYTES = 8_192
_WORTH_BYTES = SHORT_JOURNAL_EVENTS * _EVENT_BYTES
"""Smaller runs are replayed in a few milliseconds."""


class _Copy(NamedTuple):
    attempt: Attempt
    size: int
    expiry: asyncio.TimerHandle


def _size_of(attempt: Attempt) -> int:
    return attempt.history.counts.size + attempt.claim.state.length * _EVENT_BYTES


def _is_worth_keeping(attempt: Attempt) -> bool:
    """Return whether a replay would be slow. A linger time of zero is a test that wants a replay at every wait."""
    return attempt.worker.linger_s > 0 and _size_of(attempt) >= _WORTH_BYTES


class WarmRuns:
    """The copies that one worker keeps, by run key. The oldest is evicted first.

    Args:
        spawn: runs a coroutine that the worker awaits before it stops.

    Attributes:
        size: of all copies, as `WARM_BYTES` counts it.
    """

    def __init__(self, spawn: Callable[[Coroutine[Any, Any, Any]], None]) -> None:
        self.copies: dict[int, _Copy] = {}
        self.size = 0
        self._spawn = spawn

    def __iter__(self) -> Iterator[Attempt]:
        return (copy.attempt for copy in self.copies.values())

    def add(self, attempt: Attempt) -> bool:
        """Keep an idle attempt if that is worthwhile and safe. Returns whether it is kept."""
        if not _is_worth_keeping(attempt) or attempt.journal.last is None or attempt.diagnostics.error is not None:
            return False
        key, size = attempt.claim.key, _size_of(attempt) + len(attempt.scheduler.branches) * _BRANCH_BYTES
        if size > limits.WARM_BYTES or any(has_cleanup(code, Context) for code in attempt.scheduler.moved.values()):
            return False
        # The loop holds even a cancelled timer for a while, with its context variables, which may have an attempt.
        expiry = attempt.worker.loop.call_later(limits.WARM_MS / 1_000, self.evict, key, context=contextvars.Context())
        self.copies[key] = _Copy(attempt, size, expiry)
        self.size += size
        while len(self.copies) > limits.WARM_RUNS or self.size > limits.WARM_BYTES:
            self.evict(next(iter(self.copies)))
        return True

    def take(self, claimed: RunState, workflow: Workflow[..., Any]) -> Attempt | None:
        """Return the copy of a run that was just claimed here, if it held the last claim and its code is current."""
        attempt = self.copies[claimed.key].attempt
        claim = attempt.claim
        is_next = (claim.id, claim.epoch + 1) == (claimed.id, claimed.epoch)
        if is_next and claim.workflow is workflow and not claim.is_over and attempt.diagnostics.error is None:
            return self._remove(claimed.key)
        self.evict(claimed.key)
        return None

    def changed(self, state: RunState, worker: int | None) -> None:
        """Evict the copy of a run that has ended, or that another worker has claimed."""
        if state.is_final or state.owner not in (None, worker):
            self.evict(state.key)

    def ended(self, attempt: Attempt) -> None:
        """Evict a copy whose code was unwound, for any reason."""
        if attempt.claim.key in self.copies and self.copies[attempt.claim.key].attempt is attempt:
            self.evict(attempt.claim.key)

    def evict(self, key: int) -> None:
        """Discard a copy."""
        attempt = self._remove(key)
        attempt.eviction.leave(None)
        if attempt.scheduler.branches:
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
