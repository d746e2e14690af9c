"""Reads the live output of one run from server-sent events, and reconnects when the connection is lost.

`follow_parts` yields the parts that running steps send. `follow_stream` yields the items of `execution.stream`, which
have cursors and so can be resumed. Each call opens its own connection. The server's side is in `server/streaming/`.
"""

import asyncio
from collections.abc import AsyncGenerator, AsyncIterator
from urllib.parse import quote

from pydantic_core import from_json

from osprotocol._http.bodies import run_path
from osprotocol._http.transport import Transport
from osprotocol._http.updates import ReceivedUpdate, load, translate_response_errors
from osprotocol.errors import TooManyRequestsError, UnreachableError
from osprotocol.protocol._stream import StreamItem
from osprotocol.protocol.events import Part

_RECONNECT_DELAY_S = 1.0
"""The delay before reconnecting."""
_MAX_CURSOR_CHARACTERS = 100
"""Longer than any valid cursor. A user's cursor is truncated to this, so that it fits in a URL."""


async def follow_parts(calls: Transport, run_id: str) -> AsyncIterator[Part]:
    """Yield the parts that a run's steps send, until the run ends.

    Parts cannot be resumed. After a lost connection, yield a part with `ended` for each unfinished step, so that the
    reader drops that step's output. The next connection sends that output again.
    """
    last_part_by_step: dict[str, Part] = {}
    update = ReceivedUpdate(await calls.get(run_path(run_id)))
    while True:
        try:
            headers = {"Last-Event-ID": str(update.event)}
            async with calls.stream(run_path(update.run_id, "/events"), headers) as messages:
                async for message in messages:
                    if message.event == "end":
                        return
                    if message.event == "reset":  # the last event may be gone, so read the run again
                        update = ReceivedUpdate(await calls.get(run_path(update.run_id)))
                    if message.event == "part":
                        with translate_response_errors():
                            part = load(Part, from_json(message.data))
                        last_part_by_step[part.key] = part
                        yield part
        except UnreachableError:
            pass  # the server may be back soon
        for last_part in last_part_by_step.values():
            if not last_part.ended:
                yield last_part.model_copy(update={"data": None, "missed": 0, "ended": True})
        last_part_by_step.clear()
        await asyncio.sleep(_RECONNECT_DELAY_S)


async def follow_stream(calls: Transport, run_id: str, after: str | None) -> AsyncGenerator[list[StreamItem]]:
    """Yield the items after a cursor, each as a batch of one, until the run ends.

    If `after` is None, start at the beginning. After a lost connection, resume after the last item.
    """
    while True:
        query = "" if after is None else f"?after={quote(str(after)[:_MAX_CURSOR_CHARACTERS], errors='replace')}"
        try:
            async with calls.stream(run_path(run_id, "/stream") + query, {}) as messages:
                async for message in messages:
                    if message.event == "end":
                        return
                    if message.event == "message" and message.data:
                        with translate_response_errors():
                            item = load(StreamItem, from_json(message.data))
                        after = item.cursor
                        yield [item]
                        if item.kind == "end":
                            return
        except (UnreachableError, TooManyRequestsError) as error:
            # An outage or the rate limit on requests ends soon, so reconnect. Other limits are raised.
            if isinstance(error, TooManyRequestsError) and error.what != "requests":
                raise
        await asyncio.sleep(_RECONNECT_DELAY_S)
