"""Asking people from workflow code: approvals, inputs, and attention for one step."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from datetime import timedelta
from functools import partial
from typing import TYPE_CHECKING, Any, cast

from osprotocol._ids import check_name
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.edits import Editable, payload_of, shown_digest
from osprotocol._lifecycle.eligibility import involves, is_from, required_of, verdict_of
from osprotocol._lifecycle.open_request import check_one_more
from osprotocol._lifecycle.policy import parse_policy
from osprotocol._lifecycle.request_checks import (
    approval_of,
    approval_request,
    approval_text,
    check_config,
    check_prompt,
    input_request,
    message_request,
    rules_of,
    topic_of,
    who_may,
)
from osprotocol._lifecycle.rules import parse_rules, text_of
from osprotocol._lifecycle.schema import Strictness, problems_in
from osprotocol._lifecycle.snapshot import request_of
from osprotocol._lifecycle.state import Event, RequestState, RunState
from osprotocol._runtime.arguments import Arguments, arguments_digest, shown
from osprotocol._runtime.core.agenda import Moment
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.branches import Branch
from osprotocol._runtime.core.driver import Wait
from osprotocol._runtime.core.lookups import find, look_up
from osprotocol._runtime.core.mismatch import OperationCall, check_recorded, load
from osprotocol._runtime.operations import first_release
from osprotocol._runtime.operations.chapters import reuse, take_carried
from osprotocol._runtime.operations.large import fetch, fetched
from osprotocol._runtime.operations.reuse import take_reusable
from osprotocol._runtime.replay import RUN, Recorded, describe
from osprotocol._runtime.signals import BranchStopped
from osprotocol._store import messages
from osprotocol._store.transaction import Operation
from osprotocol._text.changes import conversions_between, summary
from osprotocol._values.annex import annex_for, annex_of, annex_of_field, notes_in
from osprotocol._values.attachments import WithFiles
from osprotocol._values.codec import Codec
from osprotocol._values.content import canonical
from osprotocol._values.declared_types import codec_of
from osprotocol._values.json import decode, encode
from osprotocol._values.large import is_away, opened, value_in, with_last
from osprotocol.errors import (
    FencedError,
    InputExpiredError,
    InvalidTransitionError,
    InvalidValueError,
    LimitExceededError,
    StoreError,
)
from osprotocol.protocol._options import span_ms
from osprotocol.protocol.approval import ApprovalConfig
from osprotocol.protocol.request import Approval

if TYPE_CHECKING:
    from osprotocol._store.interface import Reading
    from osprotocol._store.transaction import Change, Transaction

ACCEPT = "accept"
_AS_GIVEN = "given"


class _Question(OperationCall):
    """What the code asks people, to be compared with what is open or was answered at its position.

    Attributes:
        text: what people read. An answer counts for nothing else.
        rules: who decides, until when, in which form. What was decided by other rules stays decided.
        config: who decides; None if no person does.
        is_from_first_release: that release opened the request, as `differing` has found.
    """

    __slots__ = ("arguments", "attempt", "config", "is_from_first_release", "position", "rules", "text")

    def __init__(
        self,
        attempt: Attempt,
        position: str,
        name: str,
        text: tuple[Any, ...],
        rules: tuple[Any, ...],
        config: ApprovalConfig | None,
    ) -> None:
        self.arguments = Arguments(text, {})
        super().__init__("request", name, self.arguments.digest)
        self.attempt = attempt
        self.config = config
        self.position = position
        self.text = text
        self.rules = rules
        self.is_from_first_release = False

    @property
    def description(self) -> str:
        return describe(self.kind, self.name, self.text[0])

    def mark(self) -> str:
        """What the journal keeps to compare by: digests of the text, of its parts, and of the rules."""
        return f"{self.digest}{self.arguments.parts()}.{arguments_digest(self.rules, {})}"

    def differing(self, recorded: Recorded) -> dict[str, Any] | None:
        text, _, rules = (recorded.digest or "").partition(".")
        if not rules:  # version 0.1 kept one digest of everything
            self.is_from_first_release = text == arguments_digest(self.as_in_0_1(), {})
            return None if self.is_from_first_release else self.show()
        parts = self.arguments.differing(text)
        if parts is None:
            is_same = recorded.completed is not None or rules == arguments_digest(self.rules, {})
            return None if is_same else {"rules": list(self.rules)}
        return _named(parts)

    def can_reuse(self, offered: Recorded) -> bool:
        rules = (offered.digest or "").partition(".")[2]  # none in version 0.1, whose one digest is of them too
        return rules in ("", arguments_digest(self.rules, {})) and super().can_reuse(offered)

    def as_in_0_1(self) -> tuple[Any, ...]:
        return (*self.text, *self.rules)

    def show(self) -> dict[str, Any]:
        return _named(shown(self.text, {}))

    def command(self, key: int) -> c.OpenRequest:
        """What opens it."""
        raise NotImplementedError

    def before_opening(self) -> None:
        """Called in the round in which it is queued."""

    def open(self, transaction: Transaction, command: c.OpenRequest) -> Any:
        """Open it."""
        return transaction.apply(self.attempt.key, command)

    def withdraw(self) -> None:
        """The code needs no answer any more, nor one that came meanwhile."""
        self.attempt.out.send(c.Withdraw(self.attempt.epoch, self.position))

    def leave(self, branch: Branch) -> None:
        """The branch is stopped. Where that ends the chapter, the answer is for code that asks the same in the next."""
        ended = branch.ended_chapter
        if ended is None or self.name == "message":
            self.withdraw()
        else:
            ended.unread[self.position] = None

    def taken(self, request: RequestState) -> str | None:
        """What the code gets of the closed request, as it goes into the journal; None if that cannot be used."""
        raise NotImplementedError

    def given(self, request: RequestState, moment: Moment) -> None:
        """The code is going to get the closed request."""

    def reopen(self, request: RequestState, problems: Iterable[tuple[str, str]]) -> None:
        """The schema let an answer pass that the type does not take."""
        told = "; ".join(f"{path}: {message}" for path, message in problems)
        self.attempt.activate()
        self.refuse(request, c.RefuseAnswer(self.attempt.epoch, request.id, told))

    def refuse(self, request: RequestState, command: c.RefuseAnswer) -> None:
        """Have it answered again."""
        self.attempt.out.send(command)

    def is_settled_by(self, recorded: Recorded, request: RequestState) -> bool:
        """Whether a request, asked by other rules, was decided before the code could see it, and that stands."""
        has_same_text = self.arguments.differing((recorded.digest or "").partition(".")[0]) is None
        return recorded.name == self.name and has_same_text and request.status not in ("open", "cancelled")


def _named(parts: dict[str, Any]) -> dict[str, Any]:
    return {path.replace("0", "text", 1).replace("1", "payload", 1): value for path, value in parts.items()}


class _Approval(_Question):
    """One call of `ctx.wait_for_approval`."""

    __slots__ = ("editable", "shown")
    config: ApprovalConfig

    def __init__(
        self,
        attempt: Attempt,
        position: str,
        message: str,
        config: ApprovalConfig,
        payload: Any,
        shown: str | None,
        editable: Editable | None,
    ) -> None:
        facts = (
            config.timeout_ms,
            config.auto_approve_on_timeout,
            list(config.approvers),
            config.required_approvals,
            config.reject_threshold,
            *((list(config.channels),) if config.channels else ()),  # version 0.1 knew none
            *(() if editable is None else (editable.compared_schema,)),  # version 0.1 knew none
            *rules_of(config),
        )
        super().__init__(attempt, position, "approval", (message, payload), facts, config)
        self.editable = editable
        self.shown = shown

    def as_in_0_1(self) -> tuple[Any, ...]:
        return (self.text[0], self.shown and self.shown.rstrip(), *self.rules[:5])

    def differing(self, recorded: Recorded) -> dict[str, Any] | None:
        parts = super().differing(recorded)
        if parts is not None or recorded.completed is None:
            return parts
        decided = Approval.model_validate_json(recorded.completed.value or "null")
        # A question with the same text may be another one, put in front for somebody else to decide.
        answers = [response.model_dump(by_alias=True) for response in decided.responses]
        asked = (*self.config.approvers, *self.config.escalate_to)
        if not all(is_from(answer, asked) for answer in answers):
            return {"approvers": list(asked)}
        if any(involves(answer, self.config.not_by) for answer in answers):
            return {"not_by": list(self.config.not_by)}
        # People approved something else than this code would go on with.
        is_lost = decided.value is not None and canonical(decided.value) != canonical(decode(self.shown))
        return {"edit": decided.value} if self.editable is None and is_lost else None

    def command(self, key: int) -> c.OpenRequest:
        attempt, message = self.attempt, self.text[0]
        return approval_request(
            key, attempt.epoch, self.position, message, self.config, self.shown, editable=self.editable
        )

    def before_opening(self) -> None:
        if isinstance(self.shown, WithFiles):
            self.attempt.worker.writer.has_large = True

    def taken(self, request: RequestState) -> str | None:
        attempt = self.attempt
        if self.editable is not None and request.answer is not None and request.status == "approved":
            try:
                value = self.editable.approved(request.answer)
            except InvalidValueError as error:
                self.reopen(request, error.problems)
                return None
            if self.editable.has_type:
                self._warn_of_conversions(request, value)
        approval = approval_of(request_of(request, attempt.id, attempt.workflow.name))
        annex = annex_of(payload_of(request))
        if self.editable is not None and self.editable.is_validated_twice:
            annex = annex_for(notes_in(annex) | {_AS_GIVEN: True})
        return approval.model_dump_json(by_alias=True, exclude_unset=True) + annex

    def _warn_of_conversions(self, request: RequestState, value: Any) -> None:
        """Say where the type made something else of an edit: with a default, a validator or an ignored field."""
        try:
            got = decode(approval_text(value, "approved value", is_read=False))
        except (InvalidValueError, LimitExceededError):
            return  # it is no payload any more, so there is nothing to compare
        if changes := conversions_between(decode(request.answer), got, decode(request.schema) or {}):
            text = f"the type in edit= converted what was approved in request {request.id} into something else"
            self.attempt.worker.warn_once(self.attempt, f"{text}: {summary(changes, most=10)}")

    def value(self, outcome: str) -> Any:
        """What was approved, as the type; the payload where nobody could change it yet."""
        told = decode(outcome)
        payload = encode(told["value"]) + annex_of(outcome) if "value" in told else self.shown
        if self.editable is None:
            return None
        # What a release gave to the code is replayed as it was: later steps were called with it.
        read = self.editable.approved if _AS_GIVEN in notes_in(outcome) else self.editable.load
        return read(payload or "null")

    def is_settled_by(self, recorded: Recorded, request: RequestState) -> bool:
        config, votes = self.config, decode(request.responses)
        asked = (*config.approvers, *config.escalate_to)
        stored = parse_rules(request.rules)
        rules = stored._replace(not_by=config.not_by, four_eyes=config.four_eyes)
        # The stored status counts only under the stored rules: a release let an editor approve alone.
        status = request.status if stored.four_eyes else "open"
        required = required_of(
            request._replace(required=config.required_approvals, rules=text_of(rules), status=status)
        )
        verdict = verdict_of(votes, asked, required, config.reject_threshold, rules.excluded, request.at_sign)
        schema = None if self.editable is None else self.editable.stored_schema
        fits = request.answer is None or (
            schema is not None and not problems_in(decode(request.answer), schema, Strictness.SHAPE)
        )
        return super().is_settled_by(recorded, request) and fits and request.status in ("expired", verdict)


class _Input(_Question):
    """One call of `ctx.wait_for_input`."""

    __slots__ = ("codec", "timeout_ms")

    def __init__(
        self,
        attempt: Attempt,
        position: str,
        text: tuple[str, ...],
        codec: Codec[Any],
        timeout_ms: int | None,
        config: ApprovalConfig | None = None,
        name: str = "input",
    ) -> None:
        people = (list(config.approvers),) if config is not None and config.approvers else ()  # version 0.1 knew none
        rules = () if config is None else rules_of(config)
        schema = codec.shared_schema(with_names=False)
        super().__init__(attempt, position, name, text, (schema, timeout_ms, *people, *rules), config)
        self.codec = codec
        self.timeout_ms = timeout_ms

    def load(self, outcome: str) -> Any:
        return None if decode(outcome)["expired"] else self.codec.load(value_in(outcome, "value"))

    def command(self, key: int) -> c.OpenRequest:
        request = input_request(key, self.attempt.epoch, self.position, self.text[0], self.codec, self.timeout_ms)
        return request if self.config is None else request._replace(**who_may(self.config))

    def taken(self, request: RequestState) -> str | None:
        if request.status == "expired":
            return encode({"expired": True})
        answer = request.answer or "null"
        try:
            self.codec.load(opened(answer))
        except InvalidValueError as error:
            self.reopen(request, error.problems)
            return None
        return with_last('{"expired":false,"value":', answer)

    def is_settled_by(self, recorded: Recorded, request: RequestState) -> bool:
        if not super().is_settled_by(recorded, request):
            return False
        is_checked_later = request.status == "expired" or is_away(request.answer)
        return is_checked_later or not problems_in(decode(request.answer), self.codec.schema(), Strictness.TYPE)


class _Message(_Input):
    """One call of `ctx.wait_for_message`."""

    message_cursors: dict[str, int] | None = None
    """`Replay.message_cursors` when it was opened: once a message was returned, nobody reads that one any more."""

    def differing(self, recorded: Recorded) -> dict[str, Any] | None:
        """A message without a key is addressed by the run's id, and a fork has those of its source."""
        parts, state = super().differing(recorded), self.attempt.state
        if parts is not None and parts.keys() == {"payload"} and recorded.completed is not None:
            return None if self.text[1] == state.root_of_keys != state.seed else parts
        return parts

    def command(self, key: int) -> c.OpenRequest:
        name, topic = self.text[0], topic_of(*self.text)
        return message_request(key, self.attempt.epoch, self.position, name, topic, self.codec, self.timeout_ms)

    def open(self, transaction: Transaction, command: c.OpenRequest) -> Any:
        attempt, replay = self.attempt, self.attempt.replay
        if messages.wait_for(transaction, attempt.key, command, replay.message_cursors.get(command.topic or "", 0)):
            replay.message_cursors = {}
        self.message_cursors = replay.message_cursors

    def given(self, request: RequestState, moment: Moment) -> None:
        if self.message_cursors is not None and request.topic is not None and moment.message:
            self.message_cursors[request.topic] = moment.message  # messages are given in their order

    def withdraw(self) -> None:
        attempt, command = self.attempt, c.Withdraw(self.attempt.epoch, self.position)

        def stop(transaction: Transaction) -> None:
            if messages.stop_waiting(transaction, attempt.key, command):
                attempt.replay.message_cursors = {}

        attempt.out.transact(stop)

    def refuse(self, request: RequestState, command: c.RefuseAnswer) -> None:
        attempt = self.attempt

        def passed(_: Operation) -> None:
            attempt.pending_lookups -= 1
            attempt.pump()

        attempt.pending_lookups += 1  # the next message may be there
        attempt.out.transact(lambda transaction: messages.pass_over(transaction, attempt.key, request, command), passed)


async def ask_approval(
    attempt: Attempt, branch: Branch, message: str, config: ApprovalConfig, payload: Any, edit: Any
) -> Approval:
    """Ask for an approval at the next position of a branch."""
    if not attempt.state.is_from_first_release:  # it allowed more names; `_ask` checks a new request in any case
        check_config(config)
    check_prompt(message, "message of wait_for_approval")
    shown = approval_text(payload, "payload of wait_for_approval", is_read=edit is not None)
    editable = None if edit is None else Editable(edit, shown, payload)
    question = _Approval(attempt, branch.next_position(), message, config, payload, shown, editable)
    outcome = await _ask(branch, question)
    if question.is_from_first_release and editable is None:
        from osprotocol._runtime.operations import first_release_approval

        return first_release_approval.approval_of(outcome)
    approval = Approval.model_validate_json(outcome)
    if editable is None or not approval.approved:
        return approval
    value = load(attempt, question.position, f"value of approval {message!r}", question.value, outcome)
    return approval.model_copy(update={"value": value})


async def ask_input(
    attempt: Attempt,
    branch: Branch,
    prompt: str,
    type: Any,
    config: ApprovalConfig,
) -> Any:
    """Ask for a value at the next position of a branch. The `config` says who may answer, and until when."""
    codec = codec_of(type, f"answer to {prompt!r}")
    check_config(config)
    check_prompt(prompt, "prompt of wait_for_input")
    position = branch.next_position()
    return await _value(branch, _Input(attempt, position, (prompt,), codec, config.timeout_ms, config))


async def ask_message(
    attempt: Attempt, branch: Branch, name: str, type: Any, key: str | None, timeout: float | timedelta | None
) -> Any:
    """Wait for a message at the next position of a branch."""
    codec = codec_of(type, f"message {name!r}")
    timeout_ms = span_ms(timeout, "wait_for_message.timeout", least=1)
    text = check_name(name, "message name"), attempt.state.root_of_keys if key is None else str(key)
    return await _value(branch, _Message(attempt, branch.next_position(), text, codec, timeout_ms, name="message"))


async def _value(branch: Branch, question: _Input) -> Any:
    attempt, prompt = question.attempt, question.text[0]
    value = await _ask(branch, question)
    outcome = decode(value)
    if outcome["expired"]:
        expired = InputExpiredError(outcome.get(RUN, attempt.id), prompt, question.timeout_ms)
        if question.is_from_first_release:
            first_release.restore_text(expired)
        expired.__osp_position__ = question.position  # type: ignore[attr-defined]
        raise expired
    return load(attempt, question.position, f"answer to {prompt!r}", question.load, value)


async def _ask(branch: Branch, question: _Question) -> str:
    """Ask, wait, and give what the code gets of the closed request: the value that goes into the journal."""
    attempt, position, kind = question.attempt, question.position, question.name
    recorded = check_recorded(attempt, position, question)
    if recorded is not None and recorded.completed is not None:
        outcome = await fetched(attempt, branch, recorded.completed.value or "null")
        if not attempt.replayed(branch, position):
            await attempt.outcome(branch, position)
        if branch.is_stopped:
            question.leave(branch)  # something else came first
        return outcome
    mark = (recorded and recorded.digest) or question.mark()
    offered = await take_reusable(attempt, branch, position, question) if recorded is None else None
    if offered is not None and offered.completed is not None:
        return offered.completed.value or "null"
    if position not in attempt.replay.recorded and question.config is not None:
        # Only what is new: what somebody approved stays approved when they retry the run.
        check_config(question.config, parse_policy(attempt.state.policy).starters)
    try:
        await attempt.pass_boundary(branch, durable=False)
    except BranchStopped:
        left = _at_hand(attempt.state, position)
        is_unread = recorded is not None and branch.ended_chapter is not None
        closed = attempt.replay.answered.get(position)
        has_message = closed is not None and "message" in decode(closed.value)
        if is_unread or has_message or (left is not None and left.status == "open"):
            question.leave(branch)  # its process died before that
        raise
    replaced = None
    if recorded is None and position in attempt.replay.recorded:
        # The code was changed, and asks something else than what is asked here.
        if question.config is not None:
            check_config(question.config)
        recorded = attempt.replay.recorded[position]
        replaced = await find(attempt, branch, partial(_newest, attempt.key, position))
        if replaced is None or not question.is_settled_by(recorded, replaced):
            recorded = None
    carried = take_carried(attempt, question) if recorded is None and replaced is None else None
    wait = Wait(loop=attempt.loop)

    def take(request: RequestState) -> None:
        value = question.taken(request) if position in attempt.answers else None
        if value is not None:
            attempt.answers.pop(position, None)
            entry = c.Entry("request.completed", position, kind, mark, None, value)
            moment = _moment_of(attempt, position, request)
            question.given(request, moment)
            attempt.agenda.add(moment, branch, wait, entry, value)

    def answered(request: RequestState | None) -> None:
        if request is None or request.status in ("open", "cancelled") or position not in attempt.answers:
            return
        if request.answer is not None and is_away(request.answer):
            fetch(attempt, request.answer, lambda answer: take(request._replace(answer=answer)))
        else:
            take(request)

    def begin(transaction: Transaction) -> Any:
        if carried is not None:
            return reuse(transaction, attempt, carried, position, mark)
        command = question.command(transaction.next_request_key())
        if replaced is not None:
            transaction.apply(attempt.key, c.Withdraw(attempt.epoch, position))
            if replaced.responses != "[]":
                command = command._replace(message=f"the question has changed; it was {replaced.prompt!r}")
        return question.open(transaction, command._replace(ask_digest=mark))

    if recorded is None:
        question.before_opening()
    try:
        value = await _wait_for_answer(attempt, branch, position, wait, answered, recorded is not None, begin)
    except BranchStopped:
        question.leave(branch)
        raise
    return value.value or "null" if isinstance(value, Event) else cast(str, value)


async def _wait_for_answer(
    attempt: Attempt,
    branch: Branch,
    position: str,
    wait: Wait,
    answered: Callable[[RequestState | None], None],
    is_asked: bool,
    begin: Callable[[Transaction], Any],
) -> Any:
    def opened(operation: Operation) -> None:
        attempt.pending_lookups -= 1
        if isinstance(operation.error, StoreError | FencedError):
            attempt.refused(operation.error)
        elif isinstance(operation.error, InvalidTransitionError) and not attempt.cancel_delivered:
            pass  # a cancel was first: it is delivered to this wait
        elif operation.error is not None:
            attempt.throw(wait, operation.error)
        elif not attempt.unwinding:
            answered(getattr(operation.result, "reply", None))  # one of the chapter before may be decided already
        attempt.pump()

    newest = partial(_newest, attempt.key, position)

    def closed(changes: Mapping[int, Change]) -> None:
        request = _at_hand(attempt.state, position)
        if request is None:
            look_up(attempt, newest, answered)
        else:
            answered(request)

    asked = _at_hand(attempt.state, position) if is_asked else None
    if is_asked and (asked is None or asked.status != "open"):
        asked = await find(attempt, branch, newest)
    if not is_asked:
        # Checked here, where the error cannot arrive after the run has left memory.
        check_one_more(attempt.id, attempt.awaited_requests)
    attempt.answers[position] = closed
    attempt.awaited_requests += 1
    try:
        if asked is None or asked.status == "cancelled":
            attempt.pending_lookups += 1  # a message may be there
            attempt.out.transact(begin, opened)
        else:
            answered(asked)
        return await attempt.outcome(branch, position, wait)
    finally:
        attempt.awaited_requests -= 1


async def ask_attention(
    attempt: Attempt,
    branch: Branch,
    position: str,
    prompt: str,
    payload: dict[str, Any],
    result: Codec[Any],
    is_asked: bool,
) -> str | None:
    """Ask what became of a step.

    Returns None to run it, JSON of the value that stands for its result, or `ACCEPT` and the digest of an offer.
    """
    text = encode(payload)
    wait = Wait(loop=attempt.loop)

    def begin(transaction: Transaction) -> Any:
        key, digest = transaction.next_request_key(), shown_digest(prompt, text)
        command = c.OpenRequest(attempt.epoch, key, "attention", position, prompt, text, digest)
        return transaction.apply(attempt.key, command)

    def answered(request: RequestState | None) -> None:
        if request is None or request.status in ("open", "cancelled") or position not in attempt.answers:
            return
        answer = decode(request.answer)
        action = answer.get("action") if isinstance(answer, dict) else answer
        value = ACCEPT + decode(request.payload)[ACCEPT]["digest"] if action == ACCEPT else None
        if action == "skip":
            try:
                value = encode(answer["value"]) + annex_of_field(request.answer or "", "value")
                result.load(value)
            except InvalidValueError as error:
                attempt.activate()
                attempt.out.send(c.RefuseAnswer(attempt.epoch, request.id, str(error)))
                return
        attempt.answers.pop(position, None)
        attempt.agenda.add(_moment_of(attempt, position, request), branch, wait, None, value)

    try:
        answer: str | None = await _wait_for_answer(attempt, branch, position, wait, answered, is_asked, begin)
    except BranchStopped:
        attempt.out.send(c.Withdraw(attempt.epoch, position))
        raise
    return answer


def _moment_of(attempt: Attempt, position: str, request: RequestState) -> Moment:
    """When a closed request was decided: a message when it was sent, an expiry when the time was over."""
    event = attempt.replay.answered.pop(position, None)
    told = {} if event is None or event.at != request.closed_at else decode(event.value)
    is_told = told.get("requestId") == request.id  # not if it was decided between two chapters
    if request.status == "expired":
        return Moment(request.expires_at or 0, int(request.id.rpartition("-")[2]), is_early=not is_told)
    if event is None or not is_told:
        return Moment(request.closed_at or 0, attempt.seen + 1, is_early=True)
    if "sent" in told:
        return Moment(told["sent"]["at"], told["sent"]["afterEvent"], told["message"], is_early=True)
    return Moment(event.at, event.number, told.get("message", 0))


def _at_hand(state: RunState, position: str) -> RequestState | None:
    """The newest request that a run's code asked at a position, if it is open or was the last that closed."""
    return next((request for request in reversed(state.requests) if request.position == position), None)


def _newest(run: int, position: str, reading: Reading) -> RequestState | None:
    """The newest request that a run's code asked at a position."""
    rows = reading.rows("request_at", (run, position))
    return RequestState._make(rows[0]) if rows else None
