"""The A2A responses that take time: a slow JSON result (`KeepAliveResponse`) and a task's event stream (`TaskStream`).

Clients give up on a silent connection (a2a-sdk after five seconds), so both responses send filler while they wait.
`a2a.py` returns them from its routes, and Starlette then calls them as ASGI applications.

In A2A, a run is a *task* and its outputs are *artifacts*. A `Part` is a piece of output that a step streams; the
``"parts"`` in the JSON are A2A's own pieces of a message or an artifact.
"""

import asyncio
from collections.abc import AsyncIterator, Callable, Coroutine
from contextlib import suppress
from typing import Any, NamedTuple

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
from osprotocol.server.streaming.hub import StreamIntervals
from osprotocol.server.streaming.subscription import Subscription

_MAX_SILENCE_S = 2.0
_LAST_PARTS_TIMEOUT_S = 2.0
"""How long an ending stream waits for the last parts, which may be read later than the status that follows them."""
_MAX_QUEUED_PARTS = 100
"""The maximum number of parts that are read but not yet sent. Reading pauses when the queue is full."""
_NO_BUFFERING_HEADERS = {"X-Accel-Buffering": "no"}
"""The header that stops a proxy such as nginx from buffering the response."""


def max_silence_s(pace: StreamIntervals) -> float:
    """Return the longest time for which a response may send nothing. `pace` has the timing of the server's streams."""
    return min(pace.heartbeat_s, _MAX_SILENCE_S)


class KeepAliveResponse(Response):
    """A JSON response that sends line breaks until its body is ready. JSON allows whitespace before a value.

    Args:
        make_body: computes the body. It is called when the response is sent.
        pace: the timing of the server's streams.
    """

    def __init__(self, make_body: Callable[[], Coroutine[Any, Any, bytes]], pace: StreamIntervals) -> None:
        super().__init__()
        self._make_body = make_body
        self._max_silence_s = max_silence_s(pace)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Compute the body, and send it as a plain response if it is ready soon, and otherwise as a stream."""
        body_task = start_task(self._make_body())
        try:
            await asyncio.wait((body_task,), timeout=self._max_silence_s)
            if body_task.done():
                response = Response(body_task.result(), media_type=JSON)
            else:
                response = StreamingResponse(self._chunks(body_task), headers=_NO_BUFFERING_HEADERS, media_type=JSON)
            await response(scope, receive, send)
        finally:
            await cancel_all(body_task)

    async def _chunks(self, body_task: asyncio.Task[bytes]) -> AsyncIterator[bytes]:
        while not body_task.done():
            yield b"\n"
            await asyncio.wait((body_task,), timeout=self._max_silence_s)
        yield body_task.result()


class LiveArtifacts:
    """Converts the parts that steps stream into chunks of artifacts, with one artifact for each step.

    A step's next try replaces the artifact, because its first chunk has ``append`` set to false.
    """

    def __init__(self, run_id: str) -> None:
        self._run_id = run_id
        self._open_positions: set[str] = set()
        """The positions (`Part.key`) of the steps whose artifact has begun and not yet ended."""

    @property
    def has_open(self) -> bool:
        """Whether some artifact still lacks its last chunk."""
        return bool(self._open_positions)

    def chunk_of(self, part: Part) -> dict[str, Any]:
        """Return the fields of the ``artifactUpdate`` for a part, and record whether its artifact stays open."""
        is_begun = part.key in self._open_positions
        if part.ended:
            self._open_positions.discard(part.key)
        else:
            self._open_positions.add(part.key)
        metadata = {"live": True, "attempt": part.attempt}
        if part.missed:
            metadata["missed"] = part.missed
        artifact = {
            "artifactId": f"{self._run_id}-live-{part.key}",
            "name": part.step,
            # The end of a try has no data, but A2A requires at least one part in an artifact.
            "parts": [part_of("" if part.ended else part.data)],
            "metadata": metadata,
        }
        return {"artifact": artifact, "append": is_begun, "lastChunk": part.ended}


class _Summary(NamedTuple):
    """The fields of a task's status by which a stream notices a change.

    The timestamp and the message's id are left out, because they change even if there is nothing new to report.
    """

    state: str
    message_parts: list[Any] | None


class TaskStream(StreamingResponse):
    """Streams a task's updates as server-sent events. It counts toward the server's limit on open streams.

    Two background tasks read the run's events and parts, and wake `_frames`, which reads the run again and sends what
    has changed. The stream ends when the run ends, the client disconnects, the subscription is finished, or the
    caller's rights change.

    Args:
        request: the HTTP request, whose credentials are checked again while the stream is open.
        state: the server's state, scoped to the caller.
        gateway: reads the run with the caller's permissions.
        subscription: signals each change of the run. The stream unsubscribes it at the end.
        call_id: the id of the JSON-RPC request, which every event repeats.
        ends_on_input_required: whether the stream also ends when the task needs input.
    """

    def __init__(
        self,
        request: Request,
        state: ScopedState,
        gateway: ServerGateway,
        subscription: Subscription,
        call_id: Any,
        *,
        ends_on_input_required: bool,
    ) -> None:
        self._request = request
        self._state = state
        self._gateway = gateway
        self._subscription = subscription
        self._run_id = subscription.run_id or ""
        self._call_id = call_id
        self._ends_on_input_required = ends_on_input_required
        self._wakeup = asyncio.Event()
        """Set when there may be something new to send."""
        self._parts = asyncio.Queue[Part | None](_MAX_QUEUED_PARTS)
        """The parts that are read but not yet sent. None marks the end."""
        self._has_more_parts = True
        """False once the end has been taken from `_parts`."""
        self._live_artifacts = LiveArtifacts(self._run_id)
        super().__init__(self._frames(), headers=_NO_BUFFERING_HEADERS, media_type=MEDIA_TYPE)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Send the stream while the background readers run, then release the subscription."""
        readers = [start_task(coroutine) for coroutine in (self._read_parts(), self._read_events())]
        try:
            await super().__call__(scope, receive, send)
        finally:
            self._state.hub.unsubscribe(self._subscription)
            await cancel_all(*readers)

    async def _read_events(self) -> None:
        """Wake `_frames` whenever the run has new events. Their content is not needed, as `_frames` reads the run."""
        self._subscription.go_live()
        while not self._subscription.finished.is_set():
            await self._subscription.next(self._state.hub.intervals.heartbeat_s)
            self._wakeup.set()

    async def _read_parts(self) -> None:
        """Queue the parts that the run's steps stream, and then None. A failure ends the stream."""
        try:
            async for part in self._gateway.engine.parts(self._run_id):
                await self._parts.put(part)
                self._wakeup.set()
        except RunNotFoundError:
            self._subscription.finish()  # The run was deleted.
        except Exception as error:  # noqa: BLE001 - nobody awaits this task
            self._state.hub.errors.report("cannot stream what steps send", error)
            self._subscription.finish()  # The client can subscribe again.
        await self._parts.put(None)

    async def _frames(self) -> AsyncIterator[bytes]:
        """Yield the server-sent events, each a JSON-RPC response, with heartbeats in between.

        The first event is the whole task. After that, each round sends the new parts, then the result if the run has
        completed, and then the status if it has changed.
        """
        sent_summary: _Summary | None = None  # None until the whole task has been sent
        sent_at = monotonic_s()
        while not self._subscription.finished.is_set():
            # Clear the flag before reading, so that a change during this round causes another round.
            self._wakeup.clear()
            update = await self._gateway.engine.get(self._run_id)
            status = await status_of(self._gateway, update)
            summary = _Summary(status["state"], status.get("message", {}).get("parts"))
            ids = {"taskId": self._run_id, "contextId": context_of(update)}
            has_ended = update.status.is_final
            stops_for_input = self._ends_on_input_required and summary.state == "TASK_STATE_INPUT_REQUIRED"
            is_last_round = has_ended or stops_for_input

            if sent_summary is None:
                yield self._frame({"task": await task_of(self._gateway, update)})
                if is_last_round:
                    return
                sent_summary = summary

            async for part in self._drain_parts(is_last_round=is_last_round, has_ended=has_ended):
                yield self._frame({"artifactUpdate": {**ids, **self._live_artifacts.chunk_of(part)}})
                sent_at = monotonic_s()

            if summary != sent_summary:
                if update.status is RunStatus.COMPLETED:
                    result = await artifact_of(self._gateway, update)
                    yield self._frame({"artifactUpdate": {**ids, "artifact": result, "lastChunk": True}})
                yield self._frame({"statusUpdate": {**ids, "status": status}})
                sent_summary = summary
                sent_at = monotonic_s()
            if is_last_round:
                return

            silence_s = max_silence_s(self._state.hub.intervals)
            if monotonic_s() - sent_at >= silence_s:
                yield HEARTBEAT
                sent_at = monotonic_s()
            await self._wait_for_news(until=sent_at + silence_s)
            if await self._have_rights_changed():
                return

    async def _wait_for_news(self, until: float) -> None:
        """Wait until a background reader signals a change, at most until the monotonic time `until`."""
        with suppress(TimeoutError):
            async with asyncio.timeout(until - monotonic_s()):
                await self._wakeup.wait()

    async def _have_rights_changed(self) -> bool:
        """Return whether the caller's credentials were revoked, or their rights differ from those at the start."""
        return await authenticator_of(self._request).current_principal(self._request) != self._state.principal

    async def _drain_parts(self, *, is_last_round: bool, has_ended: bool) -> AsyncIterator[Part]:
        """Yield the queued parts. In the last round, also wait up to `_LAST_PARTS_TIMEOUT_S` for the others.

        If the run has ended, the wait lasts until the parts end. If the run only needs input, more parts may follow
        later, so the wait lasts only until the open artifacts are complete.
        """
        for _ in range(self._parts.qsize()):
            if (part := await self._next_part()) is not None:
                yield part
        if not is_last_round:
            return
        deadline = monotonic_s() + _LAST_PARTS_TIMEOUT_S
        while self._has_more_parts and monotonic_s() < deadline:
            if not has_ended and not self._live_artifacts.has_open:
                return
            try:
                part = await asyncio.wait_for(self._next_part(), deadline - monotonic_s())
            except TimeoutError:
                return
            if part is not None:
                yield part

    async def _next_part(self) -> Part | None:
        """Wait for the next queued part. None means that no more parts will come."""
        part = await self._parts.get()
        self._has_more_parts = part is not None
        return part

    def _frame(self, result: dict[str, Any]) -> bytes:
        return b"data: %b\n\n" % to_json({"jsonrpc": "2.0", "id": self._call_id, "result": result})
