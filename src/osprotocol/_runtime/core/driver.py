"""Steps the coroutines of a run, to detect when its code is suspended and what it awaits.

Each branch of a run is an asyncio task whose coroutine is stepped here. A branch that awaits a context operation yields
a `Wait`. Anything else is a foreign await, unless a step runs in that branch.
"""

from __future__ import annotations

import ctypes
import logging
import types
from collections.abc import Generator
from typing import Any

from osprotocol._foundation.clock import monotonic_s
from osprotocol._introspection.foreign_awaits import await_location
from osprotocol._runtime.core.branches import Branch, Wait
from osprotocol._runtime.core.cancellation import Cancellation
from osprotocol._runtime.core.claim import Claim
from osprotocol._runtime.core.diagnostics import Diagnostics
from osprotocol._runtime.core.eviction import Eviction
from osprotocol._runtime.core.phases import PARKED
from osprotocol._runtime.signals import Unwind

abandoned: set[Any] = set()
"""The coroutines that must never be closed."""


class Abandoned:
    """Suspends code that swallows every signal, and never resumes it."""

    def __await__(self) -> Generator[Any, Any, Any]:
        yield self


class Stall:
    """Which branch holds the event loop, and since when; read by the watchdog thread.

    Attributes:
        blocked_s: how long the async step of a branch has held the loop. Its timeout adds and removes the entry.
    """

    def __init__(self) -> None:
        self.branch: Branch | None = None
        self.since = 0.0
        self.blocked_s: dict[Branch, float] = {}


@types.coroutine
def drive(
    code: Any, branch: Branch, stall: Stall, eviction: Eviction, cancellation: Cancellation, diagnostics: Diagnostics
) -> Generator[Any, Any, Any]:
    """Run a coroutine to its end, and report each suspension."""
    scheduler, claim = eviction.scheduler, eviction.scheduler.claim
    error: BaseException | None = None
    while True:
        stall.branch, stall.since = branch, monotonic_s()
        try:
            awaited = code.send(None) if error is None else code.throw(error)
        except StopIteration as stop:
            return stop.value
        finally:
            stall.branch = error = None  # its traceback has this frame
        if isinstance(awaited, Abandoned):
            _abandon(claim, code)
            raise Unwind
        if isinstance(awaited, Wait):
            scheduler.on_branch_suspended(branch, code)
        elif branch.step is None:
            error = diagnostics.on_foreign_await(code, awaited)
            if error is not None:
                continue
            if branch.is_stopped and not claim.is_over:
                cancellation.cancel_foreign_await(branch)
            scheduler.set_awaits_foreign(branch, True)
        elif branch in stall.blocked_s:
            stall.blocked_s[branch] += monotonic_s() - stall.since
        try:
            yield awaited
            error = None
        except BaseException as thrown:  # noqa: BLE001 - passed to the user's coroutine, as await does
            error = thrown
        is_cancelled = isinstance(awaited, Wait) and awaited.cancelled()  # by `asyncio.timeout` or its like
        if is_cancelled and claim.phase in PARKED:
            eviction.leave(None)  # a parked attempt is only a warm copy, whose code must not continue
            error = Unwind()
        elif is_cancelled:
            error = diagnostics.on_foreign_await(code, awaited) or error
        if branch.is_foreign or is_cancelled:
            scheduler.set_awaits_foreign(branch, False)


def _abandon(claim: Claim, coroutine: Any) -> None:
    """Leave code that cannot be unloaded in memory, never to be resumed. Its run continues without it."""
    abandoned.add(coroutine)
    # Leak it, even at interpreter exit: freeing would close it, and so run the code that catches everything.
    ctypes.pythonapi.Py_IncRef(ctypes.py_object(coroutine))
    logging.getLogger("osprotocol").warning(
        "run %s: workflow %s cannot be parked, because it catches BaseException at %s; "
        "use 'except Exception:' instead of 'except:' or 'except BaseException:'",
        claim.id,
        claim.workflow.name,
        await_location(coroutine),
    )
