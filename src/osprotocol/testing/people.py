"""Scripted people, who answer the approvals and other requests of runs in a test.

A `Person` has a script: a list of answers, each with the requests that it matches and a delay in virtual time. The test
client runs `People.serve`, which *shows* each open request to the people who are allowed to answer it. Each of them
then gives the first matching answer. `verify` uses the same scripts, but plays them itself (`script.py`).
"""

import asyncio
import re
from dataclasses import dataclass
from datetime import timedelta
from typing import Any, Literal, Self

from osprotocol._client.engine_access import engine_of
from osprotocol._foundation.clock import US_PER_MS
from osprotocol._foundation.tasks import start_task
from osprotocol._lifecycle.interrupts import counts_as
from osprotocol.client import Client
from osprotocol.engine import is_for
from osprotocol.errors import OSProtocolError, RequestNotFoundError, RunNotFoundError
from osprotocol.protocol._options import parse_duration_ms
from osprotocol.protocol.request import Request
from osprotocol.testing.clock import VirtualClock

_REQUEST_KINDS_BY_ACTION = {"approve": ("approval",), "reject": ("approval",), "respond": ("input", "attention")}
"""For each action, the kinds of request that it can answer."""
_REQUEST_EVENTS = ("request.opened", "request.changed", "request.reopened", "request.delegated", "request.escalated")
"""The events after which a request may have a new revision, or new people who can answer it."""
Action = Literal["approve", "reject", "respond"]


@dataclass(slots=True)
class _ScriptedAnswer:
    """One answer in a person's script.

    Attributes:
        action: the name of the method of `Request` that gives the answer.
        prompt: a substring or pattern that the request's prompt must contain; None matches any prompt.
        options: the keyword arguments for that method.
        after_ms: how long the person takes to answer, in virtual time.
        uses_left: how many more requests this answer applies to; None for no limit.
    """

    action: Action
    prompt: str | re.Pattern[str] | None
    options: dict[str, Any]
    after_ms: int
    uses_left: int | None

    def matches(self, request: Request) -> bool:
        """Return whether this answer applies to a request and is not used up."""
        kinds = _REQUEST_KINDS_BY_ACTION[self.action]
        # A graph's `interrupt()` may ask for anything, so it counts as an approval only for an answer that has a
        # prompt.
        is_of_kind = counts_as(request, kinds) if self.prompt else request.kind in kinds
        if self.uses_left == 0 or not is_of_kind:
            return False
        if isinstance(self.prompt, re.Pattern):
            return self.prompt.search(request.prompt) is not None
        return self.prompt is None or self.prompt in request.prompt


@dataclass(frozen=True, slots=True)
class Given:
    """An answer of a scripted person.

    Attributes:
        request: the request, as the person saw it.
        action: ``approve``, ``reject`` or ``respond``.
        error: why the answer was rejected; None if it was recorded.
    """

    request: Request
    action: Action
    error: OSProtocolError | None = None


class Person:
    """A scripted person, who answers each request with the first answer that matches.

    Add answers with `approve`, `reject` and `respond`. Each returns the person, so you can chain the calls.

    Attributes:
        name: name of the person.
        shown: all open requests that the person could answer, in order.
        given: all answers of the person, in order.
    """

    def __init__(self, name: str) -> None:
        self.name = name
        self.shown: list[Request] = []
        self.given: list[Given] = []
        self._answers: list[_ScriptedAnswer] = []

    def approve(
        self,
        prompt: str | re.Pattern[str] | None = None,
        *,
        reason: str | None = None,
        value: Any = None,
        after: float | timedelta = 0,
        times: int | None = 1,
    ) -> Self:
        """Add an answer that approves matching requests.

        Args:
            prompt: a substring of the request's prompt, or a compiled pattern to search for. Default: any approval.
                With a prompt, it also answers a graph's ``interrupt()``.
            reason: recorded with the vote.
            value: approve this instead of the payload.
            after: how long the person takes to answer, in virtual time: seconds, or a timedelta.
            times: how many requests the answer applies to. None means all.
        """
        return self._add("approve", prompt, {"reason": reason, "value": value}, after, times)

    def reject(
        self,
        prompt: str | re.Pattern[str] | None = None,
        *,
        reason: str | None = None,
        after: float | timedelta = 0,
        times: int | None = 1,
    ) -> Self:
        """Add an answer that rejects matching requests. See `approve` for the arguments."""
        return self._add("reject", prompt, {"reason": reason}, after, times)

    def respond(
        self,
        value: Any,
        prompt: str | re.Pattern[str] | None = None,
        *,
        after: float | timedelta = 0,
        times: int | None = 1,
    ) -> Self:
        """Add `value` as the answer to matching input or attention requests. See `approve` for the other arguments."""
        return self._add("respond", prompt, {"value": value}, after, times)

    def _add(
        self,
        action: Action,
        prompt: str | re.Pattern[str] | None,
        options: dict[str, Any],
        after: float | timedelta,
        times: int | None,
    ) -> Self:
        self._answers.append(
            _ScriptedAnswer(action, prompt, options, parse_duration_ms(after, f"{action}.after") or 0, times)
        )
        return self

    def _take_answer_for(self, request: Request) -> _ScriptedAnswer | None:
        """Return the first scripted answer that matches a request, and count one use of it; None if none matches."""
        answer = next((line for line in self._answers if line.matches(request)), None)
        if answer is not None and answer.uses_left is not None:
            answer.uses_left -= 1
        return answer


class People:
    """The scripted people of a test. Pass them to `testing.connect(people=...)`.

    Args:
        *persons: the people. Several of them can answer the same request.
    """

    def __init__(self, *persons: Person) -> None:
        self._person_by_name = {person.name: person for person in persons}
        self._answer_tasks: set[asyncio.Task[None]] = set()
        """The tasks that are sending an answer."""
        self._pending_request_ids: list[str] = []
        """The request id of each answer that is scheduled or being sent. `stuck.py` does not report those requests."""
        self._has_newcomers = False
        """Whether a person was added since the last call of `_show_open`."""
        # The number of answers so far, from which the virtual clock learns that something has happened.
        self.moves = 0

    def add(self, person: Person) -> Person:
        """Add a person, and return that person. With the fixture ``osp``, they also see the requests that are open."""
        self._person_by_name[person.name] = person
        self._has_newcomers = True
        return person

    def __getitem__(self, name: str) -> Person:
        return self._person_by_name[name]

    @property
    def is_idle(self) -> bool:
        """Whether no answer is being sent. An answer that waits for its delay on the clock does not count."""
        return not self._answer_tasks

    async def serve(self, client: Client, clock: VirtualClock) -> None:
        """Show each request of a client's runs to the people who may answer it, until this task is cancelled."""
        async for event in client.events():
            if event.type not in _REQUEST_EVENTS:
                continue
            try:
                _, request = await client.find_request(event.data["requestId"])
            except RequestNotFoundError, RunNotFoundError:
                continue  # The request's run was deleted.
            if request.status == "open":
                await self._show(client, clock, request)

    async def _show_open(self, client: Client, clock: VirtualClock) -> None:
        """Show the open requests to the people who were added since the last call."""
        if self._has_newcomers:
            self._has_newcomers = False
            async for request in client.requests():
                await self._show(client, clock, request)

    async def _show(self, client: Client, clock: VirtualClock, request: Request) -> None:
        """Show a request to each person who may answer it and has not seen this revision. Schedule the answers."""
        for person in list(self._person_by_name.values()):
            has_seen = any((seen.id, seen.revision) == (request.id, request.revision) for seen in person.shown)
            if has_seen or not await is_for(engine_of(client), request, person.name):
                continue
            person.shown.append(request)
            answer = person._take_answer_for(request)
            if answer is not None:
                self._answer_later(clock, person, answer, request)

    def _answer_later(self, clock: VirtualClock, person: Person, answer: _ScriptedAnswer, request: Request) -> None:
        """Send a person's answer after its delay on the virtual clock, or at once if it has none."""

        def begin() -> None:
            task = start_task(self._send_answer(person, answer, request))
            self._answer_tasks.add(task)
            task.add_done_callback(self._answer_tasks.discard)

        self._pending_request_ids.append(request.id)
        if answer.after_ms:
            clock.call_at(clock.now() + answer.after_ms * US_PER_MS, begin)
        else:
            begin()

    async def _send_answer(self, person: Person, answer: _ScriptedAnswer, request: Request) -> None:
        """Send an answer, and record it in `person.given`, with the error if it was rejected."""
        error: OSProtocolError | None = None
        try:
            await getattr(request, answer.action)(**answer.options, by=person.name)
        except OSProtocolError as rejection:
            error = rejection
        person.given.append(Given(request, answer.action, error))
        self._pending_request_ids.remove(request.id)
        self.moves += 1
