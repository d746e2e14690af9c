"""`ParallelCalls`: holds a tool's error back until the steps of the other tool calls in its turn have ended.

A framework cancels those calls as soon as it gets the error. That would cut their steps off, and a retry would repeat
them. As in `ctx.gather`, running steps finish, and nothing new starts.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterable
from dataclasses import dataclass, field
from typing import Any, NamedTuple, Protocol, TypeVar

from osprotocol._lifecycle.formats import FINISHED_WORK
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.branches import Branch
from osprotocol._runtime.core.start_barrier import QUIET_ROUNDS
from osprotocol._runtime.hosting.hosted import Hosted, hosting, operation_branches

T = TypeVar("T")

_HELD = "held"
"""The field in which the record of a failed call has its `_Hold`."""
_POLL_S = 0.05
"""How often a hold looks at its steps. Nothing wakes it when a step's outcome is kept back by a pause."""
_MIDDLEWARE_CHECK_S = 0.002
_MIDDLEWARE_CHECKS = 1_000
_CANCEL_CHECK_S = 0.01
_CANCEL_CHECKS = 100
"""If the framework has not cancelled the other calls after these checks, it has handled the error, and they go on."""


class StoredCall(Protocol):
    """The record of a tool call."""

    fields: dict[str, Any]

    def update(self, **fields: Any) -> None:
        """Store fields."""


class _Hold(NamedTuple):
    """What an error has waited for. A replay waits for the same, so that the code sees the same results.

    Attributes:
        steps: the positions of the steps.
        was_cancelled: a cancel or a timeout ended the wait, so the error was never raised.
    """

    steps: list[str]
    was_cancelled: bool = False


class _Wakeups(set["asyncio.Future[None]"]):
    """What the held errors of an attempt wait on."""


def wake_held_errors(attempt: Attempt) -> None:
    """Have the held errors look at their steps again, because one enters a retry delay."""
    wakeups = attempt.local(_Wakeups)
    while wakeups:
        wakeups.pop().set_result(None)


@dataclass(eq=False)
class _Call:
    """One tool call with all its middleware.

    Attributes:
        stored: what its error waited for in an earlier pass.
        branches: of the operations that it has called.
    """

    stored: _Hold
    branches: list[Branch] = field(default_factory=list)

    def has_any(self, positions: Iterable[str]) -> bool:
        """Return whether one of these steps is its own, perhaps in a nested agent."""
        prefixes = tuple(branch.prefix for branch in self.branches)
        return any(position.startswith(prefixes) for position in positions)

    @property
    def has_open_operation(self) -> bool:
        """Whether it waits for an operation, and not just for its middleware."""
        return any(branch.task is not None and not branch.task.done() for branch in self.branches)


class ParallelCalls:
    """The tool calls of one response of a model, in one pass."""

    def __init__(self) -> None:
        self._calls: list[_Call] = []
        self._running: set[_Call] = set()  # they have neither returned nor failed
        self._failed = 0  # calls whose errors are held, or wait for the first error
        self._reopened: asyncio.Future[None] | None = None  # exists while nothing new may start

    async def run(
        self, make_call: Callable[[], Awaitable[T]], record: StoredCall, handled: tuple[type[Exception], ...]
    ) -> T:
        """Make a call with all its middleware. Errors are held, except those that the framework has `handled`."""
        hosted = hosting.get()
        is_inside_call = any(call.branches is operation_branches.get() for call in self._running)
        if hosted is None or is_inside_call:  # in code mode, its error goes to the code of the outer call
            return await make_call()
        call = _Call(_Hold(**record.fields.get(_HELD, {"steps": []})))
        try:
            return await self._tracked(call, make_call)
        except handled:
            raise
        except Exception:
            if self._running or self._reopened or call.stored.steps:
                await self._hold(hosted, call, record)
            raise

    async def _tracked(self, call: _Call, make_call: Callable[[], Awaitable[T]]) -> T:
        outer = operation_branches.set(call.branches)
        self._calls.append(call)
        self._running.add(call)
        try:
            return await make_call()
        finally:
            self._running.remove(call)
            operation_branches.reset(outer)

    def _includes(self, branch: Branch) -> bool:
        """Return whether a branch works for one of the calls, perhaps in a nested agent."""
        if any(branch in call.branches for call in self._calls):
            return True
        return branch.parent is not None and self._includes(branch.parent)

    # ------------------------------------------------------------------ holding

    async def _hold(self, hosted: Hosted, call: _Call, record: StoredCall) -> None:
        """Return when an error may be raised. The first one goes first, as it would without a hold."""
        attempt = hosted.attempt
        self._failed += 1
        try:
            await _wait_for_middleware(hosted, lambda: self._has_overtaken(attempt, call))
            while self._reopened is not None:
                await asyncio.wait((self._reopened,))
            self._reopened = attempt.worker.loop.create_future()
            attempt.barrier.bar(self._includes)
            try:
                await self._wait_and_record(hosted, call.stored, record)
            finally:
                self._reopen_after_cancel(attempt)
        finally:
            self._failed -= 1

    def _has_overtaken(self, attempt: Attempt, call: _Call) -> bool:
        """Return whether a replayed error has passed the middleware before the error that had waited for it."""
        awaited = (position for other in self._running for position in other.stored.steps)
        return call.has_any(position for position in awaited if _has_own_outcome(attempt, position))

    def _is_passing_on(self, steps: set[str]) -> bool:
        """Return whether the outcome of one of these steps is still on its way through the middleware."""
        return any(call.has_any(steps) and not call.has_open_operation for call in self._running)

    async def _wait_and_record(self, hosted: Hosted, stored: _Hold, record: StoredCall) -> None:
        attempt = hosted.attempt
        awaits_cancel = stored.was_cancelled and _is_cancelled_again(attempt, stored)
        steps = {position for position in stored.steps if awaits_cancel or _has_own_outcome(attempt, position)}
        try:
            if awaits_cancel:
                await attempt.worker.loop.create_future()
            await self._wait_for_steps(attempt, steps)
            await _wait_for_middleware(hosted, lambda: self._is_passing_on(steps))
        except asyncio.CancelledError:
            _store(attempt, record, stored, _Hold(sorted(steps), was_cancelled=bool(steps)))
            raise
        _store(attempt, record, stored, _Hold(sorted(steps)))

    async def _wait_for_steps(self, attempt: Attempt, steps: set[str]) -> None:
        """Wait for the recorded outcomes of these steps, and for the steps that are running, which are added."""
        order, cursor = attempt.history.order, attempt.cursor
        undelivered = (number for number in range(cursor.delivered, len(order)) if order[number] in steps)
        last_outcome = max(undelivered, default=-1)
        while True:
            branches = [branch for branch in attempt.scheduler.branches.values() if self._includes(branch)]
            running = [branch for branch in branches if cursor.is_caught_up and _is_running(branch)]
            steps.update(branch.position for branch in running)
            is_replaying = cursor.delivered <= last_outcome
            if not (running or is_replaying):
                return
            # A paused run delivers no outcome, and must be able to park.
            is_busy = is_replaying or not all(map(_awaits_delivery, running))
            await _wait_for_change(attempt, branches, is_busy=is_busy)

    def _reopen_after_cancel(self, attempt: Attempt) -> None:
        """Let the calls start new work again, once the framework has had the time to cancel them."""
        loop = attempt.worker.loop
        end_busy = attempt.scheduler.expect(attempt.pump, is_busy=True, for_outcome=False)

        def check(number: int) -> None:
            has_calls = self._running or self._failed
            if number < QUIET_ROUNDS:  # a call that has waited for a concurrency limit may still arrive
                loop.call_soon(check, number + 1)
            elif has_calls and number < QUIET_ROUNDS + _CANCEL_CHECKS:
                loop.call_later(_CANCEL_CHECK_S, check, number + 1)
            else:
                assert self._reopened is not None
                self._reopened.set_result(None)
                self._reopened = None
                attempt.barrier.unbar(self._includes)
                loop.call_soon(end_busy)

        check(0)


def _is_running(branch: Branch) -> bool:
    """Return whether a branch executes a step, or has yet to get its outcome. Waits of any length do not count."""
    if branch.operation != "ctx.step":
        return False
    return branch.step is not None or branch.wait is None or _awaits_delivery(branch)


def _awaits_delivery(branch: Branch) -> bool:
    return branch.wait is not None and branch.wait.is_queued


async def _wait_for_change(attempt: Attempt, branches: list[Branch], *, is_busy: bool) -> None:
    """Wait until one of the branches has ended or enters a retry delay, but at most for `_POLL_S`."""
    loop = attempt.worker.loop
    end_wait = attempt.scheduler.expect(attempt.pump, is_busy=is_busy, for_outcome=False)
    tasks = [branch.task for branch in branches if branch.task is not None]
    wakeup = loop.create_future()
    attempt.local(_Wakeups).add(wakeup)
    try:
        await asyncio.wait([*tasks, wakeup], timeout=_POLL_S, return_when=asyncio.FIRST_COMPLETED)
    finally:
        attempt.local(_Wakeups).discard(wakeup)
        loop.call_soon(end_wait)  # by then, the hold has begun its next wait


async def _wait_for_middleware(hosted: Hosted, is_working: Callable[[], bool]) -> None:
    """Wait for the middleware of other calls, which may use a thread. It may also sleep, so the wait is limited."""
    for number in range(QUIET_ROUNDS + _MIDDLEWARE_CHECKS):
        if not is_working():
            return
        hosted.note_activity()
        await asyncio.sleep(0 if number < QUIET_ROUNDS else _MIDDLEWARE_CHECK_S)


def _has_own_outcome(attempt: Attempt, position: str) -> bool:
    """Return whether the journal has an outcome of a step that code can receive."""
    step = attempt.history.recorded.get(position)
    return step is not None and step.completed is not None and not step.was_withdrawn


def _is_cancelled_again(attempt: Attempt, hold: _Hold) -> bool:
    """Return whether the replay repeats what has cancelled a hold. The journal of a retry may no longer have that."""
    steps = filter(None, map(attempt.history.recorded.get, hold.steps))
    return attempt.history.cancel.at is not None or any(step.was_withdrawn for step in steps)


def _store(attempt: Attempt, record: StoredCall, stored: _Hold, hold: _Hold) -> None:
    if hold != stored and not attempt.claim.is_over:
        attempt.write_buffer.require_format(FINISHED_WORK)
        record.update(**{_HELD: hold._asdict()})
