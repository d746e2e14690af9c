"""`Desk`: what a program can do with runs for a person. `ServedDesk` is the one for requests to a server."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import suppress
from typing import Any
from urllib.parse import quote

from osprotocol._client.engine_access import engine_of
from osprotocol._client.responder import Responder
from osprotocol.client import Client
from osprotocol.engine import Engine, Update, is_for
from osprotocol.errors import RunNotFoundError, UnknownWorkflowError
from osprotocol.protocol.approval import Channel
from osprotocol.protocol.http import ApproveBody, RespondBody
from osprotocol.protocol.request import Request
from osprotocol.protocol.run import RunOptions
from osprotocol.server.auth.authenticator import acting_as
from osprotocol.server.auth.permissions import Permission, right_to_answer
from osprotocol.server.eligibility import blocked
from osprotocol.server.routes.requests import respond, vote
from osprotocol.server.state import ServingFor
from osprotocol.workflow import Workflow, known_workflows, served_workflow

_LOOK_S = 1.0
_ANSWER_HERE: dict[Channel, str] = {
    "mcp": "ask the user, then use the tool 'answer'",
    "a2a": "send a message with this taskId",
}


class Desk:
    """The runs of a client, for a program that may do what whoever started it may do.

    Args:
        client: the runs; connected.
        channel: how votes come. They count only where a request allows it.
        address: of the console, if there is one.

    Attributes:
        engine: the runs, as this person may see them.
        person: who acts.
    """

    def __init__(self, client: Client, channel: Channel, address: str | None = None) -> None:
        self._client = client
        self.engine = engine_of(client)
        self._address = address
        self.channel: Channel = channel

    @property
    def person(self) -> str:
        """Who acts."""
        return self.engine.person

    def may(self, permission: Permission) -> bool:
        """Whether this person may do that at all."""
        return True

    async def can_answer(self, request: Request) -> bool:
        """Whether an answer of this person would count, given where people answer."""
        return await is_for(self.engine, request, self.person)

    def page_of(self, request: Request) -> str | None:
        """Where a person answers in a browser; None without a console."""
        return None if self._address is None else f"{self._address}/requests/{quote(request.id, safe='')}"

    def url_of_file(self, request: Request, sha256: str) -> str | None:
        """Where the HTTP API has a file of a request; None without a server."""
        if self._address is None:
            return None
        return f"{self._address}/api/v1/requests/{quote(request.id, safe='')}/files/{sha256}"

    def takes(self, request: Request) -> bool:
        """Whether an answer through this channel counts. A program may give it, so approvals have to allow it."""
        return request.kind == "input" or (request.kind == "approval" and self.channel in request.channels)

    async def way_to_answer(self, request: Request) -> str:
        """Who answers a request and how, in words."""
        if self.takes(request) and await self.can_answer(request):
            return _ANSWER_HERE[self.channel]
        page = self.page_of(request)
        if page is not None:
            return f"a person answers at {page}"
        verb = {"approval": "approve", "input": "respond"}.get(request.kind, "show")
        return f"a person answers in a terminal, with '{self.engine.notices.command} {verb} {request.id}'"

    # ----------------------------------------------------------------- changes

    async def start(self, name: str, given: Any, options: RunOptions | None = None) -> Update:
        """Start a run with JSON as its input.

        Raises:
            UnknownWorkflowError: there is no such workflow, or none for this person.
            InvalidValueError: the input does not fit.
        """
        infos = {info.name: info for info in self.engine.workflows()}
        if name not in infos:
            raise UnknownWorkflowError(name, tuple(infos))
        workflow = known_workflows().get(name) or served_workflow(infos[name])
        return await self._start(workflow, workflow.parameters.dump_given(given), options)

    async def _start(self, workflow: Workflow[..., Any], data: bytes, options: RunOptions | None) -> Update:
        return await self.engine.start(workflow, data, options)

    async def vote(
        self, request: Request, approved: bool, reason: str | None, seen: str | None = None, value: Any = None
    ) -> None:
        """Approve or reject a request as the person has `seen` it. Default: as the run asked it.

        With a `value`, that is approved instead of the payload.

        Raises:
            ChannelNotAllowedError: it allows no votes from here. StaleRequestError: somebody has changed it.
            InvalidAnswerError: the value is not valid, or the payload cannot be changed.
        """
        responder = Responder(self.engine, request.run_id)
        await responder.vote(approved, reason, request.id, self.person, seen, self.channel, value if approved else None)

    async def respond(self, request: Request, value: Any) -> None:
        """Answer an input or attention request as it was read."""
        execution = await self._client.get(request.run_id)
        await execution.respond(value, request_id=request.id, seen=request.seen)

    async def cancel(self, run_id: str, reason: str | None) -> None:
        """Cancel a run."""
        execution = await self._client.get(run_id)
        await execution.cancel(reason)


class ServedDesk(Desk):
    """What a request to a server may do: the checks, the person and the audit log are those of the HTTP API.

    Args:
        here: the server, for whoever asks.
        channel: how votes come.
    """

    def __init__(self, here: ServingFor, channel: Channel) -> None:
        super().__init__(here.client, channel, here.address)
        self._here = here
        self._who = here.who

    @property
    def person(self) -> str:
        """Who acts."""
        return self._who.name

    def may(self, permission: Permission) -> bool:
        """Whether a role of this person grants it."""
        return self._who.may(permission)

    async def can_answer(self, request: Request) -> bool:
        """As the console says it."""
        return not await blocked(self._here, request)

    async def _start(self, workflow: Workflow[..., Any], data: bytes, options: RunOptions | None) -> Update:
        self._who.check(Permission.START)
        with acting_as(self._who):
            return await self.engine.start(workflow, data, options)

    async def vote(
        self, request: Request, approved: bool, reason: str | None, seen: str | None = None, value: Any = None
    ) -> None:
        """As the HTTP API takes a vote."""
        self._who.check(Permission.ANSWER)
        body = ApproveBody(reason=reason, seen=seen, channel=self.channel, value=value if approved else None)
        with acting_as(self._who):
            await vote(self._here, request, approved, body)

    async def respond(self, request: Request, value: Any) -> None:
        """As the HTTP API takes an answer."""
        self._who.check(right_to_answer(request.kind))
        with acting_as(self._who):
            await respond(self._here, request, RespondBody(value=value, seen=request.seen))

    async def cancel(self, run_id: str, reason: str | None) -> None:
        """As the HTTP API cancels a run."""
        self._who.check(Permission.STEER)
        execution = await self._client.get(run_id)
        with acting_as(self._who):
            await execution.cancel(reason, by=self.person)


async def find(engine: Engine, run_id: str) -> Update:
    """Where a run stands; programs name it by its whole id.

    Raises:
        RunNotFoundError: there is none of that id.
    """
    update = await engine.get(run_id)
    if update.run_id != run_id:
        raise RunNotFoundError(run_id)
    return update


class _Bell:
    """Rings when something happens to a run, as long as it is kept."""

    def __init__(self) -> None:
        self.rung = asyncio.Event()

    def ring(self, update: Update | None) -> None:
        self.rung.set()


async def wait_until(engine: Engine, run_id: str, is_enough: Callable[[Update], bool], patience_s: float) -> Update:
    """Wait until something is true of a run, but not longer than so many seconds. Gives where it stands."""
    bell = _Bell()
    update = await engine.get(run_id, bell.ring)
    with suppress(TimeoutError):
        async with asyncio.timeout(patience_s):
            while not is_enough(update):
                with suppress(TimeoutError):  # nobody rings for people who may only look
                    async with asyncio.timeout(_LOOK_S):
                        await bell.rung.wait()
                bell.rung.clear()
                update = await engine.get(run_id)
    return update
