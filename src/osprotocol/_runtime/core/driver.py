"""Steps the coroutines of a run, to detect when its code is suspended and what it awaits.

Each branch of a run is an asyncio task whose coroutine is stepped here. A branch that awaits a context operation yields
a `Wait`. Anything else is a foreign await, unless a step runs in that branch.
"""

from __future__ import annotations

import asyncio
from collections.abc import Coroutine, Generator
from typing import TYPE_CHECKING, Any

from osprotocol._foundation.clock import monotonic_s
from osprotocol._runtime.core.foreign_awaits import foreign_await
from osprotocol._runtime.signals import Unwind

if TYPE_CHECKING:
    from osprotocol._runtime.core.attempt import Attempt
    from osprotocol._runtime.core.branches import Branch


class Wait(asyncio.Future[Any]):
    """The future that a branch waits on. It is resolved through the attempt, which counts the runnable branches.

    Attributes:
        position: of the operation whose outcome it is, if it is one.
        is_queued: that outcome is in the journal, and waits for its turn.
    """

    position: str | None = None
    is_queued = False


class Abandoned:
    """Suspends code that swallows every signal, and never resumes it."""

    def __await__(self) -> Generator[Any, Any, Any]:
        yield self


class Drive:
    """Runs a coroutine to its end when awaited, and reports each suspension to the attempt."""

    __slots__ = ("_attempt", "_branch", "_coroutine")

    def __init__(self, coroutine: Coroutine[Any, Any, Any], attempt: Attempt, branch: Branch) -> None:
        self._coroutine = coroutine
        self._attempt = attempt
        self._branch = branch

    def __await__(self) -> Generator[Any, Any, Any]:
        coroutine, attempt, branch = self._coroutine, self._attempt, self._branch
        stall = attempt.stall
        error: BaseException | None = None
        while True:
            stall.branch, stall.since = branch, monotonic_s()
            try:
                awaited = coroutine.send(None) if error is None else coroutine.throw(error)
            except StopIteration as stop:
                return stop.value
            finally:
                stall.branch = error = None  # its traceback has this frame
            if isinstance(awaited, Abandoned):
                attempt.worker.abandon(attempt, coroutine)
                raise Unwind
            if isinstance(awaited, Wait):
                attempt.on_branch_suspended(branch, coroutine)
            elif branch.step is None:
                error = foreign_await(attempt, coroutine, awaited)
                if error is not None:
                    continue
                attempt.set_awaits_foreign(branch, True)
            elif branch.blocked_s is not None:
                branch.blocked_s += monotonic_s() - stall.since
            try:
                yield awaited
                error = None
            except BaseException as thrown:  # noqa: BLE001 - passed to the user's coroutine, as await does
                error = thrown
            is_cancelled = isinstance(awaited, Wait) and awaited.cancelled()  # by `asyncio.timeout` or its like
            if is_cancelled and attempt.is_parked:
                attempt.leave(None)  # a parked attempt is only a warm copy, whose code must not continue
                error = Unwind()
            elif is_cancelled:
                error = foreign_await(attempt, coroutine, awaited) or error
            if branch.is_foreign or is_cancelled:
                attempt.set_awaits_foreign(branch, False)


class Stall:
    """Which branch holds the event loop, and since when; read by the watchdog thread."""

    __slots__ = ("branch", "since")

    def __init__(self) -> None:
        self.branch: Branch | None = None
        self.since = 0.0
