"""Decides which approvals and inputs a retry or fork must request again."""

from __future__ import annotations

from collections.abc import Callable

from osprotocol._engine.runs.request_files import payload_to_copy
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.edits import shown_digest
from osprotocol._lifecycle.eligibility import VoterSlot, voter_slot_of
from osprotocol._lifecycle.positions import behind
from osprotocol._lifecycle.rules import parse_rules, text_of
from osprotocol._lifecycle.state import RequestState, RunState
from osprotocol._runtime.records import Recorded
from osprotocol._runtime.replay import Replay
from osprotocol._store.directory import eligibility_of
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode
from osprotocol.engine import Acting

Judge = Callable[[RequestState], bool]
"""Returns whether the person who creates a run could have decided an inherited request alone."""


def judge_for(transaction: Transaction, by: str, who: Acting | None) -> Judge:
    """Return the judge for a run that a person creates. That person counts as one of its starters."""

    def judge(request: RequestState) -> bool:
        if request.required > 1 or (who is not None and not who.answers):
            return False
        rules = parse_rules(request.rules)
        rules = rules._replace(starters=(by, *rules.starters), handed=())
        unanswered = request._replace(rules=text_of(rules), responses="[]")
        eligibility = eligibility_of(
            transaction.rows, by, [unanswered], transaction.now, strict=who is not None and who.strict
        )
        slot = voter_slot_of(unanswered, by, eligibility._replace(deputy_for=frozenset()))
        return isinstance(slot, VoterSlot)

    return judge


def deny_all(request: RequestState) -> bool:
    """Return False: the judge for a run whose creator could answer no request."""
    return False


def drop_decisions(transaction: Transaction, kept: Replay, judge: Judge) -> None:
    """Drop the decisions that the creator of the new run could not have made alone.

    One vote authorizes one payment: otherwise anyone could make more by forking after it. The operations after the
    request stay reusable, so a new approval repeats none of them.
    """
    for one in list(kept.reusable):
        if one.kind == "request" and not _is_inherited(transaction, one, judge):
            kept.reusable.take(one.position, one.kind, one.name, one.digest)
    requests = [position for position, one in kept.recorded.items() if one.kind == "request"]
    dropped = {position for position in requests if not _is_inherited(transaction, kept.recorded[position], judge)}
    kept.set_aside([*dropped], [position for position in behind(kept.recorded, dropped) if position not in dropped])


def _is_inherited(transaction: Transaction, one: Recorded, judge: Judge) -> bool:
    """Return whether a decision is inherited: one vote was enough for it, and this person could have cast it."""
    request_id = "" if one.begun is None else decode(one.begun.value)["requestId"]
    found = transaction.rows("request_by_id", request_id)
    if not found:
        return False  # its run was deleted, and with it the rules for who decides
    request = RequestState._make(found[0])
    is_for_anybody = request.approvers == "[]" and not parse_rules(request.rules).excluded
    return (request.kind == "input" and is_for_anybody) or judge(request)


def copy_gates(transaction: Transaction, source: RunState, key: int, last: int, judge: Judge | None) -> None:
    """Copy to the new run the approval gates that the source had by event `last`.

    A gate that was passed stays passed, unless `judge` says that this person could not have passed it.
    """
    for gate in transaction.requests(source.key):
        is_gate = gate.position is None and gate.kind == "approval"
        was_passed = gate.status == "approved" or (gate.status == "expired" and gate.auto_approve)
        was_passed = was_passed or (gate.status == "rejected" and gate.on_reject == "continue")
        applies = not was_passed or int(gate.id.rpartition("-")[2]) <= last  # an open gate holds copies too
        if not (is_gate and applies) or (was_passed and (judge is None or judge(gate))):
            continue
        rules, approvers = parse_rules(gate.rules), decode(gate.approvers)
        if rules.escalated:
            approvers = approvers[: -len(rules.escalate_to)]
        transaction.apply(
            key,
            c.OpenRequest(
                epoch=None,
                key=transaction.next_request_key(),
                kind=gate.kind,
                position=None,
                prompt=gate.prompt,
                payload=payload_to_copy(transaction, gate),
                digest=shown_digest(gate.prompt, gate.payload),
                timeout_ms=_after_ms(gate, gate.expires_at),
                approvers=tuple(approvers),
                required=gate.required,
                threshold=gate.threshold,
                auto_approve=bool(gate.auto_approve),
                on_reject=gate.on_reject,
                channels=tuple(decode(gate.channels)),
                four_eyes=rules.four_eyes,
                not_by=rules.not_by,
                remind_ms=rules.remind_ms,
                escalate_ms=_after_ms(gate, rules.escalate_at),
                escalate_to=rules.escalate_to,
            ),
        )


def _after_ms(gate: RequestState, at: int | None) -> int | None:
    """Return the milliseconds from the opening of a gate to an instant."""
    return None if at is None else max(1, (at - gate.opened_at) // 1_000)
