"""`Hub`: one reader of what happens to all runs, for any number of live streams.

Each event is made JSON once, for all of them. When it is quiet an event is told at once, under load at most every
`Pace.batch_s`.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncGenerator, Iterable
from contextlib import aclosing
from dataclasses import dataclass
from typing import TypeVar, cast

from osprotocol._clock import monotonic_s
from osprotocol._error_log import ErrorLog
from osprotocol.engine import Engine
from osprotocol.errors import EngineClosedError, RunNotFoundError, TooManyRequestsError
from osprotocol.protocol.events import Event
from osprotocol.server.auth.permissions import Principal
from osprotocol.server.auth.scope import Scope
from osprotocol.server.settings import ServerSettings
from osprotocol.server.streaming.frames import Batch, Entry
from osprotocol.server.streaming.subscription import Subscription

_WORKFLOWS_KNOWN = 10_000
_AGAIN_S = 1.0
_RETRY_AFTER_S = 5

E = TypeVar("E", Entry, Event)


@dataclass(frozen=True, slots=True)
class Pace:
    """How often live streams do things, in seconds.

    Attributes:
        batch_s: under load, events are sent this often.
        log_s: new log lines of a run that somebody watches are looked for this often while something happens.
        idle_log_s: and this often while it stands still.
        heartbeat_s: a stream without events gets a comment this often.
        recheck_s: whether the person of a stream may still read is asked this often.
        end_s: log lines are stored a few times a second, so a run's last ones are waited for this long.
    """

    batch_s: float = 0.05
    log_s: float = 0.2
    idle_log_s: float = 2.0
    heartbeat_s: float = 15.0
    recheck_s: float = 30.0
    end_s: float = 0.1


class Hub:
    """Live events of a server. It reads only while somebody listens.

    Args:
        engine: the runs.
        settings: how many streams there may be.
        pace: how often things happen.

    Attributes:
        sent: events and log lines sent to streams so far.
        resets: streams that were too far behind and had to start anew so far.
        errors: the log of the hub and its streams.
    """

    def __init__(self, engine: Engine, settings: ServerSettings, pace: Pace | None = None) -> None:
        self._engine = engine
        self._settings = settings
        self.pace = pace or Pace()
        self.sent = 0
        self.resets = 0
        self._subscriptions: set[Subscription] = set()
        self._workflows: dict[str, str] = {}
        self._head = 0
        self._pending: list[Entry] = []
        self._flushing: asyncio.Handle | None = None
        self._flushed_at = 0.0
        self._reading: asyncio.Task[None] | None = None
        self._closed = False
        self.errors = ErrorLog("osprotocol.server")

    @property
    def streams(self) -> int:
        """How many are open."""
        return len(self._subscriptions)

    async def subscribe(self, who: Principal, run_id: str | None) -> Subscription:
        """Take part: whatever is committed from now on is told. End it with `leave`.

        Args:
            who: for whom.
            run_id: one run only, which the principal sees.

        Raises:
            TooManyRequestsError: that many streams are open already, of this person or of all.
        """
        own = sum(1 for one in self._subscriptions if one.who.name == who.name)
        if len(self._subscriptions) >= self._settings.streams:
            raise TooManyRequestsError(f"live streams (at most {self._settings.streams})", _RETRY_AFTER_S)
        if own >= self._settings.streams_per_person:
            limit = self._settings.streams_per_person
            raise TooManyRequestsError(f"live streams of {who.name} (at most {limit})", _RETRY_AFTER_S)
        subscription = Subscription(who, run_id)
        self._subscriptions.add(subscription)
        try:
            head = await self.newest() if self._reading is None else 0
        except BaseException:
            self.leave(subscription)
            raise
        if self._closed:
            subscription.finish()
        elif self._reading is None:
            self._head = head
            self._reading = asyncio.create_task(self._read())
        return subscription

    def leave(self, subscription: Subscription) -> None:
        """The stream is over."""
        self._subscriptions.discard(subscription)
        if not self._subscriptions and self._reading is not None:
            self._reading.cancel()
            self._reading = None
            self._pending.clear()
            self._workflows.clear()

    async def newest(self) -> int:
        """The cursor of the newest event of all."""
        found = await self._engine.read_events(None, 0, -1)
        return found[-1].cursor if found else 0

    async def close(self) -> None:
        """End every stream; browsers and clients connect again to the next server."""
        self._closed = True
        self._end_all()
        if self._reading is not None:
            self._reading.cancel()
            await asyncio.gather(self._reading, return_exceptions=True)

    def _end_all(self) -> None:
        for subscription in self._subscriptions:
            subscription.finish()

    async def _read(self) -> None:
        while True:
            try:
                events = cast(AsyncGenerator[Event, None], self._engine.events(None, self._head))
                async with aclosing(events):
                    async for event in events:
                        self._take(event)
            except EngineClosedError:
                self._end_all()
                return
            except Exception as error:  # noqa: BLE001 - nothing must end it for good
                self.errors.report("cannot read events, trying again", error)
                await asyncio.sleep(_AGAIN_S)

    def _take(self, event: Event) -> None:
        self._head = event.cursor
        try:
            self._pending.append(Entry(event))
        except Exception as error:  # noqa: BLE001 - a stream that stands still is worse than an event that is left out
            self.errors.report(f"live streams leave out an event of run {event.run_id}", error)
        if self._flushing is None:
            loop = asyncio.get_running_loop()
            wait_s = self._flushed_at + self.pace.batch_s - monotonic_s()
            # Events that are committed together are read in one round of the loop, so they go out together too.
            self._flushing = loop.call_soon(self._flush) if wait_s <= 0 else loop.call_later(wait_s, self._flush)

    def _flush(self) -> None:
        entries, self._pending, self._flushing = self._pending, [], None
        self._flushed_at = monotonic_s()
        by_run = {subscription.run_id: list[Entry]() for subscription in self._subscriptions}
        for entry in entries:
            if entry.run_id in by_run:
                by_run[entry.run_id].append(entry)
        batches = {run_id: Batch(own) for run_id, own in {**by_run, None: entries}.items() if own}
        for subscription in self._subscriptions:
            if subscription.run_id in batches:
                subscription.put(batches[subscription.run_id])

    def scope_of(self, who: Principal) -> Scope:
        """What removes other workflows from the events that a principal sees."""
        return Scope(self._engine, who)

    async def seen(self, who: Principal, events: Iterable[E]) -> list[E]:
        """Those events of runs that a principal sees; that runs were deleted is told nobody."""
        found = [event for event in events if event.run_id]
        if who.workflows is None:
            return found
        known = {run_id: await self._workflow_of(run_id) for run_id in {event.run_id for event in found}}
        return [event for event in found if known[event.run_id] in who.workflows]

    async def _workflow_of(self, run_id: str) -> str | None:
        if run_id not in self._workflows:
            try:
                self._workflows[run_id] = (await self._engine.get(run_id)).read().workflow
            except RunNotFoundError:
                return None
            if len(self._workflows) > _WORKFLOWS_KNOWN:
                del self._workflows[next(iter(self._workflows))]
        return self._workflows[run_id]
