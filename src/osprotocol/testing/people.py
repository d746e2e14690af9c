"""Scripted people: who is asked, what they answer, and after how long."""

from __future__ import annotations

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
from osprotocol.protocol._options import span_ms
from osprotocol.protocol.request import Request
from osprotocol.testing.clock import VirtualClock

_KINDS = {"approve": ("approval",), "reject": ("approval",), "respond": ("input", "attention")}
_ASKING = ("request.opened", "request.changed", "request.reopened", "request.delegated", "request.escalated")
Action = Literal["approve", "reject", "respond"]


@dataclass(slots=True)
class _Line:
    """One line of a person's script."""

    action: Action
    prompt: str | re.Pattern[str] | None
    options: dict[str, Any]
    after_ms: int
    left: int | None

    def fits(self, request: Request) -> bool:
        kinds = _KINDS[self.action]
        # An interrupt may ask for anything, so only a line that names its prompt votes on it.
        is_of_kind = counts_as(request, kinds) if self.prompt else request.kind in kinds
        if self.left == 0 or not is_of_kind:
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
        self._lines: list[_Line] = []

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
        self._lines.append(_Line(action, prompt, options, span_ms(after, f"{action}.after") or 0, times))
        return self

    def _line_for(self, request: Request) -> _Line | None:
        found = next((line for line in self._lines if line.fits(request)), None)
        if found is not None and found.left is not None:
            found.left -= 1
        return found


class People:
    """The scripted people of a test. Pass them to `testing.connect(people=...)`.

    Args:
        *persons: the people. Several of them can answer the same request.
    """

    def __init__(self, *persons: Person) -> None:
        self._person_by_name = {person.name: person for person in persons}
        self._acting: set[asyncio.Task[None]] = set()
        self._answering: list[str] = []
        self._has_newcomers = False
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
        """Nobody is about to say something now; who still thinks waits for the clock."""
        return not self._acting

    async def serve(self, client: Client, clock: VirtualClock) -> None:
        """Show every question of a client's runs to those who may answer it, for as long as this is awaited."""
        async for event in client.events():
            if event.type not in _ASKING:
                continue
            try:
                _, request = await client.find_request(event.data["requestId"])
            except (RequestNotFoundError, RunNotFoundError):
                continue  # its run was deleted
            if request.status == "open":
                await self._show(client, clock, request)

    async def _show_open(self, client: Client, clock: VirtualClock) -> None:
        """Show the open requests to the people who were added since the last call."""
        if self._has_newcomers:
            self._has_newcomers = False
            async for request in client.requests():
                await self._show(client, clock, request)

    async def _show(self, client: Client, clock: VirtualClock, request: Request) -> None:
        for person in list(self._person_by_name.values()):
            is_known = any((one.id, one.revision) == (request.id, request.revision) for one in person.shown)
            if is_known or not await is_for(engine_of(client), request, person.name):
                continue
            person.shown.append(request)
            line = person._line_for(request)
            if line is not None:
                self._answer_later(clock, person, line, request)

    def _answer_later(self, clock: VirtualClock, person: Person, line: _Line, request: Request) -> None:
        def begin() -> None:
            task = start_task(self._answer(person, line, request))
            self._acting.add(task)
            task.add_done_callback(self._acting.discard)

        self._answering.append(request.id)
        if line.after_ms:
            clock.call_at(clock.now() + line.after_ms * US_PER_MS, begin)
        else:
            begin()

    async def _answer(self, person: Person, line: _Line, request: Request) -> None:
        error: OSProtocolError | None = None
        try:
            await getattr(request, line.action)(**line.options, by=person.name)
        except OSProtocolError as refused:
            error = refused
        person.given.append(Given(request, line.action, error))
        self._answering.remove(request.id)
        self.moves += 1
