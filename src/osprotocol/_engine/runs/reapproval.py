"""Which decisions of people a run made from another has to ask for again."""

from __future__ import annotations

from collections.abc import Callable

from osprotocol._engine.runs.request_files import payload_to_copy
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.edits import shown_digest
from osprotocol._lifecycle.eligibility import Seat, seat_of
from osprotocol._lifecycle.positions import behind
from osprotocol._lifecycle.rules import parse_rules, text_of
from osprotocol._lifecycle.state import RequestState, RunState
from osprotocol._runtime.replay import Recorded, Replay
from osprotocol._store.directory import standing_of
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode
from osprotocol.engine import Acting

Judge = Callable[[RequestState], bool]
"""Whether whoever makes a run could alone have decided a request that it takes over."""


def judge_for(transaction: Transaction, by: str, who: Acting | None) -> Judge:
    """The judge where a person makes a run, who then is one of those who started it."""

    def judge(request: RequestState) -> bool:
        if request.required > 1 or (who is not None and not who.answers):
            return False
        rules = parse_rules(request.rules)
        rules = rules._replace(starters=(by, *rules.starters), handed=())
        asked = request._replace(rules=text_of(rules), responses="[]")
        standing = standing_of(transaction.rows, by, [asked], transaction.now, strict=who is not None and who.strict)
        seat = seat_of(asked, by, standing._replace(covers=frozenset()))
        return isinstance(seat, Seat)

    return judge


def nobody(request: RequestState) -> bool:
    """The judge where nobody who could answer makes the run."""
    return False


def ask_again(transaction: Transaction, kept: Replay, judge: Judge) -> None:
    """Take out the decisions that whoever makes the new run could not have made alone.

    One vote is for one payment: with a fork behind it anybody could have made more. What was done behind the question
    is offered, so a yes repeats nothing.
    """
    for one in list(kept.offers):
        if one.kind == "request" and not _stands(transaction, one, judge):
            kept.offers.take(one.position, one.kind, one.name, one.digest)
    requests = [position for position, one in kept.recorded.items() if one.kind == "request"]
    asked = {position for position in requests if not _stands(transaction, kept.recorded[position], judge)}
    kept.set_aside([*asked], [position for position in behind(kept.recorded, asked) if position not in asked])


def _stands(transaction: Transaction, one: Recorded, judge: Judge) -> bool:
    """Whether a decision is taken over: one vote was enough for it, and this person could have given it."""
    request_id = "" if one.begun is None else decode(one.begun.value)["requestId"]
    found = transaction.rows("request_by_id", request_id)
    if not found:
        return False  # its run was deleted, and with it who had to decide
    request = RequestState._make(found[0])
    is_for_anybody = request.approvers == "[]" and not parse_rules(request.rules).excluded
    return (request.kind == "input" and is_for_anybody) or judge(request)


def copy_gates(transaction: Transaction, source: RunState, key: int, last: int, judge: Judge | None) -> None:
    """Put the approvals in front of the new run that stood in front of the other by event `last`.

    Those that were given stay given, unless `judge` says that this person could not have given them.
    """
    for gate in transaction.requests(source.key):
        is_one = gate.position is None and gate.kind == "approval"
        was_passed = gate.status == "approved" or (gate.status == "expired" and gate.auto_approve)
        was_passed = was_passed or (gate.status == "rejected" and gate.on_reject == "continue")
        stood = not was_passed or int(gate.id.rpartition("-")[2]) <= last  # whoever holds a run holds its copies
        if not (is_one and stood) or (was_passed and (judge is None or judge(gate))):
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
    """How long after it was asked an instant is."""
    return None if at is None else max(1, (at - gate.opened_at) // 1_000)
