"""Reads the events of all runs once, and distributes them to any number of live streams.

Without the hub, each stream would read and encode the same events. A route calls `Hub.subscribe`, the hub puts batches
of new events into the `Subscription`, and the response (`stream.py`) sends them and finally calls `Hub.unsubscribe`. An
idle hub publishes an event immediately; under load, it publishes at most every `StreamIntervals.batch_s`.

The hub does not filter by permissions when it publishes. If a stream's *principal* (the authenticated caller) may see
only certain workflows, the stream drops whole events with `Hub.visible_events`, and hides other runs within the rest
with `Hub.scope_of`. A *cursor* is an event's position among the events of all runs, and the *head* is the newest.
"""

import asyncio
from collections.abc import AsyncGenerator, Iterable
from contextlib import aclosing
from dataclasses import dataclass
from typing import cast

from osprotocol._foundation.clock import monotonic_s
from osprotocol._foundation.tasks import start_task
from osprotocol._tracing.error_log import ErrorLog
from osprotocol.engine import Engine
from osprotocol.errors import EngineClosedError, RunNotFoundError, StoreError, TooManyRequestsError
from osprotocol.protocol.events import Event
from osprotocol.server.auth.permissions import Principal
from osprotocol.server.auth.scope import WorkflowScope
from osprotocol.server.settings import ServerSettings
from osprotocol.server.streaming.frames import EncodedEvent, EventBatch
from osprotocol.server.streaming.subscription import Subscription

_MAX_CACHED_RUNS = 10_000
_READ_RETRY_S = 1.0
"""The delay before the hub reads again after an error."""
_RETRY_AFTER_S = 5
"""The ``Retry-After`` for a client that is rejected because too many streams are open."""


@dataclass(frozen=True, slots=True)
class StreamIntervals:
    """The intervals of live streams, in seconds.

    Attributes:
        batch_s: between two batches of events, under load.
        log_s: between two polls for new log lines of a streamed run, while the run is active.
        idle_log_s: the same while the run is idle.
        heartbeat_s: between two keep-alive comments on a stream without events.
        recheck_s: between two checks that the stream's principal may still read.
        end_s: how long to wait for a run's last log lines, which are stored only a few times a second.
    """

    batch_s: float = 0.05
    log_s: float = 0.2
    idle_log_s: float = 2.0
    heartbeat_s: float = 15.0
    recheck_s: float = 30.0
    end_s: float = 0.1


class Hub:
    """Publishes a server's live events to its streams. It reads only while it has subscribers.

    Args:
        engine: the source of the events.
        settings: the limits on open streams.
        pace: the value of `intervals`; None for the defaults.

    Attributes:
        sent: the number of events and log lines sent to streams so far.
        reset_count: the number of streams that were reset so far because they fell too far behind.
        errors: the error log of the hub and its streams.
    """

    def __init__(self, engine: Engine, settings: ServerSettings, pace: StreamIntervals | None = None) -> None:
        self._engine = engine
        self._settings = settings
        self.intervals = pace or StreamIntervals()
        self.sent = 0
        self.reset_count = 0
        self._subscriptions: set[Subscription] = set()
        self._workflow_by_run: dict[str, str] = {}
        """A cache for `visible_events`, by run id. When it is full, the oldest entry is evicted."""
        self._head_cursor = 0
        """The cursor of the newest event that the hub has read, or at which it began to read."""
        self._pending: list[EncodedEvent] = []
        """The events that have been read but not yet published."""
        self._flush_handle: asyncio.Handle | None = None
        self._flushed_at = 0.0
        self._reader_task: asyncio.Task[None] | None = None
        self._is_closed = False
        self.errors = ErrorLog("osprotocol.server")

    @property
    def stream_count(self) -> int:
        """The number of open streams."""
        return len(self._subscriptions)

    async def subscribe(self, principal: Principal, run_id: str | None) -> Subscription:
        """Subscribe to the events that are committed from now on. End the subscription with `unsubscribe`.

        Args:
            principal: the subscriber.
            run_id: the only run to follow, or None for all runs. The caller must check that the principal may see it.

        Raises:
            TooManyRequestsError: the limit on open streams is reached, for this person or in total.
        """
        user_stream_count = sum(1 for existing in self._subscriptions if existing.principal.name == principal.name)
        if len(self._subscriptions) >= self._settings.streams:
            limit = f"at most {self._settings.streams}, set by 'osp serve --streams'"
            raise TooManyRequestsError(f"live streams ({limit})", _RETRY_AFTER_S)
        if user_stream_count >= self._settings.streams_per_person:
            limit = f"at most {self._settings.streams_per_person}, set by 'osp serve --streams-per-person'"
            raise TooManyRequestsError(f"live streams of {principal.name} ({limit})", _RETRY_AFTER_S)
        subscription = Subscription(principal, run_id)
        # Add the subscription before the await below, so that concurrent calls count it against the limits.
        self._subscriptions.add(subscription)
        try:
            # If the reader is already running, nothing is awaited here, so it is still running below and the 0 is
            # unused.
            head = await self.newest_cursor() if self._reader_task is None else 0
        except BaseException:
            self.unsubscribe(subscription)
            raise
        # During the await, the hub may have closed, or another call may have started the reader.
        if self._is_closed:
            subscription.finish()
        elif self._reader_task is None:
            self._head_cursor = head
            self._reader_task = start_task(self._read_loop())
        return subscription

    def unsubscribe(self, subscription: Subscription) -> None:
        """Remove a subscription, and stop reading if it was the last one."""
        self._subscriptions.discard(subscription)
        if not self._subscriptions and self._reader_task is not None:
            self._reader_task.cancel()
            self._reader_task = None
            self._pending.clear()
            self._workflow_by_run.clear()

    async def newest_cursor(self) -> int:
        """Return the cursor of the newest event of any run, or 0."""
        # None means all runs, and a negative limit selects the newest events.
        events = await self._engine.read_events(None, 0, -1)
        return events[-1].cursor if events else 0

    async def close(self) -> None:
        """End every stream; browsers and clients reconnect to the next server."""
        self._is_closed = True
        self._finish_all()
        if self._reader_task is not None:
            self._reader_task.cancel()
            await asyncio.gather(self._reader_task, return_exceptions=True)

    def _finish_all(self) -> None:
        """Signal every stream to end. `app.py` also registers this for database failovers."""
        for subscription in self._subscriptions:
            subscription.finish()

    async def _read_loop(self) -> None:
        """Follow the engine's events until the task is cancelled or the engine closes, retrying after errors."""
        while True:
            try:
                # Start one event before the head, so that the engine notices if a failover has lost that event.
                events = cast(AsyncGenerator[Event], self._engine.events(None, max(0, self._head_cursor - 1)))
                async with aclosing(events):
                    async for event in events:
                        if event.cursor > self._head_cursor:
                            self._enqueue(event)
            except EngineClosedError:
                self._finish_all()
                return
            except Exception as error:  # noqa: BLE001 - no error may end the reader
                self.errors.report("cannot read events, trying again", error)
                if isinstance(error, StoreError):
                    self._finish_all()  # events may be lost; a reconnect checks the client's position
                await asyncio.sleep(_READ_RETRY_S)

    def _enqueue(self, event: Event) -> None:
        """Add an event to the next batch, and schedule `_flush` unless it is already scheduled."""
        self._head_cursor = event.cursor
        try:
            self._pending.append(EncodedEvent(event))
        except Exception as error:  # noqa: BLE001 - a stalled stream is worse than an omitted event
            self.errors.report(f"live streams leave out an event of run {event.run_id}", error)
        if self._flush_handle is None:
            loop = asyncio.get_running_loop()
            wait_s = self._flushed_at + self.intervals.batch_s - monotonic_s()
            # Events of one commit are read in one iteration of the event loop, so they are sent together too.
            self._flush_handle = loop.call_soon(self._flush) if wait_s <= 0 else loop.call_later(wait_s, self._flush)

    def _flush(self) -> None:
        """Publish the pending events. Subscriptions to the same run share a batch, as do those to all runs."""
        events = self._pending
        self._pending = []
        self._flush_handle = None
        self._flushed_at = monotonic_s()
        events_by_run = {subscription.run_id: list[EncodedEvent]() for subscription in self._subscriptions}
        for event in events:
            if event.run_id in events_by_run:
                events_by_run[event.run_id].append(event)
        # The key None stands for subscriptions to all runs, which get every event.
        events_by_run[None] = events
        batch_by_run = {run_id: EventBatch(selected) for run_id, selected in events_by_run.items() if selected}
        for subscription in self._subscriptions:
            if subscription.run_id in batch_by_run:
                subscription.put(batch_by_run[subscription.run_id])

    def scope_of(self, principal: Principal) -> WorkflowScope:
        """Return the scope that removes other workflows from the events that a principal sees."""
        return WorkflowScope(self._engine, principal)

    async def visible_events[E: (EncodedEvent, Event)](self, principal: Principal, events: Iterable[E]) -> list[E]:
        """Return the events that a principal may see. Events about deleted runs are omitted."""
        # An event about a deleted run has an empty `run_id`.
        with_run = [event for event in events if event.run_id]
        # None means that the principal may see all workflows.
        if principal.workflows is None:
            return with_run
        workflow_by_run = {run_id: await self._workflow_of(run_id) for run_id in {event.run_id for event in with_run}}
        return [event for event in with_run if workflow_by_run[event.run_id] in principal.workflows]

    async def _workflow_of(self, run_id: str) -> str | None:
        """Return the name of a run's workflow; None if the run was deleted."""
        if run_id not in self._workflow_by_run:
            try:
                self._workflow_by_run[run_id] = (await self._engine.get(run_id)).read().workflow
            except RunNotFoundError:
                return None
            if len(self._workflow_by_run) > _MAX_CACHED_RUNS:
                del self._workflow_by_run[next(iter(self._workflow_by_run))]
        return self._workflow_by_run[run_id]
