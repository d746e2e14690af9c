"""Decides which approvals and inputs a retry or fork must request again."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator

from osprotocol._engine.runs.request_files import payload_to_copy
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle import saga_records
from osprotocol._lifecycle.edits import shown_digest
from osprotocol._lifecycle.eligibility import VoterSlot, voter_slot_of
from osprotocol._lifecycle.formats import SAGAS
from osprotocol._lifecycle.positions import behind
from osprotocol._lifecycle.rules import parse_rules, text_of
from osprotocol._lifecycle.state import RequestState, RunState
from osprotocol._runtime.replay.history import History
from osprotocol._runtime.replay.reader import read_journal
from osprotocol._runtime.replay.records import Recorded
from osprotocol._runtime.replay.retry_plan import hosted_after
from osprotocol._runtime.replay.saga_blocks import block_of, is_in_rollback
from osprotocol._store import decisions
from osprotocol._store.directory import eligibility_of
from osprotocol._store.queries import ALL_ROWS
from osprotocol._store.reader import last_successor
from osprotocol._store.rows import LogRow, run_of_row
from osprotocol._store.transaction import SHORT_JOURNAL_EVENTS, Transaction
from osprotocol._values.json import decode, encode
from osprotocol.engine import Acting
from osprotocol.errors import InvalidTransitionError, _prices
from osprotocol.protocol.run import RunStatus

Judge = Callable[[RequestState], bool]
"""Returns whether the person who creates a run could have decided an inherited request alone."""
_MOST_WARNINGS = 20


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
    """The judge for a run whose creator could answer no request. A message is no decision."""
    return request.kind == "message"


class Review:
    """Reviews the decisions, in a run and its descendants, that a fork or a repeated retry would rest on.

    One vote authorizes one payment: otherwise anyone could make more by forking after it.

    Args:
        rests_on_gate_by_key: lets reviews with the same judge share what they find in the predecessors of runs.

    Attributes:
        repeats_children: it has marked a child run to be repeated, which workers of 0.3.0 would adopt.
    """

    def __init__(
        self, transaction: Transaction, judge: Judge, rests_on_gate_by_key: dict[int, bool] | None = None
    ) -> None:
        self._transaction, self._judge = transaction, judge
        self._rests_on_gate_by_key = {} if rests_on_gate_by_key is None else rests_on_gate_by_key
        self._warnings: dict[str, None] = {}
        self.repeats_children = False

    def drop_decisions(self, source: RunState, kept: History) -> None:
        """Drop the decisions that the creator of the new run could not have made alone.

        The operations after them stay reusable, so a new approval repeats none of them.

        Raises:
            InvalidTransitionError: a child run that rests on a decision was deleted, or asking would split a saga.
        """
        dropped = set()
        for one in self._records_of(source, kept):
            if not self._must_ask(one):
                continue
            if kept.recorded.get(one.position) is one:
                dropped.add(one.position)
            elif one.kind == "request":
                kept.reusable.remove(one)
            if one.kind == "child":  # in its record, so that it also holds for a retry of the new run
                data = {"runId": _child_id(one), "repeat": "again" if one.completed is None else "fork"}
                one.begun = (one.begun or one.last)._replace(type="child.started", value=encode(data))
                one.completed, self.repeats_children = None, True
        _check_sagas_stay_whole(source, source, kept, dropped)
        later = dict.fromkeys((*behind(kept.recorded, dropped), *hosted_after(kept, dropped)))
        kept.set_aside(sorted(dropped), [at for at in later if at not in dropped])

    def has_decisions(self, run: RunState) -> bool:
        """Return whether the outcome of a run rests on a decision that has to be made again."""
        history = read_journal(self._transaction.journal(run.key))
        records = self._records_of(run, history)
        ended = (one for one in records if one.completed and (one.kind == "child" or one.name in decisions.KINDS))
        found = [one for one in ended if self._must_ask(one)]  # all of them, for their warnings
        if run.status is RunStatus.COMPLETED and run.format >= SAGAS and run.parent is not None:
            # The error names the parent, which would otherwise take the child's outcome without the decision.
            parent = self._transaction.state(run.parent)
            _check_sagas_stay_whole(parent, run, history, [record.position for record in found])
        if found or any(_own_gates_to_copy(self._transaction, run, run.event, self._judge)):
            return True
        return self._rests_on_earlier_gate(run)

    def _rests_on_earlier_gate(self, run: RunState) -> bool:
        """Return whether a run that this one continues has a gate that has to be passed again."""
        known = self._rests_on_gate_by_key
        checked, is_found = [run.key], False
        for earlier in _continued_runs(self._transaction, run):
            is_found = bool(_gates_to_pass_again(self._transaction, earlier, self._judge) or known.get(earlier.key))
            if is_found or earlier.key in known:
                break
            checked.append(earlier.key)
        known.update(dict.fromkeys(checked, is_found))
        return is_found

    def warn(self, key: int) -> None:
        """Log to a run what cannot be requested again."""
        for text in list(self._warnings)[:_MOST_WARNINGS]:
            self._transaction.log(LogRow(key, self._transaction.now, "warning", text, 1))

    def _records_of(self, run: RunState, history: History) -> list[Recorded]:
        """Return a run's requests and child runs, and note the decisions of its earlier chapters."""
        transaction = self._transaction
        if past := [one for one in _of_past_chapters(transaction, run) if _was_passed(one) or one.status == "answered"]:
            last = max(past, key=lambda one: one.opened_at)
            what = f"the {last.kind} {last.prompt[:80]!r} (request {last.id})"
            more = f" and {len(past) - 1} before it" if len(past) > 1 else ""
            self._warnings[f"this run rests on {what}{more}: earlier chapters do not ask again"] = None
        records = _requests_and_children(history)
        ids = ((_child_id(one),) for one in records if one.kind == "child")
        _prefetch(transaction, list(map(run_of_row, transaction.prefetch("load_run_by_id", ids))))
        return records

    def _must_ask(self, one: Recorded) -> bool:
        if one.kind == "request":
            return not _is_inherited(self._transaction, one, self._judge)
        run_id = _child_id(one)
        if one.completed is None:
            if (newest := last_successor(self._transaction.find, run_id)) is not None:
                self.has_decisions(newest)  # for the warnings: it may get more decisions before the code reaches it
            return True
        if (child := self._transaction.find(run_id)) is not None:
            return not _was_stopped(child) and self.has_decisions(child)
        if self._transaction.rows("decision_of_deleted_run", run_id):
            advice = f"this child run cannot ask for its approval again; fork from an earlier step ({_prices.FORK})"
            raise InvalidTransitionError(run_id, "fork", "deleted", advice)
        if run_id:  # otherwise a person gave the result
            self._warnings[f"child run {one.name} was deleted, so no approval in it is requested again"] = None
        return False


def _requests_and_children(history: History) -> list[Recorded]:
    """Return them without the requests of rollbacks, whose answers authorize no work."""
    blocks = history.saga_blocks()
    records = (*history.recorded.values(), *history.reusable)
    found = (record for record in records if record.kind in ("request", "child"))
    return [record for record in found if not is_in_rollback(record.position, blocks)]


def _check_sagas_stay_whole(copied: RunState, run: RunState, history: History, dropped: Collection[str]) -> None:
    """Reject a copy that would ask again before the end of a rollback, or after an undo of a completed saga.

    The former would reuse undone work. In the latter, a rejection would undo work that the source keeps.
    """
    blocks = history.saga_blocks()
    if not (blocks and dropped):
        return
    leaving = {*dropped, *behind(history.recorded, dropped)}
    reopened = {block_of(position, blocks) for position in dropped}
    for position, record in history.recorded.items():
        block = block_of(position, blocks)
        loses_rollback = record.last.type == saga_records.ROLLED_BACK and position in leaving
        keeps_undo = record.last.type == saga_records.UNDO_REGISTERED and position not in leaving
        if loses_rollback or (keeps_undo and block in reopened):
            advice = (
                f"a saga of run {run.id} has ended, and rests on a decision that would have to "
                f"be made again; fork from a step before that saga, but check first: {_prices.FORK}"
            )
            raise InvalidTransitionError(copied.id, "be repeated", copied.status.value, advice)


def decided_children(transaction: Transaction, deleted: set[int]) -> list[str]:
    """Return the child runs, among those being deleted, whose decisions a fork of another run would ask for again."""
    rests_on_gate_by_key: dict[int, bool] = {}

    def is_decided(transaction: Transaction, run: RunState) -> bool:
        return (
            _result_remains(transaction, run, deleted)
            and not _was_stopped(run)
            and _may_have_decisions(transaction, run, rests_on_gate_by_key)
        )

    runs = list(map(transaction.state, sorted(deleted)))
    retried = {run.key for run in runs if run.successor}
    of_retried_parents = (run for run in runs if run.parent in retried)
    _prefetch(transaction, [run for run in of_retried_parents if run.length <= SHORT_JOURNAL_EVENTS])
    return [
        run.id for run, has_decisions in zip(runs, transaction.for_each(is_decided, runs), strict=True) if has_decisions
    ]


def _result_remains(transaction: Transaction, run: RunState, deleted: set[int]) -> bool:
    if run.parent is None:
        return False
    if transaction.state(run.parent).successor:
        return True
    return run.parent not in deleted and not transaction.rows("in_past_chapter", run.key)


def _may_have_decisions(transaction: Transaction, run: RunState, rests_on_gate_by_key: dict[int, bool]) -> bool:
    try:
        return Review(transaction, deny_all, rests_on_gate_by_key).has_decisions(run)
    except Exception as error:
        if transaction.fails_whole_batch(error):
            raise
        return True  # it is damaged, or its own child with a decision was deleted before


def _was_stopped(run: RunState) -> bool:
    return run.status is RunStatus.CANCELLED and run.cancel_by is not None


def _prefetch(transaction: Transaction, runs: list[RunState]) -> None:
    transaction.preload(one.key for one in runs)
    transaction.prefetch("requests_of_run", ((one.key,) for one in runs))
    transaction.prefetch("events_of_run", ((one.key, one.chapter - 1, ALL_ROWS) for one in runs))


def _child_id(one: Recorded) -> str:
    return str(decode(one.last.value)["runId"])


def _source_of(transaction: Transaction, run: RunState) -> RunState | None:
    return None if run.origin is None else transaction.find(decode(run.origin)["runId"])


def _of_past_chapters(transaction: Transaction, run: RunState | None) -> Iterator[RequestState]:
    """Yield the approvals and inputs of the chapters that led to a run's current one, and of their child runs."""
    while run is not None and run.chapter > 1:
        current = decisions.requests_in(transaction.journal(run.key))
        own = (one for one in transaction.requests(run.key) if one.position is not None and one.id not in current)
        yield from (one for one in own if one.kind in decisions.KINDS)
        yield from map(RequestState._make, transaction.rows("requests_below_past_chapters", run.key))
        run = _source_of(transaction, run)


def _is_inherited(transaction: Transaction, one: Recorded, judge: Judge) -> bool:
    """Return whether a decision is inherited: one vote was enough for it, and this person could have cast it."""
    request_id = "" if one.begun is None else decode(one.begun.value)["requestId"]
    found = transaction.rows("request_by_id", request_id)
    if not found:
        return False  # its run was deleted, and with it the rules for who decides
    request = RequestState._make(found[0])
    is_for_anybody = request.approvers == "[]" and not parse_rules(request.rules).excluded
    return (request.kind == "input" and is_for_anybody) or judge(request)


def _was_passed(request: RequestState) -> bool:
    is_approved = request.status == "approved" or (request.status == "expired" and bool(request.auto_approve))
    return is_approved or (request.status == "rejected" and request.on_reject == "continue")


def _gates_to_copy(
    transaction: Transaction, source: RunState, last: int, judge: Judge | None
) -> Iterator[RequestState]:
    yield from _own_gates_to_copy(transaction, source, last, judge)
    if judge and last:
        for earlier in _continued_runs(transaction, source):
            yield from _gates_to_pass_again(transaction, earlier, judge)


def _own_gates_to_copy(
    transaction: Transaction, source: RunState, last: int, judge: Judge | None
) -> Iterator[RequestState]:
    for gate in _gates_of(transaction, source):
        if not _was_passed(gate):
            yield gate  # an open gate holds copies too
        elif judge and int(gate.id.rpartition("-")[2]) <= last and not judge(gate):
            yield gate


def _gates_to_pass_again(transaction: Transaction, earlier: RunState, judge: Judge) -> list[RequestState]:
    return [gate for gate in _gates_of(transaction, earlier) if _was_passed(gate) and not judge(gate)]


def _gates_of(transaction: Transaction, run: RunState) -> list[RequestState]:
    return [gate for gate in transaction.requests(run.key) if gate.position is None and gate.kind == "approval"]


def _continued_runs(transaction: Transaction, run: RunState) -> Iterator[RunState]:
    """Yield the runs that a chain of first retries continues, newest first. These have no copies of passed gates."""
    while run.root_of_keys != run.id and (source := _source_of(transaction, run)) is not None:
        yield source
        run = source


def copy_gates(transaction: Transaction, source: RunState, key: int, last: int, judge: Judge | None) -> None:
    """Copy to the new run the approval gates that the source had by event `last`.

    A gate that was passed stays passed, unless `judge` says that this person could not have passed it.
    """
    for gate in _gates_to_copy(transaction, source, last, judge):
        rules, approvers = parse_rules(gate.rules), decode(gate.approvers)
        if rules.escalated:
            approvers = approvers[: -len(rules.escalate_to)]
        decisions.open_approval(
            transaction,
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
