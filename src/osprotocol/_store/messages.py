"""External messages: stores them, and delivers them to the runs that wait. Each delivery is decided in one commit."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator
from typing import NamedTuple

from osprotocol._lifecycle import calls
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.request_checks import topic_of
from osprotocol._lifecycle.schema import Strictness, problems_in
from osprotocol._lifecycle.state import RequestState, RunState
from osprotocol._lifecycle.value_formats import format_of
from osprotocol._store import decisions, successors
from osprotocol._store.message_scope import Scope, scope_of
from osprotocol._store.queries import ALL_ROWS
from osprotocol._store.reader import Reader
from osprotocol._store.rows import LogRow
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode, digest, encode
from osprotocol._values.large import expanded, needs_loading
from osprotocol.engine import Acting, Message
from osprotocol.errors import InvalidAnswerError, InvalidTransitionError
from osprotocol.protocol.run import RunStatus

_NAMES_LOGGED = 10
_EVENTS_BACK = 200
"""A message is ordered among this many of a run's last events. That matters only between equal instants."""


def send(transaction: Transaction, message: Message, by: str, who: Acting | None) -> int:
    """Store a message, and deliver it to every run that waits for it. Returns the number of those runs.

    A repetition, with the same name, key and id, changes nothing.
    """
    transaction.check_reply(who)
    if message.id is not None:
        transaction.expect("sent_message", *_ids_of(message), topic_of(message.name, message.key), ALL_ROWS)
    number = _lock_and_number(transaction, topic_of(message.name, message.key))
    return 0 if _was_sent(transaction, message) else _post(transaction, number, message, by, who)


def _lock_and_number(transaction: Transaction, topic: str) -> int:
    """Lock a topic, and return the number for a new message in it."""
    transaction.lock(topic)
    transaction.expect("waits_for", topic)
    transaction.expect("oldest_message")
    return transaction.next_message_key()


def _post(transaction: Transaction, number: int, message: Message, by: str, who: Acting | None) -> int:
    """Store and deliver a new message, whose topic is locked. Returns how many runs received it."""
    topic, now = topic_of(message.name, message.key), transaction.now
    ids = (None, None) if message.id is None else _ids_of(message)
    transaction.execute("add_message", number, *ids, topic, message.value, by, now, int(message.is_shared))
    transaction.use_value(-number, message.value)
    detail = {"name": message.name, "key": message.key}
    transaction.audit("message.send", who, None, detail, by=by)
    transaction.keep()  # if one delivery fails, the message stays for the others
    oldest = {
        request.run: request for request in reversed(transaction.waits_for(topic)) if not _has_expired(request, now)
    }
    return sum(
        transaction.for_each(lambda one, wait: _deliver(one, wait, number, message.value, by), [*oldest.values()])
    )


class _Topic(NamedTuple):
    """What matches a message with the requests that wait for it. `topic_of` writes its text."""

    name: str
    key: str

    @classmethod
    def parse(cls, text: str) -> _Topic:
        return cls._make(decode(text))


def _ids_of(message: Message) -> tuple[str, str]:
    """Return the two values that the unique column ``sent_as`` can have for a message with an id.

    Earlier releases write the first, and recognize a repetition by it. It lacks the key, so the second is used when a
    message with another key has the first.
    """
    return encode([message.name, message.id]), digest(encode([message.name, message.key, message.id]).encode())


def _was_sent(transaction: Transaction, message: Message, until: int = ALL_ROWS) -> bool:
    if message.id is None:
        return False
    return bool(transaction.rows("sent_message", *_ids_of(message), topic_of(message.name, message.key), until))


def send_to(transaction: Transaction, key: int, message: Message, by: str, who: Acting | None) -> int:
    """As `send`, to one run. `message.key` is ignored.

    Raises:
        InvalidTransitionError: the run has ended, and the message is not a repetition.
        InvalidAnswerError: the run waits for a message of that name, and the value does not match its schema.
    """
    state = transaction.state(key)
    message = message._replace(key=state.root_of_keys, is_shared=False)
    if state.is_final:
        if _is_repetition(transaction, state, message):
            return 0  # the first one may have ended the run
        error = InvalidTransitionError(state.id, "receive a message", state.status.value)
        successors.add_note(error, successors.note_on_successor(transaction.rows, state))
        raise error
    waiting = [one for one in state.requests if one.is_open and one.topic == topic_of(message.name, message.key)]
    problems = [_problems(one, message.value) for one in waiting]
    if problems and all(problems):
        raise InvalidAnswerError(state.id, waiting[0].id, problems[0])
    if state.origin is not None and _is_repetition(transaction, state, message):
        return 0
    received = send(transaction, message, by, who)
    if not received and (format := format_of(expanded(message.value))) > state.format:
        transaction.apply(key, c.RequireFormat(None, format))  # an older worker would deliver it to itself
    return received


def send_call(
    transaction: Transaction, state: RunState, call: Message, by: str, who: Acting | None
) -> tuple[int | None, bool]:
    """Send a call, unless it is a repetition or the run has ended. Returns its number, and whether it is new."""
    call = _addressed(call, state)
    topic = topic_of(call.name, call.key)
    transaction.expect("sent_call", *_ids_of(call), topic)
    new = _lock_and_number(transaction, topic)
    for number, _, event in transaction.rows("sent_call", *_ids_of(call), topic):
        if event >= 0:
            return number, False
        transaction.execute("withdraw_message", number)  # 0.3.0 has deleted an earlier run with the same id
    if state.is_final:
        return None, False
    _post(transaction, new, call, by, who)
    return new, True


def _addressed(call: Message, state: RunState) -> Message:
    return call._replace(name=call.name + calls.SUFFIX, key=state.root_of_keys, is_shared=False)


def find_call(reader: Reader, state: RunState, call: Message) -> tuple[int | None, str | None]:
    """Return the number of a call and its answer, as far as they are stored."""
    call = _addressed(call, state)
    rows = reader.query("sent_call", *_ids_of(call), topic_of(call.name, call.key))
    return next(((number, answer) for number, answer, _ in rows), (None, None))


def answer_call(transaction: Transaction, key: int, name: str, number: int, answer: str) -> None:
    """Store the answer to a call. The first one stands, and a fork cannot answer a call to its source."""
    topic = topic_of(name + calls.SUFFIX, transaction.state(key).root_of_keys)
    transaction.execute("answer_message", number, topic, answer)
    transaction.use_value(-number, answer)


def withdraw_call(transaction: Transaction, key: int, name: str, number: int) -> bool:
    """Withdraw a call unless the run or a retry has received it. Return whether it is gone, which frees its id."""
    state = transaction.state(key)
    transaction.lock(topic_of(name + calls.SUFFIX, state.root_of_keys))
    runs = {key, *transaction.keys("runs_from_or_of_seed", state.seed)}
    if any(_has_received(transaction, run, number) for run in runs):
        return False
    transaction.execute("withdraw_message", number)
    transaction.release_holders([-number])
    if not state.is_final:
        note = calls.answer_text(number, "withdrawn")
        transaction.apply(key, c.Note(calls.ANSWERED, note, name=name))  # another caller may wait with the same id
    return True


def _has_received(transaction: Transaction, key: int, number: int) -> bool:
    """Return whether a run has a call, or had it in a failed attempt, which may have acted on it."""
    transaction.expect("messages_read_since", key, number)
    if transaction.rows("find_taken", key, number):
        return True
    # A retry puts back the messages of the waits that it repeats. Then only the journal shows that they were read.
    outcomes = transaction.rows("messages_read_since", key, number)
    return any(decode(outcome).get("message") == number for (outcome,) in outcomes)


def _is_repetition(transaction: Transaction, state: RunState, message: Message) -> bool:
    """Return whether a message with this id was sent to a run, or to one whose messages it inherits."""
    if message.id is None:
        return False
    sources = ((state.root_of_keys, ALL_ROWS), *scope_of(transaction, state).inherited)
    return any(_was_sent(transaction, message._replace(key=source), until) for source, until in sources)


def wait_for(transaction: Transaction, key: int, command: c.OpenRequest, after: int, *, is_first: bool) -> bool:
    """Open a run's wait for a message, and deliver the oldest one that the run has not consumed.

    The run has consumed all messages of that topic up to `after`. Returns whether it put one back, so that this no
    longer holds. `is_first` says that the run has never waited at this position.
    """
    assert command.topic is not None
    transaction.lock(command.topic)
    request: RequestState = transaction.apply(key, command).reply
    transaction.keep()
    # A retry waits again for the message that it consumed at this position.
    has_returned = not is_first and bool(_put_back(transaction, key, request.position))
    _deliver_next(transaction, transaction.state(key), request, 0 if has_returned else after)
    return has_returned


def _put_back(transaction: Transaction, key: int, position: str | None) -> list[str | None]:
    """Make the message that a run consumed at a position unread again. Returns its name, if there was one."""
    if taken := transaction.rows("taken_at", key, position):
        transaction.execute("return_messages", key, position)
    return [topic and _Topic.parse(topic).name for _, topic in taken]


def stop_waiting(transaction: Transaction, key: int, command: c.Withdraw) -> bool:
    """Withdraw a wait, and put back a message that it got but the code has not seen. Returns whether it had one."""
    transaction.apply(key, command)
    transaction.keep()
    if not (names := _put_back(transaction, key, command.position)):
        return False
    for other in transaction.state(key).requests:  # another open wait may want it
        if other.is_open and other.topic is not None and _Topic.parse(other.topic).name in names:
            transaction.lock(other.topic)
            _deliver_next(transaction, transaction.state(key), other)
    return True


def skip_invalid(transaction: Transaction, key: int, request: RequestState, command: c.RefuseAnswer) -> None:
    """Skip a delivered message that the code cannot use, and wait for the next."""
    assert request.topic is not None
    transaction.lock(request.topic)
    transaction.apply(key, command)
    transaction.keep()
    for message in transaction.keys("taken_at", key, request.position):
        _log_skipped(transaction, request, message, command.message)
    state = transaction.state(key, request.id)
    _deliver_next(transaction, state, next(one for one in state.requests if one.id == request.id))


def inherit_consumed(transaction: Transaction, source: int, key: int, kept: set[str], reusable: set[str]) -> None:
    """Mark the messages that `source` consumed as consumed by its successor, except at positions that it repeats.

    Those at `kept` positions stay there, so that a fork of the successor can get them again.
    """
    taken = [
        (key, message, position if position in kept else None)
        for message, position in transaction.rows("taken_by", source)
        if position is None or position in kept or position in reusable
    ]
    transaction.change_many("take_message", taken)


def log_unread(transaction: Transaction) -> None:
    """Add a warning to the log of each run that ends in this transaction with unread messages or answers."""
    ended = {
        one.state.key: one.state
        for one in transaction.altered
        if one.state.ended_at is not None and one.before is not None and one.before.ended_at is None
    }
    if not ended:
        return
    cut_short = []  # any other run has read or withdrawn all of its requests
    for key in ended:
        state = ended[key]
        if state.attempt and (state.status is not RunStatus.COMPLETED or state.attempt > 1 or state.chapter > 1):
            cut_short.append(state)
    if cut_short:
        decisions.note_unread(transaction, cut_short)
    if keys := transaction.rare_keys("runs_with_messages", encode(list(ended))):
        transaction.for_each(_log_unread, [ended[key] for key in keys])


def _log_unread(transaction: Transaction, state: RunState) -> None:
    with transaction.isolated(f"cannot count the unread messages of run {state.id}"):
        if unread := _unread(transaction, state):
            names = ", ".join(f"{count} {name!r}" for name, count in unread.most_common(_NAMES_LOGGED))
            text = f"ended with unread messages: {names}{', and more' if len(unread) > _NAMES_LOGGED else ''}"
            transaction.log(LogRow(state.key, transaction.now, "warning", text, state.attempt))


def has_unread(transaction: Transaction, state: RunState) -> bool:
    """Return whether a message of any name is unread that was sent to a run, or to a key that it has waited for."""
    return any(transaction.rows("count_unread", *arguments) for arguments, _ in _to_count(transaction, state))


def _unread(transaction: Transaction, state: RunState) -> Counter[str]:
    """Count unread messages by name: those sent to the run itself, and those with a name and key that it waited for."""
    unread = Counter[str]()
    for arguments, topics in _to_count(transaction, state):
        for topic, count in transaction.rows("count_unread", *arguments):
            if topics is None or topic in topics:
                unread[_Topic.parse(topic).name] += count
    return unread


def _to_count(transaction: Transaction, state: RunState) -> Iterator[tuple[tuple[object, ...], set[str] | None]]:
    """Yield the arguments of each ``count_unread`` for a run, with the topics that count; None if all do."""
    transaction.expect("topics_of_run", state.key)
    scope, own = scope_of(transaction, state), state.root_of_keys
    awaited = {topic for (topic,) in transaction.rows("topics_of_run", state.key)}
    for awaited_key in {own, *(_Topic.parse(topic).key for topic in awaited)}:
        for key, until in scope.keys(state, awaited_key):
            yield (f",{encode(key)}]", scope.since, until, state.key), None if awaited_key == own else awaited


def _deliver_next(transaction: Transaction, state: RunState, request: RequestState, after: int = 0) -> None:
    name, awaited_key = decode(request.topic)
    scope = Scope(0) if after and state.origin is None else scope_of(transaction, state)  # `after` is in its scope
    for key, until in scope.keys(state, awaited_key):
        among = topic_of(name, key), scope.since, until
        while rows := transaction.rows("next_message", *among, state.key, state.event - _EVENTS_BACK, after):
            message, value, by, at, event = rows[0]
            arrival = c.Arrival(at, after_event=event or 0)
            if _deliver(transaction, request, message, value, by, arrival) or not _problems(request, value):
                return


def _has_expired(request: RequestState, now: int) -> bool:
    """Return whether a wait has expired, even if no worker has closed it yet."""
    return request.expires_at is not None and now >= request.expires_at


def _deliver(
    transaction: Transaction,
    request: RequestState,
    message: int,
    value: str,
    by: str,
    sent: c.Arrival | None = None,
) -> bool:
    """Deliver a message to a wait, and return whether it was accepted. An invalid one is skipped and logged."""
    problems = _problems(request, value)
    if problems:
        _log_skipped(transaction, request, message, "; ".join(f"{path}: {problem}" for path, problem in problems))
        return False
    deliver = c.Deliver(request.id, by, value, message, sent)
    if _has_expired(request, transaction.now) or not transaction.try_apply(request.run, deliver):
        return False
    transaction.execute("take_message", request.run, message, request.position)
    return True


def _problems(request: RequestState, value: str) -> tuple[tuple[str, str], ...]:
    """Validate a message against a wait's schema. The code itself validates a large one that was stored earlier."""
    if needs_loading(value):
        return ()
    return problems_in(decode(expanded(value)), decode(request.schema), Strictness.TYPE)


def _log_skipped(transaction: Transaction, request: RequestState, message: int, problem: str) -> None:
    transaction.execute("take_message", request.run, message, None)
    if (name := request.prompt.removesuffix(calls.SUFFIX)) != request.prompt:
        answer = calls.answer_text(message, "invalid", encode(problem))
        transaction.apply(request.run, c.Note(calls.ANSWERED, answer, name=name))
        transaction.keep()
        answer_call(transaction, request.run, name, message, answer)
        return
    text = f"skipped a message {request.prompt!r} because its value is not valid: {problem}"
    transaction.log(LogRow(request.run, transaction.now, "warning", text, transaction.state(request.run).attempt))
