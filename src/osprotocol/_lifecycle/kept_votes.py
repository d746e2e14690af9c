"""Gives a new approval the votes of an *interrupted* one, which a retry asks again.

`_store/interrupted_approvals.py` finds that request. A vote counts only if its voter could cast it now, by the new
request's rules and the current user directory. Votes on an edited payload stand and fall with the editor's vote.
"""

from typing import Any

from osprotocol._lifecycle.commands import InterruptedApproval
from osprotocol._lifecycle.edits import is_changed
from osprotocol._lifecycle.eligibility import (
    Eligibility,
    VoterSlot,
    slot_owner,
    voter_slot_of,
    with_escalation_approvers,
)
from osprotocol._lifecycle.rules import encode_rules, parse_rules
from osprotocol._lifecycle.state import RequestState
from osprotocol._values.json import decode, encode


def with_kept_votes(request: RequestState, interrupted: InterruptedApproval) -> RequestState:
    """Return a new approval with the votes that still count, and with the delegations and escalation behind them."""
    earlier = interrupted.request
    # A vote does not say through which channel it came.
    has_closed_a_channel = not set(decode(earlier.channels)) <= set(decode(request.channels))
    if has_closed_a_channel or (is_changed(earlier) and earlier.schema != request.schema):
        return request
    kept = _with_rights_of(earlier, request)
    for vote, eligibility in zip(decode(earlier.responses), interrupted.eligibilities, strict=True):
        if (counted := _recast(kept, vote, eligibility)) is not None:
            kept = kept._replace(responses=encode([*decode(kept.responses), counted]))
        elif vote.get("changed") and is_changed(earlier):
            return request
    if kept.responses == request.responses:
        return request
    if not is_changed(earlier):
        return kept
    return kept._replace(answer=earlier.answer, digest=earlier.digest, revision=earlier.revision, auto_approve=False)


def _with_rights_of(earlier: RequestState, request: RequestState) -> RequestState:
    earlier_rules, rules = parse_rules(earlier.rules), parse_rules(request.rules)
    is_escalated = earlier_rules.escalated and bool(rules.escalate_to)
    if is_escalated:
        request = with_escalation_approvers(request)
    return request._replace(rules=encode_rules(rules._replace(handed=earlier_rules.handed, escalated=is_escalated)))


def _recast(request: RequestState, vote: dict[str, Any], eligibility: Eligibility) -> dict[str, Any] | None:
    """Return a vote as it counts on another request; None if its voter may not vote there for the same person."""
    slot = voter_slot_of(request, vote["by"], eligibility)
    if not isinstance(slot, VoterSlot) or eligibility.key(vote["by"]) in eligibility.disabled:
        return None
    if eligibility.key(slot.name) != eligibility.key(slot_owner(vote)):
        return None
    cast = {name: value for name, value in vote.items() if name not in ("onBehalfOf", "group")}
    return cast | slot.response_fields(vote["by"])
