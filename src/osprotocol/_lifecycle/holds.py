"""Holds: the reasons why nothing of a run may begin, and tests for the attention requests that hold a run.

`hold_reason_of` is the one rule for admission under a limit, for a claim, and for the start of a step. An open request
*holds* its run if it has no position (`RequestState.holds_run`). It may be a *gate*, an approval or input that was
opened from outside the run's code, or an *attention request*, which asks an operator about the problem that the field
``reason`` of its payload names.

A run's pause or gate reaches its descendants as a stored pause, so each run's own state is enough to decide. Pauses of
queues and workflows change no run, so the caller looks them up for the run and its ancestors (`_store/pauses.py`).
"""

from collections.abc import Callable, Iterator, Mapping
from typing import Literal

from osprotocol._lifecycle.policy import parse_policy
from osprotocol._lifecycle.saga_records import UNDO
from osprotocol._lifecycle.state import RequestState, RunState
from osprotocol._values.json import decode_or

Hold = Literal["expiry", "pause", "request", "timeout", "queue"]
STORED_HOLDS = ("pause", "request")
"""The holds that keep a run from being ready. They last until somebody acts on the run or on an ancestor."""
TIMEOUT_ACTOR = "timeout"
"""The actor of the cancel that a run's timeout causes."""
RESTORED = "restored"
"""The reason of the attention request that holds a run in a restored backup."""


def hold_reason_of(state: RunState, begins_at: int | None = None, *, is_queue_paused: bool = False) -> Hold | None:
    """Return why nothing of a run may begin, or None if nothing holds the run.

    Args:
        state: the run.
        begins_at: when the run would begin, if nothing of it has begun yet. Without it, the expiry is not checked.
        is_queue_paused: its queue or workflow is paused, or that of an ancestor.
    """
    if begins_at is not None and state.expires_at is not None and state.expires_at <= begins_at:
        return "expiry"
    if state.pause_at is not None:
        return "pause"
    if state.open_requests and any(request.holds_run for request in state.requests):
        return "request"
    if state.timed_out and is_overdue(state):
        return "timeout"
    return "queue" if is_queue_paused else None


def is_overdue(state: RunState) -> bool:
    """Return whether the attempt has timed out, and will fail as soon as none of its threads is executing."""
    return state.timed_out and state.cancel != "cancelling" and parse_policy(state.policy).on_timeout == "fail"


def is_cancelled_by_timeout(state: RunState) -> bool:
    """Return whether the run's timeout has cancelled its code, so that the run fails after its cleanup."""
    is_of_timeout = state.cancel == "cancelling" and state.cancel_by == TIMEOUT_ACTOR and state.timed_out
    return bool(is_of_timeout) and parse_policy(state.policy).on_timeout == "fail"


def attention_for(state: RunState, reason: str) -> RequestState | None:
    """Return the attention request that holds a run for this reason; None if there is no such request."""
    for request in state.requests:
        if request.holds_run and request.kind == "attention":
            payload = decode_or(request.payload or "{}", dict, {})
            if payload.get("reason") == reason:
                return request
    return None


def is_undo_request(request: RequestState) -> bool:
    """Return whether a request, open or closed, was opened by the rollback of a saga."""
    return request.kind == "attention" and is_about_undo(request.kind, decode_or(request.payload, dict, {}))


def is_about_unfinished_work(request: RequestState) -> bool:
    """Return whether a rollback opened this request because a step or child run of its block had not ended."""
    return is_undo_request(request) and decode_or(request.payload, dict, {}).get("problem") == "running"


def is_about_undo(kind: str, payload: object) -> bool:
    """Return whether a request of this kind, with this decoded payload, was opened by the rollback of a saga."""
    return _is_about(UNDO, kind, payload)


def is_about_mismatch(kind: str, payload: object) -> bool:
    """Return whether a request of this kind, with this decoded payload, says that the code differs from the journal."""
    return _is_about("mismatch", kind, payload)


def _is_about(reason: str, kind: str, payload: object) -> bool:
    return kind == "attention" and isinstance(payload, dict) and payload.get("reason") == reason


def request_ids_meant_by(answer: object, payload_by_id: Mapping[str, object]) -> list[str]:
    """Return the ids of the open requests that an answer without a request id may be meant for.

    `payload_by_id` has the decoded payload of each open request. The request that holds a restored run accepts only
    ``retry``. So that answer selects it, and any other answer selects the other requests. If this leaves none, all ids
    are returned.
    """
    restore_hold_ids = [
        request_id
        for request_id, payload in payload_by_id.items()
        if isinstance(payload, dict) and payload.get("reason") == RESTORED
    ]
    other_ids = [request_id for request_id in payload_by_id if request_id not in restore_hold_ids]
    selected_ids = restore_hold_ids if answer == "retry" else other_ids
    return selected_ids or list(payload_by_id)


def ancestors(state: RunState, load: Callable[[int], RunState | None]) -> Iterator[RunState]:
    """Yield a run's ancestors, nearest first, and stop before one that has ended. `load` reads a run by key."""
    while state.parent is not None and (parent := load(state.parent)) is not None and not parent.is_final:
        yield parent
        state = parent
