"""Plays the scripted people and messages for one trial of `verify`.

A *trial* is one execution of the verified run (`trials.py`), and each gets a fresh `Script`. To keep trials repeatable,
nothing here runs in the background. Whenever the runs are waiting, the trial calls `Script.act` to send one answer or
message. If nothing is due, it moves the clock to `Script.next_at` or to the next timer. If there is neither,
`Script.why_open` explains why the run is stuck.

A run that waits for a message has an open request with a `topic`, which is the JSON of ``[name, key]``. Requests to
people have no topic. That key is the *correlation key*, which says which of the waits for a name a message is for.
"""

import heapq
import itertools
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import KW_ONLY, dataclass, replace
from datetime import timedelta
from functools import partial
from typing import Any, NamedTuple

from osprotocol._client.engine_access import engine_of
from osprotocol._client.responder import message_of
from osprotocol._foundation.clock import US_PER_MS
from osprotocol._lifecycle.calls import SUFFIX
from osprotocol._lifecycle.state import RequestState
from osprotocol._values.json import decode
from osprotocol.client import Client
from osprotocol.engine import is_for
from osprotocol.errors import OSProtocolError
from osprotocol.protocol._options import parse_duration_ms
from osprotocol.testing.people import Given, People, Person, _ScriptedAnswer


@dataclass(frozen=True, slots=True)
class Message:
    """A scripted message or call, for `Verifier`.

    Attributes:
        name: name of the message.
        value: its value.
        key: its correlation key. Default: the key of the first wait for this name, including waits in child runs.
        after: the earliest time at which it is sent, from the start of the run: seconds, or a timedelta.
    """

    name: str
    value: Any = None
    _: KW_ONLY
    key: str | None = None
    after: float | timedelta = 0

    def __post_init__(self) -> None:
        # Both calls only validate, so that a mistake raises where the message is written.
        message_of(self.name, self.value, self.key or "", None, None)
        parse_duration_ms(self.after, "Message.after")


class _ScheduledAnswer(NamedTuple):
    """An answer that a person will send at the instant `at`. `number` keeps equal instants in order."""

    at: int
    number: int
    send: Callable[[Client], Awaitable[None]]


class Script:
    """The people and messages of one trial. They stand for the outside world, so a crash does not affect them.

    Attributes:
        persons: copies of the scripted people.
        unsent: the messages that have not been sent, each with the earliest instant for sending it, in that order.
        _scheduled_answers: the answers that have not been sent, as a heap.
    """

    def __init__(self, people: People, messages: Sequence[Message], now: int) -> None:
        self.persons = [_copy_of(person) for person in people._person_by_name.values()]
        timed = [
            (now + (parse_duration_ms(message.after, "Message.after") or 0) * US_PER_MS, message)
            for message in messages
        ]
        self.unsent = sorted(timed, key=lambda pair: pair[0])
        self._scheduled_answers: list[_ScheduledAnswer] = []
        self._sequence_numbers = itertools.count()

    def next_at(self, now: int) -> int | None:
        """Return the next instant after `now` at which an answer or message becomes due; None if there is none."""
        instants = [answer.at for answer in self._scheduled_answers] + [at for at, _ in self.unsent]
        return min((at for at in instants if at > now), default=None)

    def why_open(self, request: RequestState) -> str:
        """Return the error text for a request that nothing in the script closes, with advice on what to add."""
        if request.kind == "attention":
            return f"the run needs attention: {request.prompt}"
        problem = f"the run waits for the {request.kind} {request.prompt!r}"
        if request.topic is not None:
            # The prompt of a wait for a message is the message's name. For a call, that ends in `SUFFIX`, which is
            # "()".
            advice = f"testing.Verifier(messages=[testing.Message({request.prompt.removesuffix(SUFFIX)!r}, ...)])"
            return f"{problem}, and nobody sends one that fits its key and type. Use {advice}."
        errors = [answer.error for person in self.persons for answer in person.given if answer.request.id == request.id]
        rejections = "".join(f" An answer was rejected: {error}." for error in errors if error is not None)
        verb = "approve()" if request.kind == "approval" else "respond(...)"
        advice = f"testing.Verifier(people=testing.People(testing.Person(NAME).{verb}))"
        return f"{problem}, which nobody gives.{rejections} Use {advice}."

    async def act(self, client: Client, now: int, requests: Sequence[RequestState]) -> bool:
        """Send at most one due message or answer, messages first, and return whether one was sent.

        Args:
            client: the client of the trial's current process.
            now: the virtual time.
            requests: the open requests of all the trial's runs. Those for people are first shown to the people.
        """
        for request in requests:
            if request.topic is None:
                await self._show(client, now, request)
        topics = [decode(request.topic) for request in requests if request.topic is not None]
        for index, (at, message) in enumerate(self.unsent):
            topic = _topic_for(message, topics)
            if at <= now and topic is not None:
                name, correlation_key = topic
                del self.unsent[index]
                # The message has no id and no sender. Its name is replaced after validation, to add any suffix.
                validated = message_of(message.name, message.value, correlation_key, None, None)
                await engine_of(client).send(validated._replace(name=name))
                return True
        if self._scheduled_answers and self._scheduled_answers[0].at <= now:
            await heapq.heappop(self._scheduled_answers).send(client)
            return True
        return False

    async def _show(self, client: Client, now: int, state: RequestState) -> None:
        """Show a request to each person who may answer it and has not seen this revision, and schedule the answers.

        `person.shown` lists the requests that a person has seen, and `person.given` the answers that the person has
        sent.
        """
        for person in self.persons:
            if any((seen.id, seen.revision) == (state.id, state.revision) for seen in person.shown):
                continue
            _, request = await client.find_request(state.id)
            if await is_for(engine_of(client), request, person.name):
                person.shown.append(request)
                # None means that the person's script has no answer for this request.
                scripted_answer = person._take_answer_for(request)
                if scripted_answer is not None:
                    send = partial(_send_answer, person, scripted_answer, len(person.shown) - 1)
                    at = now + scripted_answer.after_ms * US_PER_MS
                    heapq.heappush(self._scheduled_answers, _ScheduledAnswer(at, next(self._sequence_numbers), send))


def _topic_for(message: Message, topics: list[Any]) -> tuple[str, str] | None:
    """Return the name and key under which a message is sent, or None if it must stay unsent for now.

    A message with a key needs no open wait. A message without one takes both from the first wait in `topics` that has
    its name, ignoring the `SUFFIX` that marks a wait for a call.
    """
    if message.key:
        return message.name, message.key
    for name, correlation_key in topics:
        if name.removesuffix(SUFFIX) == message.name:
            return None if correlation_key is None else (name, correlation_key)
    return None


def _copy_of(person: Person) -> Person:
    """Return a person with the same script, whose answers are used up independently of the original's."""
    copy = Person(person.name)
    copy._answers = [replace(answer) for answer in person._answers]
    return copy


async def _send_answer(person: Person, answer: _ScriptedAnswer, index: int, client: Client) -> None:
    """Answer the request `person.shown[index]` through `client`, and record the answer in `person.given`."""
    request = person.shown[index]
    execution = await client.get(request.run_id)
    error: OSProtocolError | None = None
    try:
        # The request is bound to the current client, because the client that showed it may have crashed since.
        await getattr(execution._responder.bind(request), answer.action)(**answer.options, by=person.name)
    except OSProtocolError as rejection:
        error = rejection
    person.given.append(Given(request, answer.action, error))
