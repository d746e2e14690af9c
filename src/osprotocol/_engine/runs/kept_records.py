"""Decides which records of a run its retry or fork keeps, and rejects a run that cannot be continued.

`retry_fork.py` calls these functions, and `inheritance.py` copies the resulting `History` to the new run.

- A manual *retry* continues a failed or cancelled run, and keeps what the failure has left valid: `kept_for_retry`,
  then `check_children`. The *plan* (`_runtime/replay/retry_plan.py`) says which operations are *forgotten* and executed
  again, and which are *offered* for reuse. `rollbacks.py` has the rules for sagas.
- A *fork* keeps the journal up to a chosen step: `last_event_to_copy`, `events_to_copy`, then `kept_for_fork`.

A run's *cleanup* is what its code did after it received a cancel. Cleanup steps may have undone earlier work, whose
results a retry would still replay. So a run cannot be retried once such a step has begun.

A *call* here is a step or a child run, the operations that can have effects. A *block* is one use of `ctx.saga`.
"""

from collections.abc import Iterator
from itertools import takewhile

from osprotocol._engine.runs import reapproval, rollbacks
from osprotocol._foundation.clock import to_iso
from osprotocol._legacy.events import without_cancelled_children
from osprotocol._lifecycle import saga_records
from osprotocol._lifecycle.formats import SAGAS
from osprotocol._lifecycle.positions import downstream_of, last_operation_by_branch, outermost
from osprotocol._lifecycle.state import Event, RunState
from osprotocol._runtime.replay.finished_cleanups import finished_cleanups
from osprotocol._runtime.replay.history import History
from osprotocol._runtime.replay.reader import read_journal
from osprotocol._runtime.replay.records import Recorded, may_hold_denial
from osprotocol._runtime.replay.retry_plan import RetryPlan, plan_after_interruption, plan_retry
from osprotocol._runtime.replay.saga_blocks import block_of, is_in_rollback
from osprotocol._runtime.stored.events import CANCEL, LATE_RESULT, PATCH, POSTPONED, STOPPED_TURN_PREFIX
from osprotocol._runtime.stored.markers import (
    Cleanup,
    PossibleReactions,
    RaisedDenial,
    ResolvedClauses,
    StoppedBefore,
    StoppedDuring,
    UnreadAnswer,
    announces_checkpoints,
)
from osprotocol._store.reader import last_successor
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode
from osprotocol.errors import InvalidOptionError, InvalidTransitionError, _consequences
from osprotocol.protocol.events import STEPS_RUNNING
from osprotocol.protocol.run import RunStatus

_USE_FORK = f"use fork(after_step=...) with an earlier step, but check first: {_consequences.FORK}"
_BEGUN_EVENT_TYPES = ("step.started", "step.retrying", "step.completed", "step.failed", "child.started")
"""The types of the events which show that a step or child run has begun."""
_MARKERS_FOR_REPLAY = frozenset(
    marker.name
    for marker in (
        Cleanup,
        StoppedDuring,
        StoppedBefore,
        ResolvedClauses,
        UnreadAnswer,
        RaisedDenial,
        PossibleReactions,
    )
)
"""The names of the markers that say how a replay reaches the records, as after the stop of a branch."""


def kept_for_retry(transaction: Transaction, state: RunState, events: list[Event]) -> History:
    """Return the history that the retry of a failed or cancelled run begins with.

    `events` are those of the run's current chapter.

    Raises:
        InvalidTransitionError: the run has not ended, an undo of a saga has not run, or cleanup steps have run.
    """
    if not state.is_final:
        raise InvalidTransitionError(state.id, "retry", state.status.value)
    cleanup = _Cleanup(state, events)
    history, plan = _plan(state, cleanup)
    if (obstacle := rollbacks.obstacle_to_retry(transaction, history, plan)) is not None:
        raise InvalidTransitionError(state.id, "retry", state.status.value, obstacle)
    if cleanup.has_run:
        raise InvalidTransitionError(state.id, "retry", state.status.value, f"its cleanup steps have run; {_USE_FORK}")
    # Mark the calls in rolled-back sagas that may run again only if a person confirms it. `note_patch` also takes
    # markers.
    for note in rollbacks.calls_to_confirm(transaction, history, plan, is_automatic=False):
        history.note_patch(note.position or "", note.name or "", note.value)
    # Apply the plan: its operations lose their positions, so that the new run executes or reuses them.
    history.note_cleanups(finished_cleanups(history, plan))
    # A child run that has only returned a denial has completed, so it takes a fork to ask again.
    for record in filter(None, map(history.recorded.get, plan.forgotten)):
        if state.status is RunStatus.CANCELLED and _has_returned_denial(record) and not record.failure:
            reapproval.mark_for_repetition(record)
    history.set_aside(plan.forgotten, plan.offered)
    # These at-most-once steps were stopped midway, so the new run asks a person whether they had their effect.
    history.put_in_doubt(plan.cut_off)
    history.set_aside_unfinished()
    return history


def plan_for_retry(state: RunState, events: list[Event]) -> tuple[History, RetryPlan]:
    """Return a run's history without its cleanup, and the plan for its retry, which is not applied yet.

    This does not check that a retry is allowed.
    """
    return _plan(state, _Cleanup(state, events))


def _plan(state: RunState, cleanup: _Cleanup) -> tuple[History, RetryPlan]:
    """Return a run's history without its cleanup, and the plan for a retry after a failure, timeout or cancel."""
    history = read_journal(cleanup.events_without_cleanup())
    causes = _causes_of_end(state, history)
    if causes is None:
        return history, plan_after_interruption(history)
    return history, plan_retry(history, causes)


def may_reject_retry(transaction: Transaction, state: RunState) -> bool:
    """Return whether `kept_for_retry` or `check_children` could reject an ended run, without reading its journal.

    Those functions reject only because of a saga, the cleanup after a cancel, or a child run that is unfinished,
    cancelled or continued. Any new reason has to be added here too. A retry or fork may have inherited the records of
    its source's children, so the sources are checked as well.
    """
    if state.status is RunStatus.CANCELLED or state.cancel != "none" or state.timed_out:
        return True
    run: RunState | None = state
    while run is not None:
        # The highest format of the run and its descendants, and how many descendants are unfinished, cancelled or
        # continued. A run below the format `SAGAS` has no saga.
        [(highest_format, notable_children)] = transaction.rows("family_summary", run.key)
        if highest_format >= SAGAS or notable_children:
            return True
        # Continue with the run from which this run was retried or forked.
        run = None if run.origin is None else transaction.find(decode(run.origin)["runId"])
    return False


class _Cleanup:
    """Separates what a run did after its code received a cancel from the rest of its events.

    The rollback of a saga does not count as cleanup, because a retry begins that saga again. A run that has received no
    cancel has an empty cleanup.
    """

    def __init__(self, state: RunState, events: list[Event]) -> None:
        cancel_index = next((index for index, event in enumerate(events) if event.type == CANCEL), len(events))
        self._before_cancel = events[:cancel_index]
        self._since_cancel = events[cancel_index:]
        """The events from the delivery of the cancel on, which is the first of them; empty without a cancel."""
        may_have_rollback = bool(self._since_cancel) and state.format >= SAGAS
        # Without a rollback to find, an empty history saves parsing the journal.
        history = read_journal(events if may_have_rollback else ())
        self._blocks = history.saga_blocks()
        self._incomplete_sagas = {position for position, block in self._blocks.items() if block.completed is None}
        """The positions of the sagas that have not completed."""
        self._handlers = self._harmless_handlers(history)

    @property
    def _cancel_event(self) -> Event:
        """The event that delivered the cancel. Use it only if there is one."""
        return self._since_cancel[0]

    def _harmless_handlers(self, history: History) -> set[str]:
        """Return the positions of the harmless *handlers*: the operations after a saga that the cancel rolled back.

        An example is a step in an ``except`` block around the saga. Handlers are harmless if the retry keeps no step or
        child run that they could have undone. The retry then treats them like the handlers of a failure. Otherwise the
        result is empty, and they count as cleanup.
        """
        interrupted = [
            position
            for position, block in self._blocks.items()
            if block.rolled_back and block.rolled_back.number > self._cancel_event.number
        ]
        handlers = set(downstream_of(history.recorded, interrupted))
        others = (
            record
            for position, record in history.recorded.items()
            if not (position in handlers or self._is_of_saga(position))
        )
        keeps_work = any(record.is_call for record in (*others, *history.reusable))
        return set() if keeps_work else handlers

    def events_without_cleanup(self) -> list[Event]:
        """Return the run's events without those of the cleanup.

        These events after the cancel stay:

        - late results, which steps returned after the run had stopped waiting for them;
        - postponements, which say that a step did not begin after all;
        - the markers of checkpoints;
        - the harmless handlers, and the records of incomplete sagas.
        """
        later = (
            event
            for event in self._since_cancel
            if event.type in (LATE_RESULT, POSTPONED)
            or announces_checkpoints(event.type, event.name)
            or event.position in self._handlers
            or block_of(event.position or "", self._incomplete_sagas)
        )
        return [*without_cancelled_children(self._before_cancel), *later]

    @property
    def has_run(self) -> bool:
        """Whether the cleanup has begun a step or child run, which may have undone work that a retry would keep."""
        # The steps that only store what a cancelled agent has done undo nothing.
        positions = (position for position, name in self._begun_calls() if not name.startswith(STOPPED_TURN_PREFIX))
        return not all(position in self._handlers or self._is_of_saga(position) for position in positions)

    def _begun_calls(self) -> Iterator[tuple[str, str]]:
        """Yield the position and name of each step and child run that the events after the cancel show.

        This includes the steps that began after the cancel and are only known to have been running, since they may have
        had their effect too.
        """
        for event in self._since_cancel:
            if event.type in _BEGUN_EVENT_TYPES:
                yield event.position or "", event.name or ""
            elif event.type == STEPS_RUNNING:
                cancelled_at = to_iso(self._cancel_event.at)
                steps = decode(event.value)["steps"]
                # A step's "key" is its position, and ISO times can be compared as text.
                yield from ((step["key"], step["name"]) for step in steps if step["startedAt"] >= cancelled_at)

    def _is_of_saga(self, position: str) -> bool:
        """Return whether a position is that of an undo, or inside a saga that the cancel has interrupted."""
        block = block_of(position, self._incomplete_sagas)
        if block is None:
            return False
        began_before_cancel = self._blocks[block].started.number < self._cancel_event.number
        return began_before_cancel or is_in_rollback(position, self._blocks)


def _causes_of_end(state: RunState, history: History) -> tuple[str, ...] | None:
    """Return the positions of the operations whose outcomes ended a run.

    The tuple is empty if the code raised an error of its own. None means that the run's timeout or a cancel ended the
    run.
    """
    details = (decode(state.error) or {}).get("details") or {}
    # The failure of an operation ended the run. "others" are the positions of further failures that led to the error.
    if "position" in details:
        return details["position"], *details.get("others", ())
    if state.status is RunStatus.FAILED and "timeoutMs" not in details:
        return ()
    if state.cancel_by is None and (denied := _last_denial(history)):
        # Nobody cancelled the run, so an uncaught denial did. As a cause, that approval is requested again.
        return (denied,)
    return None


def _last_denial(history: History) -> str | None:
    """Return the position of the last approval or child run that gave the code a denial; None if there is none."""
    for position in reversed(history.order):
        record = history.recorded[position]
        if record.is_denied or _has_returned_denial(record):
            return position
    return None


def _has_returned_denial(record: Recorded) -> bool:
    return record.kind == "child" and record.completed is not None and may_hold_denial(record.completed.value or "")


def check_children(transaction: Transaction, state: RunState, kept: History) -> None:
    """Reject the retry of a run with a child run that cannot be continued, which would end the new run at once.

    Raises:
        InvalidTransitionError: the newest retry of such a child has not ended, or the child's cleanup steps have run.
    """
    for record in kept.reusable:
        # The retry continues only the child runs that have a start and no outcome.
        if record.kind != "child" or record.completed is not None or record.begun is None:
            continue
        child = last_successor(transaction.find, decode(record.begun.value)["runId"])
        if child is None:
            continue  # The child run was deleted.
        if not child.is_final:
            advice = f"its child run {child.id} is {child.status.value}; try again when it has ended"
            raise InvalidTransitionError(state.id, "retry", state.status.value, advice)
        may_have_cleaned_up = child.status is RunStatus.CANCELLED or child.timed_out
        if may_have_cleaned_up and _Cleanup(child, transaction.journal(child.key)).has_run:
            advice = f"cleanup steps of its child run {child.id} have run; {_USE_FORK}"
            raise InvalidTransitionError(state.id, "retry", state.status.value, advice)


def last_event_to_copy(events: list[Event], after_step: str | None) -> int:
    """Return the number of the last event that a fork copies; 0 if the fork starts from the beginning.

    That is the event which completed `after_step`, a step's name or position, or the end of a saga that follows it
    directly.

    Raises:
        InvalidOptionError: `after_step` does not name exactly one successful step, or a saga was open at that point.
    """
    if after_step is None:
        return 0
    history = read_journal(events)
    last_number = _named_step(events, history, after_step).last.number
    # The run has no saga.
    if not history.counts[saga_records.STARTED]:
        return last_number
    last_number = _with_ends_of_sagas(history, last_number)
    _check_no_saga_is_open([event for event in events if event.number <= last_number], after_step)
    return last_number


def _with_ends_of_sagas(history: History, step_number: int) -> int:
    """Return `step_number`, or the number of the event that completes the last saga to end right after that step.

    This lets a fork name the last step of a saga. Only registered undos and generated values may lie in between.
    """
    last_number = step_number
    later = (record.last for record in history.recorded.values() if record.last.number > step_number)
    for event in sorted(later, key=lambda event: event.number):
        if event.type == saga_records.COMPLETED:
            last_number = event.number
        elif event.type not in (saga_records.UNDO_REGISTERED, "value.recorded"):
            break
    return last_number


def _check_no_saga_is_open(kept: list[Event], after_step: str) -> None:
    """Reject a fork whose `kept` events end inside a saga.

    Such a fork would keep work that its source undoes, or could undo work that its source keeps.
    """
    for block in read_journal(kept).saga_blocks().values():
        if block.is_open:
            problem = "ended while a saga was open, and a fork cannot keep a part of a saga"
            advice = f"name a step outside it, or none to begin anew, but check first: {_consequences.FORK}"
            raise InvalidOptionError("after_step", f"{after_step!r} {problem}; {advice}")


def _named_step(events: list[Event], history: History, after_step: str) -> Recorded:
    """Return the record of the operation whose name or position is `after_step`.

    Raises:
        InvalidOptionError: no completed operation matches, several do, or the match has failed or ran as cleanup.
    """
    named = (record for position, record in history.recorded.items() if after_step in (position, record.name))
    ended = [record for record in named if record.completed is not None and record.kind != saga_records.SAGA]
    # Without a cancel, no event comes after this number.
    cancel_number = next((event.number for event in events if event.type == CANCEL), events[-1].number)
    if ended and all(record.last.number > cancel_number for record in ended):
        raise InvalidOptionError("after_step", f"{after_step!r} ran as cleanup after a cancel; name an earlier step")
    if len(ended) != 1:
        problem = "is not a completed step of the run" if not ended else "matches several steps; use the step's key"
        raise InvalidOptionError("after_step", f"{after_step!r} {problem}; 'osp show' lists the steps")
    if ended[0].failure is not None:
        advice = f"name an earlier step, or retry the run ({_consequences.FORK}; {_consequences.RETRY})"
        raise InvalidOptionError("after_step", f"{after_step!r} failed; {advice}")
    return ended[0]


def events_to_copy(events: list[Event], last_event: int) -> list[Event]:
    """Return the events up to the number `last_event`, and the inherited markers without which they do not replay.

    If the source is itself a retry or fork, its inherited markers come after all inherited records, whenever they were
    first written.
    """
    copied = [event for event in events if event.number <= last_event]
    inherited = takewhile(lambda event: event.type != "run.claimed", events)
    markers = [
        event
        for event in inherited
        if event.number > last_event and event.type == PATCH and event.name in _MARKERS_FOR_REPLAY
    ]
    if not markers:
        return copied
    last_operation = last_operation_by_branch(read_journal(copied).recorded).get("", 0)
    return [*copied, *(marker for marker in markers if int(outermost(marker.position or "")) <= last_operation)]


def kept_for_fork(events: list[Event]) -> History:
    """Return the history that a fork begins with: the operations that have an outcome in `events`."""
    history = read_journal(events)
    history.drop_unfinished()
    return history
