"""Requests from workflow code: inputs, messages, attention for one step, and what approvals share with them."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from datetime import timedelta
from functools import partial
from typing import Any, ClassVar, cast

from osprotocol._foundation.ids import check_name
from osprotocol._lifecycle import calls
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.edits import shown_digest
from osprotocol._lifecycle.formats import SAFE_RECOVERY, STABLE_REPLAY
from osprotocol._lifecycle.open_request import check_open_request_limit
from osprotocol._lifecycle.policy import parse_policy
from osprotocol._lifecycle.request_checks import (
    check_config,
    check_prompt,
    eligibility_fields,
    input_request,
    message_request,
    rules_of,
    topic_of,
)
from osprotocol._lifecycle.schema import Strictness, problems_in
from osprotocol._lifecycle.state import Event, RequestState, RunState
from osprotocol._lifecycle.votes import DECIDED_BY_PEOPLE
from osprotocol._runtime.calls.describe import Arguments, OperationCall, arguments_digest, shown
from osprotocol._runtime.compat import first_release
from osprotocol._runtime.compat.rule_order import orders_of
from osprotocol._runtime.core.accounting import account_for_unread, may_be_unread
from osprotocol._runtime.core.agenda import Moment
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.branches import Branch, Wait
from osprotocol._runtime.operations.changed_types import check_type
from osprotocol._runtime.operations.chapters import reuse_request
from osprotocol._runtime.operations.lookups import fetch, fetched, find, look_up
from osprotocol._runtime.operations.matching import check_recorded, load, take_reusable
from osprotocol._runtime.records import Recorded, describe
from osprotocol._runtime.signals import BranchStopped
from osprotocol._runtime.stored.events import RUN
from osprotocol._runtime.stored.fingerprints import Fingerprint, format_fingerprint
from osprotocol._store import decisions, messages
from osprotocol._store.interface import Reader
from osprotocol._store.transaction import Change, Operation, Transaction
from osprotocol._values.annex import PROVENANCE, annex_of_field, has_annex, notes_in
from osprotocol._values.json import decode, encode
from osprotocol._values.large import expanded, needs_loading, value_in, with_last_field
from osprotocol._values.redaction import ALL_SECRET, with_mark
from osprotocol._values.serialization.codec import Codec
from osprotocol._values.serialization.declared_secrets import marked, secrets_of_type
from osprotocol._values.serialization.provenance import provenance_of
from osprotocol.errors import (
    FencedError,
    InputExpiredError,
    InvalidTransitionError,
    InvalidValueError,
    StoreError,
)
from osprotocol.protocol._options import span_ms
from osprotocol.protocol.approval import ApprovalConfig

ACCEPT = "accept"
_READ_AS = "readAs"


class RequestCall(OperationCall):
    """A call that opens a request. It is compared with the request that is open or was answered at its position.

    Attributes:
        text: what people read. An answer is valid only for this text.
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
    def description(self) -> str:
        return describe(self.kind, self.name, self.text[0])

    def stored_digest(self) -> str:
        """Return the digest for the journal: of the text, of its parts, and of the rules."""
        if self.arguments.is_restated:
            self.attempt.out.require_format(STABLE_REPLAY)
        if self.config is not None and self.config._order_by_set:
            self.attempt.out.require_format(SAFE_RECOVERY)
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
        rows = partial(self.attempt.journal.read, lambda *query: self.attempt.worker.store.here.rows(*query))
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
        self.attempt.out.transact(partial(decisions.withdraw, key=self.attempt.claim.key, command=command))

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
        reason = "; ".join(f"{path}: {message}" for path, message in problems)
        self.attempt.residence.activate()
        self.reject_answer(request, c.RefuseAnswer(self.attempt.claim.epoch, request.id, reason))

    def reject_answer(self, request: RequestState, command: c.RefuseAnswer) -> None:
        """Reject the answer, so that the request can be answered again."""
        self.attempt.out.send(command)

    def is_settled_by(self, recorded: Recorded, request: RequestState) -> bool:
        """Return whether a request with other rules was decided before the code saw it, and the decision stands."""
        is_same = recorded.name == self.name and self._has_text_of(recorded)
        return is_same and request.status not in ("open", "cancelled")


def _require_format(attempt: Attempt, codec: Codec[Any], answer: str | bytes) -> None:
    """Keep the workers from a run that would read an answer as something else than this type has."""
    attempt.out.require_format_of(answer)
    notes = notes_in(answer) if codec.has_classes and codec.prepare().members.rivals else {}
    if PROVENANCE in notes and codec.read_members(answer, notes)[1]:
        attempt.out.require_format(SAFE_RECOVERY)


def _named(parts: dict[str, Any]) -> dict[str, Any]:
    return {path.replace("0", "text", 1).replace("1", "payload", 1): value for path, value in parts.items()}


class _InputCall(RequestCall):
    """One call of `ctx.wait_for_input`."""

    __slots__ = ("codec", "timeout_ms")
    _name = "input"

    def __init__(
        self,
        attempt: Attempt,
        position: str,
        text: tuple[str, ...],
        codec: Codec[Any],
        timeout_ms: int | None,
        config: ApprovalConfig | None = None,
    ) -> None:
        people = (list(config.approvers),) if config is not None and config.approvers else ()  # absent in version 0.1
        rules = () if config is None else rules_of(config)
        schema = codec.shared_schema(with_names=False)
        super().__init__(attempt, position, text, (schema, timeout_ms, *people, *rules), config)
        self.codec = codec
        self.timeout_ms = timeout_ms

    def load(self, outcome: str) -> Any:
        return None if decode(outcome)["expired"] else self.codec.load(value_in(outcome, "value"))

    def command(self, key: int) -> c.OpenRequest:
        request = input_request(key, self.attempt.claim.epoch, self.position, self.text[0], self.codec, self.timeout_ms)
        return request if self.config is None else request._replace(**eligibility_fields(self.config))

    def outcome_of(self, request: RequestState) -> str | None:
        if request.status == "expired":
            return encode({"expired": True})
        answer = request.answer or "null"
        try:
            self.codec.load(data := expanded(answer))
        except InvalidValueError as error:
            self.reopen(request, error.problems)
            return None
        head = self.head_of_outcome()
        if has_annex(data):
            _require_format(self.attempt, self.codec, data)
        if self.codec.has_classes:
            members = self.codec.prepare().members
            head = f'{{"{_READ_AS}":{encode([members.checksum, members.rivals, members.keys_by_class])},{head[1:]}'
        return with_last_field(head, answer)

    def check_receiver(self, outcome: str, read_as: list[Any] | None, value: Any) -> None:
        """Compare the type with the one that first read the answer. Earlier releases kept only a digest of it."""
        recorded = self.attempt.history.recorded.get(self.position)
        if read_as is None and recorded and recorded.fingerprint.rules == arguments_digest(self.rules, {}):
            return
        data, (checksum, rivals, keys) = value_in(outcome, "value"), read_as or ("", (), {})
        receiver = provenance_of(data)._replace(checksum=checksum, rivals=rivals, keys_by_class=keys)
        check_type(self.attempt, self.position, self.codec, data, value, receiver)

    def head_of_outcome(self) -> str:
        """Return the JSON of an outcome up to its value."""
        return '{"expired":false,"value":'

    def is_settled_by(self, recorded: Recorded, request: RequestState) -> bool:
        if not super().is_settled_by(recorded, request):
            return False
        is_checked_later = request.status == "expired" or needs_loading(request.answer)
        return is_checked_later or not problems_in(decode(request.answer), self.codec.schema(), Strictness.TYPE)


class _MessageCursors:
    """By topic, the last message that this pass has consumed. The dict is replaced when a message is put back."""

    def __init__(self) -> None:
        self.by_topic: dict[str, int] = {}


class _MessageCall(_InputCall):
    """One call of `ctx.wait_for_message`."""

    _name = "message"
    message_cursors: dict[str, int] | None = None
    """Those of the pass when the request was opened."""

    def differing(self, recorded: Recorded) -> dict[str, Any] | None:
        """Also match the source's key in a fork: a message without a key is addressed by the run's id."""
        parts, state = super().differing(recorded), self.attempt.claim.state
        if parts is not None and parts.keys() == {"payload"} and recorded.completed is not None:
            return None if self.text[1] == state.root_of_keys != state.seed else parts
        return parts

    def can_reuse(self, offered: Recorded) -> bool:
        """A message is not sent again, so it counts under another timeout or type too."""
        return super().can_reuse(offered) if offered.failure else self.differing(offered) is None

    def command(self, key: int) -> c.OpenRequest:
        name, topic = self.text[0], topic_of(*self.text)
        return message_request(key, self.attempt.claim.epoch, self.position, name, topic, self.codec, self.timeout_ms)

    def open(self, transaction: Transaction, command: c.OpenRequest) -> Any:
        attempt, history, cursors = self.attempt, self.attempt.history, self.attempt.local(_MessageCursors)
        after = cursors.by_topic.get(command.topic or "", 0)
        is_first = not history.retry_event and self.position not in history.recorded
        if messages.wait_for(transaction, attempt.claim.key, command, after, is_first=is_first):
            cursors.by_topic = {}
        self.message_cursors = cursors.by_topic

    def before_delivery(self, request: RequestState, moment: Moment) -> None:
        if self.message_cursors is not None and request.topic is not None and moment.message:
            self.message_cursors[request.topic] = moment.message  # messages are delivered in order

    def withdraw(self) -> None:
        attempt, command = self.attempt, c.Withdraw(self.attempt.claim.epoch, self.position)

        def stop(transaction: Transaction) -> None:
            if messages.stop_waiting(transaction, attempt.claim.key, command):
                attempt.local(_MessageCursors).by_topic = {}

        attempt.out.transact(stop)

    def reject_answer(self, request: RequestState, command: c.RefuseAnswer) -> None:
        attempt = self.attempt
        # The next message may already be stored.
        done = attempt.scheduler.expect(lambda _: attempt.pump(), is_busy=False, for_outcome=True)
        attempt.out.transact(
            lambda transaction: messages.skip_invalid(transaction, attempt.claim.key, request, command), done
        )


class _WaitForCall(_MessageCall):
    """One call of `ctx.wait_for_call`. Its outcome also has the number of the message, which the answer needs."""

    def before_opening(self) -> None:
        self.attempt.out.require_format(STABLE_REPLAY)

    def head_of_outcome(self) -> str:
        number = decode(self.attempt.history.answered[self.position].value)["message"]
        return f'{{"expired":false,"message":{number},"value":'

    def load(self, outcome: str) -> tuple[int, Any]:
        return decode(outcome)["message"], super().load(outcome)


async def ask_input(attempt: Attempt, branch: Branch, prompt: str, type: Any, config: ApprovalConfig) -> Any:
    """Ask for a value at the next position of a branch. The `config` says who may answer, and until when."""
    codec: Codec[Any] = Codec(type, f"answer to {prompt!r}")
    codec.prepare()
    check_config(config)
    check_prompt(prompt, "prompt of wait_for_input")
    position = branch.next_position()
    return await _ask_value(branch, _InputCall(attempt, position, (prompt,), codec, config.timeout_ms, config))


async def ask_message(
    attempt: Attempt, branch: Branch, name: str, type: Any, key: str | None, timeout: float | timedelta | None
) -> Any:
    """Wait for a message at the next position of a branch."""
    codec: Codec[Any] = Codec(type, f"message {name!r}")
    codec.prepare()
    timeout_ms = span_ms(timeout, "wait_for_message.timeout", least=1)
    text = check_name(name, "message name"), attempt.claim.state.root_of_keys if key is None else str(key)
    return await _ask_value(branch, _MessageCall(attempt, branch.next_position(), text, codec, timeout_ms))


async def ask_call(attempt: Attempt, branch: Branch, name: str, type: Any, timeout: float | timedelta | None) -> Any:
    """Wait for a call at the next position of a branch, and return the number and the value of its message."""
    codec: Codec[Any] = Codec(type, f"call {name!r}")
    codec.prepare()
    timeout_ms = span_ms(timeout, "wait_for_call.timeout", least=1)
    text = check_name(name, "call name") + calls.SUFFIX, attempt.claim.state.root_of_keys
    return await _ask_value(branch, _WaitForCall(attempt, branch.next_position(), text, codec, timeout_ms))


async def _ask_value(branch: Branch, call: _InputCall) -> Any:
    attempt, prompt = call.attempt, call.text[0]
    value = await ask(branch, call)
    outcome = decode(value)
    if outcome["expired"]:
        expired = InputExpiredError(outcome.get(RUN, attempt.claim.id), prompt, call.timeout_ms)
        if call.is_from_first_release:
            first_release.restore_text(expired)
        expired.__osp_position__ = call.position  # type: ignore[attr-defined]
        raise expired
    loaded = load(attempt, call.position, f"answer to {prompt!r}", call.load, value)
    if call.codec.has_classes:
        call.check_receiver(value, outcome.get(_READ_AS), loaded[1] if isinstance(call, _WaitForCall) else loaded)
    return loaded


async def ask(branch: Branch, call: RequestCall) -> str:
    """Open a request or replay it, wait until it closes, and return its outcome as the journal stores it."""
    outcome = await _outcome_of(branch, call)
    if branch.is_stopped:  # another branch finished or failed while the outcome waited for its turn
        account_for_unread(call.attempt.journal, call.position, call.attempt.stop_for_mismatch)
        call.on_branch_stopped(branch)
        raise BranchStopped
    attempt = call.attempt
    if call.config is not None and (attempt.claim.state.attempt > 1 or attempt.claim.state.origin is not None):
        recorded = None if call.position in attempt.matcher.replaced else attempt.history.recorded.get(call.position)
        if recorded is not None and recorded.begun is not None and may_be_unread(attempt.history, recorded):
            attempt.out.transact(partial(decisions.note_used, request_id=decode(recorded.begun.value)["requestId"]))
    return outcome


async def _outcome_of(branch: Branch, call: RequestCall) -> str:
    attempt, position, kind = call.attempt, call.position, call.name
    recorded = check_recorded(attempt, position, call)
    if recorded is not None and recorded.completed is not None:
        outcome = await fetched(attempt, branch, recorded.completed.value or "null")
        if not attempt.journal.replayed(branch, position):
            await attempt.scheduler.outcome(branch, position)
        return outcome
    mark = (recorded and recorded.digest) or call.stored_digest()
    reusable = await take_reusable(attempt, branch, position, call) if recorded is None else None
    if reusable is not None and reusable.completed is not None:
        return reusable.completed.value or "null"
    if position not in attempt.history.recorded and call.config is not None:
        # Check only new requests: an approval stays valid when its approver retries the run.
        check_config(call.config, parse_policy(attempt.claim.state.policy).starters)
    try:
        await attempt.pass_boundary(branch, durable=False)
    except BranchStopped:
        pending = _newest_in_state(attempt.claim.state, position)
        is_unread = recorded is not None and branch.ended_chapter is not None
        closed = attempt.history.answered.get(position)
        has_message = closed is not None and "message" in decode(closed.value)
        has_answer = recorded is not None and attempt.history.closed_as(recorded) in DECIDED_BY_PEOPLE
        if is_unread or has_message or has_answer or (pending is not None and pending.status == "open"):
            call.on_branch_stopped(branch)  # its process died before it could do this
        raise
    replaced = None
    if recorded is None and position in attempt.history.recorded:
        # The code has changed, and makes a different request from the one recorded here.
        if call.config is not None:
            check_config(call.config)
        recorded = attempt.history.recorded[position]
        replaced = await find(attempt, branch, partial(_read_newest, attempt.claim.key, position))
        if replaced is None or not call.is_settled_by(recorded, replaced):
            recorded = None
    carried = attempt.history.take_carried(call.continues) if recorded is None and replaced is None else None
    wait = Wait()

    def take(request: RequestState) -> None:
        value = call.outcome_of(request) if position in attempt.scheduler.answers else None
        if value is not None:
            attempt.scheduler.listen(position, None)
            entry = c.Entry("request.completed", position, kind, mark, None, value)
            moment = _moment_of(attempt, position, request)
            call.before_delivery(request, moment)
            attempt.agenda.add(moment, branch, wait, entry, value)

    def on_answered(request: RequestState | None) -> None:
        if request is None or request.status in ("open", "cancelled") or position not in attempt.scheduler.answers:
            return
        if request.answer is not None and needs_loading(request.answer):
            fetch(attempt, request.answer, lambda answer: take(request._replace(answer=answer)))
        else:
            take(request)

    def begin(transaction: Transaction) -> Any:
        if carried is not None:
            return reuse_request(transaction, attempt, carried, position, mark)
        command = call.command(transaction.next_request_key())
        if replaced is not None:
            decisions.withdraw(transaction, attempt.claim.key, c.Withdraw(attempt.claim.epoch, position))
            command = command._replace(auto_approve=command.auto_approve and replaced.status != "rejected")
            if replaced.responses != "[]":
                command = command._replace(message=f"the question has changed; it was {replaced.prompt!r}")
        return call.open(transaction, command._replace(ask_digest=mark))

    if recorded is None:
        call.before_opening()
    try:
        value = await _wait_for_answer(attempt, branch, position, wait, on_answered, recorded is not None, begin)
    except BranchStopped:
        call.on_branch_stopped(branch)
        raise
    return value.value or "null" if isinstance(value, Event) else cast(str, value)


async def _wait_for_answer(
    attempt: Attempt,
    branch: Branch,
    position: str,
    wait: Wait,
    on_answered: Callable[[RequestState | None], None],
    is_opened: bool,
    begin: Callable[[Transaction], Any],
) -> Any:
    def on_opened(operation: Operation) -> None:
        if isinstance(operation.error, StoreError | FencedError):
            attempt.claim.lose(operation.error)
        elif isinstance(operation.error, InvalidTransitionError) and not attempt.cancellation.is_delivered:
            pass  # a cancel came first, and is delivered to this wait
        elif operation.error is not None:
            attempt.scheduler.throw(wait, operation.error)
        elif not attempt.claim.is_over:
            on_answered(getattr(operation.result, "reply", None))  # a carried request may be decided already
        attempt.pump()

    newest = partial(_read_newest, attempt.claim.key, position)

    def on_closed(changes: Mapping[int, Change]) -> None:
        request = _newest_in_state(attempt.claim.state, position)
        if request is None:
            look_up(attempt, newest, on_answered)
        else:
            on_answered(request)

    existing = _newest_in_state(attempt.claim.state, position) if is_opened else None
    if is_opened and (existing is None or existing.status != "open"):
        existing = await find(attempt, branch, newest)
        if branch.is_stopped:
            raise BranchStopped
    if not is_opened:
        # Checked here, where the error cannot arrive after the run has left memory.
        check_open_request_limit(attempt.claim.id, attempt.scheduler.awaited_requests)
    attempt.scheduler.listen(position, on_closed)
    if existing is None or existing.status == "cancelled":
        # A message may already be stored.
        attempt.out.transact(begin, attempt.scheduler.expect(on_opened, is_busy=False, for_outcome=True))
    else:
        on_answered(existing)
    return await attempt.scheduler.outcome(branch, position, wait, is_request=True)


async def ask_attention(
    attempt: Attempt,
    branch: Branch,
    position: str,
    prompt: str,
    payload: dict[str, Any],
    result: Codec[Any],
    is_opened: bool,
) -> str | None:
    """Ask a person for the outcome of a step.

    Return None to execute it, the JSON of a substitute result, or `ACCEPT` and the digest of a reusable record.
    """
    secrets, is_cleanup = secrets_of_type(result.annotation), attempt.cancellation.is_delivered
    text = with_mark(encode(payload), secrets and {"properties": {"value": ALL_SECRET}})  # it covers the answer too
    wait = Wait()

    def begin(transaction: Transaction) -> Any:
        if transaction.state(attempt.claim.key).cancel == "cancelling" and not is_cleanup:
            return None  # a cancel came first, and is delivered to this wait
        key, digest = transaction.next_request_key(), shown_digest(prompt, text)
        command = c.OpenRequest(attempt.claim.epoch, key, "attention", position, prompt, text, digest)
        return transaction.apply(attempt.claim.key, command)

    def on_answered(request: RequestState | None) -> None:
        if request is None or request.status in ("open", "cancelled") or position not in attempt.scheduler.answers:
            return
        answer = decode(request.answer)
        action = answer.get("action") if isinstance(answer, dict) else answer
        value = ACCEPT + decode(request.payload)[ACCEPT]["digest"] if action == ACCEPT else None
        if action == "skip":
            try:
                value = encode(answer["value"]) + annex_of_field(request.answer or "", "value")
                loaded = result.load(value)
                value = marked(value, loaded, secrets) if secrets else value
                _require_format(attempt, result, value)
            except InvalidValueError as error:
                attempt.residence.activate()
                attempt.out.send(c.RefuseAnswer(attempt.claim.epoch, request.id, str(error)))
                return
        attempt.scheduler.listen(position, None)
        attempt.agenda.add(_moment_of(attempt, position, request), branch, wait, None, value)

    try:
        answer: str | None = await _wait_for_answer(attempt, branch, position, wait, on_answered, is_opened, begin)
    except BranchStopped:
        attempt.out.send(c.Withdraw(attempt.claim.epoch, position))
        raise
    return answer


def _moment_of(attempt: Attempt, position: str, request: RequestState) -> Moment:
    """Return when a closed request was decided. For a message that is when it was sent, for an expiry the deadline."""
    event = attempt.history.take_answer(position)
    data = {} if event is None or event.at != request.closed_at else decode(event.value)
    is_recorded = data.get("requestId") == request.id  # false if it was decided between two chapters
    if request.status == "expired":
        return Moment(request.expires_at or 0, int(request.id.rpartition("-")[2]), is_early=not is_recorded)
    if event is None or not is_recorded:
        return Moment(request.closed_at or 0, attempt.claim.seen + 1, is_early=True)
    if "sent" in data:
        return Moment(data["sent"]["at"], data["sent"]["afterEvent"], data["message"], is_early=True)
    return Moment(event.at, event.number, data.get("message", 0))


def _newest_in_state(state: RunState, position: str) -> RequestState | None:
    """Return the newest request at a position from the run's state, which has the open ones and the last closed."""
    for request in reversed(state.requests):
        if request.position == position:
            return request
    return None


def _read_newest(run: int, position: str, reader: Reader) -> RequestState | None:
    """Read the newest request at a position from the store."""
    rows = reader.rows("request_at", (run, position))
    return RequestState._make(rows[0]) if rows else None
