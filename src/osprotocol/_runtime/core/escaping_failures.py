"""Keeps a retry from beginning a saga that a replayed failure is about to stop.

A retry can keep a failure that has not been handled: if its ``finally`` step failed too, or if a cancel or a timeout
ended the attempt first. The next pass then finishes the cleanup and raises the old error, and only the pass after that
repeats the failed work (`_engine/worker/replayed_failures.py`). A saga in a parallel branch would begin and roll back
in between, for nothing.

A failure is *escaping* while it runs a cleanup on its way out of a branch, or has stopped that branch's group. The
first attempt records this with an `EscapingFailure` marker, because a retry may reach the saga before it has replayed
the failure. The saga then waits at its start, where the group's stop ends the wait. The marker is only a forecast: the
saga begins as soon as no branch *carries* the failure any more, as when an outer ``except`` has caught it.
"""

from typing import NamedTuple

from osprotocol._introspection.cleanup import is_in_cleanup
from osprotocol._lifecycle.formats import DENIALS
from osprotocol._lifecycle.positions import are_concurrent, groups_around
from osprotocol._runtime.core.branches import Branch, causes_of, own_frames, stack_of
from osprotocol._runtime.core.journal import Journal
from osprotocol._runtime.core.scheduler import Scheduler
from osprotocol._runtime.core.waits import Wait
from osprotocol._runtime.stored.markers import EscapingFailure
from osprotocol._values.json import decode, encode

_WAITS_FOR_OTHER_CODE = ("ctx.wait_for_message", "ctx.wait_for_call")
"""The operations that may end only because of what the saga does."""


class _WaitingSaga(NamedTuple):
    wait: Wait
    failures: list[str]  # The positions of the failures that would stop it.


class EscapingFailures:
    """The escaping failures of one pass, and the sagas that wait for them."""

    def __init__(self) -> None:
        self._branch_by_failure: dict[str, Branch] = {}
        """The branch in which each failure was last seen, by the failure's position."""
        self._waiting: list[_WaitingSaga] = []
        self._kept_failures_by_group: dict[str, list[str]] | None = None
        """The escaping failures of earlier attempts, by the outermost group that they would stop."""

    # ------------------------------------------------------------------ noticing

    def note_operation(self, journal: Journal, branch: Branch, error: BaseException) -> None:
        """Note that a running branch calls an operation while it handles `error`."""
        if isinstance(error, Exception) and is_in_cleanup(own_frames(branch)):
            self.note_escape(journal, branch, error)

    def note_escape(self, journal: Journal, branch: Branch, error: BaseException) -> None:
        """Note that the failures behind `error` are on their way out of a branch."""
        if (group := _outermost_group_stopped_by(branch)) is None:
            return
        for failure in causes_of(error, with_related=False):
            self._branch_by_failure[failure] = branch
            if journal.is_new(branch) and not journal.claim.is_over:
                journal.mark(failure, EscapingFailure(), encode(group), critical=False)

    # ------------------------------------------------------------------- waiting

    def threats_to(self, journal: Journal, branch: Branch, saga: str) -> list[str]:
        """Return the failures of earlier attempts that would stop a new saga, which `branch` is about to begin."""
        if self._kept_failures_by_group is None:
            self._kept_failures_by_group = _kept_failures_by_group(journal)
        by_group = self._kept_failures_by_group
        if not by_group:
            return []
        failures = [
            failure
            for group in groups_around(saga)
            for failure in by_group.get(group, ())
            if are_concurrent(failure, saga)
        ]
        # A stop waits for cleanups, so a saga in a cleanup must not wait for the stop.
        return [] if not failures or branch.is_cleaning_up or is_in_cleanup(stack_of(branch)) else failures

    async def wait(self, journal: Journal, scheduler: Scheduler, branch: Branch, failures: list[str]) -> None:
        """Suspend a branch until it is stopped, or until `review` finds that these failures will not stop it."""
        # A worker of 0.6.0 would begin the saga here, and then not match the records of the branch's cleanup.
        journal.write_buffer.require_format(DENIALS)
        saga = _WaitingSaga(Wait(), failures)
        self._waiting.append(saga)
        await scheduler.wait_on(branch, saga.wait)

    def review(self, journal: Journal, scheduler: Scheduler) -> bool:
        """Forget the failures that no longer escape, and return whether that has let a saga begin.

        Call this after the replay, while all branches are suspended, and not after a cancel or a timeout, which end the
        branches without handling their failures.
        """
        for failure, branch in list(self._branch_by_failure.items()):
            if _carrier(scheduler, branch) is not None:
                continue
            del self._branch_by_failure[failure]
            if not branch.group.is_stopped and journal.history.markers.has(failure, EscapingFailure()):
                # It was handled, so no retry needs to wait for it.
                journal.mark(failure, EscapingFailure(), None, critical=False)
        waiting, self._waiting = [saga for saga in self._waiting if not saga.wait.done()], []
        if not waiting:
            return False
        coming = {
            failure
            for failure, branch in self._branch_by_failure.items()
            if not _may_need_other_branches(scheduler, _carrier(scheduler, branch) or branch)
        }
        for saga in waiting:
            if coming.isdisjoint(saga.failures):
                scheduler.resolve(saga.wait)
            else:
                self._waiting.append(saga)
        return len(self._waiting) < len(waiting)


def _outermost_group_stopped_by(branch: Branch) -> str | None:
    """Return the position of the outermost group that an uncaught error in a branch would stop; None if none."""
    position = None
    while branch.parent is not None and branch.group.stops:
        position, branch = branch.group.position, branch.parent
    return position


def _kept_failures_by_group(journal: Journal) -> dict[str, list[str]]:
    """Return the escaping failures that this attempt only replays, by the outermost group that they would stop."""
    history = journal.history
    failures_by_group: dict[str, list[str]] = {}
    for position, marker in history.markers.of_class(EscapingFailure):
        record, group = history.recorded.get(position), decode(history.markers.value_of(position, marker))
        if group and record and record.completed and record.attempt < journal.claim.state.attempt:
            failures_by_group.setdefault(group, []).append(position)
    return failures_by_group


def _carrier(scheduler: Scheduler, branch: Branch) -> Branch | None:
    """Return the branch that now carries a failure that was seen in `branch`; None if none does.

    A branch carries the failure while it cleans up, or waits for the group that the failure has stopped. The top level
    does not count, since nothing runs beside it.
    """
    stopped_group = None
    while branch.task not in scheduler.branches:
        if branch.parent is None or branch.group.failure is None:
            return None
        stopped_group, branch = branch.group.position, branch.parent
    is_carrying = branch.position == stopped_group or is_in_cleanup(own_frames(branch))
    return branch if is_carrying and branch.parent is not None else None


def _may_need_other_branches(scheduler: Scheduler, carrier: Branch) -> bool:
    """Return whether a cleanup waits for something that may not happen while a saga waits for the cleanup."""
    return any(
        branch.is_in_foreign_await or branch.hosted is not None or branch.operation in _WAITS_FOR_OTHER_CODE
        for branch in scheduler.branches.values()
        if branch.prefix.startswith(carrier.base_prefix)
    )
