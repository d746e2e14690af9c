"""Closes, expires, escalates and reopens requests, and decides what a closed request does to its run.

`open_request.py` opens requests. `votes.py` checks the answers and calls `close`, and `decide.py` calls the other
handlers. Each changes the run through a `Transition`, whose `reply` is what the command's sender gets back.

A request that the run's code has opened has a position. A request without one holds the whole run until it is closed.
It is either an *attention request*, which asks an operator about a problem, or a *gate*, which was opened from outside
the code or asks for more budget. A gate also pauses the run's descendants.
"""

from typing import Any

from osprotocol._foundation import limits
from osprotocol._legacy.mismatches import tried_codes
from osprotocol._lifecycle import completion, edits
from osprotocol._lifecycle.commands import Cancel, RejectAnswer, TryNewCode
from osprotocol._lifecycle.holds import RESTORED, attention_for
from osprotocol._lifecycle.notices import with_problem
from osprotocol._lifecycle.pauses import propagate_pause
from osprotocol._lifecycle.rules import encode_rules, escalates_at, parse_rules
from osprotocol._lifecycle.state import RequestState
from osprotocol._lifecycle.transition import Transition
from osprotocol._values.json import decode, encode
from osprotocol.errors import RequestNotFoundError

DECIDED_BY_PEOPLE = ("approved", "rejected", "answered")
"""The statuses of a request that an answer has closed, as opposed to an expiry or a cancel."""


def close(transition: Transition, request: RequestState, status: str, data: dict[str, Any]) -> None:
    """Close a request with a status, and let its run continue. `data` has the fields of the ``request.closed`` event.

    - A request with a position wakes the run.
    - An attention request without one wakes the run if that has begun.
    - A gate that was rejected, or expired without being approved, cancels the run if its `on_reject` says so.
    - Any other gate resumes the run's descendants, unless they have another reason to stay paused.
    """
    # Another open request may be the hold of a restored backup. A request with a topic waits for a message, and not for
    # a person.
    if transition.state.open_requests > 1 and status in DECIDED_BY_PEOPLE and request.topic is None:
        _lift_restore_hold(transition, request)
    request = request._replace(status=status, closed_at=transition.now)
    transition.put_request(request)
    number = transition.emit("request.closed", {**data, "outcome": status}, request.position, request.kind)
    transition.reply = request
    if transition.state.cancel == "cancelling":
        # A cleanup has no deadline while a request is open, so it gets a new one when the last request closes.
        transition.set(cancel_deadline=completion.cleanup_deadline(transition))
    if request.position is not None:
        transition.wake(number)
    elif request.kind == "attention":
        transition.set(deaths=0)  # A run that was held for killing its workers gets a new count.
        if transition.state.attempt:  # A pending run keeps waiting for its start.
            transition.wake(number)
    elif request.on_reject == "cancel" and _counts_as_rejected(request):
        reason = data.get("reason") or ("a gate expired" if status == "expired" else "a gate was rejected")
        # `following` marks a cancel that the engine derives, which ``before_cancel`` cannot veto. The cancel sets its
        # own reply, so the request is put back below.
        completion.cancel(transition, Cancel(data.get("by") or "expiry", reason, following=True))
        transition.reply = request
    elif transition.state.pause_at is None:
        propagate_pause(transition)


def _counts_as_rejected(gate: RequestState) -> bool:
    """Return whether a closed gate was rejected, or has expired without being approved automatically."""
    return gate.status == "rejected" or (gate.status == "expired" and not gate.auto_approve)


def _lift_restore_hold(transition: Transition, answered: RequestState) -> None:
    """Cancel the attention request that holds a run in a restored backup, if the `answered` request is older.

    An older request was open in the backup, and showed a warning about the restore (see `_store/restore.py`). So the
    person who answered it has already decided that the run may continue.
    """
    restore_hold = attention_for(transition.state, RESTORED)
    # The keys of requests grow, so the higher key is the newer request.
    if restore_hold is not None and restore_hold.key > answered.key:
        close(transition, restore_hold, "cancelled", {"requestId": restore_hold.id})


def expire(transition: Transition, request: RequestState) -> None:
    """Close a request that was not decided in time."""
    close(transition, request, "expired", {"requestId": request.id})


def escalate_if_due(transition: Transition, request: RequestState) -> RequestState:
    """Add the escalation approvers to an open request if that is due, and return the request as it then is.

    Answers call this too, so that an escalation applies even if no worker has fired its timer yet.
    """
    escalate_at = escalates_at(request.rules) if request.is_open else None
    if escalate_at is None or transition.now < escalate_at:
        return request
    rules = parse_rules(request.rules)
    request = request._replace(
        approvers=encode([*decode(request.approvers), *rules.escalate_to]),
        rules=encode_rules(rules._replace(escalated=True)),
    )
    transition.put_request(request)
    data = {"requestId": request.id, "to": list(rules.escalate_to)}
    transition.emit("request.escalated", data, request.position, request.kind)
    return request


def reject_answer(transition: Transition, command: RejectAnswer) -> None:
    """Reopen a request whose answer the worker cannot use, with the problem as its message.

    The request gets a new revision, and loses its responses and any edit. It stays closed if the run is cancelling,
    unless it is an attention request that the cleanup has opened.
    """
    # This raises if the sending attempt no longer owns the run.
    transition.fence(command.epoch)
    state = transition.state
    request = next((loaded for loaded in state.requests if loaded.id == command.request_id), None)
    if request is None:
        raise RequestNotFoundError(state.id, command.request_id, "input")
    is_opened_by_cleanup = request.kind == "attention" and request.opened_at >= (state.cancel_at or 0)
    is_ended_by_cancel = state.cancel == "cancelling" and not is_opened_by_cleanup
    # Only these two statuses have a value that the worker can have found unusable.
    if request.status not in ("answered", "approved") or is_ended_by_cancel:
        return
    # A cleanup has no deadline while a request is open.
    transition.set(cancel_deadline=None)
    problem = command.message[: limits.TEXT_CHARACTERS]
    request = edits.without_edit(request)._replace(
        status="open",
        closed_at=None,
        responses="[]",
        revision=request.revision + 1,
        message=with_problem(request.message, problem),
    )
    transition.put_request(request)
    data = {"requestId": request.id, "revision": request.revision, "message": problem}
    transition.emit("request.reopened", data, request.position, request.kind)


def try_new_code(transition: Transition, command: TryNewCode) -> None:
    """Cancel the attention request about a code mismatch, once there is a code version that has not been tried."""
    for request in transition.state.requests:
        if not request.holds_run or request.kind != "attention":
            continue
        # None means that the request is about another problem than a mismatch.
        tried = tried_codes(decode(request.payload) or {})
        if tried is not None and command.code not in tried:
            close(transition, request, "cancelled", {"requestId": request.id, "code": command.code})
