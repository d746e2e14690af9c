"""Opening a request: from then on people are asked, or a message is waited for."""

from __future__ import annotations

from typing import Any

from osprotocol import _limits
from osprotocol._clock import to_iso
from osprotocol._lifecycle.commands import OpenRequest
from osprotocol._lifecycle.eligibility import check_quorum, identity
from osprotocol._lifecycle.rules import Rules, text_of
from osprotocol._lifecycle.state import RequestState
from osprotocol._lifecycle.transition import Change
from osprotocol._values.json import encode
from osprotocol.errors import LimitExceededError

_US_PER_MS = 1_000


def check_one_more(run_id: str, count: int) -> None:
    """Whether a run with so many open requests may ask once more.

    Raises:
        LimitExceededError: it may not.
    """
    limit = _limits.OPEN_REQUESTS_PER_RUN
    if count >= limit:
        raise LimitExceededError(f"open requests of run {run_id}", count + 1, "OPEN_REQUESTS_PER_RUN", limit)


def open_request(change: Change, command: OpenRequest) -> None:
    state = change.state
    if command.epoch is not None:
        change.fence(command.epoch)
    if state.is_final or state.cancel == "cancelling":
        raise change.refuse(f"ask for {command.kind}", "it is ending")
    rules = _rules(change, command)
    check_quorum((*command.approvers, *rules.escalate_to), command.required, rules.excluded)
    if command.kind != "attention":
        check_one_more(state.id, state.open_requests)
    number = state.event + len(change.events) + 1
    expires_at = None if command.timeout_ms is None else change.now + command.timeout_ms * _US_PER_MS
    request = RequestState(
        key=command.key,
        id=f"{state.id}-{number}",
        run=state.key,
        kind=command.kind,
        position=command.position,
        status="open",
        prompt=command.prompt,
        payload=command.payload,
        digest=command.digest,
        revision=1,
        schema=command.schema,
        approvers=encode(list(command.approvers)),
        required=command.required,
        threshold=command.threshold,
        auto_approve=command.auto_approve,
        on_reject=command.on_reject,
        opened_at=change.now,
        expires_at=expires_at,
        closed_at=None,
        responses="[]",
        answer=None,
        message=command.message,
        topic=command.topic,
        channels=encode(list(command.channels)),
        rules=text_of(rules),
        at_sign="either" if state.is_from_first_release else "group",
    )
    change.put(request)
    change.emit("request.opened", facts_of(request), position=command.position, name=command.kind)
    change.events[-1] = change.events[-1]._replace(digest=command.ask_digest or None)
    if command.release:
        change.set(owner=None, executing=False, wake=0)
    change.reply = request


def facts_of(request: RequestState) -> dict[str, Any]:
    """What the event tells with which a request is asked."""
    return {
        "requestId": request.id,
        "kind": request.kind,
        "prompt": request.prompt,
        "digest": request.digest,
        "expiresAt": None if request.expires_at is None else to_iso(request.expires_at),
        "gate": request.position is None,
    }


def _rules(change: Change, command: OpenRequest) -> Rules:
    if command.topic is not None:
        return Rules()  # no person is asked
    known = {identity(name) for name in command.approvers}
    others = tuple(name for name in command.escalate_to if identity(name) not in known)
    return Rules(
        not_by=command.not_by,
        four_eyes=command.four_eyes,
        starters=change.policy.starters,
        remind_ms=command.remind_ms,
        escalate_to=others,
        escalate_at=None if not others else change.now + (command.escalate_ms or 0) * _US_PER_MS,
    )
