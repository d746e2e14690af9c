"""Requests: asking, voting, answering, handing on, expiring. One vote a person; the first commit decides."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

from osprotocol import _limits
from osprotocol._clock import to_iso
from osprotocol._lifecycle import edits, spending
from osprotocol._lifecycle.commands import (
    AddStarters,
    Cancel,
    Delegate,
    Deliver,
    Reassign,
    Reconsider,
    RefuseAnswer,
    Respond,
    Vote,
)
from osprotocol._lifecycle.eligibility import (
    Bar,
    Seat,
    Standing,
    is_group,
    name_key,
    owner_of,
    required_of,
    seat_of,
    seat_to_reassign,
    verdict_of,
)
from osprotocol._lifecycle.eligibility import identity as identity
from osprotocol._lifecycle.policy import with_starters
from osprotocol._lifecycle.rules import Handed, escalates_at, parse_rules, text_of
from osprotocol._lifecycle.schema import Strictness, problems_in
from osprotocol._lifecycle.state import RequestState
from osprotocol._lifecycle.transition import Change
from osprotocol._values.json import decode, encode
from osprotocol._values.large import is_large, stand_in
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

_US_PER_MS = 1_000
_DECIDED_BY_PEOPLE = ("approved", "rejected", "answered")


def check_person(by: str) -> str:
    """The identity of who acts.

    Raises:
        InvalidNameError: the name is empty, too long or not printable.
    """
    person = identity(by)
    if not name_key(by) or len(by) > _limits.NAME_CHARACTERS or min(by) < " ":
        raise InvalidNameError("name of the person", by[:40], "it is empty, too long or not printable")
    return person


def check_not_group(name: str) -> None:
    """Reject a group as a voter, a delegate or a new user.

    Raises:
        InvalidNameError: the name begins with ``@``.
    """
    if is_group(name_key(name)):
        raise InvalidNameError("name of the person", name[:40], "it is the name of a group")


def closer_of(status: str, answered: Sequence[str]) -> str | None:
    """Who decided a request, of those who answered; nobody if its time was over or it was cancelled."""
    return answered[-1] if answered and status in _DECIDED_BY_PEOPLE else None


def check_winner(run_id: str, is_final: bool, request_id: str, status: str, answered: Sequence[str]) -> None:
    """An answer came to a run of which nothing of that kind is open; the last such request tells who was quicker.

    Raises:
        RequestClosedError: it was decided. Where the end of the run closed it, that is what to tell.
    """
    if status != "open" and not (is_final and status == "cancelled"):
        raise RequestClosedError(run_id, request_id, status, closer_of(status, answered))


def _find(change: Change, request_id: str | None, kinds: tuple[str, ...]) -> RequestState:
    state, kind = change.state, kinds[0]
    if request_id is None:
        candidates = [request for request in state.requests if request.is_open and request.kind in kinds]
        if len(candidates) > 1:
            raise AmbiguousRequestError(state.id, "", kind, tuple(request.id for request in candidates))
        if not candidates:
            if state.is_final:
                raise change.refuse(f"answer its {kind}")
            raise RequestNotFoundError(state.id, "", kind)
        return candidates[0]
    for request in state.requests:
        if request.id == request_id:
            if request.kind not in kinds:
                raise RequestNotFoundError(state.id, request_id, kind, request.kind)
            return request
    raise RequestNotFoundError(state.id, request_id, kind)


def _ready_to_answer(
    change: Change, request_id: str | None, kinds: tuple[str, ...], by: str, seen: str | None, standing: Standing
) -> tuple[RequestState, str] | None:
    """The request and the person's key; None when the answer comes too late and `change.error` says so."""
    check_person(by)
    person = standing.key(by)
    request = _find(change, request_id, kinds)
    state = change.state
    if not request.is_open:
        responses = decode(request.responses)
        closer = closer_of(request.status, [response["by"] for response in responses])
        if any(standing.key(response["by"]) == person for response in responses) and request.kind == "approval":
            return request, person
        raise RequestClosedError(state.id, request.id, request.status, closer)
    if request.expires_at is not None and change.now >= request.expires_at:
        expire(change, request)
        change.error = RequestClosedError(state.id, request.id, "expired")
        return None
    if seen is not None and seen not in (f"{request.revision}:{request.digest}", request.digest):
        raise StaleRequestError(state.id, request.id, seen[:90], f"{request.revision}:{request.digest}")
    return request, person


def _as_of_now(change: Change, request: RequestState) -> RequestState:
    """The request with everybody who may answer by now, also if no worker has seen to its timer."""
    escalation = escalates_at(request.rules) if request.is_open else None
    return request if escalation is None or change.now < escalation else escalate(change, request)


def _seat(change: Change, request: RequestState, command: Vote | Respond | Delegate) -> Seat:
    """From which somebody answers.

    Raises:
        NotAnApproverError: they have none.
        InvalidNameError: the name is that of a group.
    """
    if request.at_sign == "group" and not command.standing.is_at_user:
        check_not_group(command.by)
    seat = seat_of(request, command.by, command.standing)
    if isinstance(seat, Bar):
        why = "" if seat is Bar.NOT_NAMED else seat.value
        raise NotAnApproverError(change.state.id, request.id, command.by, tuple(decode(request.approvers)), why)
    return seat


def _given(change: Change, seat: Seat, by: str, approved: bool | None, reason: str | None) -> dict[str, Any]:
    """An answer as it is kept."""
    told = {"by": by, "approved": approved, "reason": reason, "at": to_iso(change.now)}
    told |= {} if identity(seat.name) == identity(by) else {"onBehalfOf": seat.name}
    return told if seat.group is None else {**told, "group": seat.group}


def vote(change: Change, command: Vote) -> None:
    found = _find(change, command.request_id, ("approval",))
    command = edits.with_current_fields(found, command)
    meant = edits.version_meant(found, command)
    ready = _ready_to_answer(change, command.request_id, ("approval",), command.by, meant, command.standing)
    if ready is None:
        return
    request, person = ready
    if command.channel is not None and command.channel not in decode(request.channels):
        raise ChannelNotAllowedError(change.state.id, request.id, command.channel)
    value = None if command.value is None or edits.is_shown(request, command.value) else command.value
    if value is None and _has_voted(change, request, person, command):
        change.reply = request
        return
    request = _as_of_now(change, request)
    # Votes for what was there before a change do not count, nor do they take a seat.
    seat = _seat(change, request if value is None else request._replace(responses="[]"), command)
    if value is not None:
        request = _change_to(change, request, command, value)
    response = _given(change, seat, command.by, command.approved, command.reason)
    responses = [*decode(request.responses), response if value is None else {**response, "changed": True}]
    rules, word = parse_rules(request.rules), "approved" if command.approved else "rejected"
    asked = decode(request.approvers)
    asked = [*asked, *rules.escalate_to] if asked else []
    verdict = verdict_of(responses, asked, required_of(request), request.threshold, rules.excluded, request.at_sign)
    request = request._replace(responses=encode(responses))
    told = {"requestId": request.id, "by": command.by, "vote": word, "reason": command.reason}
    if verdict is not None:
        close(change, request, verdict, told)
    else:
        change.put(request)
        change.emit("request.voted", told, request.position, request.kind)
        change.reply = request


def _has_voted(change: Change, request: RequestState, person: str, command: Vote) -> bool:
    """Whether somebody says again what they have said.

    Raises:
        VoteConflictError: they say something else now.
    """
    key = command.standing.key
    given = next((one["approved"] for one in decode(request.responses) if key(one["by"]) == person), None)
    if given is not None and given is not command.approved:
        raise VoteConflictError(change.state.id, request.id, command.by, "approved" if given else "rejected")
    return given is not None


def _change_to(change: Change, request: RequestState, command: Vote, value: str) -> RequestState:
    """Something else is to be approved: everybody votes on that from here on."""
    if not request.is_open:
        voters = [response["by"] for response in decode(request.responses)]
        raise RequestClosedError(change.state.id, request.id, request.status, closer_of(request.status, voters))
    request = edits.change_to(request, value)
    if command.standing.is_alone and edits.is_changed(request):
        problem = (
            "with four_eyes another person must approve a change, and nobody else can; approve or reject it as it is"
        )
        raise InvalidAnswerError(change.state.id, request.id, (("$", problem),))
    told = {"requestId": request.id, "by": command.by, "revision": request.revision, "digest": request.digest}
    change.emit("request.changed", {**told, "payload": decode(value)}, request.position, request.kind)
    return request


def respond(change: Change, command: Respond) -> None:
    ready = _ready_to_answer(
        change, command.request_id, ("input", "attention"), command.by, command.seen, command.standing
    )
    if ready is None:
        return
    request = _as_of_now(change, ready[0])
    seat = _seat(change, request, command)
    if request.kind == "attention":
        if len(command.answer) > _limits.PAYLOAD_BYTES:
            size = len(command.answer)
            raise LimitExceededError("answer to an attention request", size, "PAYLOAD_BYTES", _limits.PAYLOAD_BYTES)
        _check_attention(change, request, decode(command.answer))
    elif request.schema is not None:
        # Workflow code always has a type, even if a release stored its schema without saying so.
        strictness = Strictness.WHOLE if request.position is None else Strictness.TYPE
        problems = problems_in(decode(command.answer), decode(request.schema), strictness)
        if problems:
            raise InvalidAnswerError(change.state.id, request.id, problems)
    _answer(change, request, _given(change, seat, command.by, None, None), command.answer, {})
    if spending.is_for_budget(request):
        spending.raise_budget(change, request, decode(command.answer))
    if request.kind == "attention" and _action(decode(command.answer)) == "accept":
        payload = decode(request.payload)
        change.emit("record.accepted", {"by": command.by}, payload["key"], payload["accept"]["name"])
        change.events[-1] = change.events[-1]._replace(digest=payload["accept"]["digest"])


def deliver(change: Change, command: Deliver) -> None:
    """The code gets a message that it waits for; nothing happens if its time is over."""
    ready = _ready_to_answer(change, command.request_id, ("message",), command.by, None, Standing())
    if ready is not None:
        response = _given(change, Seat(command.by), command.by, None, None)
        sent = {} if command.sent is None else {"sent": {"at": command.sent[0], "afterEvent": command.sent[1]}}
        _answer(change, ready[0], response, command.value, {"message": command.number, **sent})


def delegate(change: Change, command: Delegate) -> None:
    """Let another person answer in somebody's place."""
    ready = _ready_to_answer(change, command.request_id, ("approval", "input"), command.by, None, command.standing)
    if ready is None:
        return
    request, person = ready
    check_person(command.to)
    run_id, key = change.state.id, command.standing.key
    to = key(command.to)
    if request.at_sign != "person":
        check_not_group(command.to)
    if not request.is_open:
        raise RequestClosedError(run_id, request.id, request.status)
    request = _as_of_now(change, request)
    approvers, seat = tuple(decode(request.approvers)), _seat(change, request, command)
    if not approvers:
        raise InvalidOptionError("to", f"request {request.id} names no approvers, so anyone may answer it already")
    if person in command.standing.disabled:
        why = "does not have the role approver, so a delegate's answer would not count"
        raise NotAnApproverError(run_id, request.id, command.by, approvers, why)
    if not seat.is_own(command.by):
        why = f"answers for {seat.name}, and cannot hand that on"
        raise NotAnApproverError(run_id, request.id, command.by, approvers, why)
    rules = parse_rules(request.rules)
    others = tuple(one for one in rules.handed if one.reassigned or key(one.by) != person)
    known = request._replace(rules=text_of(rules._replace(handed=others)))
    theirs = seat_of(known, command.to, command.standing._replace(covers=frozenset()))
    if theirs is not Bar.NOT_NAMED or to == person:
        why = theirs.value if isinstance(theirs, Bar) else "may answer this already"
        raise InvalidOptionError("to", "must be another person" if to == person else f"{command.to} {why}")
    handed = (*others, Handed(command.by, command.to, command.reason))
    request = request._replace(rules=text_of(rules._replace(handed=handed)))
    change.put(request)
    told = {"requestId": request.id, "by": command.by, "to": command.to, "reason": command.reason}
    change.emit("request.delegated", told, request.position, request.kind)
    change.reply = request


def reassign(change: Change, command: Reassign) -> None:
    """Give somebody's answer to another person. It is stored as a delegation, so the code's approvers still fit."""
    ready = _ready_to_answer(change, command.request_id, ("approval", "input"), command.by, None, command.standing)
    if ready is None:
        return
    request, key = ready[0], command.standing.key
    for name in (command.old, command.to):
        check_person(name)
    check_not_group(command.to)
    if not request.is_open:
        raise RequestClosedError(change.state.id, request.id, request.status)
    if key(command.old) == key(command.to):
        raise InvalidOptionError("to", "must be another person")
    if request.approvers == "[]":
        raise InvalidOptionError("to", f"request {request.id} names no approvers, so anyone may answer it already")
    request = _as_of_now(change, request)
    rules = parse_rules(request.rules)
    if any(
        one.reassigned and (key(one.by), key(one.to)) == (key(command.old), key(command.to)) for one in rules.handed
    ):
        change.reply = request
        return
    seat = seat_to_reassign(request, command.old, command.standing)
    if isinstance(seat, Bar):
        why = "" if seat is Bar.NOT_NAMED else seat.value
        raise NotAnApproverError(change.state.id, request.id, command.old, tuple(decode(request.approvers)), why)

    def is_replaced(one: Handed) -> bool:
        return identity(one.by) == identity(seat.name) if one.reassigned else key(one.by) == key(seat.name)

    handed = tuple(one for one in rules.handed if not is_replaced(one))
    if key(seat.name) != key(command.to):  # else it goes back to the person whom the request names
        own = request._replace(rules=text_of(rules._replace(handed=handed)))
        theirs = seat_of(own, command.to, command.standing._replace(covers=frozenset()))
        if theirs not in (Bar.NOT_NAMED, Bar.REASSIGNED):
            why = theirs.value if isinstance(theirs, Bar) else "may answer this already, and has only one answer"
            raise InvalidOptionError("to", f"{command.to} {why}")
        handed = (*handed, Handed(seat.name, command.to, command.reason, reassigned=True))
    request = request._replace(rules=text_of(rules._replace(handed=handed)))
    change.put(request)
    told = {"requestId": request.id, "by": command.old, "to": command.to, "reason": command.reason}
    change.emit("request.delegated", {**told, "reassignedBy": command.by}, request.position, request.kind)
    change.reply = request


def add_starters(change: Change, command: AddStarters) -> None:
    """Exclude further people from what the run and its children ask, also from what is open."""
    state = change.state
    new = tuple(name for name in command.names if name not in change.policy.starters)
    if not new or state.is_final:
        return
    change.set(policy=with_starters(state.policy, (*change.policy.starters, *new)))
    change.emit("run.joined", {"by": list(new)})
    for request in state.requests:
        if request.is_open and request.topic is None:
            rules = parse_rules(request.rules)._replace(starters=change.policy.starters)
            gone = set(map(name_key, new if rules.four_eyes else ()))
            votes = [
                one for one in decode(request.responses) if gone.isdisjoint(map(name_key, (one["by"], owner_of(one))))
            ]
            change.put(request._replace(rules=text_of(rules), responses=encode(votes)))
    if state.children_moving or state.children_waiting:
        change.follow("children", command)


def _answer(change: Change, request: RequestState, response: dict[str, Any], answer: str, told: dict[str, Any]) -> None:
    if request.kind != "attention" and is_large(answer):
        answer = stand_in(answer.encode())
    request = request._replace(answer=answer, responses=encode([*decode(request.responses), response]))
    close(change, request, "answered", {"requestId": request.id, "by": response["by"], **told})


def _check_attention(change: Change, request: RequestState, answer: Any) -> None:
    allowed = ["retry"]
    if request.position is not None:
        allowed.append("skip")
    if "accept" in (decode(request.payload) or ()):
        allowed.append("accept")
    action = _action(answer)
    if action not in allowed or (action == "skip" and (not isinstance(answer, dict) or "value" not in answer)):
        choices = " or ".join({"skip": '{"action": "skip", "value": ...}'}.get(one, f'"{one}"') for one in allowed)
        raise InvalidAnswerError(change.state.id, request.id, (("$", f"must be {choices}"),))


def _action(answer: Any) -> Any:
    return answer.get("action") if isinstance(answer, dict) else answer


def reconsider(change: Change, command: Reconsider) -> None:
    """Withdraw the question what to do with a run that no code fitted: there is code now that has not tried."""
    for request in change.state.requests:
        tried = (decode(request.payload) or {}).get("tried") if request.holds and request.kind == "attention" else None
        if tried is not None and command.code not in tried:
            close(change, request, "cancelled", {"requestId": request.id, "code": command.code})


def close(change: Change, request: RequestState, status: str, told: dict[str, Any]) -> None:
    """Decide a request; its run has something to do then."""
    request = request._replace(status=status, closed_at=change.now)
    change.put(request)
    number = change.emit("request.closed", {**told, "outcome": status}, request.position, request.kind)
    change.reply = request
    if request.position is not None:
        change.wake(number)
    elif request.kind == "attention":
        change.set(deaths=0)
        change.wake(number)
    elif request.on_reject == "cancel" and (status == "rejected" or (status == "expired" and not request.auto_approve)):
        from osprotocol._lifecycle import completion

        reason = told.get("reason") or f"a gate was {status}"
        completion.cancel(change, Cancel(told.get("by") or "expiry", reason, following=True))
        change.reply = request


def expire(change: Change, request: RequestState) -> None:
    """Nobody decided it in time."""
    close(change, request, "expired", {"requestId": request.id})


def escalate(change: Change, request: RequestState) -> RequestState:
    """Nobody decided it so far: further people may from now on."""
    rules = parse_rules(request.rules)
    request = request._replace(
        approvers=encode([*decode(request.approvers), *rules.escalate_to]),
        rules=text_of(rules._replace(escalated=True)),
    )
    change.put(request)
    told = {"requestId": request.id, "to": list(rules.escalate_to)}
    change.emit("request.escalated", told, request.position, request.kind)
    return request


def refuse_answer(change: Change, command: RefuseAnswer) -> None:
    change.fence(command.epoch)
    state = change.state
    request = next((known for known in state.requests if known.id == command.request_id), None)
    if request is None:
        raise RequestNotFoundError(state.id, command.request_id, "input")
    if request.status not in ("answered", "approved") or state.cancel == "cancelling":
        return  # it was decided otherwise meanwhile, and a run that ends asks nobody
    request = edits.unchanged(request)._replace(
        status="open",
        closed_at=None,
        responses="[]",
        revision=request.revision + 1,
        message=command.message[: _limits.TEXT_CHARACTERS],
    )
    change.put(request)
    change.emit(
        "request.reopened",
        {"requestId": request.id, "revision": request.revision, "message": request.message},
        request.position,
        request.kind,
    )
