"""Runs the branches of `ctx.gather`, `ctx.map` and `ctx.first`, and joins them."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable, Coroutine, Sequence
from contextvars import copy_context
from functools import partial
from typing import Any, TypeAlias

from osprotocol._foundation import limits
from osprotocol._introspection.finished_frames import clear_finished_frames
from osprotocol._lifecycle.formats import STOPPED_WORK
from osprotocol._lifecycle.positions import after
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.awaitables import ContextOperation
from osprotocol._runtime.core.branches import BESIDE, Branch, BranchGroup, Join, causes_of
from osprotocol._runtime.core.groups import stop
from osprotocol._runtime.core.map_progress import MapProgress
from osprotocol._runtime.core.pacing import FEW
from osprotocol._runtime.failures import failed_items_of, is_terminal, note_items, summary_of
from osprotocol._runtime.hosting.hosted import host, hosting
from osprotocol._runtime.operations.steps.failed_items import item_repr
from osprotocol._runtime.signals import BranchStopped, ChapterEnded, Unwind
from osprotocol.errors import ChildFailedError, LimitExceededError, PartialFailureError, StepFailedError

_WITH_CODE = ("ctx.first", "ctx.gather", "ctx.host")
_FAILURES_SHOWN = 10
"""Failures in the exception group. A traceback of thousands is slow to format, and too long to read."""

_Make: TypeAlias = Callable[[int], Coroutine[Any, Any, Any]]


class FanOut(BranchGroup):
    """A group at the next position of a branch, with a branch of its own for each operation."""

    def __init__(self, attempt: Attempt, branch: Branch, size: int, *, stops: bool, is_race: bool = False) -> None:
        check_size(size)
        super().__init__(branch.next_position(), size, stops=stops, is_race=is_race)
        self._attempt, self._branch, self._left = attempt, branch, size
        self.outcomes: list[Any] = [None] * size
        self.indexes = None if is_race else range(size)
        self._branches: list[Branch] = []
        self._waiting: deque[int] = deque()
        self._wait: Join | None = None
        self._is_closed = self._is_interrupted = False

    async def run(
        self, make: _Make, max_concurrency: int | None = None, progress: MapProgress | None = None
    ) -> list[Any]:
        """Start the operation that `make` returns for each number, wait for all, and return their outcomes."""
        attempt, branch, position = self._attempt, self._branch, self.position
        if branch.is_stopped and branch.may_clean_up and branch.code:
            raise BranchStopped
        self._slots, self._progress = max_concurrency or self.size, progress
        recorded, first = attempt.history.recorded, []
        for number in range(self.size):
            # A branch that is in the journal has already started: it needs no slot, even if the limit is now lower.
            if max_concurrency is not None and f"{position}.{number + 1}.1" not in recorded:
                self._waiting.append(number)
            else:
                first.append(number)
        self._begin(first, make, is_replayed=not attempt.cursor.is_over or f"{position}.1.1" in recorded)
        self._begin_next(make)
        try:
            await self._join()
        finally:
            # No more start. Break the reference cycles, so that the outcomes are freed once the code drops them.
            self._branches.clear()
            self._waiting.clear()
            self._wait = None
            if attempt.caller.generated_values is not None:
                attempt.caller.generated_values.join(position)
        if self._is_interrupted and not self.is_stopped and branch.is_stopped and branch.may_clean_up:
            raise BranchStopped
        if self.failure is not None:
            raise self.failure
        return self.outcomes

    def _spawn(self, number: int, make: _Make) -> None:
        prefix = f"{self.position}.{number + 1}."
        self._branches.append(self._attempt.spawn(self._run_branch(number, make), prefix, self._branch, self))

    def _begin(self, numbers: list[int], make: _Make, *, is_replayed: bool = False) -> None:
        if self._attempt.scheduler.pacer is not None or (is_replayed and len(numbers) > FEW):
            run = copy_context().run
            self._attempt.scheduler.pace(partial(run, self._spawn, number, make) for number in numbers)
        else:
            for number in numbers:
                self._spawn(number, make)

    def _begin_next(self, make: _Make) -> None:
        waiting = self._waiting
        if self.is_stopped or self._is_closed or self._attempt.claim.is_over:
            self._left -= len(waiting)
            waiting.clear()
        if waiting:
            free = len(waiting) - self._left + self._slots
            self._begin([waiting.popleft() for _ in range(min(len(waiting), free))], make)

    async def _run_branch(self, number: int, make: _Make) -> None:
        attempt = self._attempt
        branch = attempt.scheduler.branch_here()
        assert branch is not None
        try:
            if attempt.claim.is_over:
                raise Unwind
            operation = make(number)
            if not isinstance(operation, ContextOperation) or operation.call_name in _WITH_CODE:
                self.has_code = self.size > 1
            if hosting.get() is not None and not isinstance(operation, ContextOperation):
                # It may create its own tasks, like the hosted code around it.
                operation = ContextOperation(attempt, "ctx.host", host, operation, None)
            if type(operation) is not ContextOperation:
                branch.run_code(operation)
            has_lost_before = self.is_race and self._has_lost_before(branch)
            self.outcomes[number] = await operation
            if self.is_race and not self.is_stopped:
                if has_lost_before:
                    self._warn_of_new_winner(branch)
                self.winner = number
                stop(attempt, self)
        except (BranchStopped, Unwind) as signal:
            self._is_interrupted = True
            # Release the operations that the code called and never awaited now, while that is not a misuse.
            clear_finished_frames(signal)
            signal.__traceback__ = None  # breaks a cycle: its frames refer to the wait that refers to it
        except (Exception, asyncio.CancelledError, ChapterEnded) as error:  # noqa: BLE001 - the user's code may raise anything
            self.outcomes[number] = error
            self._on_error(branch, error)
        finally:
            self._on_end(branch, make)

    def _has_lost_before(self, branch: Branch) -> bool:
        """Return whether an earlier attempt got past this race without an outcome of that branch."""
        history, first = self._attempt.history, f"{branch.prefix}1"
        has_outcome = history.reusable.at(first) or self._attempt.journal.has_outcome(first)
        return bool(history.reusable.at(after(self.position))) and not has_outcome

    def _warn_of_new_winner(self, branch: Branch) -> None:
        if branch.operation.startswith("ctx.wait_for"):  # a sleep leaves no outcome, and other operations lose again
            text = f"{branch.operation} wins the ctx.first at position {self.position}, which it lost before the retry"
            self._attempt.claim.warn_once(f"{text}; check whether the steps that followed then must be undone")

    def _on_error(self, branch: Branch, error: BaseException) -> None:
        attempt = self._attempt
        if self._is_closed or attempt.barrier.is_cancel_held_back:
            attempt.cancellation.note_error(error)  # the group raises the run's cancel instead
        stops = isinstance(error, ChapterEnded) or (self.stops and not isinstance(error, asyncio.CancelledError))
        if stops and self._is_closed and attempt.cancellation.lets_others_clean_up():
            return
        if stops and not self.is_stopped:
            self.failure = error
            stop(attempt, self)
        elif branch.cancelled_at or (branch.code and self.is_stopped):
            self._note_stopped_by(branch, error)

    def _on_end(self, branch: Branch, make: _Make) -> None:
        attempt = self._attempt
        if (continuing := attempt.cursor.continuing) and not isinstance(self.failure, ChapterEnded):
            attempt.cursor.set_continuing(at for at in continuing if not at.startswith(branch.prefix))
        self._left -= 1
        if self._progress is not None:
            self._progress.count()
        self._begin_next(make)
        if self._left == 0 and self._wait is not None:
            if attempt.scheduler.pacer is None:
                attempt.scheduler.resolve(self._wait)
            else:  # after the branches that are already queued to start
                attempt.scheduler.pace([partial(attempt.scheduler.resolve, self._wait)])

    def _close(self) -> list[Branch]:
        self._is_closed = True
        return self._branches

    async def _join(self) -> None:
        cancelled: BaseException | None = None
        while self._left:
            self._wait = Join(self._close)
            try:
                await self._attempt.scheduler.wait_on(self._branch, self._wait)
            except asyncio.CancelledError as error:
                cancelled = error
                for other in self._close() if self._wait.cancelled() else ():  # by `asyncio.timeout` or its like
                    self._attempt.scheduler.cancel_branch(other)
        if cancelled is not None:
            raise cancelled

    def _note_stopped_by(self, branch: Branch, error: BaseException) -> None:
        """Handle the error with which the code of a stopped branch ends. Its group does not raise it."""
        self._is_interrupted = True
        clear_finished_frames(error)  # as for `BranchStopped`
        if self.failure is not None and not self.is_race:
            vars(self.failure).setdefault(BESIDE, []).extend(causes_of(error, {id(self.failure)}))
        if branch.cancelled_at and isinstance(error, Exception):
            self._attempt.claim.warn_once(f"the cleanup of a stopped branch failed: {summary_of(error)}")


class Map(FanOut):
    """The group of a `ctx.map`. `order` has the index of the item for each branch."""

    is_map = True

    def __init__(self, attempt: Attempt, branch: Branch, order: Sequence[int], *, stops: bool) -> None:
        super().__init__(attempt, branch, len(order), stops=stops)
        self.indexes = order


class FinishingMap(Map):
    """The group of a `ctx.map(..., finish=True)`, whose error describes its failed items."""

    def _on_error(self, branch: Branch, error: BaseException) -> None:
        if isinstance(error, ChildFailedError) and error._cancel_reason:
            # An older worker would omit the reason, and the code may pass the error's text to a step.
            self._attempt.write_buffer.require_format(STOPPED_WORK)
        super()._on_error(branch, error)


def check_size(size: int) -> None:
    limit = limits.BRANCHES_PER_GATHER
    if size > limit:
        raise LimitExceededError("branches of ctx.gather or ctx.map", size, "BRANCHES_PER_GATHER", limit)


def check_finished(run_id: str, mapped: Callable[..., Any], items: Sequence[Any], outcomes: list[Any]) -> list[Any]:
    """Return the outcomes of a `ctx.map(..., finish=True)`, if none is a failure.

    Raises:
        PartialFailureError: with the failures as its cause.
    """
    failures = [(index, one) for index, one in enumerate(outcomes) if isinstance(one, Exception)]
    if not failures:
        return outcomes
    summaries = tuple((index, item_repr(mapped, items[index], one), _summary(one)) for index, one in failures)
    error = PartialFailureError(run_id, len(items), summaries)
    error.results = outcomes
    error.__osp_terminal__ = all(is_terminal(one) for _, one in failures)  # type: ignore[attr-defined]
    shown = [one for _, one in failures[:_FAILURES_SHOWN]]
    cause = ExceptionGroup(f"{len(shown)} of the {len(failures)} failures", shown)
    note_items(error, failed_items_of(cause))
    raise error from cause


def _summary(error: Exception) -> str:
    if isinstance(error, ChildFailedError) and error._cancel_reason and not error.error_type:
        return f"cancelled: {error._cancel_reason}"
    if isinstance(error, StepFailedError | ChildFailedError):
        return f"{error.error_type}: {error.message}"
    return summary_of(error)
