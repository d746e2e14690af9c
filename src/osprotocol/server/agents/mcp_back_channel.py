"""Lets the server ask questions of older MCP clients (the protocols of 2025) over HTTP, without keeping sessions.

A question is an MCP *elicitation*: a form or a link that the client shows to its user. An older client expects it as an
event in the response to its open tool call, and posts the answer in a separate HTTP request. The SDK supports this only
with sessions, which live in one process: a restart ends them, and a second server does not know them.

This module puts that state into ids instead, so any server can handle any request:

- The session id, such as ``form.url.RANDOM``, lists the *modes* of elicitation that the client supports.
- A question's id, ``RANDOM KEY RUN_ID``, names the run, and the request by its `elicitation.elicitation_key`.

`mcp_mount.py` wraps the MCP server in `BackChannelMiddleware`, and `mcp.py` calls `BackChannel.ask`.
"""

import asyncio
from codecs import BOM_UTF8
from collections.abc import Awaitable, Callable, Collection, Mapping
from contextlib import suppress
from typing import Any

from fastapi import Request
from pydantic_core import to_json
from starlette.datastructures import MutableHeaders
from starlette.responses import Response
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from osprotocol._foundation.ids import Ids
from osprotocol._foundation.tasks import cancel_all, start_task
from osprotocol._values.parsing import parse
from osprotocol.errors import NotSignedInError, TooManyRequestsError, UsageError
from osprotocol.server.auth.authenticator import authenticator_of
from osprotocol.server.http.middleware import BODY_BYTES
from osprotocol.server.state import ScopedState
from osprotocol.server.streaming.frames import HEARTBEAT, MEDIA_TYPE
from osprotocol.server.streaming.subscription import Subscription

_SESSION_HEADER = "mcp-session-id"
_SCOPE_KEY = "osprotocol.back_channel"
"""The key under which a call's `BackChannel` is stored in the ASGI scope."""
_MODES = ("form", "url")
_ANSWER_TIMEOUT_S = 600.0
"""How long a call waits for an answer. A later answer is still applied to the run."""
_DISMISSED = {"action": "cancel"}
"""The response of a user who closed the form without answering. It also stands for a missing answer."""
_STREAM_HEADERS = [(b"content-type", MEDIA_TYPE.encode()), (b"x-accel-buffering", b"no")]

PendingAnswers = dict[tuple[str, str], asyncio.Future[Any]]
"""The answers that calls in this process are waiting for, by the person's name and the question's id."""
LateAnswerHandler = Callable[[ScopedState, Collection[str], str, str, Any], Awaitable[None]]
"""Applies an answer to a run. The arguments are the state, the modes, the run id, the key and the response."""


class BackChannelMiddleware:
    """ASGI middleware around the MCP server that gives a `BackChannel` to each call of a client with elicitation.

    Args:
        app: the MCP server, which must respond with plain JSON.
        take_late_answer: called with an answer for which no call is waiting in this process.
    """

    def __init__(self, app: ASGIApp, take_late_answer: LateAnswerHandler) -> None:
        self._app = app
        self._take_late_answer = take_late_answer
        self._pending_answers: PendingAnswers = {}

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Handle one HTTP request, depending on the JSON-RPC message in its body.

        - ``initialize`` is passed on, and its response gets a session id with the client's modes.
        - ``tools/call`` is passed on with a `BackChannel`, if the client has modes and accepts an event stream.
        - An answer to a question (an id without a method) is handled here, and never reaches the MCP server.
        - Anything else is passed on.
        """
        request = Request(scope, receive)
        body = (await request.body()).removeprefix(BOM_UTF8)
        # Reading the body has consumed it, so it is replayed to the MCP server.
        unread: list[Message] = [{"type": "http.request", "body": body}]

        async def replay_body() -> Message:
            return unread.pop() if unread else await receive()

        modes = [segment for segment in request.headers.get(_SESSION_HEADER, "").split(".") if segment in _MODES]
        # Parse the body only if one of the cases below can apply.
        rpc_message = _parse_message(body) if modes or b"initialize" in body else {}
        if rpc_message.get("method") == "initialize":
            send = _with_session_id(send, _modes_offered(rpc_message))
        elif modes and rpc_message.get("method") == "tools/call" and MEDIA_TYPE in request.headers.get("accept", ""):
            channel = scope[_SCOPE_KEY] = BackChannel(request, send, modes, self._pending_answers)
            send = channel.send_result
        elif modes and "method" not in rpc_message and isinstance(rpc_message.get("id"), str):
            # A JSON-RPC error has no result, and counts as a dismissed form.
            await self._deliver_answer(
                ScopedState(request), modes, rpc_message["id"], rpc_message.get("result", _DISMISSED)
            )
            await Response(status_code=202)(scope, receive, send)
            return
        await self._app(scope, replay_body, send)

    async def _deliver_answer(
        self, state: ScopedState, modes: Collection[str], question_id: str, response: Any
    ) -> None:
        """Hand an answer to the call that waits for it in this process, or else apply it to the run directly."""
        future = self._pending_answers.get((state.principal.name, question_id))
        if future is not None and not future.done():
            future.set_result(response)
            return
        id_fields = question_id.split(" ", 2)
        if len(id_fields) == 3:  # Any other id is not from `BackChannel.ask`, and is ignored.
            _random, key, run_id = id_fields
            await self._take_late_answer(state, modes, run_id, key, response)


class BackChannel:
    """The HTTP response to one tool call. It becomes an event stream with the first question, and otherwise is JSON.

    The tool's handler calls `ask` for each question. The MCP server then sends the call's result through `send_result`,
    which replaces its ASGI ``send``.

    Attributes:
        modes: the modes of elicitation that the client supports.
    """

    def __init__(self, request: Request, send: Send, modes: Collection[str], answers: PendingAnswers) -> None:
        self.modes = modes
        self._request = request
        self._send = send
        self._pending_answers = answers
        self._is_streaming = False
        self._is_closed = False
        """Whether the client has disconnected or the subscription was finished, so that nothing more can be asked."""
        self._result = b""
        """The body of the MCP server's response so far, collected to be sent as a single event."""

    async def ask(
        self, run_id: str, key: str, params: Mapping[str, Any], is_still_open: Callable[[], Awaitable[bool]]
    ) -> Any:
        """Send a question to the client, and return its response.

        Returns `_DISMISSED` if no answer reaches this process: the wait times out, the request is answered elsewhere,
        the client disconnects, or the limit on open streams is reached.

        Args:
            run_id: the run that asks.
            key: identifies the request and its version.
            params: the parameters of the elicitation.
            is_still_open: returns whether the run still waits for this person to answer the request.

        Raises:
            NotSignedInError: the person's rights changed during the wait.
        """
        state = ScopedState(self._request)
        if self._is_closed:
            return _DISMISSED
        try:
            subscription = await state.hub.subscribe(state.principal, run_id)
        except TooManyRequestsError:
            return _DISMISSED  # The call's result will say where to answer instead.
        question_id = f"{Ids().secret()} {key} {run_id}"
        answer = asyncio.get_running_loop().create_future()
        self._pending_answers[state.principal.name, question_id] = answer
        watchers: list[asyncio.Task[None]] = []
        try:
            wire_params = {**params, "elicitationId": key} if params["mode"] == "url" else params
            await self._send_event(id=question_id, method="elicitation/create", params=wire_params)
            keep_alive = start_task(self._keep_alive_while_open(state, subscription, is_still_open))
            watchers = [keep_alive, start_task(self._wait_for_disconnect())]
            await asyncio.wait((answer, *watchers), timeout=_ANSWER_TIMEOUT_S, return_when=asyncio.FIRST_COMPLETED)
            if answer.done():
                return answer.result()
            # Propagate an error of `_keep_alive_while_open`, such as a change of rights.
            if keep_alive.done():
                keep_alive.result()
            # Withdraw the question, so that the client can close its form.
            await self._send_event(method="notifications/cancelled", params={"requestId": question_id})
            return _DISMISSED
        finally:
            del self._pending_answers[state.principal.name, question_id]
            state.hub.unsubscribe(subscription)
            await cancel_all(*watchers)

    async def _keep_alive_while_open(
        self, state: ScopedState, subscription: Subscription, is_still_open: Callable[[], Awaitable[bool]]
    ) -> None:
        """Send heartbeats until the request no longer needs an answer or the subscription is finished.

        Raises:
            NotSignedInError: the person's rights have changed.
        """
        subscription.go_live()
        while await is_still_open():
            await subscription.next(state.hub.intervals.heartbeat_s)
            if await authenticator_of(self._request).current_principal(self._request) != state.principal:
                raise NotSignedInError("the token or its roles have changed during the call")
            if subscription.finished.is_set():
                self._is_closed = True
                return
            await self._send_chunk(HEARTBEAT)

    async def _wait_for_disconnect(self) -> None:
        """Wait until the client disconnects."""
        while (await self._request.receive())["type"] != "http.disconnect":
            pass
        self._is_closed = True

    async def send_result(self, message: Message) -> None:
        """Forward an ASGI message of the MCP server's response: unchanged, or as the last event of the stream.

        Once the stream has begun, its headers are already sent, so the response's own status and headers are dropped.
        """
        if not self._is_streaming:
            await self._send(message)
        elif message["type"] == "http.response.body":
            self._result += message.get("body", b"")
            if not message.get("more_body"):
                await self._send({"type": "http.response.body", "body": b"data: %b\n\n" % self._result})

    async def _send_event(self, **message: Any) -> None:
        """Send a JSON-RPC message as a server-sent event, starting the stream if necessary."""
        if not self._is_streaming:
            self._is_streaming = True
            await self._send({"type": "http.response.start", "status": 200, "headers": list(_STREAM_HEADERS)})
        await self._send_chunk(b"data: %b\n\n" % to_json({"jsonrpc": "2.0", **message}))

    async def _send_chunk(self, chunk: bytes) -> None:
        await self._send({"type": "http.response.body", "body": chunk, "more_body": True})


def back_channel_of(request: Request | None) -> BackChannel | None:
    """Return a call's back channel; None if the call is not over HTTP, or its client cannot be asked this way."""
    return None if request is None else request.scope.get(_SCOPE_KEY)


def _parse_message(body: bytes) -> dict[str, Any]:
    """Parse a body as a JSON-RPC message. An invalid body returns an empty dict, and the MCP server reports it."""
    with suppress(UsageError):
        if isinstance(message := parse(body, "body", limit=BODY_BYTES), dict):
            return message
    return {}


def _modes_offered(initialize: Any) -> list[str]:
    """Return the elicitation modes in an ``initialize`` message. Elicitation without a named mode means forms."""
    section = initialize
    for name in ("params", "capabilities", "elicitation"):
        section = section.get(name)
        if not isinstance(section, dict):
            return []
    return [mode for mode in _MODES if section.get(mode) is not None] or ["form"]


def _with_session_id(send: Send, modes: Collection[str]) -> Send:
    """Wrap ``send`` so that a successful response gets a session id that lists the modes, if there are any.

    The id grants no access, since each request carries its own credentials.
    """

    async def send_with_session(message: Message) -> None:
        if modes and message["type"] == "http.response.start" and message["status"] == 200:
            MutableHeaders(scope=message)[_SESSION_HEADER] = ".".join([*modes, Ids().secret()])
        await send(message)

    return send_with_session
