"""The handlers that answer, delegate, escalate, expire and reopen requests.

Each person has one vote, and of two concurrent answers the first to commit wins. Most handlers begin with
`_answerable_request`, and check the person's *voter slot*, their right to give one answer (see `eligibility.py`).
`close` then wakes the run. The reply of these commands is the request's new state.

A *gate* is a request that was opened from outside the run's code. An *attention request* asks an operator about a
problem. An *interrupt* is an input request from a graph that also accepts approve and reject.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from osprotocol._foundation import limits
from osprotocol._foundation.clock import to_iso
from osprotocol._lifecycle import completion, edits, spending
from osprotocol._lifecycle.commands import (
    AddStarters,
    Cancel,
    Delegate,
    Deliver,
    Reassign,
    RejectAnswer,
    Respond,
    TryNewCode,
    Vote,
)
from osprotocol._lifecycle.eligibility import (
    DenialReason,
    Eligibility,
    VoterSlot,
    is_group,
    name_key,
    required_approvals_of,
    slot_owner,
    verdict_of,
    voter_slot_of,
    voter_slot_to_reassign,
)
from osprotocol._lifecycle.eligibility import identity as identity
from osprotocol._lifecycle.formats import tried_codes
from osprotocol._lifecycle.holds import RESTORED, attention_for, is_undo_request, request_ids_meant_by
from osprotocol._lifecycle.interrupts import AnyRequest, counts_as, open_requests_for
from osprotocol._lifecycle.notices import (
    with_problem,
)
from osprotocol._lifecycle.pauses import propagate_pause
from osprotocol._lifecycle.policy import with_starters
from osprotocol._lifecycle.rules import StoredDelegation, encode_rules, escalates_at, parse_rules
from osprotocol._lifecycle.schema import FROM_TYPE, Strictness, problems_in
from osprotocol._lifecycle.state import RequestState
from osprotocol._lifecycle.transition import Transition
from osprotocol._lifecycle.value_formats import format_of
from osprotocol._values.json import decode, encode
from osprotocol._values.large import LoadedRecord, is_large, placeholder_for
from osprotocol._values.schemas.durations import with_iso_durations
from osprotocol._values.type_metadata import has_metadata, metadata_of
from osprotocol.errors import (
    AmbiguousRequestError,
    ChannelNotAllowedError,
    InvalidAnswerError,
    InvalidNameError,
    InvalidOptionError,
    LimitExceededError,
    NotAnApproverError,
    RequestClosedError,
    RequestNotFoundError,
    StaleRequestError,
    VoteConflictError,
)

DECIDED_BY_PEOPLE = ("approved", "rejected", "answered")
"""The statuses of a request that an answer has closed, as opposed to an expiry or a cancel."""
_Answer = Vote | Respond | Delegate | Reassign | Deliver


def check_person(by: str) -> str:
    """Validate the name of the acting person, and return its `identity`.

    Raises:
        InvalidNameError: the name is empty, too long or not printable.
    """
    person = identity(by)
    if not name_key(by) or len(by) > limits.NAME_CHARACTERS or min(by) < " ":
        raise InvalidNameError("name of the person", by[:40], "it is empty, too long or not printable")
    return person


def check_not_group(name: str) -> None:
    """Reject a group as a voter, a delegate or a new user.

    Raises:
        InvalidNameError: the name begins with ``@``.
    """
    if is_group(name_key(name)):
        raise InvalidNameError("name of the person", name[:40], "it is the name of a group")


def decided_by(status: str, answered: Sequence[str]) -> str | None:
    """Return who decided a request: the last of the people in `answered`. None if it expired or was cancelled."""
    return answered[-1] if answered and status in DECIDED_BY_PEOPLE else None


def check_not_decided(run_id: str, is_final: bool, request_id: str, status: str, answered: Sequence[str]) -> None:
    """Report who decided first, for an answer that finds no open request of its kind.

    Pass the id and the status of the latest request of that kind, and the people who `answered` it. `is_final` says
    whether the run has ended.

    Raises:
        RequestClosedError: the request is closed. If the end of the run cancelled it, nothing is raised, and the caller
            reports that end instead.
    """
    if status != "open" and not (is_final and status == "cancelled"):
        raise RequestClosedError(run_id, request_id, status, decided_by(status, answered))


def ambiguous_request_error(
    run_id: str, candidates: Sequence[AnyRequest], kinds: tuple[str, ...]
) -> AmbiguousRequestError:
    """Return the error for an answer that names no request, and may be meant for any of several `candidates`."""
    kind = kinds[0] if candidates[0].kind in kinds else candidates[0].kind
    return AmbiguousRequestError(run_id, "", kind, tuple(request.id for request in candidates))


def _find_request(transition: Transition, request_id: str | None, kinds: tuple[str, ...]) -> RequestState:
    """Return the request with this id, or without an id the only open request. It must count as one of the `kinds`."""
    state, kind = transition.state, kinds[0]
    if request_id is None:
        candidates = open_requests_for(state.requests, kinds)
        if len(candidates) > 1:
            raise ambiguous_request_error(state.id, candidates, kinds)
        if not candidates:
            if state.is_final:
                raise transition.rejection(f"answer its {kind}")
            raise RequestNotFoundError(state.id, "", kind)
        return candidates[0]
    for request in state.requests:
        if request.id == request_id:
            if not counts_as(request, kinds):
                raise RequestNotFoundError(state.id, request_id, kind, request.kind)
            return request
    raise RequestNotFoundError(state.id, request_id, kind)


def _answerable_request(
    transition: Transition, command: _Answer, kinds: tuple[str, ...], seen: str | None = None
) -> tuple[RequestState, str] | None:
    """Find the request that a command is for, check that it can be answered, and return it with the actor's key.

    A closed approval is returned too if the actor has voted on it, so that repeating a vote is harmless. If the
    request's deadline has passed, it is expired here, `transition.error` is set, and None is returned.

    Raises:
        RequestClosedError: the request is closed.
        StaleRequestError: `seen` is given, and is not the current version of the request.
    """
    check_person(command.by)
    eligibility = Eligibility() if isinstance(command, Deliver) else command.eligibility
    person = eligibility.key(command.by)
    request = _find_request(transition, command.request_id, kinds)
    state = transition.state
    if not request.is_open:
        responses = decode(request.responses)
        decider = decided_by(request.status, [response["by"] for response in responses])
        if any(eligibility.key(response["by"]) == person for response in responses) and request.kind == "approval":
            return request, person
        raise RequestClosedError(state.id, request.id, request.status, decider)
    if request.expires_at is not None and transition.now >= request.expires_at:
        expire(transition, request)
        transition.error = RequestClosedError(state.id, request.id, "expired")
        return None
    if seen is not None and seen not in (f"{request.revision}:{request.digest}", request.digest):
        raise StaleRequestError(state.id, request.id, seen[:90], f"{request.revision}:{request.digest}")
    return request, person


def _voter_slot(transition: Transition, request: RequestState, command: Vote | Respond | Delegate) -> VoterSlot:
    """Return the voter slot from which the command's actor answers.

    Raises:
        NotAnApproverError: the actor has no slot.
        InvalidNameError: the actor's name is that of a group.
    """
    if request.at_sign == "group" and not command.eligibility.is_at_user:
        check_not_group(command.by)
    slot = voter_slot_of(request, command.by, command.eligibility)
    if isinstance(slot, DenialReason):
        why = "" if slot is DenialReason.NOT_NAMED else slot.value
        raise NotAnApproverError(transition.state.id, request.id, command.by, tuple(decode(request.approvers)), why)
    return slot


def _response_record(
    transition: Transition, slot: VoterSlot, by: str, approved: bool | None, reason: str | None
) -> dict[str, Any]:
    """Return an entry for `RequestState.responses`. `approved` is None unless it is a vote on an approval."""
    record = {"by": by, "approved": approved, "reason": reason, "at": to_iso(transition.now)}
    record |= {} if identity(slot.name) == identity(by) else {"onBehalfOf": slot.name}
    return record if slot.group is None else {**record, "group": slot.group}


def vote(transition: Transition, command: Vote) -> None:
    """Apply a vote to an approval or an interrupt."""
    request = _find_request(transition, command.request_id, ("approval",))
    if request.kind == "input":
        _vote_on_interrupt(transition, request, command)
    else:
        _vote_on_approval(transition, request, command)


def _vote_on_interrupt(transition: Transition, interrupt: RequestState, command: Vote) -> None:
    """Answer an interrupt with True or False, stored like any answer to an input so that every release can read it."""
    if command.value is not None:
        problem = "approve answers an interrupt with True, and takes no value; use respond for another answer"
        raise InvalidAnswerError(transition.state.id, interrupt.id, (("$", problem),))
    answer = encode(command.approved)
    key = command.eligibility.key
    has_answered = any(key(response["by"]) == key(command.by) for response in decode(interrupt.responses))
    # Repeating the same vote changes nothing.
    if has_answered and interrupt.answer == answer:
        transition.reply = interrupt
        return
    if _answerable_request(transition, command, ("approval",), command.seen) is None:
        return
    request = escalate_if_due(transition, interrupt)
    slot = _voter_slot(transition, request, command)
    answer = _checked_answer(transition, request, request.schema or "{}", answer)
    response = _response_record(transition, slot, command.by, None, command.reason)
    _close_with_answer(transition, request, response, answer, {"reason": command.reason})


def _vote_on_approval(transition: Transition, approval: RequestState, command: Vote) -> None:
    """Record a vote, with its edit of the payload if it has one, and close the approval if the votes decide it."""
    command = edits.without_stale_fields(approval, command)
    version = edits.version_meant(approval, command)
    ready = _answerable_request(transition, command, ("approval",), version)
    if ready is None:
        return
    request, person = ready
    if command.channel is not None and command.channel not in decode(request.channels):
        raise ChannelNotAllowedError(transition.state.id, request.id, command.channel)
    edited_payload = (
        None if command.value is None or edits.is_current_payload(request, command.value) else command.value
    )
    if edited_payload is None and _has_voted(transition, request, person, command):
        transition.reply = request
        return
    request = escalate_if_due(transition, request)
    # Votes on the payload before an edit do not count, and do not occupy a slot.
    slot = _voter_slot(transition, request if edited_payload is None else request._replace(responses="[]"), command)
    if edited_payload is not None:
        request = _edit_payload(transition, request, command, edited_payload)
    response = _response_record(transition, slot, command.by, command.approved, command.reason)
    responses = [*decode(request.responses), response if edited_payload is None else {**response, "changed": True}]
    rules, vote_status = parse_rules(request.rules), "approved" if command.approved else "rejected"
    approvers = decode(request.approvers)
    approvers = [*approvers, *rules.escalate_to] if approvers else []
    verdict = verdict_of(
        responses, approvers, required_approvals_of(request), request.threshold, rules.excluded, request.at_sign
    )
    request = request._replace(responses=encode(responses))
    data = {"requestId": request.id, "by": command.by, "vote": vote_status, "reason": command.reason}
    if verdict is not None:
        close(transition, request, verdict, data)
    else:
        transition.put_request(request)
        transition.emit("request.voted", data, request.position, request.kind)
        transition.reply = request


def _has_voted(transition: Transition, request: RequestState, person: str, command: Vote) -> bool:
    """Return whether the person has already cast this same vote.

    Raises:
        VoteConflictError: the person has cast the opposite vote.
    """
    key = command.eligibility.key
    previous = next(
        (response["approved"] for response in decode(request.responses) if key(response["by"]) == person), None
    )
    if previous is not None and previous is not command.approved:
        raise VoteConflictError(transition.state.id, request.id, command.by, "approved" if previous else "rejected")
    return previous is not None


def _edit_payload(transition: Transition, request: RequestState, command: Vote, value: str) -> RequestState:
    """Return the approval with an edited payload. Earlier votes are dropped, and later votes are on the edit."""
    if not request.is_open:
        voters = [response["by"] for response in decode(request.responses)]
        raise RequestClosedError(transition.state.id, request.id, request.status, decided_by(request.status, voters))
    request = edits.with_edit(request, value)
    if command.eligibility.is_alone and edits.is_changed(request):
        problem = (
            "with four_eyes another person must approve a change, and nobody else can; approve or reject it as it is"
        )
        raise InvalidAnswerError(transition.state.id, request.id, (("$", problem),))
    data = {"requestId": request.id, "by": command.by, "revision": request.revision, "digest": request.digest}
    transition.emit("request.changed", {**data, "payload": decode(value)}, request.position, request.kind)
    return request


def respond(transition: Transition, command: Respond) -> None:
    """Close an input or an attention request with an answer."""
    # A restored run has a hold beside its other requests, so the answer itself has to show which one is meant.
    if command.request_id is None and attention_for(transition.state, RESTORED):
        candidates = [
            candidate
            for candidate in transition.state.requests
            if candidate.is_open and candidate.kind in ("input", "attention")
        ]
        request_ids = request_ids_meant_by(
            decode(command.answer), {candidate.id: decode(candidate.payload) for candidate in candidates}
        )
        command = command._replace(request_id=request_ids[0] if len(request_ids) == 1 else None)
    ready = _answerable_request(transition, command, ("input", "attention"), command.seen)
    if ready is None:
        return
    request = escalate_if_due(transition, ready[0])
    slot, answer = _voter_slot(transition, request, command), command.answer
    if request.kind == "attention":
        if len(command.answer) > limits.PAYLOAD_BYTES:
            size = len(command.answer)
            raise LimitExceededError("answer to an attention request", size, "PAYLOAD_BYTES", limits.PAYLOAD_BYTES)
        _check_attention_answer(transition, request, decode(command.answer))
    elif request.schema is not None:
        answer = _checked_answer(transition, request, request.schema, answer)
    _close_with_answer(transition, request, _response_record(transition, slot, command.by, None, None), answer, {})
    if spending.is_for_budget(request):
        spending.raise_budget(transition, request, decode(command.answer))
    # The person accepts a record for a call that has changed. With "alike", that covers all calls that the same edit of
    # the code has changed.
    if request.kind == "attention" and _action(decode(command.answer)) == "accept":
        payload = decode(request.payload)
        call, decoded_answer = payload["accept"], decode(command.answer)
        is_for_all = isinstance(decoded_answer, dict) and decoded_answer.get("alike") is True and "edit" in payload
        data = {"by": command.by, "edit": payload["edit"]} if is_for_all else {"by": command.by}
        transition.emit("record.accepted", data, payload["key"], call["name"], digest=call["digest"])


def _checked_answer(transition: Transition, request: RequestState, schema_json: str, answer: str) -> str:
    """Validate an answer against a JSON Schema, and return the text to store.

    If the answer fails only because of durations such as ``"2h"``, they are rewritten in ISO 8601.

    Raises:
        InvalidAnswerError: the answer does not fit.
    """
    # Workflow code always has a type, even if an earlier release stored its schema without marking that.
    strictness = Strictness.WHOLE if request.position is None else Strictness.TYPE
    value, schema = decode(answer), decode(schema_json)
    problems = problems_in(value, schema, strictness)
    # A large answer is already stored under its digest, so it cannot be rewritten.
    if problems and isinstance(schema, dict) and schema.get(FROM_TYPE) is True and not is_large(answer):
        value = with_iso_durations(value, schema)
        answer, problems = encode(value) + metadata_of(answer), problems_in(value, schema, strictness)
    if problems:
        raise InvalidAnswerError(transition.state.id, request.id, problems)
    return answer


def deliver(transition: Transition, command: Deliver) -> None:
    """Deliver a message to the request that waits for it, unless that request has expired."""
    ready = _answerable_request(transition, command, ("message",))
    if ready is not None:
        response = _response_record(transition, VoterSlot(command.by), command.by, None, None)
        arrival = command.sent
        sent = {} if arrival is None else {"sent": {"at": arrival.at, "afterEvent": arrival.after_event}}
        _close_with_answer(transition, ready[0], response, command.value, {"message": command.number, **sent})


def delegate(transition: Transition, command: Delegate) -> None:
    """Let another person answer on an approver's behalf. This replaces the approver's earlier delegation, if any."""
    ready = _answerable_request(transition, command, ("approval", "input"))
    if ready is None:
        return
    request, person = ready
    check_person(command.to)
    run_id, key = transition.state.id, command.eligibility.key
    delegate_key = key(command.to)
    if request.at_sign != "person":
        check_not_group(command.to)
    if not request.is_open:
        raise RequestClosedError(run_id, request.id, request.status)
    request = escalate_if_due(transition, request)
    approvers, slot = tuple(decode(request.approvers)), _voter_slot(transition, request, command)
    if not approvers:
        raise InvalidOptionError("to", f"request {request.id} names no approvers, so anyone may answer it already")
    if person in command.eligibility.disabled:
        why = "does not have the role approver, so a delegate's answer would not count"
        raise NotAnApproverError(run_id, request.id, command.by, approvers, why)
    if not slot.is_own(command.by):
        why = f"answers for {slot.name}, and cannot hand that on"
        raise NotAnApproverError(run_id, request.id, command.by, approvers, why)
    rules = parse_rules(request.rules)
    other_delegations = tuple(
        delegation for delegation in rules.handed if delegation.reassigned or key(delegation.by) != person
    )
    # The delegate must be neither excluded nor able to answer already, since each person answers only once. Being
    # somebody's deputy does not count here.
    without_delegation = request._replace(rules=encode_rules(rules._replace(handed=other_delegations)))
    target_slot = voter_slot_of(without_delegation, command.to, command.eligibility._replace(deputy_for=frozenset()))
    if target_slot is not DenialReason.NOT_NAMED or delegate_key == person:
        why = target_slot.value if isinstance(target_slot, DenialReason) else "may answer this already"
        raise InvalidOptionError("to", "must be another person" if delegate_key == person else f"{command.to} {why}")
    delegations = (*other_delegations, StoredDelegation(command.by, command.to, command.reason))
    request = request._replace(rules=encode_rules(rules._replace(handed=delegations)))
    transition.put_request(request)
    data = {"requestId": request.id, "by": command.by, "to": command.to, "reason": command.reason}
    transition.emit("request.delegated", data, request.position, request.kind)
    transition.reply = request


def reassign(transition: Transition, command: Reassign) -> None:
    """Move an approver's slot to another person. Stored as a delegation, so the approvers still match the code."""
    ready = _answerable_request(transition, command, ("approval", "input"))
    if ready is None:
        return
    request, key = ready[0], command.eligibility.key
    for name in (command.old, command.to):
        check_person(name)
    check_not_group(command.to)
    if not request.is_open:
        raise RequestClosedError(transition.state.id, request.id, request.status)
    if key(command.old) == key(command.to):
        raise InvalidOptionError("to", "must be another person")
    if request.approvers == "[]":
        raise InvalidOptionError("to", f"request {request.id} names no approvers, so anyone may answer it already")
    request = escalate_if_due(transition, request)
    rules = parse_rules(request.rules)
    # Repeating the same reassignment changes nothing.
    if any(
        delegation.reassigned and (key(delegation.by), key(delegation.to)) == (key(command.old), key(command.to))
        for delegation in rules.handed
    ):
        transition.reply = request
        return
    slot = voter_slot_to_reassign(request, command.old, command.eligibility)
    if isinstance(slot, DenialReason):
        why = "" if slot is DenialReason.NOT_NAMED else slot.value
        raise NotAnApproverError(transition.state.id, request.id, command.old, tuple(decode(request.approvers)), why)

    def is_replaced(delegation: StoredDelegation) -> bool:
        return (
            identity(delegation.by) == identity(slot.name)
            if delegation.reassigned
            else key(delegation.by) == key(slot.name)
        )

    delegations = tuple(delegation for delegation in rules.handed if not is_replaced(delegation))
    if key(slot.name) != key(command.to):  # Otherwise the slot returns to the approver whom the request names.
        without_delegation = request._replace(rules=encode_rules(rules._replace(handed=delegations)))
        target_slot = voter_slot_of(
            without_delegation, command.to, command.eligibility._replace(deputy_for=frozenset())
        )
        if target_slot not in (DenialReason.NOT_NAMED, DenialReason.REASSIGNED):
            why = (
                target_slot.value
                if isinstance(target_slot, DenialReason)
                else "may answer this already, and has only one answer"
            )
            raise InvalidOptionError("to", f"{command.to} {why}")
        delegations = (*delegations, StoredDelegation(slot.name, command.to, command.reason, reassigned=True))
    request = request._replace(rules=encode_rules(rules._replace(handed=delegations)))
    transition.put_request(request)
    data = {"requestId": request.id, "by": command.old, "to": command.to, "reason": command.reason}
    transition.emit("request.delegated", {**data, "reassignedBy": command.by}, request.position, request.kind)
    transition.reply = request


def add_starters(transition: Transition, command: AddStarters) -> None:
    """Add starters to the run and its children. Four-eyes requests exclude them, including those already open."""
    state = transition.state
    new_starters = tuple(name for name in command.names if name not in transition.policy.starters)
    if not new_starters or state.is_final:
        return
    transition.set(policy=with_starters(state.policy, (*transition.policy.starters, *new_starters)))
    transition.emit("run.joined", {"by": list(new_starters)})
    for request in state.requests:
        if request.is_open and request.topic is None:
            rules = parse_rules(request.rules)._replace(starters=transition.policy.starters)
            # Votes that the new starters have cast, or that were cast on their behalf, no longer count.
            excluded = set(map(name_key, (*new_starters, *command.aliases) if rules.four_eyes else ()))
            votes = [
                response
                for response in decode(request.responses)
                if excluded.isdisjoint(map(name_key, (response["by"], slot_owner(response))))
            ]
            transition.put_request(request._replace(rules=encode_rules(rules), responses=encode(votes)))
    if state.children_moving or state.children_waiting:
        transition.add_followup("children", command)


def _close_with_answer(
    transition: Transition, request: RequestState, response: dict[str, Any], answer: str, data: dict[str, Any]
) -> None:
    """Store an answer and close its request as ``answered``. `data` has further fields for the event."""
    full_text = answer.data if type(answer) is LoadedRecord else answer
    if has_metadata(full_text):
        transition.require_format(format_of(full_text, request.schema))
    if request.kind != "attention" and is_large(answer):
        answer = placeholder_for(answer.encode())
    request = request._replace(answer=answer, responses=encode([*decode(request.responses), response]))
    close(transition, request, "answered", {"requestId": request.id, "by": response["by"], **data})


def _check_attention_answer(transition: Transition, request: RequestState, answer: Any) -> None:
    """Check that an answer is one of the actions that an attention request offers: retry, skip or accept.

    Raises:
        InvalidAnswerError: it is another action, or a skip lacks the value to continue with.
    """
    if is_undo_request(request):  # No code receives the result of an undo, so a skip needs no value.
        if _action(answer) not in ("retry", "skip"):
            raise InvalidAnswerError(transition.state.id, request.id, (("$", 'must be "retry" or "skip"'),))
        return
    allowed = ["retry"]
    if request.position is not None:
        allowed.append("skip")
    if "accept" in (decode(request.payload) or ()):
        allowed.append("accept")
    action = _action(answer)
    if action not in allowed or (action == "skip" and (not isinstance(answer, dict) or "value" not in answer)):
        choices = " or ".join({"skip": '{"action": "skip", "value": ...}'}.get(name, f'"{name}"') for name in allowed)
        raise InvalidAnswerError(transition.state.id, request.id, (("$", f"must be {choices}"),))


def _action(answer: Any) -> Any:
    """Return the action of an answer to an attention request, given as ``"retry"`` or as ``{"action": "retry"}``."""
    return answer.get("action") if isinstance(answer, dict) else answer


def try_new_code(transition: Transition, command: TryNewCode) -> None:
    """Cancel the attention request about a code mismatch, once there is a code version that has not been tried."""
    for request in transition.state.requests:
        tried = (
            tried_codes(decode(request.payload) or {}) if request.holds_run and request.kind == "attention" else None
        )
        if tried is not None and command.code not in tried:
            close(transition, request, "cancelled", {"requestId": request.id, "code": command.code})


def close(transition: Transition, request: RequestState, status: str, data: dict[str, Any]) -> None:
    """Close a request with a status, and let its run continue. `data` has the fields of the ``request.closed`` event.

    A request from the code or an attention request wakes the run. A gate that was rejected, or expired without being
    approved, cancels the run if its `on_reject` says so. Any other gate resumes the run's descendants, unless they have
    another reason to stay paused.
    """
    is_answer = transition.state.open_requests > 1 and status in DECIDED_BY_PEOPLE and request.topic is None
    if is_answer and (restore_hold := attention_for(transition.state, RESTORED)) and restore_hold.key > request.key:
        # The request was open in the backup, and showed a warning about the restore. So answering it also lifts the
        # restore's hold.
        close(transition, restore_hold, "cancelled", {"requestId": restore_hold.id})
    request = request._replace(status=status, closed_at=transition.now)
    transition.put_request(request)
    number = transition.emit("request.closed", {**data, "outcome": status}, request.position, request.kind)
    transition.reply = request
    if transition.state.cancel == "cancelling":
        transition.set(cancel_deadline=completion.cleanup_deadline(transition))
    if request.position is not None:
        transition.wake(number)
    elif request.kind == "attention":
        transition.set(deaths=0)
        if transition.state.attempt:  # A pending run keeps waiting for its start.
            transition.wake(number)
    elif request.on_reject == "cancel" and (status == "rejected" or (status == "expired" and not request.auto_approve)):
        reason = data.get("reason") or ("a gate expired" if status == "expired" else "a gate was rejected")
        completion.cancel(transition, Cancel(data.get("by") or "expiry", reason, following=True))
        transition.reply = request
    elif transition.state.pause_at is None:
        propagate_pause(transition)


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
    transition.fence(command.epoch)
    state = transition.state
    request = next((loaded for loaded in state.requests if loaded.id == command.request_id), None)
    if request is None:
        raise RequestNotFoundError(state.id, command.request_id, "input")
    is_ended_by_cancel = state.cancel == "cancelling" and (
        request.kind != "attention" or request.opened_at < (state.cancel_at or 0)
    )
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
