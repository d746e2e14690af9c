"""A gateway that parses each JSON body and writes it again, in both directions."""

import json
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from typing import Any

from starlette.datastructures import MutableHeaders
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from tests.http.servers import Site, site

Write = Callable[[Any], str]


def sorted_and_indented(data: Any) -> str:
    """JSON with sorted keys, tabs, and escapes for slashes and for all that is not ASCII."""
    return json.dumps(data, sort_keys=True, indent="\t").replace("/", "\\/")


@asynccontextmanager
async def behind_gateway(write: Write = sorted_and_indented) -> AsyncIterator[Site]:
    """A site whose every request and response is written anew."""
    async with site() as here:
        app: Any = here.served.app
        app.middleware_stack = _rewriting(app.middleware_stack, write)
        yield here


def _rewriting(app: ASGIApp, write: Write) -> ASGIApp:
    def rewritten(head: Any, messages: list[Message]) -> bytes:
        body = b"".join(message.get("body", b"") for message in messages)
        body = body and write(json.loads(body)).encode()
        MutableHeaders(scope=head)["content-length"] = str(len(body))
        return body

    async def forward(scope: Scope, receive: Receive, send: Send) -> None:
        request = [await receive()]
        while request[-1].get("more_body"):
            request.append(await receive())
        unread = [{"type": "http.request", "body": rewritten(scope, request)}]
        response: list[Message] = []

        async def receive_rewritten() -> Message:
            return unread.pop() if unread else await receive()

        async def send_rewritten(message: Message) -> None:
            response.append(message)
            start = response[0]
            if MutableHeaders(scope=start).get("content-type") != "application/json":
                await send(message)
            elif message is not start and not message.get("more_body"):
                body = rewritten(start, response)
                await send(start)
                await send({"type": "http.response.body", "body": body})

        await app(scope, receive_rewritten, send_rewritten)

    return forward
