"""Drives the coroutine of each branch, to detect when its code is suspended and what it awaits.

The `Scheduler` has to know when all branches are suspended, and asyncio does not report that. So `Attempt` puts `drive`
between a branch's task and its coroutine, where it inspects everything that the coroutine yields:

    what is yielded                  what it means
    a `Wait`                         the branch awaits a context operation, and the scheduler will resume it
    anything else, in an async step  the step's own I/O, which is allowed
    anything else, outside a step    a *foreign await*, which a replay cannot reproduce
    `Abandoned`                      the code keeps swallowing `Unwind`, the signal to leave memory
"""

import ctypes
import logging
import types
from collections.abc import Generator
from typing import Any

from osprotocol._foundation.clock import monotonic_s
from osprotocol._introspection.foreign_awaits import await_location
from osprotocol._runtime.core.branches import Branch
from osprotocol._runtime.core.claim import Claim
from osprotocol._runtime.core.diagnostics import Diagnostics
from osprotocol._runtime.core.eviction import Eviction
from osprotocol._runtime.core.phases import PARKED
from osprotocol._runtime.core.run_scope import RunScope
from osprotocol._runtime.core.waits import Wait
from osprotocol._runtime.signals import Unwind

abandoned_coroutines: set[Any] = set()
"""The coroutines that swallow every `Unwind`. They must never be closed, because that would resume their code."""


class Abandoned:
    """An awaitable that makes `drive` abandon the awaiting code, which is then never resumed.

    `awaitables.py` puts it in the place of an operation once `Diagnostics.ignores_unwind` is set.
    """

    def __await__(self) -> Generator[Any, Any, Any]:
        yield self


class LoopUsage:
    """Which branch is occupying the event loop, and since when. The worker's watchdog thread reads this.

    Attributes:
        branch: the branch whose code is running; None between branches.
        since: when that branch was resumed, in seconds of the monotonic clock.
        blocked_s: for each branch with an async step that has a timeout, how long the step has occupied the loop. The
            timeout adds and removes the entry.
    """

    def __init__(self) -> None:
        self.branch: Branch | None = None
        self.since = 0.0
        self.blocked_s: dict[Branch, float] = {}


@types.coroutine
def drive(
    code: Any,
    branch: Branch,
    stall: LoopUsage,
    eviction: Eviction,
    scope: RunScope,
    diagnostics: Diagnostics,
) -> Generator[Any, Any, Any]:
    """Run a branch's coroutine to its end as `await` would, and report each suspension to the scheduler.

    Each round of the loop resumes the code, classifies what it awaits next, and passes that on to the branch's task.
    This is one function for speed, because every suspension passes through it.

    Args:
        code: the coroutine.
        branch: the branch that runs the coroutine.
        stall: told when the code is running, so that the worker can name code that blocks the event loop.
        eviction: unwinds a parked run whose code is woken.
        scope: cancels a stopped branch that makes a foreign await.
        diagnostics: reports foreign awaits.

    Returns:
        The coroutine's result.
    """
    scheduler, claim = eviction.scheduler, eviction.scheduler.claim
    error: BaseException | None = None  # What to raise in the code when it is resumed next.
    while True:
        stall.branch, stall.since = branch, monotonic_s()
        try:
            awaited = code.send(None) if error is None else code.throw(error)
        except StopIteration as stop:
            return stop.value
        finally:
            # Drop the error, because its traceback refers to this frame and would form a cycle.
            stall.branch = error = None
        if isinstance(awaited, Abandoned):
            _abandon(claim, code)
            raise Unwind
        if isinstance(awaited, Wait):
            scheduler.on_branch_suspended(branch, code)
        elif branch.step is None:  # This is a foreign await.
            error = diagnostics.on_foreign_await(code, awaited)
            # A strict workflow gets the error raised in its code, and the await does not happen.
            if error is not None:
                continue
            # A stopped branch is cancelled at its operations, but this await is not an operation.
            if branch.is_stopped and not claim.is_over:
                scope.cancel_foreign_await(branch)
            # The branch does not count as runnable until the await ends.
            scheduler.set_awaits_foreign(branch, True)
        elif branch in stall.blocked_s:  # An async step with a timeout has just held the loop.
            stall.blocked_s[branch] += monotonic_s() - stall.since
        try:
            # Suspend the task. asyncio resumes it when `awaited` is done, or throws in an error such as a cancel.
            yield awaited
            error = None
        except BaseException as thrown:  # noqa: BLE001 - passed to the user's coroutine, as await does
            error = thrown
        # The scheduler never cancels a `Wait`. Something like `asyncio.timeout` does, and that counts as a foreign
        # await.
        is_wait_cancelled = isinstance(awaited, Wait) and awaited.cancelled()
        if is_wait_cancelled and claim.phase in PARKED:
            eviction.leave(None)  # The code of a warm run must not continue. None: it is already released.
            error = Unwind()
        elif is_wait_cancelled:
            error = diagnostics.on_foreign_await(code, awaited) or error
        # In these two cases asyncio has resumed the branch, and not the scheduler, so count it as runnable again.
        if branch.is_in_foreign_await or is_wait_cancelled:
            scheduler.set_awaits_foreign(branch, False)


def _abandon(claim: Claim, coroutine: Any) -> None:
    """Keep a coroutine that cannot be unwound in memory forever, and log a warning. Its run continues without it."""
    abandoned_coroutines.add(coroutine)
    # Leak the coroutine, even at interpreter exit. Freeing it would close it, and so run the code that catches
    # everything.
    ctypes.pythonapi.Py_IncRef(ctypes.py_object(coroutine))
    logging.getLogger("osprotocol").warning(
        "run %s: workflow %s cannot be parked, because it catches BaseException at %s; "
        "use 'except Exception:' instead of 'except:' or 'except BaseException:'",
        claim.id,
        claim.workflow.name,
        await_location(coroutine),
    )
