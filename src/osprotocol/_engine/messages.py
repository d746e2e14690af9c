"""Messages from outside: kept, and given to the runs whose code waits for them. One commit decides who had which."""

from __future__ import annotations

from collections.abc import Iterator

from osprotocol._clock import US_PER_S
from osprotocol._engine.queries import ALL_ROWS
from osprotocol._engine.transaction import LogRow, Transaction
from osprotocol._json import decode, encode
from osprotocol._large import is_away, opened
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.asking import topic_of
from osprotocol._lifecycle.schema import problems_in
from osprotocol._lifecycle.state import RequestState, RunState
from osprotocol.engine import Acting, Message
from osprotocol.errors import InvalidAnswerError, InvalidTransitionError

_KEPT_US = 7 * 86_400 * US_PER_S
"""A message is kept this long, and as long as there is an unfinished run that is older."""
_EVENTS_BACK = 200
"""Among so many of a run's last events a message finds its place; that decides only between equal instants."""


def send(transaction: Transaction, message: Message, by: str, who: Acting | None) -> int:
    """Keep a message and give it to every run that waits for it; gives how many those are.

    The same one again, by the name that its sender gave to it, changes nothing.
    """
    transaction.check_reply(who)
    topic, now = topic_of(message.name, message.key), transaction.now
    transaction.lock(topic)
    if transaction.change("forget_messages", now - _KEPT_US):
        transaction.release_values({digest for (digest,) in transaction.rows("delete_uses_of_messages")})
    sent_as = None if message.id is None else encode([message.name, message.id])
    newest = transaction.rows("last_event")[0][0]
    rows = transaction.rows("add_message", sent_as, topic, message.value, by, now, newest)
    if not rows:
        return 0
    transaction.use_value(-rows[0][0], message.value)
    detail = {"name": message.name, "key": message.key}
    transaction.note("message.send", who, None, detail, by=by)
    transaction.keep()  # whatever happens to one run, the message is there for the others
    oldest = {request.run: request for request in reversed(transaction.waits_for(topic)) if not _is_over(request, now)}
    return sum(_give(transaction, request, rows[0][0], message.value, by) for request in oldest.values())


def send_to(transaction: Transaction, key: int, message: Message, by: str, who: Acting | None) -> int:
    """As `send`, to one run; `message.key` is not looked at.

    Raises:
        InvalidTransitionError: it has ended.
        InvalidAnswerError: it waits for a message of that name, and this is none of the form that it wants.
    """
    state = transaction.state(key)
    if state.is_final:
        raise InvalidTransitionError(state.id, "receive a message", state.status.value)
    message = message._replace(key=state.root_of_keys)
    waiting = [one for one in transaction.waits_for(topic_of(message.name, message.key)) if one.run == key]
    problems = [_problems(one, message.value) for one in waiting]
    if problems and all(problems):
        raise InvalidAnswerError(state.id, waiting[0].id, problems[0])
    return send(transaction, message, by, who)


def wait_for(transaction: Transaction, key: int, command: c.OpenRequest) -> None:
    """Let the code of a run wait for a message, or give it the oldest that it has not had."""
    assert command.topic is not None
    transaction.lock(command.topic)
    request: RequestState = transaction.apply(key, command).reply
    transaction.keep()
    transaction.change("return_messages", key, request.position)  # a retry asks again for what it was given here
    _give_next(transaction, transaction.state(key), request)


def stop_waiting(transaction: Transaction, key: int, command: c.Withdraw) -> None:
    """The code no longer waits; what it was given there and has not seen is for a later wait."""
    transaction.apply(key, command)
    transaction.keep()
    if transaction.change("return_messages", key, command.position):
        for other in transaction.state(key).requests:  # it may be for one that waits already
            if other.is_open and other.topic is not None:
                transaction.lock(other.topic)
                _give_next(transaction, transaction.state(key), other)


def pass_over(transaction: Transaction, key: int, request: RequestState, command: c.RefuseAnswer) -> None:
    """The code cannot use the message that it was given: it waits for the next."""
    assert request.topic is not None
    transaction.lock(request.topic)
    transaction.apply(key, command)
    transaction.keep()
    for message in transaction.keys("taken_at", key, request.position):
        _note_passed(transaction, request, message, command.message)
    state = transaction.state(key, request.id)
    _give_next(transaction, state, next(one for one in state.requests if one.id == request.id))


def hand_over(transaction: Transaction, source: int, key: int, kept: set[str]) -> None:
    """A run that continues another has had the messages that the other had, but for what it does again."""
    for message, position in transaction.rows("taken_by", source):
        if position is None or position in kept:
            transaction.change("take_message", key, message, None)


def _give_next(transaction: Transaction, state: RunState, request: RequestState) -> None:
    since = _accepted(transaction, _oldest(transaction, state))
    for topic, until in _topics(transaction, state, request):
        while rows := transaction.rows("next_message", topic, since, until, state.key, state.event - _EVENTS_BACK):
            message, value, by, at, event = rows[0]
            if _give(transaction, request, message, value, by, (at, event or 0)) or not _problems(request, value):
                return


def _oldest(transaction: Transaction, state: RunState) -> RunState:
    """The run whose work a run continues or is part of: what came since that one began is for it."""
    state = transaction.find(state.seed) or state
    return state if state.parent is None else _oldest(transaction, transaction.state(state.parent))


def _accepted(transaction: Transaction, state: RunState) -> int:
    """Where in the order of all events a run was accepted: clocks may be set, this order stays."""
    event: int = transaction.rows("first_event", state.key)[0][0]
    return event


def _topics(transaction: Transaction, state: RunState, request: RequestState) -> Iterator[tuple[str, int]]:
    """What the run may be given, each until an event: messages to the run that it was forked from are for it too."""
    name, key = decode(request.topic)
    yield topic_of(name, key), ALL_ROWS
    while state.origin is not None and key == state.root_of_keys:
        source = transaction.find(decode(state.origin)["runId"])
        if source is None:
            return
        until = _accepted(transaction, state)
        state, key = source, source.root_of_keys
        yield topic_of(name, key), until


def _is_over(request: RequestState, now: int) -> bool:
    """Whether the time of a wait is over, although no worker has closed it."""
    return request.expires_at is not None and now >= request.expires_at


def _give(
    transaction: Transaction,
    request: RequestState,
    message: int,
    value: str,
    by: str,
    sent: tuple[int, int] | None = None,
) -> bool:
    """Whether the wait took it; what does not fit is passed over, and the run's log says so."""
    problems = _problems(request, value)
    if problems:
        _note_passed(transaction, request, message, "; ".join(f"{path}: {problem}" for path, problem in problems))
        return False
    deliver = c.Deliver(request.id, by, value, message, sent)
    if _is_over(request, transaction.now) or not transaction.try_apply(request.run, deliver):
        return False
    transaction.change("take_message", request.run, message, request.position)
    return True


def _problems(request: RequestState, value: str) -> tuple[tuple[str, str], ...]:
    """What is wrong with a message for those who wait for it; the code judges a large one that was sent before."""
    if is_away(value):
        return ()
    return tuple(problems_in(decode(opened(value)), decode(request.schema)))


def _note_passed(transaction: Transaction, request: RequestState, message: int, problem: str) -> None:
    transaction.change("take_message", request.run, message, None)
    text = f"skipped a message {request.prompt!r} because its value is not valid: {problem}"
    transaction.log(
        LogRow(request.run, transaction.now, "warning", text, transaction.state(request.run).attempt, None, None)
    )
