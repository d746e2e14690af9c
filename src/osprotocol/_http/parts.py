"""What the running steps of a run send, from the live stream of the run."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator

from pydantic_core import from_json

from osprotocol._http.bodies import run_path
from osprotocol._http.calls import Calls
from osprotocol._http.updates import ReceivedUpdate, as_promised, load
from osprotocol.errors import UnreachableError
from osprotocol.protocol.events import Part

_AGAIN_S = 1.0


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
