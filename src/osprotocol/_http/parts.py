"""The parts and the stream of a run, from server-sent events."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator
from urllib.parse import quote

from pydantic_core import from_json

from osprotocol._http.bodies import run_path
from osprotocol._http.calls import Calls
from osprotocol._http.updates import ReceivedUpdate, as_promised, load
from osprotocol.errors import TooManyRequestsError, UnreachableError
from osprotocol.protocol._stream import StreamItem
from osprotocol.protocol.events import Part

_AGAIN_S = 1.0
_CURSOR_CHARACTERS = 100
"""More than any cursor has, and few enough for a URL."""


async def parts_of(calls: Calls, run_id: str) -> AsyncIterator[Part]:
    """The parts, until the run ends. A stream that was cut begins anew: what a step has sent ends, and comes again."""
    last_by_key: dict[str, Part] = {}
    update = ReceivedUpdate(await calls.get(run_path(run_id)))
    while True:
        try:
            position = {"Last-Event-ID": str(update.event)}
            async with calls.stream(run_path(update.run_id, "/events"), position) as messages:
                async for message in messages:
                    if message.event == "end":
                        return
                    if message.event == "reset":  # the position may be gone
                        update = ReceivedUpdate(await calls.get(run_path(update.run_id)))
                    if message.event == "part":
                        with as_promised():
                            part = load(Part, from_json(message.data))
                        last_by_key[part.key] = part
                        yield part
        except UnreachableError:
            pass  # it may be back soon
        for last in last_by_key.values():
            if not last.ended:
                yield last.model_copy(update={"data": None, "missed": 0, "ended": True})
        last_by_key.clear()
        await asyncio.sleep(_AGAIN_S)


async def stream_of(calls: Calls, run_id: str, after: str | None) -> AsyncGenerator[list[StreamItem]]:
    """The items after a cursor, until the run ends. A stream that was cut resumes after its last item."""
    while True:
        query = "" if after is None else f"?after={quote(str(after)[:_CURSOR_CHARACTERS], errors='replace')}"
        try:
            async with calls.stream(run_path(run_id, "/stream") + query, {}) as messages:
                async for message in messages:
                    if message.event == "end":
                        return
                    if message.event == "message" and message.data:
                        with as_promised():
                            item = load(StreamItem, from_json(message.data))
                        after = item.cursor
                        yield [item]
                        if item.kind == "end":
                            return
        except (UnreachableError, TooManyRequestsError) as error:  # an outage or the limit on requests ends soon
            if isinstance(error, TooManyRequestsError) and error.what != "requests":
                raise
        await asyncio.sleep(_AGAIN_S)
