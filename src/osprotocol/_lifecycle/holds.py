"""May this begin? `hold_on` answers for admission under a limit, for a claim, and for the start of a step.

A run's pause or gate reaches its descendants as a stored pause, so each run's own state has the answer. Pauses of
queues and workflows change no run: `Pauses.find_paused` finds them, for a run and its ancestors.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from typing import Literal

from osprotocol._lifecycle.policy import parse_policy
from osprotocol._lifecycle.saga_records import UNDO
from osprotocol._lifecycle.state import RequestState, RunState
from osprotocol._values.json import decode_or

Hold = Literal["expiry", "pause", "request", "timeout", "queue"]
STORED_HOLDS = ("pause", "request")
"""The holds that keep a run from being ready. They last until somebody acts on the run or on an ancestor."""
RESTORED = "restored"
"""The reason of the attention request that holds a run in a restored backup."""
REJECTION = "rejection"
"""The reason of the one that holds a run whose code has not read that an approval was rejected."""


def hold_on(state: RunState, first_at: int | None = None, *, is_queue_paused: bool = False) -> Hold | None:
    """Return why nothing of a run may begin, or None if it may.

    Args:
        state: the run.
        first_at: when it would begin, if nothing of it has begun yet.
        is_queue_paused: its queue or workflow is paused, or that of an ancestor.
    """
    if first_at is not None and state.expires_at is not None and state.expires_at <= first_at:
        return "expiry"
    if state.pause_at is not None:
        return "pause"
    if state.open_requests and any(request.holds for request in state.requests):
        return "request"
    if state.timed_out and is_overdue(state):
        return "timeout"
    return "queue" if is_queue_paused else None


def is_overdue(state: RunState) -> bool:
    """Return whether the attempt has timed out, and fails as soon as none of its threads executes."""
    return state.timed_out and state.cancel != "cancelling" and parse_policy(state.policy).on_timeout == "fail"


def attention_for(state: RunState, reason: str) -> RequestState | None:
    """Return the attention request that holds a run for this reason, if there is one."""
    holding = (one for one in state.requests if one.holds and one.kind == "attention")
    return next((one for one in holding if decode_or(one.payload or "{}", dict, {}).get("reason") == reason), None)


def is_undo_request(request: RequestState) -> bool:
    """Return whether a rollback has asked this, open or not."""
    return request.kind == "attention" and is_about_undo(request.kind, decode_or(request.payload, dict, {}))


def is_about_unfinished_work(request: RequestState) -> bool:
    """Return whether a rollback has asked this because a step or child run of its block had not ended."""
    return is_undo_request(request) and decode_or(request.payload, dict, {}).get("problem") == "running"


def is_about_undo(kind: str, payload: object) -> bool:
    """As `is_undo_request`, for the kind and the decoded payload of a request."""
    return _is_about(UNDO, kind, payload)


def is_about_rejection(kind: str, payload: object) -> bool:
    """Return whether a request of this kind, with this decoded payload, asks about an unread rejection."""
    return _is_about(REJECTION, kind, payload)


def is_about_mismatch(kind: str, payload: object) -> bool:
    """Return whether a request of this kind, with this decoded payload, says that the code differs from the journal."""
    return _is_about("mismatch", kind, payload)


def _is_about(reason: str, kind: str, payload: object) -> bool:
    return kind == "attention" and isinstance(payload, dict) and payload.get("reason") == reason


def meant_by(answer: object, payload_by_id: Mapping[str, object]) -> list[str]:
    """Return the open requests for which an answer without an id may be. The hold of a restore takes only ``retry``."""
    holds = [key for key, one in payload_by_id.items() if isinstance(one, dict) and one.get("reason") == RESTORED]
    return [key for key in payload_by_id if (key in holds) == (answer == "retry")] or list(payload_by_id)


def ancestors(state: RunState, load: Callable[[int], RunState | None]) -> Iterator[RunState]:
    """Yield the runs above a run, from its parent, up to the first that has ended."""
    while state.parent is not None and (parent := load(state.parent)) is not None and not parent.is_final:
        yield (state := parent)
