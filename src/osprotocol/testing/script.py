"""What people and other systems say to a run that is verified, and when. Each trial has a fresh copy."""

from __future__ import annotations

import heapq
import itertools
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import KW_ONLY, dataclass, replace
from datetime import timedelta
from functools import partial
from typing import Any

from osprotocol._client.engine_access import engine_of
from osprotocol._client.responder import message_of
from osprotocol._foundation.clock import US_PER_MS
from osprotocol._lifecycle.calls import SUFFIX
from osprotocol._lifecycle.state import RequestState
from osprotocol._values.json import decode
from osprotocol.client import Client
from osprotocol.engine import is_for
from osprotocol.errors import OSProtocolError
from osprotocol.protocol._options import span_ms
from osprotocol.testing.people import Given, People, Person, _Line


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
        message_of(self.name, self.value, self.key or "", None, None)
        span_ms(self.after, "Message.after")


class Script:
    """The people and messages of one trial. They live outside of the process, so a crash does nothing to them.

    Attributes:
        persons: copies of the scripted people.
        unsent: the messages that are left, each with the instant from which it is sent.
    """

    def __init__(self, people: People, messages: Sequence[Message], now: int) -> None:
        self.persons = [_copy_of(person) for person in people._person_by_name.values()]
        timed = [(now + (span_ms(one.after, "Message.after") or 0) * US_PER_MS, one) for one in messages]
        self.unsent = sorted(timed, key=lambda pair: pair[0])
        self._answers: list[tuple[int, int, Callable[[Client], Awaitable[None]]]] = []
        self._numbers = itertools.count()

    def next_at(self, now: int) -> int | None:
        """When somebody says something next."""
        instants = [answer[0] for answer in self._answers] + [at for at, _ in self.unsent]
        return min((at for at in instants if at > now), default=None)

    def why_open(self, request: RequestState) -> str:
        """What to tell of a request that nothing in the script closes."""
        if request.kind == "attention":
            return f"the run needs attention: {request.prompt}"
        waits = f"the run waits for the {request.kind} {request.prompt!r}"
        if request.topic is not None:
            advice = f"testing.Verifier(messages=[testing.Message({request.prompt.removesuffix(SUFFIX)!r}, ...)])"
            return f"{waits}, and nobody sends one that fits its key and type. Use {advice}."
        errors = [one.error for person in self.persons for one in person.given if one.request.id == request.id]
        refused = "".join(f" An answer was rejected: {error}." for error in errors if error is not None)
        verb = "approve()" if request.kind == "approval" else "respond(...)"
        advice = f"testing.Verifier(people=testing.People(testing.Person(NAME).{verb}))"
        return f"{waits}, which nobody gives.{refused} Use {advice}."

    async def act(self, client: Client, now: int, requests: Sequence[RequestState]) -> bool:
        """Say the one thing that is next, if one is due; whether there was one."""
        for request in requests:
            if request.topic is None:
                await self._show(client, now, request)
        waits = [decode(request.topic) for request in requests if request.topic is not None]
        for number, (at, message) in enumerate(self.unsent):
            fitting = (wait for wait in waits if wait[0].removesuffix(SUFFIX) == message.name)
            name, key = (message.name, message.key) if message.key else next(fitting, ("", None))
            if at <= now and key is not None:
                del self.unsent[number]
                await engine_of(client).send(
                    message_of(message.name, message.value, key, None, None)._replace(name=name)
                )
                return True
        if self._answers and self._answers[0][0] <= now:
            await heapq.heappop(self._answers)[2](client)
            return True
        return False

    async def _show(self, client: Client, now: int, state: RequestState) -> None:
        for person in self.persons:
            if any((one.id, one.revision) == (state.id, state.revision) for one in person.shown):
                continue
            _, request = await client.find_request(state.id)
            if await is_for(engine_of(client), request, person.name):
                person.shown.append(request)
                line = person._line_for(request)
                if line is not None:
                    answer: Callable[[Client], Awaitable[None]] = partial(_answer, person, line, len(person.shown) - 1)
                    heapq.heappush(self._answers, (now + line.after_ms * US_PER_MS, next(self._numbers), answer))


def _copy_of(person: Person) -> Person:
    copy = Person(person.name)
    copy._lines = [replace(line) for line in person._lines]
    return copy


async def _answer(person: Person, line: _Line, number: int, client: Client) -> None:
    shown = person.shown[number]
    execution = await client.get(shown.run_id)
    error: OSProtocolError | None = None
    try:
        await getattr(execution._responder.bind(shown), line.action)(**line.options, by=person.name)
    except OSProtocolError as refused:
        error = refused
    person.given.append(Given(shown, line.action, error))
