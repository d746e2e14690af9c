"""Which records of a run its retry or fork keeps, and whether the run can be continued at all."""

from __future__ import annotations

from collections.abc import Iterator

from osprotocol._engine.runs import rollbacks
from osprotocol._foundation.clock import to_iso
from osprotocol._lifecycle import saga_records
from osprotocol._lifecycle.formats import SAGAS
from osprotocol._lifecycle.positions import behind
from osprotocol._lifecycle.state import Event, RunState
from osprotocol._runtime.compat.old_journals import without_cancelled_children
from osprotocol._runtime.replay.finished_cleanups import finished_cleanups
from osprotocol._runtime.replay.history import History
from osprotocol._runtime.replay.reader import read_journal
from osprotocol._runtime.replay.records import Recorded
from osprotocol._runtime.replay.retry_plan import RetryPlan, plan_after_interruption, plan_retry
from osprotocol._runtime.replay.saga_blocks import block_of, is_in_rollback
from osprotocol._runtime.stored.events import CANCEL, LATE, POSTPONED, STOPPED_TURN
from osprotocol._runtime.stored.markers import announces_checkpoints
from osprotocol._store.reader import last_successor
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode
from osprotocol.errors import InvalidOptionError, InvalidTransitionError, _prices
from osprotocol.protocol.events import STEPS_RUNNING
from osprotocol.protocol.run import RunStatus

_USE_FORK = f"use fork(after_step=...) with an earlier step, but check first: {_prices.FORK}"
_EXECUTED = ("step.started", "step.retrying", "step.completed", "step.failed", "child.started")


def kept_for_retry(transaction: Transaction, state: RunState, events: list[Event]) -> History:
    """Return the records that the retry of a failed or cancelled run keeps.

    Raises:
        InvalidTransitionError: it has not ended, an undo was skipped, or its cleanup steps have run.
    """
    if not state.is_final:
        raise InvalidTransitionError(state.id, "retry", state.status.value)
    cleanup = _Cleanup(state, events)
    history, plan = _plan(state, cleanup)
    if (obstacle := rollbacks.obstacle_to_retry(transaction, history, plan)) is not None:
        raise InvalidTransitionError(state.id, "retry", state.status.value, obstacle)
    if cleanup.has_run:
        raise InvalidTransitionError(state.id, "retry", state.status.value, f"its cleanup steps have run; {_USE_FORK}")
    for note in rollbacks.calls_to_confirm(transaction, history, plan, is_automatic=False):
        history.note_patch(note.position or "", note.name or "", note.value)
    history.note_cleanups(finished_cleanups(history, plan))
    history.set_aside(plan.forgotten, plan.offered)
    history.put_in_doubt(plan.cut_off)
    history.set_aside_unfinished()
    return history


def plan_for_retry(state: RunState, events: list[Event]) -> tuple[History, RetryPlan]:
    """Return the history from which a run's retry begins, and its plan. This does not check that a retry is allowed."""
    return _plan(state, _Cleanup(state, events))


def _plan(state: RunState, cleanup: _Cleanup) -> tuple[History, RetryPlan]:
    history = read_journal(cleanup.other_events())
    causes = _causes_of_end(state, history)
    return history, plan_after_interruption(history) if causes is None else plan_retry(history, causes)


def may_reject_retry(transaction: Transaction, state: RunState) -> bool:
    """Return whether `kept_for_retry` or `check_children` could reject an ended run, without reading its journal.

    They reject only because of a saga, the cleanup after a cancel, or a child run that is unfinished, cancelled or
    continued. A retry or fork may have inherited the records of its source's children, so those count too.
    """
    if state.status is RunStatus.CANCELLED or state.cancel != "none":
        return True
    run: RunState | None = state
    while run is not None:
        [(highest_format, notable_children)] = transaction.rows("family_summary", run.key)
        if highest_format >= SAGAS or notable_children:
            return True
        run = None if run.origin is None else transaction.find(decode(run.origin)["runId"])
    return False


class _Cleanup:
    """What a run did once its code had got a cancel. Rolling back is no part of it: a retry begins that saga again."""

    def __init__(self, state: RunState, events: list[Event]) -> None:
        delivered = next((number for number, event in enumerate(events) if event.type == CANCEL), len(events))
        self._before = events[:delivered]
        self._since = events[delivered:]
        may_have_rollback = bool(self._since) and state.format >= SAGAS
        history = read_journal(events if may_have_rollback else ())
        self._blocks = history.saga_blocks()
        self._incomplete = {position for position, block in self._blocks.items() if block.completed is None}
        self._handlers = self._harmless_handlers(history)

    def _harmless_handlers(self, history: History) -> set[str]:
        """Return the positions that follow an interrupted saga, if the retry keeps no work that they could undo.

        It then treats them as it does the handlers of a failure.
        """
        ends = {position: block.rolled_back for position, block in self._blocks.items()}
        interrupted = [position for position, end in ends.items() if end and end.number > self._since[0].number]
        handlers = set(behind(history.recorded, interrupted))
        others = (record for at, record in history.recorded.items() if not (at in handlers or self._is_of_saga(at)))
        keeps_work = any(record.is_call for record in (*others, *history.reusable))
        return set() if keeps_work else handlers

    def other_events(self) -> list[Event]:
        """Return the events without it. Unless it `has_run`, a step that ended after the cancel had begun before."""
        later = (
            event
            for event in self._since
            if event.type in (LATE, POSTPONED)
            or announces_checkpoints(event.type, event.name)
            or event.position in self._handlers
            or block_of(event.position or "", self._incomplete)
        )
        return [*without_cancelled_children(self._before), *later]

    @property
    def has_run(self) -> bool:
        """Whether it has begun a step or child run, which may have undone work that a retry would keep."""
        positions = (position for position, name in self._begun() if not name.startswith(STOPPED_TURN))
        return not all(position in self._handlers or self._is_of_saga(position) for position in positions)

    def _begun(self) -> Iterator[tuple[str, str]]:
        """Yield the position and name of each step and child run. One that was cut off may have had its effect too."""
        for event in self._since:
            if event.type in _EXECUTED:
                yield event.position or "", event.name or ""
            elif event.type == STEPS_RUNNING:
                cancelled_at = to_iso(self._since[0].at)
                steps = decode(event.value)["steps"]
                yield from ((step["key"], step["name"]) for step in steps if step["startedAt"] >= cancelled_at)

    def _is_of_saga(self, position: str) -> bool:
        """Return whether a position is that of an undo, or inside a saga that the cancel has interrupted."""
        block = block_of(position, self._incomplete)
        if block is None:
            return False
        return self._blocks[block].started.number < self._since[0].number or is_in_rollback(position, self._blocks)


def _causes_of_end(state: RunState, history: History) -> tuple[str, ...] | None:
    """Return the positions of the outcomes that ended a run; None if its timeout or a cancel did."""
    details = (decode(state.error) or {}).get("details") or {}
    if "position" in details:
        return details["position"], *details.get("others", ())
    if state.status is RunStatus.FAILED and "timeoutMs" not in details:
        return ()
    if state.cancel_by is None and (rejected := _rejected(history)):
        return (rejected,)  # so that the retry asks again
    return None


def _rejected(history: History) -> str | None:
    """Return the position of the last approval that was delivered as not approved."""
    for position in reversed(history.order):
        record = history.recorded[position]
        if (
            record.name == "approval"
            and record.completed is not None
            and not decode(record.completed.value)["approved"]
        ):
            return position
    return None


def check_children(transaction: Transaction, state: RunState, kept: History) -> None:
    """Reject the retry of a run whose child runs cannot be continued: each would end the new run at once.

    Raises:
        InvalidTransitionError: one of them has run its cleanup, or has a retry that has not ended.
    """
    for record in kept.reusable:
        begun = record.begun if record.kind == "child" and record.completed is None else None
        child = None if begun is None else last_successor(transaction.find, decode(begun.value)["runId"])
        if child is not None and not child.is_final:
            advice = f"its child run {child.id} is {child.status.value}; try again when it has ended"
            raise InvalidTransitionError(state.id, "retry", state.status.value, advice)
        if child is None or child.status is not RunStatus.CANCELLED:
            continue
        if _Cleanup(child, transaction.journal(child.key)).has_run:
            advice = f"cleanup steps of its child run {child.id} have run; {_USE_FORK}"
            raise InvalidTransitionError(state.id, "retry", state.status.value, advice)


def last_kept(events: list[Event], after_step: str | None) -> int:
    """Return the number of the last event that a fork copies: the one that completed the named step."""
    if after_step is None:
        return 0
    history = read_journal(events)
    last = _named_step(events, history, after_step).last.number
    if not history.counts[saga_records.STARTED]:
        return last
    last = _with_ends_of_sagas(history, last)
    _check_no_saga_is_open([event for event in events if event.number <= last], after_step)
    return last


def _with_ends_of_sagas(history: History, step: int) -> int:
    """Return the number of a step's record, or that of the end of the sagas that complete right after it."""
    last = step
    later = (record.last for record in history.recorded.values() if record.last.number > step)
    for event in sorted(later, key=lambda event: event.number):
        if event.type == saga_records.COMPLETED:
            last = event.number
        elif event.type not in (saga_records.UNDO_REGISTERED, "value.recorded"):
            break
    return last


def _check_no_saga_is_open(kept: list[Event], after_step: str) -> None:
    """Reject a fork that would keep work that its source undoes, or could undo work that its source keeps."""
    for block in read_journal(kept).saga_blocks().values():
        if block.is_open:
            problem = "ended while a saga was open, and a fork cannot keep a part of a saga"
            advice = f"name a step outside it, or none to begin anew, but check first: {_prices.FORK}"
            raise InvalidOptionError("after_step", f"{after_step!r} {problem}; {advice}")


def _named_step(events: list[Event], history: History, after_step: str) -> Recorded:
    named = (record for position, record in history.recorded.items() if after_step in (position, record.name))
    ended = [record for record in named if record.completed is not None and record.kind != saga_records.SAGA]
    cancelled = next((event.number for event in events if event.type == CANCEL), events[-1].number)
    if ended and all(record.last.number > cancelled for record in ended):
        raise InvalidOptionError("after_step", f"{after_step!r} ran as cleanup after a cancel; name an earlier step")
    if len(ended) != 1:
        problem = "is not a completed step of the run" if not ended else "matches several steps; use the step's key"
        raise InvalidOptionError("after_step", f"{after_step!r} {problem}; 'osp show' lists the steps")
    if ended[0].failure is not None:
        advice = f"name an earlier step, or retry the run ({_prices.FORK}; {_prices.RETRY})"
        raise InvalidOptionError("after_step", f"{after_step!r} failed; {advice}")
    return ended[0]


def kept_for_fork(events: list[Event]) -> History:
    """Return the records that a fork keeps: the operations that are complete in these events."""
    history = read_journal(events)
    history.drop_unfinished()
    return history
