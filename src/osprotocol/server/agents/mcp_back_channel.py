"""Questions to MCP clients of 2025 over HTTP: asked on the stream of a call, and answered with a request of its own.

The SDK does that only in sessions, which live in one process: a restart ends them, and a second server does not know
them. Here the session id says what its client can show, and the id of a question says what it is about. So any server
can take any request.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Collection, Mapping
from contextlib import suppress
from typing import Any

from fastapi import Request
from pydantic_core import to_json
from starlette.datastructures import MutableHeaders
from starlette.responses import Response
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from osprotocol._foundation.encodings import as_utf8
from osprotocol._foundation.ids import Ids
from osprotocol._foundation.tasks import cancel_all, start_task
from osprotocol._values.parsing import parse
from osprotocol.errors import NotSignedInError, TooManyRequestsError, UsageError
from osprotocol.server.auth.authenticator import authenticator_of
from osprotocol.server.http.middleware import BODY_BYTES
from osprotocol.server.state import ScopedState
from osprotocol.server.streaming.frames import HEARTBEAT, MEDIA_TYPE
from osprotocol.server.streaming.subscription import Subscription

_SESSION = "mcp-session-id"
_IN_SCOPE = "osprotocol.back_channel"
_MODES = ("form", "url")
_ANSWER_S = 600.0
"""How long a call waits for an answer. A later one still counts."""
_DISMISSED = {"action": "cancel"}
_STREAM_HEADERS = [(b"content-type", MEDIA_TYPE.encode()), (b"x-accel-buffering", b"no")]

Answers = dict[tuple[str, str], asyncio.Future[Any]]
"""What calls in this process wait for, by the person and the id of the question."""
TakeAnswer = Callable[[ScopedState, Collection[str], str, str, Any], Awaitable[None]]


class BackChannels:
    """Stands before the MCP server, and gives a `BackChannel` to the calls of clients that offer elicitation.

    Args:
        app: the MCP server, which answers with JSON.
        take_late_answer: gets an answer that no call waits for here, after the client's modes, the run and the key.
    """

    def __init__(self, app: ASGIApp, take_late_answer: TakeAnswer) -> None:
        self._app = app
        self._take_late_answer = take_late_answer
        self._answers: Answers = {}

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Take an answer, or pass the request on."""
        request = Request(scope, receive)
        body = as_utf8(await request.body())
        unread: list[Message] = [{"type": "http.request", "body": body}]

        async def receive_again() -> Message:
            return unread.pop() if unread else await receive()

        modes = [one for one in request.headers.get(_SESSION, "").split(".") if one in _MODES]
        sent = _message_in(body) if modes or b"initialize" in body else {}
        if sent.get("method") == "initialize":
            send = _with_session(send, _modes_offered(sent))
        elif modes and sent.get("method") == "tools/call" and MEDIA_TYPE in request.headers.get("accept", ""):
            channel = scope[_IN_SCOPE] = BackChannel(request, send, modes, self._answers)
            send = channel.send_result
        elif modes and "method" not in sent and isinstance(sent.get("id"), str):
            await self._take(ScopedState(request), modes, sent["id"], sent.get("result", _DISMISSED))
            await Response(status_code=202)(scope, receive, send)
            return
        await self._app(scope, receive_again, send)

    async def _take(self, state: ScopedState, modes: Collection[str], question: str, response: Any) -> None:
        waiting = self._answers.get((state.principal.name, question))
        if waiting is not None and not waiting.done():
            waiting.set_result(response)
        elif len(named := question.split(" ", 2)) == 3:
            await self._take_late_answer(state, modes, named[2], named[1], response)


class BackChannel:
    """The response to one call. It becomes a stream with the first question, and stays JSON without one.

    Attributes:
        modes: of elicitation, which the client offers.
    """

    def __init__(self, request: Request, send: Send, modes: Collection[str], answers: Answers) -> None:
        self.modes = modes
        self._request = request
        self._send = send
        self._answers = answers
        self._is_streaming = False
        self._is_over = False
        self._result = b""

    async def ask(
        self, run_id: str, key: str, params: Mapping[str, Any], is_asked: Callable[[], Awaitable[bool]]
    ) -> Any:
        """Ask the client's person. Gives the answer, or that of a dismissed form if none comes to this process.

        Args:
            run_id: the run of the call.
            key: of the question.
            params: of the elicitation.
            is_asked: whether the run still asks this person that.

        Raises:
            NotSignedInError: the person's rights have changed meanwhile.
        """
        state = ScopedState(self._request)
        if self._is_over:
            return _DISMISSED
        try:
            subscription = await state.hub.subscribe(state.principal, run_id)
        except TooManyRequestsError:
            return _DISMISSED  # the result of the call says how to answer
        question = f"{Ids().secret()} {key} {run_id}"
        answer = self._answers[state.principal.name, question] = asyncio.get_running_loop().create_future()
        watchers: list[asyncio.Task[None]] = []
        try:
            named = {**params, "elicitationId": key} if params["mode"] == "url" else params
            await self._send_event(id=question, method="elicitation/create", params=named)
            watchers += map(start_task, (self._while_asked(state, subscription, is_asked), self._until_gone()))
            await asyncio.wait((answer, *watchers), timeout=_ANSWER_S, return_when=asyncio.FIRST_COMPLETED)
            if answer.done():
                return answer.result()
            if watchers[0].done():
                watchers[0].result()
            await self._send_event(method="notifications/cancelled", params={"requestId": question})
            return _DISMISSED
        finally:
            del self._answers[state.principal.name, question]
            state.hub.unsubscribe(subscription)
            await cancel_all(*watchers)

    async def _while_asked(
        self, state: ScopedState, subscription: Subscription, is_asked: Callable[[], Awaitable[bool]]
    ) -> None:
        subscription.go_live()
        while await is_asked():
            await subscription.next(state.hub.pace.heartbeat_s)
            if await authenticator_of(self._request).current_principal(self._request) != state.principal:
                raise NotSignedInError("the token or its roles have changed during the call")
            if subscription.finished.is_set():
                self._is_over = True
                return
            await self._send_chunk(HEARTBEAT)

    async def _until_gone(self) -> None:
        while (await self._request.receive())["type"] != "http.disconnect":
            pass
        self._is_over = True

    async def send_result(self, message: Message) -> None:
        """Send the response of the MCP server: as it is, or as the last event of the stream."""
        if not self._is_streaming:
            await self._send(message)
        elif message["type"] == "http.response.body":
            self._result += message.get("body", b"")
            if not message.get("more_body"):
                await self._send({"type": "http.response.body", "body": b"data: %b\n\n" % self._result})

    async def _send_event(self, **message: Any) -> None:
        if not self._is_streaming:
            self._is_streaming = True
            await self._send({"type": "http.response.start", "status": 200, "headers": list(_STREAM_HEADERS)})
        await self._send_chunk(b"data: %b\n\n" % to_json({"jsonrpc": "2.0", **message}))

    async def _send_chunk(self, chunk: bytes) -> None:
        await self._send({"type": "http.response.body", "body": chunk, "more_body": True})


def back_channel_of(request: Request | None) -> BackChannel | None:
    """That of a call over HTTP, if its client can be asked so."""
    return None if request is None else request.scope.get(_IN_SCOPE)


def _message_in(body: bytes) -> dict[str, Any]:
    """The JSON-RPC message of a request; empty if it has none, which the MCP server then says."""
    with suppress(UsageError):
        if isinstance(sent := parse(body, "body", limit=BODY_BYTES), dict):
            return sent
    return {}


def _modes_offered(initialize: Any) -> list[str]:
    """The modes of elicitation that a client offers. One that names none has forms."""
    found = initialize
    for name in ("params", "capabilities", "elicitation"):
        found = found.get(name)
        if not isinstance(found, dict):
            return []
    return [mode for mode in _MODES if found.get(mode) is not None] or ["form"]


def _with_session(send: Send, modes: Collection[str]) -> Send:
    """Adds a session id that names the modes. It grants nothing: each request has its own credentials."""

    async def send_with_session(message: Message) -> None:
        if modes and message["type"] == "http.response.start" and message["status"] == 200:
            MutableHeaders(scope=message)[_SESSION] = ".".join([*modes, Ids().secret()])
        await send(message)

    return send_with_session
