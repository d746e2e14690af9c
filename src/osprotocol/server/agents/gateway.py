"""The operations on runs that an outside agent performs on behalf of a person, over MCP or A2A.

The code for both protocols uses a gateway, so it does not need to know where it runs. `Gateway` serves ``osp mcp``,
which acts as the person who started the process. `ServerGateway` serves one HTTP request, and adds the server's
permission checks and audit log.

A *channel* is the way by which a vote arrives, here ``"mcp"`` or ``"a2a"``. An agent could vote without asking its
user, so an approval accepts these channels only if it lists them.
"""

import asyncio
from collections.abc import Callable
from contextlib import suppress
from typing import Any
from urllib.parse import quote

from osprotocol._client.engine_access import engine_of
from osprotocol._client.responder import Responder
from osprotocol._lifecycle.interrupts import is_interrupt
from osprotocol._starters import starting_for
from osprotocol._text.refusals import TEXT_IS_TRUE
from osprotocol.client import Client
from osprotocol.engine import Engine, Update, is_for
from osprotocol.errors import RunNotFoundError
from osprotocol.protocol.approval import Channel
from osprotocol.protocol.http import ApproveBody, RespondBody
from osprotocol.protocol.request import Request
from osprotocol.protocol.run import RunOptions
from osprotocol.server.auth.authenticator import acting_as
from osprotocol.server.auth.permissions import Permission, permission_to_answer
from osprotocol.server.eligibility import denial_text
from osprotocol.server.routes.requests import respond, vote
from osprotocol.server.state import ScopedState
from osprotocol.workflow import Workflow, known_workflows, served_workflow

_POLL_INTERVAL_S = 1.0
_ANSWER_HINT_BY_CHANNEL: dict[Channel, str] = {
    "mcp": "ask the user, then use the tool 'answer'",
    "a2a": "send a message with this taskId",
}
_INTERRUPT_HINT = f"; the value true approves and false rejects, and {TEXT_IS_TRUE}"
"""The addition to the hint for an interrupt: an input request from LangGraph that also accepts a vote."""


class Gateway:
    """An agent's access to a client's runs, with the permissions of the person who started the process.

    These methods check no role. So a new method that changes a run needs an override in `ServerGateway` that does.

    Args:
        client: a connected client.
        channel: the channel that votes come through. They count only where a request allows it.
        address: the console's URL, if there is one.

    Attributes:
        engine: the runs, as this person may see them.
        person: the acting person.
    """

    def __init__(self, client: Client, channel: Channel, address: str | None = None) -> None:
        self._client = client
        self.engine = engine_of(client)
        self._address = address
        self.channel: Channel = channel

    @property
    def person(self) -> str:
        """The name of the acting person."""
        return self.engine.person

    def may(self, permission: Permission) -> bool:
        """Return whether the person has a permission. Outside a server, there are no roles to check."""
        return True

    async def can_answer(self, request: Request) -> bool:
        """Return whether the person is eligible to answer a request. `accepts_answer` checks the channel."""
        return await is_for(self.engine, request, self.person)

    def page_url(self, request: Request) -> str | None:
        """Return the URL at which a person answers in a browser; None without a console."""
        return None if self._address is None else f"{self._address}/requests/{quote(request.id, safe='')}"

    def file_url(self, request: Request, sha256: str) -> str | None:
        """Return the URL of a request's file in the HTTP API; None without a server."""
        if self._address is None:
            return None
        return f"{self._address}/api/v1/requests/{quote(request.id, safe='')}/files/{sha256}"

    def accepts_answer(self, request: Request) -> bool:
        """Return whether a request accepts answers through this channel.

        Inputs always do, approvals only if they list the channel, and other kinds of requests never.
        """
        return request.kind == "input" or (request.kind == "approval" and self.channel in request.channels)

    async def answer_instructions(self, request: Request) -> str:
        """Return a hint for the agent: how to answer a request itself, or else where a person can answer."""
        if self.accepts_answer(request) and await self.can_answer(request):
            return _ANSWER_HINT_BY_CHANNEL[self.channel] + (_INTERRUPT_HINT if is_interrupt(request) else "")
        page = self.page_url(request)
        if page is not None:
            return f"a person answers at {page}"
        verb = {"approval": "approve", "input": "respond"}.get(request.kind, "show")
        return f"a person answers in a terminal, with '{self.engine.notices.command} {verb} {request.id}'"

    # ----------------------------------------------------------------- changes

    async def start(self, name: str, json_input: Any, options: RunOptions | None = None) -> Update:
        """Start a run of the workflow `name` with parsed JSON as its input, and return the run's state.

        Raises:
            UnknownWorkflowError: the workflow does not exist or is hidden from the person.
            InvalidValueError: the input is not valid.
        """
        catalog = self.engine._catalog()
        catalog.require(name)
        # If the workflow's code is not loaded in this process, use a stand-in that is built from its description.
        workflow = known_workflows().get(name) or served_workflow(catalog.describe(name))
        with starting_for(is_unnamed=False):
            return await self._start(workflow, workflow.parameters.dump_given(json_input), options)

    async def _start(self, workflow: Workflow[..., Any], data: bytes, options: RunOptions | None) -> Update:
        """Start a run with encoded input. `ServerGateway` overrides this to check the permission."""
        return await self.engine.start(workflow, data, options)

    async def vote(
        self, request: Request, approved: bool, reason: str | None, seen: str | None = None, value: Any = None
    ) -> None:
        """Approve or reject a request as the person.

        Args:
            request: an approval or an interrupt.
            approved: True to approve, and False to reject.
            reason: recorded with the vote.
            seen: the `Request.seen` of the version that the person was shown. None means the original version.
            value: a changed payload to approve instead; None for no change. A rejection ignores it.

        Raises:
            ChannelNotAllowedError: the request allows no votes through this channel.
            StaleRequestError: the request was changed in the meantime.
            InvalidAnswerError: the value is not valid, or the payload cannot be changed.
        """
        responder = Responder(self.engine, request.run_id)
        changed_payload = value if approved else None
        await responder.vote(approved, reason, request.id, self.person, seen, self.channel, changed_payload)

    async def respond(self, request: Request, value: Any) -> None:
        """Answer an input or attention request. The answer is rejected if the request has changed since it was read."""
        execution = await self._client.get(request.run_id)
        await execution.respond(value, request_id=request.id, seen=request.seen)

    async def cancel(self, run_id: str, reason: str | None) -> None:
        """Cancel a run."""
        execution = await self._client.get(run_id)
        await execution.cancel(reason)


class ServerGateway(Gateway):
    """The gateway for one request to a server: permission checks, person and audit log are those of the HTTP API.

    Args:
        state: the server, scoped to the caller.
        channel: the channel that votes come through.
    """

    def __init__(self, state: ScopedState, channel: Channel) -> None:
        super().__init__(state.client, channel, state.address)
        self._state = state
        self._principal = state.principal

    @property
    def person(self) -> str:
        """The name of the authenticated person."""
        return self._principal.name

    def may(self, permission: Permission) -> bool:
        """Return whether a role of this person grants a permission."""
        return self._principal.may(permission)

    async def can_answer(self, request: Request) -> bool:
        """Return whether this person can answer, by the same rules as in the console."""
        # The text says why the person may not answer, and is empty if they may.
        return not await denial_text(self._state, request)

    async def _start(self, workflow: Workflow[..., Any], data: bytes, options: RunOptions | None) -> Update:
        self._principal.check(Permission.START)
        # `acting_as` attributes the writes in its block to the caller, for the audit log.
        with acting_as(self._principal):
            return await self.engine.start(workflow, data, options)

    async def vote(
        self, request: Request, approved: bool, reason: str | None, seen: str | None = None, value: Any = None
    ) -> None:
        """Vote as the HTTP API does."""
        self._principal.check(Permission.ANSWER)
        body = ApproveBody(reason=reason, seen=seen, channel=self.channel, value=value if approved else None)
        with acting_as(self._principal):
            await vote(self._state, request, approved, body)

    async def respond(self, request: Request, value: Any) -> None:
        """Answer as the HTTP API does."""
        self._principal.check(permission_to_answer(request.kind))
        with acting_as(self._principal):
            await respond(self._state, request, RespondBody(value=value, seen=request.seen))

    async def cancel(self, run_id: str, reason: str | None) -> None:
        """Cancel a run as the HTTP API does."""
        self._principal.check(Permission.STEER)
        execution = await self._client.get(run_id)
        with acting_as(self._principal):
            await execution.cancel(reason, by=self.person)


async def find(engine: Engine, run_id: str) -> Update:
    """Return the state of the run with exactly this id. Unlike `Engine.get`, this does not accept a prefix.

    Raises:
        RunNotFoundError: no run has this id.
    """
    update = await engine.get(run_id)
    if update.run_id != run_id:
        raise RunNotFoundError(run_id)
    return update


class _Wakeup:
    """A listener that sets an event when a run changes. The engine calls it only while the object is referenced."""

    def __init__(self) -> None:
        self.event = asyncio.Event()

    def on_update(self, update: Update | None) -> None:
        self.event.set()


async def wait_until(engine: Engine, run_id: str, condition: Callable[[Update], bool], timeout_s: float) -> Update:
    """Wait until a run meets a condition, and return its state. On timeout, return the last state without raising."""
    wakeup = _Wakeup()
    update = await engine.get(run_id, wakeup.on_update)
    with suppress(TimeoutError):
        async with asyncio.timeout(timeout_s):
            while not condition(update):
                # Poll as well, because `ScopedEngine` registers no listener for a user who has only the viewer role.
                with suppress(TimeoutError):
                    async with asyncio.timeout(_POLL_INTERVAL_S):
                        await wakeup.event.wait()
                wakeup.event.clear()
                update = await engine.get(run_id)
    return update
