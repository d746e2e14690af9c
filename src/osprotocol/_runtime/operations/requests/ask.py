"""What approvals, inputs and messages share: `ask` replays an answer, reuses one, or waits for one."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from functools import partial
from typing import Any, ClassVar, NamedTuple

from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.formats import SAFE_RECOVERY, STABLE_REPLAY
from osprotocol._lifecycle.policy import parse_policy
from osprotocol._lifecycle.request_checks import (
    check_config,
)
from osprotocol._lifecycle.state import Event, RequestState
from osprotocol._lifecycle.votes import DECIDED_BY_PEOPLE
from osprotocol._runtime.calls.compare import misfit
from osprotocol._runtime.calls.describe import Arguments, OperationCall, arguments_digest, serialized, shown
from osprotocol._runtime.compat.rule_order import orders_of
from osprotocol._runtime.core.accounting import account_for_unread, may_be_unread
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.branches import Branch
from osprotocol._runtime.core.outcome_queue import Moment
from osprotocol._runtime.operations.lookups import fetch, find
from osprotocol._runtime.operations.matching.recorded_calls import check_recorded, replay_outcome, take_reusable
from osprotocol._runtime.operations.requests.wait import RequestWait, newest_in_state, read_newest
from osprotocol._runtime.replay.records import Recorded, describe
from osprotocol._runtime.signals import BranchStopped
from osprotocol._runtime.stored.fingerprints import Fingerprint, format_fingerprint
from osprotocol._store import decisions
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode
from osprotocol._values.large import needs_loading
from osprotocol.errors import _wording
from osprotocol.protocol.approval import ApprovalConfig


class RequestCall(OperationCall):
    """A call that opens a request. It is compared with the request that is open or was answered at its position.

    Attributes:
        text: what people read: the `prompt`, then an approval's payload or a message's key. An answer is valid only
            for this text. A plain tuple, because it is digested as the call's arguments.
        rules: who decides, until when, in which form. A decision made under other rules stands.
        config: who decides; None if no person does.
        is_from_first_release: that release opened the request, as `differing` has found.
    """

    __slots__ = ("arguments", "attempt", "config", "is_from_first_release", "position", "rules", "text")
    _name: ClassVar[str]

    def __init__(
        self,
        attempt: Attempt,
        position: str,
        text: tuple[Any, ...],
        rules: tuple[Any, ...],
        config: ApprovalConfig | None,
    ) -> None:
        self.arguments = Arguments(text, {})
        super().__init__("request", self._name, self.arguments.digest)
        self.attempt = attempt
        self.config = config
        self.position = position
        self.text = text
        self.rules = rules
        self.is_from_first_release = False

    @property
    def prompt(self) -> str:
        """The prompt or message that people read, or the name of the awaited message."""
        prompt: str = self.text[0]
        return prompt

    @property
    def description(self) -> str:
        return describe(self.kind, self.name, self.prompt)

    def stored_digest(self) -> str:
        """Return the digest for the journal: of the text, of its parts, and of the rules."""
        if self.arguments.has_legacy_digest:
            self.attempt.write_buffer.require_format(STABLE_REPLAY)
        if self.config is not None and self.config._order_by_set:
            self.attempt.write_buffer.require_format(SAFE_RECOVERY)
        rules = arguments_digest(self.rules, {})
        return format_fingerprint(Fingerprint(self.arguments.digest, self.arguments.parts(), rules=rules))

    def differing(self, recorded: Recorded) -> dict[str, Any] | None:
        rules = recorded.fingerprint.rules
        if not rules:  # version 0.1 kept one digest of everything
            self.is_from_first_release = (recorded.digest or "") in self._digests(recorded, self.as_in_0_1)
            return None if self.is_from_first_release else self.show()
        parts = self.arguments.differing(recorded.fingerprint)
        if parts is None:
            is_same = recorded.completed is not None or rules == arguments_digest(self.rules, {})
            return None if is_same or rules in self._digests(recorded) else {"rules": list(self.rules)}
        return _named(parts)

    def can_reuse(self, offered: Recorded) -> bool:
        rules = offered.fingerprint.rules  # empty in version 0.1, whose one digest covers the rules too
        return (not rules or rules in self._digests(offered)) and super().can_reuse(offered)

    def _digests(self, recorded: Recorded, parts: Callable[[Any], tuple[Any, ...]] = tuple) -> Iterable[str]:
        """Return the digests that a record with these rules may have."""
        rows = partial(self.attempt.journal.read, lambda *query: self.attempt.worker.store.loop_reader.rows(*query))
        return (arguments_digest(parts(one), {}) for one in orders_of(self.rules, self.config, recorded.begun, rows))

    def continues(self, carried: Recorded) -> bool:
        """Return whether it is a request of the previous chapter."""
        return carried.name == self.name and self.can_reuse(carried)

    def may_replace(self, tentative: Recorded) -> bool:
        """A question may be asked anew. A wait for another message, or an input for a rejection, would drop it."""
        if tentative.kind != "request":
            return True
        if "message" in (tentative.name, self.name):
            return tentative.name == self.name and self._has_text_of(tentative)
        return tentative.name == self.name or self.attempt.history.closed_as(tentative) != "rejected"

    def _has_text_of(self, recorded: Recorded) -> bool:
        return self.arguments.differing(recorded.fingerprint) is None

    def as_in_0_1(self, rules: tuple[Any, ...]) -> tuple[Any, ...]:
        return (*self.text, *rules)

    def show(self) -> dict[str, Any]:
        return _named(shown(self.text, {}))

    def serialized(self) -> dict[str, Any]:
        return _named(serialized(self.text, {}, None))

    def command(self, key: int) -> c.OpenRequest:
        """Return the command that opens the request."""
        raise NotImplementedError

    def before_opening(self) -> None:
        """Prepare for the write. Called in the loop iteration in which the command is queued."""

    def open(self, transaction: Transaction, command: c.OpenRequest) -> Any:
        """Open the request."""
        return transaction.apply(self.attempt.claim.key, command)

    def withdraw(self) -> None:
        """Withdraw the request. An answer that arrived meanwhile is noted as unused."""
        command = c.Withdraw(self.attempt.claim.epoch, self.position)
        self.attempt.write_buffer.transact(partial(decisions.withdraw, key=self.attempt.claim.key, command=command))

    def on_branch_stopped(self, branch: Branch) -> None:
        """Withdraw the request of a stopped branch. If the chapter ends, keep it for the same call in the next."""
        ended = branch.ended_chapter
        if ended is None or self.name == "message":
            self.withdraw()
        else:
            ended.unread[self.position] = None

    def outcome_of(self, request: RequestState) -> str | None:
        """Return the outcome of the closed request as the journal stores it; None if the answer is unusable."""
        raise NotImplementedError

    def before_delivery(self, request: RequestState, moment: Moment) -> None:
        """Note that the outcome of the closed request is about to be delivered."""

    def reopen(self, request: RequestState, problems: Iterable[tuple[str, str]]) -> None:
        """Reopen the request, because its answer passed the schema but the type rejects it."""
        reason = _wording.problem_list(problems)
        self.attempt.eviction.activate()
        self.reject_answer(request, c.RefuseAnswer(self.attempt.claim.epoch, request.id, reason))

    def reject_answer(self, request: RequestState, command: c.RefuseAnswer) -> None:
        """Reject the answer, so that the request can be answered again."""
        self.attempt.write_buffer.send(command)

    def is_settled_by(self, recorded: Recorded, request: RequestState) -> bool:
        """Return whether a request with other rules was decided before the code saw it, and the decision stands."""
        is_same = recorded.name == self.name and self._has_text_of(recorded)
        return is_same and request.status not in ("open", "cancelled")


def _named(parts: dict[str, Any]) -> dict[str, Any]:
    return {path.replace("0", "text", 1).replace("1", "payload", 1): value for path, value in parts.items()}


async def ask(branch: Branch, call: RequestCall) -> str:
    """Return the outcome of a request as the journal stores it, unless its branch is stopped first."""
    outcome = await _outcome_of(branch, call)
    if branch.is_stopped:  # another branch finished or failed while the outcome waited for its turn
        account_for_unread(call.attempt.journal, call.position, call.attempt.stop_for_mismatch)
        call.on_branch_stopped(branch)
        raise BranchStopped
    _note_answer_used(call)
    return outcome


async def _outcome_of(branch: Branch, call: RequestCall) -> str:
    """Replay the answer, reuse that of an earlier attempt, or wait for one."""
    attempt, position = call.attempt, call.position
    recorded = check_recorded(attempt, position, call)
    if recorded is not None and recorded.completed is not None:
        replayed = await replay_outcome(attempt, branch, position, recorded.completed)
        return replayed.value or "null"

    digest = (recorded and recorded.digest) or call.stored_digest()
    if recorded is None:
        reused = await take_reusable(attempt, branch, position, call)
        if reused is not None and reused.completed is not None:
            return reused.completed.value or "null"

    _check_if_new(call)
    await _pass_boundary(branch, call, recorded)
    earlier = await _find_earlier_request(branch, call, recorded)
    return await _AnswerWait(branch, call, digest, earlier).answer()


def _check_if_new(call: RequestCall) -> None:
    """Check who may answer a new request. A recorded approval stays valid when its approver retries the run."""
    if call.config is not None and call.position not in call.attempt.history.recorded:
        check_config(call.config, parse_policy(call.attempt.claim.state.policy).starters)


async def _pass_boundary(branch: Branch, call: RequestCall, recorded: Recorded | None) -> None:
    """Wait until the request may open. If its branch is stopped, do what an earlier process died before doing."""
    try:
        await call.attempt.pass_boundary(branch, durable=False)
    except BranchStopped:
        if _is_unsettled(branch, call, recorded):
            call.on_branch_stopped(branch)
        raise


def _is_unsettled(branch: Branch, call: RequestCall, recorded: Recorded | None) -> bool:
    """Return whether a stopped branch leaves an open request, a message, or an answer that no code has read."""
    history = call.attempt.history
    pending = newest_in_state(call.attempt.claim.state, call.position)
    if pending is not None and pending.status == "open":
        return True
    closed = history.answered.get(call.position)
    if closed is not None and "message" in decode(closed.value):
        return True
    if recorded is None:
        return False
    return branch.ended_chapter is not None or history.closed_as(recorded) in DECIDED_BY_PEOPLE


class _EarlierRequest(NamedTuple):
    """The request that a call finds in its place.

    Attributes:
        still_counts: the one at its position gives the answer.
        replaced: the one that other code has opened there.
        carried: the one that the previous chapter has left for this call.
    """

    still_counts: bool = False
    replaced: RequestState | None = None
    carried: Recorded | None = None


async def _find_earlier_request(branch: Branch, call: RequestCall, recorded: Recorded | None) -> _EarlierRequest:
    if recorded is not None:
        return _EarlierRequest(still_counts=True)
    attempt = call.attempt
    of_other_code = attempt.history.recorded.get(call.position)
    if of_other_code is not None:
        if call.config is not None:
            check_config(call.config)
        replaced = await find(attempt, branch, partial(read_newest, attempt.claim.key, call.position))
        if replaced is not None:
            return _EarlierRequest(call.is_settled_by(of_other_code, replaced), replaced)
    return _EarlierRequest(carried=attempt.history.take_carried(call.continues))


class _AnswerWait(RequestWait):
    """The wait for a request of the workflow's code, whose records have this `digest`."""

    def __init__(self, branch: Branch, call: RequestCall, digest: str, earlier: _EarlierRequest) -> None:
        super().__init__(call.attempt, branch, call.position)
        self._call = call
        self._digest = digest
        self._earlier = earlier

    async def answer(self) -> str:
        """Return the outcome as the journal stores it."""
        if not self._earlier.still_counts:
            self._call.before_opening()
        try:
            outcome: Event | str = await self.outcome(is_opened=self._earlier.still_counts)
        except BranchStopped:
            self._call.on_branch_stopped(self.branch)
            raise
        return (outcome.value or "null") if isinstance(outcome, Event) else outcome

    def open(self, transaction: Transaction) -> Any:
        if self._earlier.carried is not None:
            return _reuse_request(transaction, self.attempt, self._earlier.carried, self.position, self._digest)
        command = self._call.command(transaction.next_request_key())
        if self._earlier.replaced is not None:
            claim = self.attempt.claim
            decisions.withdraw(transaction, claim.key, c.Withdraw(claim.epoch, self.position))
            command = _in_place_of(self._earlier.replaced, command)
        return self._call.open(transaction, command._replace(ask_digest=self._digest))

    def on_decided(self, request: RequestState) -> None:
        if request.answer is not None and needs_loading(request.answer):
            fetch(self.attempt, request.answer, lambda answer: self._take(request._replace(answer=answer)))
        else:
            self._take(request)

    def _take(self, request: RequestState) -> None:
        try:
            value = self._call.outcome_of(request) if self.is_waiting else None
        except Exception as error:  # noqa: BLE001 - a type of the user's may raise anything
            # The type has failed, and has not rejected the answer, so the answer is kept for code that can read it.
            self.attempt.stop_for_mismatch(misfit(self.position, f"answer to {self._call.description}", error))
            return
        if value is not None:
            entry = c.Entry("request.completed", self.position, self._call.name, self._digest, None, value)
            self.deliver(request, value, entry)

    def before_delivery(self, request: RequestState, moment: Moment) -> None:
        self._call.before_delivery(request, moment)


def _in_place_of(replaced: RequestState, command: c.OpenRequest) -> c.OpenRequest:
    """Return the command for a changed question. No timeout overrides a rejection, and voters learn of the change."""
    if replaced.status == "rejected":
        command = command._replace(auto_approve=False)
    if replaced.responses != "[]":
        command = command._replace(message=f"the question has changed; it was {replaced.prompt!r}")
    return command


def _note_answer_used(call: RequestCall) -> None:
    """In a retry or fork, note that the code has read an answer which an earlier pass may have left unused."""
    attempt, state = call.attempt, call.attempt.claim.state
    is_first_attempt = state.attempt <= 1 and state.origin is None
    if call.config is None or is_first_attempt or call.position in attempt.matcher.replaced:
        return
    recorded = attempt.history.recorded.get(call.position)
    if recorded is not None and recorded.begun is not None and may_be_unread(attempt.history, recorded):
        attempt.write_buffer.transact(partial(decisions.note_used, request_id=recorded.request_id))


def _reuse_request(transaction: Transaction, attempt: Attempt, carried: Recorded, position: str, mark: str) -> Any:
    """Continue a request of the previous chapter at a position."""
    assert carried.begun is not None
    request_id = decode(carried.begun.value)["requestId"]
    decision = transaction.apply(attempt.claim.key, c.ReuseRequest(attempt.claim.epoch, request_id, position, mark))
    # A query for the newest request at this position must not find one of an earlier chapter.
    transaction.execute("leave_requests", attempt.claim.key, position)
    return decision
