"""The responses that stream a run, or all runs, as server-sent events.

`routes/events.py` subscribes to the hub, and then returns an `EventStream`. The stream first *catches up*: it reads the
events that the client lacks from the store, in pages. Then it goes *live*, and sends the batches that the hub has put
into its subscription. Because the subscription comes first, no event is missed, and `_take_unsent` drops the events
that arrive both ways.

A stream of a single run also sends the run's log lines and parts. A *chunk* is the bytes of one write, and the
*principal* is the authenticated caller. `frames.py` has the wire format.
"""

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
    EncodedEvent,
    EventBatch,
    control_frame,
    item_frames,
    log_frames,
    part_frame,
)
from osprotocol.server.streaming.hub import Hub
from osprotocol.server.streaming.subscription import Subscription

_PAGE_SIZE = 200
"""How many events or log lines are read from the store at a time."""
_DRAIN_TIMEOUT_S = 10.0
"""How long a stream that is ending waits for the client to accept the remaining data."""
_PREAMBLE = b"retry: 1000\n\n"
"""Makes a browser's ``EventSource`` wait one second before it reconnects."""
_HEADERS = {"Cache-Control": "no-store", "X-Accel-Buffering": "no"}
"""``X-Accel-Buffering`` keeps nginx from buffering the stream."""


class _TooSlowError(Exception):
    """The subscription's buffer overflowed because the client does not read."""


class EventStream(Response):
    """Sends live events until the client disconnects, the run ends, the principal loses access or the server stops.

    Args:
        hub: the source of live events.
        engine: the principal's `ScopedEngine`, the source of stored events, log lines and parts.
        subscription: the stream's buffer at the hub. The stream unsubscribes when it ends.
        rights_change: waits until the principal's credentials become invalid or its rights change.
        is_unchanged: returns whether the principal's rights are still the same. It is called before each chunk is sent.
        after: the position of the last event that the client has: its number in a stream of one run, and otherwise its
            cursor.
        status: the run's current status; None for a stream of all runs.
        logs_after: the number of the last log line that the client has.
        previews: whether to send only a preview of every value over 64 KiB. Otherwise, values up to 1 MiB are sent in
            full.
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
        # `Response.__init__` is skipped, because it would render a body and set Content-Length.
        self.status_code = 200
        self.background: BackgroundTask | None = None
        self._hub = hub
        self._engine = engine
        self._subscription = subscription
        self._run_id = subscription.run_id
        self._scope = hub.scope_of(subscription.principal)
        self._redacts_fully = sees_redacted(subscription.principal)
        """Whether to redact fully, because the principal has only the viewer role."""
        self._wait_for_rights_change = rights_change
        self._rights_are_unchanged = is_unchanged
        self._after = after
        self._status = status
        self._logs_after = logs_after
        self._sends_previews = previews
        self._parts_task: asyncio.Task[None] | None = None
        self.init_headers(_HEADERS)

    async def __call__(self, scope: Scope, receive: Receive, send: Send) -> None:
        """Send the response until either side ends the stream. Starlette calls this as an ASGI application."""
        sending = start_task(self._send_all(send))
        disconnected = start_task(_wait_for_disconnect(receive))
        rights_changed = start_task(self._wait_for_rights_change())
        finished = start_task(self._subscription.finished.wait())
        tasks = [sending, disconnected, rights_changed, finished]
        try:
            await asyncio.wait(tasks, return_when=asyncio.FIRST_COMPLETED)
            self._subscription.finish()
            # Let the sender finish, but not forever. A client that has stopped reading blocks it, and the stream would
            # keep counting against the limit on open streams.
            await asyncio.wait((sending, disconnected), timeout=_DRAIN_TIMEOUT_S, return_when=asyncio.FIRST_COMPLETED)
            # Raise the error of a task that has failed.
            for task in (sending, rights_changed):
                if task.done():
                    task.result()
        finally:
            self._hub.unsubscribe(self._subscription)
            for task in tasks:
                task.cancel()
            await asyncio.gather(*tasks, return_exceptions=True)

    async def _send_all(self, send: Send) -> None:
        """Send the whole response. For a single run, a second task sends the run's parts concurrently."""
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
        """Send a chunk, or end the stream instead if the principal's rights have changed."""
        if await self._rights_are_unchanged():
            await send({"type": "http.response.body", "body": chunk, "more_body": True})
        else:
            self._subscription.finish()

    async def _send_parts(self, run_id: str, send: Send) -> None:
        """Send the parts that the run's steps emit. If the client is too slow, parts are dropped."""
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
        """Yield stored and then live events, with heartbeats while idle. Errors end in a ``reset`` frame."""
        try:
            async for chunk in self._catch_up():
                yield chunk
            sent_at = monotonic_s()
            live_chunks = self._follow_all_runs() if self._run_id is None else self._follow_run(self._run_id)
            async for chunk in live_chunks:
                # The live generators yield an empty chunk when they have nothing to send, which allows for a heartbeat.
                if chunk or monotonic_s() - sent_at >= self._hub.intervals.heartbeat_s:
                    yield chunk or HEARTBEAT
                    sent_at = monotonic_s()
        except _TooSlowError:
            self._hub.reset_count += 1
            yield control_frame("reset", reason="too-slow")
        except RunNotFoundError:  # the run was deleted, maybe before its last events were read here
            yield control_frame("reset", reason="history-gone")
        except OSProtocolError as error:
            self._hub.errors.report("cannot stream events", error)
            yield control_frame("reset", reason="unavailable")

    async def _catch_up(self) -> AsyncIterator[bytes]:
        """Yield the stored events that the client lacks, until the subscription can take over."""
        while not self._subscription.finished.is_set():
            started_s = monotonic_s()
            events = await self._engine.read_events(self._run_id, self._after, _PAGE_SIZE)
            batch = await self._take_unsent(EventBatch([EncodedEvent(event) for event in events]))
            chunks = self._encode_batch(batch)
            # Build the first chunk before taking the time, so that `took_s` includes encoding but not sending.
            first = await anext(chunks)
            took_s = monotonic_s() - started_s
            if first:
                yield first
            async for chunk in chunks:
                yield chunk
            if len(events) == _PAGE_SIZE:
                # Neither reading from SQLite nor sending to a fast client suspends this task, so a long history would
                # block the event loop. Sleeping as long as the page took limits it to half of the loop's time.
                await asyncio.sleep(took_s)
            elif self._subscription.go_live():  # false if the buffer has overflowed meanwhile, so read on
                return

    async def _follow_all_runs(self) -> AsyncIterator[bytes]:
        """Yield the events of all runs from now on. A chunk may be empty."""
        while not self._subscription.finished.is_set():
            async for chunk in self._encode_batch(await self._next_batch(self._hub.intervals.heartbeat_s)):
                yield chunk

    async def _follow_run(self, run_id: str) -> AsyncIterator[bytes]:
        """Yield the run's events and new log lines from now on, until it ends. A chunk may be empty."""
        # Log lines do not pass through the hub, so they are polled: often while the run is active, and rarely while it
        # is idle. The first poll is immediate.
        pace = self._hub.intervals
        polled_at = 0.0
        poll_s = 0.0
        while self._status not in FINAL_STATUSES:
            if self._subscription.finished.is_set():
                return
            async for chunk in self._encode_batch(await self._next_batch(poll_s)):
                if chunk:
                    poll_s = pace.log_s
                yield chunk
            if monotonic_s() - polled_at >= poll_s:
                polled_at = monotonic_s()
                log_chunk = await self._new_log_frames(run_id)
                is_active = bool(log_chunk) or self._status is RunStatus.IN_PROGRESS
                poll_s = pace.log_s if is_active else pace.idle_log_s
                yield log_chunk
        # The run has ended. Send its last log lines, which are stored with a short delay, and its last parts before the
        # end frame.
        await asyncio.sleep(pace.end_s)
        while log_chunk := await self._new_log_frames(run_id):
            yield log_chunk
        if self._parts_task is not None:
            await asyncio.wait((self._parts_task,))
        yield control_frame("end", status=self._status)

    async def _next_batch(self, timeout_s: float) -> EventBatch:
        """Return the unsent events of the next published batch; an empty batch after the timeout.

        Raises:
            _TooSlowError: the subscription's buffer has overflowed.
        """
        batch = await self._subscription.next(timeout_s)
        if self._subscription.is_behind:
            raise _TooSlowError
        return EventBatch([]) if batch is None else await self._take_unsent(batch)

    async def _take_unsent(self, batch: EventBatch) -> EventBatch:
        """Return the events of a batch that the client lacks and that the principal may see.

        This also advances `_after` past the batch and updates `_status`, so the caller must send the result.
        """
        of_run = self._run_id is not None
        principal = self._subscription.principal
        position = attrgetter("number" if of_run else "cursor")
        if not batch.entries or position(batch.entries[-1]) <= self._after:
            return EventBatch([])
        sent_up_to = self._after
        self._after = position(batch.entries[-1])
        has_sent_events = position(batch.entries[0]) <= sent_up_to
        is_limited = principal.workflows is not None  # The principal may see only certain workflows.
        # Keep the hub's batch if possible, because its encoded bytes are shared with other streams.
        if has_sent_events or is_limited:
            unsent = [entry for entry in batch.entries if position(entry) > sent_up_to]
            batch = EventBatch(await self._hub.visible_events(principal, unsent))
        if is_limited:
            # A visible event may still refer to a hidden run.
            batch = EventBatch([await entry.scoped(self._scope) for entry in batch.entries])
        if of_run:
            self._status = next((entry.status for entry in reversed(batch.entries) if entry.status), self._status)
        self._hub.sent += len(batch.entries)
        return batch

    async def _encode_batch(self, batch: EventBatch) -> AsyncIterator[bytes]:
        """Yield a batch as at least one chunk, which may be empty.

        If large values must be loaded, each event is a chunk of its own, so that only one such value is in memory at a
        time.
        """
        of_run = self._run_id is not None
        if self._sends_previews or not batch.has_previews:
            yield batch.chunk(of_run=of_run, fully=self._redacts_fully)
            return
        for entry in batch.entries:
            if not entry.run_id:  # its run was deleted
                yield b""
            elif entry.has_preview:
                yield await entry.whole_frame(self._engine, of_run=of_run, fully=self._redacts_fully)
            else:
                yield entry.frame(of_run=of_run, fully=self._redacts_fully)

    async def _new_log_frames(self, run_id: str) -> bytes:
        """Return frames for the next page of the run's unsent log lines; empty if there are none."""
        lines = await self._engine.logs(run_id, self._logs_after, _PAGE_SIZE)
        if lines:
            self._logs_after = lines[-1].number
        self._hub.sent += len(lines)
        return log_frames(run_id, lines)


class ItemStream(EventStream):
    """Sends the items of `Execution.stream`: a run's parts, requests, outcomes, state and end.

    This class reuses the lifecycle and the rights checks of `EventStream`, but not its events. `_send_parts` sends all
    items, and `_chunks` only adds heartbeats. The subscription only counts against the limit on open streams and
    signals the end.

    Args:
        cursor: the cursor of the last item that the client has; None to start from the beginning.
        waits: whether to wait for further items. If false, the response ends after the items that already exist.
    """

    def __init__(
        self,
        hub: Hub,
        engine: Engine,
        subscription: Subscription,
        rights_change: Callable[[], Coroutine[Any, Any, object]],
        is_unchanged: Callable[[], Awaitable[bool]],
        *,
        cursor: str | None,
        waits: bool,
    ) -> None:
        # `after` is unused, because this stream resumes from `cursor`.
        super().__init__(hub, engine, subscription, rights_change, is_unchanged, after=0)
        self._cursor = cursor
        self._waits = waits

    async def _send_parts(self, run_id: str, send: Send) -> None:
        """Send the items instead of only the parts, and an ``end`` frame if the run has ended. Then end the stream."""
        try:
            async with aclosing(self._engine.stream_items(run_id, self._cursor)) as batches:
                async for items in batches:
                    self._hub.sent += len(items)
                    if items:
                        await self._send(send, item_frames(items))
                    # An empty batch means that there are no more items for now.
                    is_done = not items and not self._waits
                    if is_done or self._subscription.finished.is_set():
                        return
            await self._send(send, control_frame("end", status=(await self._engine.get(run_id)).status))
        except RunNotFoundError:
            pass  # the client learns of it when it reconnects
        except Exception as error:  # noqa: BLE001 - nobody awaits this task
            self._hub.errors.report("cannot send the stream of a run", error)
        finally:
            self._subscription.finish()

    async def _chunks(self) -> AsyncIterator[bytes]:
        """Yield only heartbeats, instead of events, until the stream ends."""
        while not self._subscription.finished.is_set():
            try:
                await asyncio.wait_for(self._subscription.finished.wait(), self._hub.intervals.heartbeat_s)
            except TimeoutError:
                yield HEARTBEAT


async def _wait_for_disconnect(receive: Receive) -> None:
    while (await receive())["type"] != "http.disconnect":
        pass
