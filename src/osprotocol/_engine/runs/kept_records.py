"""Which records of a run its retry or fork keeps, and whether the run can be continued at all."""

from __future__ import annotations

from collections.abc import Iterator

from osprotocol._foundation.clock import to_iso
from osprotocol._lifecycle.state import Event, RunState
from osprotocol._runtime.compat.old_journals import without_cancelled_children
from osprotocol._runtime.replay.history import History
from osprotocol._runtime.replay.reader import read_journal
from osprotocol._runtime.replay.retry_plan import plan_retry
from osprotocol._runtime.stored.events import CANCEL, LATE, POSTPONED, STOPPED_TURN
from osprotocol._store.reader import last_successor
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode
from osprotocol.errors import InvalidOptionError, InvalidTransitionError, _prices
from osprotocol.protocol.events import STEPS_RUNNING
from osprotocol.protocol.run import RunStatus

_USE_FORK = f"use fork(after_step=...) with an earlier step, but check first: {_prices.FORK}"
_EXECUTED = ("step.started", "step.retrying", "step.completed", "step.failed", "child.started")


def kept_for_retry(state: RunState, events: list[Event]) -> History:
    """Return the records that the retry of a failed or cancelled run keeps.

    Raises:
        InvalidTransitionError: it has not ended, or its cleanup steps have run.
    """
    if not state.is_final:
        raise InvalidTransitionError(state.id, "retry", state.status.value)
    delivered = next((number for number, event in enumerate(events) if event.type == CANCEL), len(events))
    if any(not name.startswith(STOPPED_TURN) for name in _begun_in_cleanup(events[delivered:])):
        advice = f"its cleanup steps have run; {_USE_FORK}"
        raise InvalidTransitionError(state.id, "retry", state.status.value, advice)
    # What ended after the cancel had started before it: a run with cleanup steps was rejected above.
    before = without_cancelled_children(events[:delivered])
    history = read_journal([*before, *(event for event in events[delivered:] if event.type in (LATE, POSTPONED))])
    causes = _causes_of_end(state, history)
    if causes is not None:
        plan = plan_retry(history, causes)
        history.set_aside(plan.forgotten, plan.offered)
        history.put_in_doubt(plan.cut_off)
    history.set_aside_unfinished()
    return history


def _begun_in_cleanup(since_cancel: list[Event]) -> Iterator[str]:
    """Yield the names of a cleanup's steps and child runs. One that was cut off may have had its effect too."""
    for event in since_cancel:
        if event.type in _EXECUTED:
            yield event.name or ""
        elif event.type == STEPS_RUNNING:
            cancelled_at = to_iso(since_cancel[0].at)
            yield from (step["name"] for step in decode(event.value)["steps"] if step["startedAt"] >= cancelled_at)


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
        if child is not None and child.status is RunStatus.CANCELLED:
            try:
                kept_for_retry(child, transaction.journal(child.key))
            except InvalidTransitionError:
                advice = f"cleanup steps of its child run {child.id} have run; {_USE_FORK}"
                raise InvalidTransitionError(state.id, "retry", state.status.value, advice) from None


def last_kept(events: list[Event], after_step: str | None) -> int:
    """Return the number of the last event that a fork copies: the one that completed the named step."""
    if after_step is None:
        return 0
    named = [
        record for position, record in read_journal(events).recorded.items() if after_step in (position, record.name)
    ]
    ended = [record for record in named if record.completed is not None]
    cancelled = next((event.number for event in events if event.type == CANCEL), events[-1].number)
    if ended and all(record.last.number > cancelled for record in ended):
        raise InvalidOptionError("after_step", f"{after_step!r} ran as cleanup after a cancel; name an earlier step")
    if len(ended) != 1:
        problem = "is not a completed step of the run" if not ended else "matches several steps; use the step's key"
        raise InvalidOptionError("after_step", f"{after_step!r} {problem}; 'osp show' lists the steps")
    if ended[0].failure is not None:
        advice = f"name an earlier step, or retry the run ({_prices.FORK}; {_prices.RETRY})"
        raise InvalidOptionError("after_step", f"{after_step!r} failed; {advice}")
    return ended[0].last.number


def kept_for_fork(events: list[Event]) -> History:
    """Return the records that a fork keeps: the operations that are complete in these events."""
    history = read_journal(events)
    history.drop_unfinished()
    return history
