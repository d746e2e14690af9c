"""Holds back a tool's error until the running steps of the other tool calls in its turn have ended.

A model may ask for several tools at once, and a framework cancels the others as soon as one raises. If ``search`` fails
while ``charge`` is running, ``charge`` would be cut off, and a retry would repeat it. So, as in `ctx.gather`, running
steps finish and nothing new starts. That wait is called a *hold* here; it is not one of `StartBarrier.holds`.
*Middleware* is the code of the framework or the user that wraps a tool call.

When a call fails, `ParallelCalls._hold` goes through these stages:

1. Wait for the holds of earlier errors, and then block the calls from starting operations.
2. Wait until their running steps have ended, and their middleware has passed the results on.
3. Store those steps in the failed call's record, so that a replay shows the code the same results in the same order.
4. Raise the error. Unblock the calls once the framework has had time to cancel them (`_reopen_after_cancel`).

The runtime cannot see when middleware has passed a result on, or when the framework has cancelled the other calls, so
it polls for both, for a limited time. If middleware takes longer, the error is raised anyway, and the framework may not
see the other call's result.
"""

import asyncio
from collections.abc import Awaitable, Callable, Iterable
from dataclasses import dataclass, field
from typing import Any, NamedTuple, Protocol

from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.branches import Branch
from osprotocol._runtime.core.start_barrier import SETTLE_ITERATIONS
from osprotocol._runtime.hosting.hosted import Hosted, hosting, operation_branches

_HOLD_FIELD = "held"
"""The field of a failed tool call's record that stores its `_Hold`."""
_POLL_S = 0.05
"""How often a hold checks its steps. It must poll, because nothing wakes it when a pause keeps an outcome back."""
_MIDDLEWARE_CHECK_S = 0.002
_MAX_MIDDLEWARE_CHECKS = 1_000
"""How many times a hold checks on middleware, `_MIDDLEWARE_CHECK_S` apart, before it stops waiting."""
_CANCEL_CHECK_S = 0.01
_MAX_CANCEL_CHECKS = 100
"""If the framework has not cancelled the other calls after this many checks, `_CANCEL_CHECK_S` apart, it has handled
the error, and those calls may continue."""


class StoredCall(Protocol):
    """The record that an adapter keeps for a tool call. Its `fields` survive into later passes."""

    fields: dict[str, Any]

    def update(self, **fields: Any) -> None:
        """Store these fields in the record."""


class _Hold(NamedTuple):
    """What an error has waited for, so that a replay can wait for the same. It is stored by its field names.

    Attributes:
        steps: the positions of the steps.
        was_cancelled: whether a cancel or a timeout ended the wait, so that the error was never raised.
    """

    steps: list[str]
    was_cancelled: bool = False


class _Wakeups(set["asyncio.Future[None]"]):
    """The futures that the holds of an attempt are waiting on. Resolving one makes its hold check again."""


def wake_held_errors(attempt: Attempt) -> None:
    """Make the attempt's holds check their steps again, because a step has begun a wait that they do not sit out.

    That is a retry delay, or a wait for the step's limit.
    """
    wakeups = attempt.local(_Wakeups)
    while wakeups:
        wakeups.pop().set_result(None)


@dataclass(eq=False)
class _ToolCall:
    """One tool call, including its middleware.

    Attributes:
        stored_hold: what the call's error waited for in an earlier pass; no steps if it was not held.
        branches: the branches of the operations that the call has started.
    """

    stored_hold: _Hold
    branches: list[Branch] = field(default_factory=list)

    def owns_any(self, positions: Iterable[str]) -> bool:
        """Return whether any of the steps at these positions belongs to this call, perhaps in a nested agent."""
        prefixes = tuple(branch.prefix for branch in self.branches)
        return any(position.startswith(prefixes) for position in positions)

    @property
    def has_open_operation(self) -> bool:
        """Whether the call is waiting for an operation, and not just for its middleware."""
        return any(branch.task is not None and not branch.task.done() for branch in self.branches)


class ParallelCalls:
    """The tool calls of one response of a model, in one pass. An adapter makes each of them through `run`.

    Attributes:
        _calls: all calls so far.
        _running: the calls that have neither returned nor failed.
        _failed_count: how many calls have an error that is held, or that waits for an earlier error's hold.
        _reopened: exists while the calls may start nothing new, and is resolved when they may again.
    """

    def __init__(self) -> None:
        self._calls: list[_ToolCall] = []
        self._running: set[_ToolCall] = set()
        self._failed_count = 0
        self._reopened: asyncio.Future[None] | None = None

    async def run[T](
        self, make_call: Callable[[], Awaitable[T]], record: StoredCall, handled: tuple[type[Exception], ...]
    ) -> T:
        """Make one tool call and return its result. If it raises, hold the error back while other calls run steps.

        Args:
            make_call: runs the tool with all its middleware.
            record: the call's record, in which the hold is stored.
            handled: the exceptions for which the framework does not cancel the other calls. They are raised at once.
        """
        hosted = hosting.get()
        is_inside_call = any(call.branches is operation_branches.get() for call in self._running)
        # A tool that runs the model's code may call other tools. An inner call's error goes to that code, and cancels
        # nothing.
        if hosted is None or is_inside_call:
            return await make_call()
        stored_hold = _Hold(**record.fields.get(_HOLD_FIELD, {"steps": []}))
        call = _ToolCall(stored_hold)
        try:
            return await self._run_tracked(call, make_call)
        except handled:
            raise
        except Exception:
            # Hold the error if other calls are running, another error is held, or an earlier pass has held this one.
            if self._running or self._reopened or call.stored_hold.steps:
                await self._hold(hosted, call, record)
            raise

    async def _run_tracked[T](self, call: _ToolCall, make_call: Callable[[], Awaitable[T]]) -> T:
        """Make a call, and collect the branches of the operations that it starts."""
        # `Hosted.perform` appends to this list.
        token = operation_branches.set(call.branches)
        self._calls.append(call)
        self._running.add(call)
        try:
            return await make_call()
        finally:
            self._running.remove(call)
            operation_branches.reset(token)

    def _includes(self, branch: Branch) -> bool:
        """Return whether a branch works for one of the calls, perhaps in a nested agent."""
        if any(branch in call.branches for call in self._calls):
            return True
        return branch.parent is not None and self._includes(branch.parent)

    # ------------------------------------------------------------------ holding

    async def _hold(self, hosted: Hosted, call: _ToolCall, record: StoredCall) -> None:
        """Wait until a call's error may be raised. The first error is raised first, as it would be without a hold."""
        attempt = hosted.attempt
        self._failed_count += 1
        try:
            await _wait_for_middleware(hosted, lambda: self._has_overtaken(attempt, call))
            while self._reopened is not None:
                await asyncio.wait((self._reopened,))
            self._reopened = attempt.worker.loop.create_future()
            attempt.barrier.block_matching(self._includes)
            try:
                await self._wait_and_record(hosted, call.stored_hold, record)
            finally:
                self._reopen_after_cancel(attempt)
        finally:
            self._failed_count -= 1

    def _has_overtaken(self, attempt: Attempt, call: _ToolCall) -> bool:
        """Return whether this replayed error has arrived before another call's error that had waited for it.

        In the earlier pass, the other call failed first, and its hold waited for a step of this call. A replay must
        raise the errors in that order again, although the other one is still in its middleware.
        """
        awaited = (position for other in self._running for position in other.stored_hold.steps)
        return call.owns_any(position for position in awaited if _has_deliverable_outcome(attempt, position))

    def _is_passing_on(self, steps: set[str]) -> bool:
        """Return whether the outcome of any of these steps is still on its way through its call's middleware."""
        return any(call.owns_any(steps) and not call.has_open_operation for call in self._running)

    async def _wait_and_record(self, hosted: Hosted, stored: _Hold, record: StoredCall) -> None:
        """Wait for the other calls' steps and middleware, and store in the record what was waited for.

        `stored` is the hold of an earlier pass. Its steps are awaited again if the journal has their outcomes.
        """
        attempt = hosted.attempt
        awaits_cancel = stored.was_cancelled and _is_cancelled_again(attempt, stored)
        steps = {position for position in stored.steps if awaits_cancel or _has_deliverable_outcome(attempt, position)}
        try:
            if awaits_cancel:
                # The earlier pass never raised this error, so wait until the same cancel arrives again.
                await attempt.worker.loop.create_future()
            await self._wait_for_steps(attempt, steps)
            await _wait_for_middleware(hosted, lambda: self._is_passing_on(steps))
        except asyncio.CancelledError:
            _store_hold(attempt, record, stored, _Hold(sorted(steps), was_cancelled=bool(steps)))
            raise
        _store_hold(attempt, record, stored, _Hold(sorted(steps)))

    async def _wait_for_steps(self, attempt: Attempt, steps: set[str]) -> None:
        """Wait until the recorded outcomes of `steps` are delivered, and no step of the calls is running.

        The positions of the running steps are added to `steps`.
        """
        # `order` has the positions of all recorded outcomes, of which this pass has delivered the first
        # `cursor.delivered`.
        order, cursor = attempt.history.order, attempt.cursor
        # The replay has delivered the outcomes of `steps` once it has delivered this many outcomes in all.
        counts = (index + 1 for index in range(cursor.delivered, len(order)) if order[index] in steps)
        needed_count = max(counts, default=0)
        while True:
            branches = [branch for branch in attempt.scheduler.branches.values() if self._includes(branch)]
            running = [branch for branch in branches if cursor.is_caught_up and _is_running(branch)]
            steps.update(branch.position for branch in running)
            is_replaying = cursor.delivered < needed_count
            if not (running or is_replaying):
                return
            # A paused run delivers no outcome, and must be able to park.
            is_busy = is_replaying or not all(map(_awaits_delivery, running))
            await _wait_for_change(attempt, branches, is_busy=is_busy)

    def _reopen_after_cancel(self, attempt: Attempt) -> None:
        """Let the calls start new work again, once the framework has had time to cancel them."""
        loop = attempt.worker.loop
        # The run is not parked until `end_busy`, which also pumps. Outcomes are still delivered.
        end_busy = attempt.scheduler.track_work(attempt.pump, is_busy=True, for_outcome=False)

        def check(check_count: int) -> None:
            has_calls = self._running or self._failed_count
            if check_count < SETTLE_ITERATIONS:  # A call that was waiting for a concurrency limit may still arrive.
                loop.call_soon(check, check_count + 1)
            elif has_calls and check_count < SETTLE_ITERATIONS + _MAX_CANCEL_CHECKS:
                loop.call_later(_CANCEL_CHECK_S, check, check_count + 1)
            else:
                assert self._reopened is not None
                self._reopened.set_result(None)
                self._reopened = None
                attempt.barrier.unblock_matching(self._includes)
                loop.call_soon(end_busy)

        check(0)


def _is_running(branch: Branch) -> bool:
    """Return whether a branch is executing a step, or has yet to get the outcome of one.

    A step that is in a wait of unknown length, such as a retry delay, does not count.
    """
    if branch.operation != "ctx.step":
        return False
    # A branch without a wait is runnable, and so about to begin or end its step.
    return branch.step is not None or branch.wait is None or _awaits_delivery(branch)


def _awaits_delivery(branch: Branch) -> bool:
    """Return whether a branch's outcome is ready, and is queued for delivery."""
    return branch.wait is not None and branch.wait.is_queued


async def _wait_for_change(attempt: Attempt, branches: list[Branch], *, is_busy: bool) -> None:
    """Wait until one of the branches ends or `wake_held_errors` is called, but at most for `_POLL_S`.

    With `is_busy`, the run cannot be parked meanwhile.
    """
    loop = attempt.worker.loop
    end_wait = attempt.scheduler.track_work(attempt.pump, is_busy=is_busy, for_outcome=False)
    tasks = [branch.task for branch in branches if branch.task is not None]
    wakeup = loop.create_future()
    attempt.local(_Wakeups).add(wakeup)
    try:
        await asyncio.wait([*tasks, wakeup], timeout=_POLL_S, return_when=asyncio.FIRST_COMPLETED)
    finally:
        attempt.local(_Wakeups).discard(wakeup)
        # End it only after the hold has begun its next wait, so that the run does not look idle in between.
        loop.call_soon(end_wait)


async def _wait_for_middleware(hosted: Hosted, is_working: Callable[[], bool]) -> None:
    """Wait while `is_working` says that the middleware of other calls is busy, but only for a limited time.

    Middleware may use a thread, so a few iterations of the event loop are not enough. It may also sleep for long.
    """
    for number in range(SETTLE_ITERATIONS + _MAX_MIDDLEWARE_CHECKS):
        if not is_working():
            return
        hosted.note_activity()
        await asyncio.sleep(0 if number < SETTLE_ITERATIONS else _MIDDLEWARE_CHECK_S)


def _has_deliverable_outcome(attempt: Attempt, position: str) -> bool:
    """Return whether the journal has an outcome of a step that the code can receive. A withdrawn step has none."""
    step = attempt.history.recorded.get(position)
    return step is not None and step.completed is not None and not step.was_withdrawn


def _is_cancelled_again(attempt: Attempt, hold: _Hold) -> bool:
    """Return whether this replay will repeat the cancel or timeout that ended a hold. A retry may not."""
    steps = filter(None, map(attempt.history.recorded.get, hold.steps))
    return attempt.history.cancel.at is not None or any(step.was_withdrawn for step in steps)


def _store_hold(attempt: Attempt, record: StoredCall, stored: _Hold, hold: _Hold) -> None:
    """Store a hold in the call's record, unless it equals the `stored` one or the run has left this worker."""
    if hold != stored and not attempt.claim.is_over:
        record.update(**{_HOLD_FIELD: hold._asdict()})
