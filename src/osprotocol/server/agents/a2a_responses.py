"""Responses to other agents that take time: the stream of a task, and JSON that comes late.

Neither is silent for long, since clients give up then: a2a-sdk after five seconds.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import suppress
from typing import Any

from fastapi import Request
from pydantic_core import to_json
from starlette.responses import Response, StreamingResponse
from starlette.types import Receive, Scope, Send

from osprotocol._foundation.clock import monotonic_s
from osprotocol._foundation.tasks import cancel_all, start_task
from osprotocol.errors import RunNotFoundError
from osprotocol.protocol.events import Part
from osprotocol.protocol.run import RunStatus
from osprotocol.server.agents.a2a_tasks import artifact_of, context_of, part_of, status_of, task_of
from osprotocol.server.agents.gateway import ServerGateway
from osprotocol.server.auth.authenticator import authenticator_of
from osprotocol.server.http.responses import JSON
from osprotocol.server.state import ScopedState
from osprotocol.server.streaming.frames import HEARTBEAT, MEDIA_TYPE
from osprotocol.server.streaming.hub import Pace
from osprotocol.server.streaming.subscription import Subscription

_SILENCE_S = 2.0
_LAST_PARTS_S = 2.0
"""How long a stream that ends waits for parts, which may be read later than the status that follows them."""
_PARTS_BEHIND = 100
_UNBUFFERED = {"X-Accel-Buffering": "no"}


def silence_s(pace: Pace) -> float:
    """How long a response may send nothing."""
    return min(pace.heartbeat_s, _SILENCE_S)


class KeptAlive(Response):
    """JSON that may take a while. Until it is there, line breaks are sent, which JSON allows before a value."""

    def __init__(self, make: Callable[[], Coroutine[Any, Any, bytes]], pace: Pace) -> None:
        super().__init__()
        self._make = make
        self._silence_s = silence_s(pace)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Make it and send it."""
        making = start_task(self._make())
        try:
            await asyncio.wait((making,), timeout=self._silence_s)
            if making.done():
                response = Response(making.result(), media_type=JSON)
            else:
                response = StreamingResponse(self._chunks(making), headers=_UNBUFFERED, media_type=JSON)
            await response(scope, receive, send)
        finally:
            await cancel_all(making)

    async def _chunks(self, making: asyncio.Task[bytes]) -> AsyncIterator[bytes]:
        while not making.done():
            yield b"\n"
            await asyncio.wait((making,), timeout=self._silence_s)
        yield making.result()


class LiveArtifacts:
    """What steps send, as chunks of one artifact for each step. A further attempt of a step replaces its artifact."""

    def __init__(self, run_id: str) -> None:
        self._run_id = run_id
        self._open: set[str] = set()

    @property
    def has_open(self) -> bool:
        """Whether an artifact lacks its last chunk."""
        return bool(self._open)

    def chunk_of(self, part: Part) -> dict[str, Any]:
        """The fields of the update that tells a part."""
        is_begun = part.key in self._open
        if part.ended:
            self._open.discard(part.key)
        else:
            self._open.add(part.key)
        artifact = {
            "artifactId": f"{self._run_id}-live-{part.key}",
            "name": part.step,
            "parts": [part_of("" if part.ended else part.data)],  # an artifact needs at least one
            "metadata": {"live": True, "attempt": part.attempt, **({"missed": part.missed} if part.missed else {})},
        }
        return {"artifact": artifact, "append": is_begun, "lastChunk": part.ended}


class TaskStream(StreamingResponse):
    """The updates of one task until it has ended. It takes a place among the live streams.

    Args:
        request, here, gateway: who asks.
        subscription: tells when something happened to the run.
        call_id: of the JSON-RPC request.
        to_question: whether it ends when the task asks something, too.
    """

    def __init__(
        self,
        request: Request,
        state: ScopedState,
        gateway: ServerGateway,
        subscription: Subscription,
        call_id: Any,
        *,
        to_question: bool,
    ) -> None:
        self._request = request
        self._state = state
        self._gateway = gateway
        self._subscription = subscription
        self._run_id = subscription.run_id or ""
        self._call_id = call_id
        self._to_question = to_question
        self._news = asyncio.Event()
        self._parts = asyncio.Queue[Part | None](_PARTS_BEHIND)
        """Ends with None."""
        self._has_more_parts = True
        self._live = LiveArtifacts(self._run_id)
        super().__init__(self._frames(), headers=_UNBUFFERED, media_type=MEDIA_TYPE)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Send until one of both sides is done."""
        readers = [start_task(one) for one in (self._read_parts(), self._read_events())]
        try:
            await super().__call__(scope, receive, send)
        finally:
            self._state.hub.unsubscribe(self._subscription)
            await cancel_all(*readers)

    async def _read_events(self) -> None:
        self._subscription.go_live()
        while not self._subscription.finished.is_set():
            await self._subscription.next(self._state.hub.pace.heartbeat_s)
            self._news.set()

    async def _read_parts(self) -> None:
        try:
            async for part in self._gateway.engine.parts(self._run_id):
                await self._parts.put(part)
                self._news.set()
        except RunNotFoundError:
            self._subscription.finish()  # it was deleted
        except Exception as error:  # noqa: BLE001 - nobody awaits this task
            self._state.hub.errors.report("cannot stream what steps send", error)
            self._subscription.finish()  # the client subscribes again
        await self._parts.put(None)

    async def _frames(self) -> AsyncIterator[bytes]:
        """Server-sent events, each a JSON-RPC response, and heartbeats whenever there was none for a while."""
        pace = self._state.hub.pace
        before: Any = None
        sent_at = monotonic_s()
        while not self._subscription.finished.is_set():
            self._news.clear()
            update = await self._gateway.engine.get(self._run_id)
            status = await status_of(self._gateway, update)
            told = status["state"], status.get("message", {}).get("parts")
            named = {"taskId": self._run_id, "contextId": context_of(update)}
            is_last = update.status.is_final or (self._to_question and status["state"] == "TASK_STATE_INPUT_REQUIRED")
            if before is None:
                yield self._frame({"task": await task_of(self._gateway, update)})
                if is_last:
                    return
                before = told
            async for part in self._sent_parts(is_last=is_last, is_final=update.status.is_final):
                yield self._frame({"artifactUpdate": {**named, **self._live.chunk_of(part)}})
                sent_at = monotonic_s()
            if told != before:
                if update.status is RunStatus.COMPLETED:
                    made = await artifact_of(self._gateway, update)
                    yield self._frame({"artifactUpdate": {**named, "artifact": made, "lastChunk": True}})
                yield self._frame({"statusUpdate": {**named, "status": status}})
                before, sent_at = told, monotonic_s()
            if is_last:
                return
            if monotonic_s() - sent_at >= silence_s(pace):
                yield HEARTBEAT
                sent_at = monotonic_s()
            with suppress(TimeoutError):
                async with asyncio.timeout(sent_at + silence_s(pace) - monotonic_s()):
                    await self._news.wait()
            if await authenticator_of(self._request).current_principal(self._request) != self._state.principal:
                return

    async def _sent_parts(self, *, is_last: bool, is_final: bool) -> AsyncIterator[Part]:
        """The parts that were read so far; at the end of the stream, also those that are still to come."""
        for _ in range(self._parts.qsize()):
            if (part := await self._next_part()) is not None:
                yield part
        until = monotonic_s() + _LAST_PARTS_S
        while is_last and self._has_more_parts and (is_final or self._live.has_open) and monotonic_s() < until:
            try:
                part = await asyncio.wait_for(self._next_part(), until - monotonic_s())
            except TimeoutError:
                return
            if part is not None:
                yield part

    async def _next_part(self) -> Part | None:
        part = await self._parts.get()
        self._has_more_parts = part is not None
        return part

    def _frame(self, result: dict[str, Any]) -> bytes:
        return b"data: %b\n\n" % to_json({"jsonrpc": "2.0", "id": self._call_id, "result": result})
