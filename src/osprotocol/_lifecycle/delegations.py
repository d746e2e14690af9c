"""The handlers that let another person use an approver's *voter slot*, the right to give one answer to a request.

- An approver *delegates* their own slot. Either of the two can then answer, unless the approver is disabled.
- An admin *reassigns* a slot. Only the recipient can then answer, even if the approver is disabled.

`decide` calls `delegate` and `reassign`. Both store a `StoredDelegation` in the list `Rules.handed`, with the slot's
owner as `by` and the recipient as `to`. The request's approvers stay unchanged, so that they still match the workflow's
code; `voter_slot_of` in `eligibility.py` applies the list. Names are compared by `Eligibility.key`, which is the same
for all names of one person, such as a user name and an address.
"""

from osprotocol._lifecycle.close_request import escalate_if_due
from osprotocol._lifecycle.commands import Delegate, Reassign
from osprotocol._lifecycle.eligibility import (
    DenialReason,
    Eligibility,
    VoterSlot,
    identity,
    voter_slot_of,
    voter_slot_to_reassign,
)
from osprotocol._lifecycle.rules import StoredDelegation, encode_rules, parse_rules
from osprotocol._lifecycle.state import RequestState
from osprotocol._lifecycle.transition import Transition
from osprotocol._lifecycle.votes import answerable_request, check_not_group, check_person, require_voter_slot
from osprotocol._values.json import decode
from osprotocol.errors import InvalidOptionError, NotAnApproverError, RequestClosedError


def delegate(transition: Transition, command: Delegate) -> None:
    """Let another person answer on an approver's behalf. This replaces the approver's earlier delegation, if any."""
    request = answerable_request(transition, command, ("approval", "input"))
    # The request has just expired, and `transition.error` reports that after the commit.
    if request is None:
        return
    check_person(command.to)
    if request.at_sign != "person":
        check_not_group(command.to)
    # `answerable_request` also returns a closed approval, if the actor has voted on it.
    if not request.is_open:
        raise RequestClosedError(transition.state.id, request.id, request.status)
    request = escalate_if_due(transition, request)
    _check_may_delegate(transition, request, command)

    person_key = command.eligibility.key
    delegator = person_key(command.by)
    other_delegations = tuple(
        delegation
        for delegation in parse_rules(request.rules).handed
        if delegation.reassigned or person_key(delegation.by) != delegator
    )
    # The recipient must have no slot, and for no other reason than that the request does not name them.
    recipient_slot = _slot_of_recipient(_with_delegations(request, other_delegations), command)
    if person_key(command.to) == delegator:
        raise InvalidOptionError("to", "must be another person")
    if isinstance(recipient_slot, VoterSlot):
        raise InvalidOptionError("to", f"{command.to} may answer this already")
    if recipient_slot is not DenialReason.NOT_NAMED:
        raise InvalidOptionError("to", f"{command.to} {recipient_slot.value}")

    request = _with_delegations(request, (*other_delegations, StoredDelegation(command.by, command.to, command.reason)))
    _record_change(transition, request, {"by": command.by, "to": command.to, "reason": command.reason})


def _check_may_delegate(transition: Transition, request: RequestState, command: Delegate) -> None:
    """Check that the actor has an unused slot of their own to pass on.

    Raises:
        NotAnApproverError: the actor has no slot, may no longer answer, or only answers for somebody else.
        InvalidOptionError: anyone may answer the request.
    """
    approvers = tuple(decode(request.approvers))
    slot = require_voter_slot(transition, request, command)
    if not approvers:
        raise _open_to_anyone_error(request)
    if command.eligibility.key(command.by) in command.eligibility.disabled:
        why = "does not have the role approver, so a delegate's answer would not count"
        raise NotAnApproverError(transition.state.id, request.id, command.by, approvers, why)
    if not slot.is_own(command.by):
        why = f"answers for {slot.name}, and cannot hand that on"
        raise NotAnApproverError(transition.state.id, request.id, command.by, approvers, why)


def reassign(transition: Transition, command: Reassign) -> None:
    """Move the unused slot of the person `command.old` to another person, or back to the approver who first had it."""
    request = answerable_request(transition, command, ("approval", "input"))
    # The request has just expired, as in `delegate`.
    if request is None:
        return
    person_key = command.eligibility.key
    check_person(command.old)
    check_person(command.to)
    check_not_group(command.to)
    if not request.is_open:
        raise RequestClosedError(transition.state.id, request.id, request.status)
    if person_key(command.old) == person_key(command.to):
        raise InvalidOptionError("to", "must be another person")
    # The approvers are stored as JSON.
    if request.approvers == "[]":
        raise _open_to_anyone_error(request)
    request = escalate_if_due(transition, request)

    delegations = parse_rules(request.rules).handed
    if any(_is_repeated_by(command, delegation) for delegation in delegations):
        transition.reply = request
        return
    slot = voter_slot_to_reassign(request, command.old, command.eligibility)
    if isinstance(slot, DenialReason):
        why = "" if slot is DenialReason.NOT_NAMED else slot.value
        raise NotAnApproverError(transition.state.id, request.id, command.old, tuple(decode(request.approvers)), why)

    delegations = tuple(
        delegation for delegation in delegations if not _passes_on(slot, delegation, command.eligibility)
    )
    # The slot's earlier entries are gone, so giving it back to its owner needs no new entry.
    returns_to_approver = person_key(slot.name) == person_key(command.to)
    if not returns_to_approver:
        recipient_slot = _slot_of_recipient(_with_delegations(request, delegations), command)
        if isinstance(recipient_slot, VoterSlot):
            raise InvalidOptionError("to", f"{command.to} may answer this already, and has only one answer")
        if recipient_slot not in (DenialReason.NOT_NAMED, DenialReason.REASSIGNED):
            raise InvalidOptionError("to", f"{command.to} {recipient_slot.value}")
        delegations = (*delegations, StoredDelegation(slot.name, command.to, command.reason, reassigned=True))
    data = {"by": command.old, "to": command.to, "reason": command.reason, "reassignedBy": command.by}
    _record_change(transition, _with_delegations(request, delegations), data)


def _is_repeated_by(command: Reassign, delegation: StoredDelegation) -> bool:
    """Return whether a stored entry is the same reassignment as the command, which then changes nothing."""
    person_key = command.eligibility.key
    return (
        delegation.reassigned
        and person_key(delegation.by) == person_key(command.old)
        and person_key(delegation.to) == person_key(command.to)
    )


def _passes_on(slot: VoterSlot, delegation: StoredDelegation, eligibility: Eligibility) -> bool:
    """Return whether a stored delegation or reassignment is of this slot.

    A person may be listed under two names. A reassignment moves the slot of one name, and a delegation covers both.
    """
    if delegation.reassigned:
        return identity(delegation.by) == identity(slot.name)
    return eligibility.key(delegation.by) == eligibility.key(slot.name)


def _slot_of_recipient(request: RequestState, command: Delegate | Reassign) -> VoterSlot | DenialReason:
    """Return the slot that the recipient `command.to` already has, or the reason why they have none.

    A recipient must be neither excluded nor able to answer already, since each person answers only once. Being the
    deputy of an absent approver does not count here.
    """
    return voter_slot_of(request, command.to, command.eligibility._replace(deputy_for=frozenset()))


def _with_delegations(request: RequestState, delegations: tuple[StoredDelegation, ...]) -> RequestState:
    """Return the request with these delegations and reassignments in place of its own."""
    return request._replace(rules=encode_rules(parse_rules(request.rules)._replace(handed=delegations)))


def _record_change(transition: Transition, request: RequestState, data: dict[str, str | None]) -> None:
    """Store the changed request, emit ``request.delegated`` with the fields in `data`, and reply with the request."""
    transition.put_request(request)
    transition.emit("request.delegated", {"requestId": request.id, **data}, request.position, request.kind)
    transition.reply = request


def _open_to_anyone_error(request: RequestState) -> InvalidOptionError:
    return InvalidOptionError("to", f"request {request.id} names no approvers, so anyone may answer it already")
