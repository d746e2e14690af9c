"""`EventStream`: the response to a request for server-sent events.

It first sends the events that the client missed, read from the store in pages, then those that the hub publishes.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Coroutine
from contextlib import aclosing
from operator import attrgetter
from typing import Any, cast

from starlette.background import BackgroundTask
from starlette.responses import Response
from starlette.types import Receive, Scope, Send

from osprotocol._foundation.clock import monotonic_s
from osprotocol._foundation.tasks import cancel_all, start_task
from osprotocol.engine import Engine
from osprotocol.errors import OSProtocolError, RunNotFoundError
from osprotocol.protocol.run import FINAL_STATUSES, RunStatus
from osprotocol.server.auth.permissions import sees_redacted
from osprotocol.server.auth.scoped_engine import ScopedEngine
from osprotocol.server.streaming.frames import (
    HEARTBEAT,
    MEDIA_TYPE,
    Batch,
    Entry,
    control_frame,
    item_frames,
    log_frames,
    part_frame,
)
from osprotocol.server.streaming.hub import Hub
from osprotocol.server.streaming.subscription import Subscription

_PAGE = 200
_STUCK_S = 10.0
_PREAMBLE = b"retry: 1000\n\n"
_HEADERS = {"Cache-Control": "no-store", "X-Accel-Buffering": "no"}


class _TooSlowError(Exception):
    """The subscription's buffer overflowed because the client does not read."""


class EventStream(Response):
    """Sends live events until the client disconnects, the run ends, the principal loses access or the server stops.

    Args:
        hub: the source of live events.
        engine: the source of missed events.
        subscription: selects the events.
        rights_change: returns when the principal may no longer read, or may read something other than before.
        is_unchanged: checks, before each chunk is sent, that the principal's permissions are still the same.
        after: number (one run) or cursor (all runs) of the last event that the client has.
        status: of the run, if the stream is for one run.
        logs_after: number of the last line of the run's log that the client has.
        previews: send a preview of every value over 64 KiB.
    """

    media_type = MEDIA_TYPE

    def __init__(
        self,
        hub: Hub,
        engine: Engine,
        subscription: Subscription,
        rights_change: Callable[[], Coroutine[Any, Any, object]],
        is_unchanged: Callable[[], Awaitable[bool]],
        after: int,
        status: RunStatus | None = None,
        logs_after: int = 0,
        *,
        previews: bool = False,
    ) -> None:
        self.status_code = 200
        self.background: BackgroundTask | None = None
        self._hub = hub
        self._engine = engine
        self._subscription = subscription
        self._run_id = subscription.run_id
        self._scope = hub.scope_of(subscription.principal)
        self._fully = sees_redacted(subscription.principal)
        self._rights_change = rights_change
        self._is_unchanged = is_unchanged
        self._after = after
        self._status = status
        self._logs_after = logs_after
        self._previews = previews
        self._parts_task: asyncio.Task[None] | None = None
        self.init_headers(_HEADERS)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Send until either side ends the stream."""
        coroutines = (
            self._send_all(send),
            _wait_for_disconnect(receive),
            self._rights_change(),
            self._subscription.finished.wait(),
        )
        tasks = sending, disconnected, rights_changed, _ = [start_task(one) for one in coroutines]
        try:
            await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
            self._subscription.finish()
            # A client that has stopped reading never receives the end, and its slot must be freed.
            await asyncio.wait((sending, disconnected), timeout=_STUCK_S, return_when=asyncio.FIRST_COMPLETED)
            for task in (sending, rights_changed):
                if task.done():
                    task.result()
        finally:
            self._hub.unsubscribe(self._subscription)
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)

    async def _send_all(self, send: Send) -> None:
        await send({"type": "http.response.start", "status": 200, "headers": self.raw_headers})
        await send({"type": "http.response.body", "body": _PREAMBLE, "more_body": True})
        if self._run_id is not None:
            self._parts_task = start_task(self._send_parts(self._run_id, send))
        try:
            async for chunk in self._chunks():
                await self._send(send, chunk)
        finally:
            await cancel_all(self._parts_task)
        await send({"type": "http.response.body", "body": b"", "more_body": False})

    async def _send(self, send: Send, chunk: bytes) -> None:
        if await self._is_unchanged():
            await send({"type": "http.response.body", "body": chunk, "more_body": True})
        else:
            self._subscription.finish()

    async def _send_parts(self, run_id: str, send: Send) -> None:
        """Send the parts that the run's steps emit, at the client's pace; those that it is too slow for are dropped."""
        try:
            async for parts in cast(ScopedEngine, self._engine).part_batches(run_id):
                self._hub.sent += len(parts)
                await self._send(send, b"".join(map(part_frame, parts)))  # each chunk costs a check of the rights
        except RunNotFoundError:
            pass  # the run was deleted; the events report that
        except Exception as error:  # noqa: BLE001 - nobody awaits this task
            self._hub.errors.report("cannot stream what steps send", error)
            self._subscription.finish()  # the client reconnects

    async def _chunks(self) -> AsyncIterator[bytes]:
        try:
            async for chunk in self._catch_up():
                yield chunk
            sent_at = monotonic_s()
            async for chunk in self._live_of_all() if self._run_id is None else self._live_of_run(self._run_id):
                if chunk or monotonic_s() - sent_at >= self._hub.pace.heartbeat_s:
                    yield chunk or HEARTBEAT
                    sent_at = monotonic_s()
        except _TooSlowError:
            self._hub.resets += 1
            yield control_frame("reset", reason="too-slow")
        except RunNotFoundError:  # the run was deleted, maybe before its last events were read here
            yield control_frame("reset", reason="history-gone")
        except OSProtocolError as error:
            self._hub.errors.report("cannot stream events", error)
            yield control_frame("reset", reason="unavailable")

    async def _catch_up(self) -> AsyncIterator[bytes]:
        """Yield the stored events after the last one that the client has."""
        while not self._subscription.finished.is_set():
            started_s = monotonic_s()
            events = await self._engine.read_events(self._run_id, self._after, _PAGE)
            batch = await self._unsent(Batch([Entry(event) for event in events]))
            chunks = self._frames(batch)
            first = await anext(chunks)
            took_s = monotonic_s() - started_s
            if first:
                yield first
            async for chunk in chunks:
                yield chunk
            if len(events) == _PAGE:
                # Neither reading the file nor sending to a fast client suspends, so a long history would block the
                # event loop. With this pause it takes half of the loop's time.
                await asyncio.sleep(took_s)
            elif self._subscription.go_live():
                return

    async def _live_of_all(self) -> AsyncIterator[bytes]:
        """Yield the events of all runs from now on. A chunk may be empty."""
        while not self._subscription.finished.is_set():
            async for chunk in self._frames(await self._next(self._hub.pace.heartbeat_s)):
                yield chunk

    async def _live_of_run(self, run_id: str) -> AsyncIterator[bytes]:
        """Yield the run's events and new log lines from now on, until it ends. A chunk may be empty."""
        pace, polled_at, poll_s = self._hub.pace, 0.0, 0.0
        while self._status not in FINAL_STATUSES:
            if self._subscription.finished.is_set():
                return
            async for chunk in self._frames(await self._next(poll_s)):
                poll_s = pace.log_s if chunk else poll_s
                yield chunk
            if monotonic_s() - polled_at >= poll_s:
                polled_at = monotonic_s()
                lines = await self._new_log_frames(run_id)
                poll_s = pace.log_s if lines or self._status is RunStatus.IN_PROGRESS else pace.idle_log_s
                yield lines
        await asyncio.sleep(pace.end_s)
        while lines := await self._new_log_frames(run_id):
            yield lines
        if self._parts_task is not None:
            await asyncio.wait((self._parts_task,))
        yield control_frame("end", status=self._status)

    async def _next(self, timeout_s: float) -> Batch:
        """Return the next batch of events, or an empty one after the timeout."""
        batch = await self._subscription.next(timeout_s)
        if self._subscription.is_behind:
            raise _TooSlowError
        return Batch([]) if batch is None else await self._unsent(batch)

    async def _unsent(self, batch: Batch) -> Batch:
        """Return the events that the client does not have yet and that the principal may see, and advance past them."""
        of_run, principal = self._run_id is not None, self._subscription.principal
        position = attrgetter("number" if of_run else "cursor")
        if not batch.entries or position(batch.entries[-1]) <= self._after:
            return Batch([])
        before, self._after = self._after, position(batch.entries[-1])
        if position(batch.entries[0]) <= before or principal.workflows is not None:
            batch = Batch(
                await self._hub.visible_events(
                    principal, [entry for entry in batch.entries if position(entry) > before]
                )
            )
        if principal.workflows is not None:
            batch = Batch([await entry.scoped(self._scope) for entry in batch.entries])
        if of_run:
            self._status = next((entry.status for entry in reversed(batch.entries) if entry.status), self._status)
        self._hub.sent += len(batch.entries)
        return batch

    async def _frames(self, batch: Batch) -> AsyncIterator[bytes]:
        """Yield at least one chunk, which may be empty. Large values are read one at a time, at the client's pace."""
        of_run = self._run_id is not None
        if self._previews or not batch.has_previews:
            yield batch.chunk(of_run=of_run, fully=self._fully)
            return
        for entry in batch.entries:
            if not entry.run_id:  # its run was deleted
                yield b""
            elif entry.has_preview:
                yield await entry.whole_frame(self._engine, of_run=of_run, fully=self._fully)
            else:
                yield entry.frame(of_run=of_run, fully=self._fully)

    async def _new_log_frames(self, run_id: str) -> bytes:
        """Return frames for the new lines of the run's log."""
        lines = await self._engine.logs(run_id, self._logs_after, _PAGE)
        if lines:
            self._logs_after = lines[-1].number
        self._hub.sent += len(lines)
        return log_frames(run_id, lines)


class ItemStream(EventStream):
    """Sends the items of `Execution.stream` after `cursor`, at the client's pace. It ends like a stream of events."""

    cursor: str | None = None
    waits = True
    """Whether it waits for further items."""

    async def _send_parts(self, run_id: str, send: Send) -> None:
        try:
            async with aclosing(self._engine.stream_items(run_id, self.cursor)) as batches:
                async for items in batches:
                    self._hub.sent += len(items)
                    if items:
                        await self._send(send, item_frames(items))
                    if self._subscription.finished.is_set() or not (items or self.waits):
                        return
            await self._send(send, control_frame("end", status=(await self._engine.get(run_id)).status))
        except RunNotFoundError:
            pass  # the client learns of it when it reconnects
        except Exception as error:  # noqa: BLE001 - nobody awaits this task
            self._hub.errors.report("cannot send the stream of a run", error)
        finally:
            self._subscription.finish()

    async def _chunks(self) -> AsyncIterator[bytes]:
        while not self._subscription.finished.is_set():
            try:
                await asyncio.wait_for(self._subscription.finished.wait(), self._hub.pace.heartbeat_s)
            except TimeoutError:
                yield HEARTBEAT


async def _wait_for_disconnect(receive: Receive) -> None:
    while (await receive())["type"] != "http.disconnect":
        pass
