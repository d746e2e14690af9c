"""Keeps the handles of runs up to date over HTTP.

An event on the live stream says that a run has changed, but does not have the run's whole state. So `on_event` starts a
*refresh*: a task that reads the run from the server, and passes an `Update` to the run's listeners. One read covers all
the events that arrived before it was sent.

`HttpEngine` starts to watch a run in three steps: it calls `generation`, reads the run, and calls `add`. An event may
arrive between the read and `add`, so the newest event numbers of unwatched runs are remembered too.
"""

import asyncio
import logging
import weakref
from collections.abc import Callable
from typing import Any

from osprotocol._foundation.tasks import cancel_all, start_task
from osprotocol._http.bodies import run_path
from osprotocol._http.transport import Transport
from osprotocol._http.updates import ReceivedUpdate, load
from osprotocol._tracing.error_log import ErrorLog, describe
from osprotocol.engine import Listener
from osprotocol.errors import (
    EngineClosedError,
    NotPermittedError,
    NotSignedInError,
    RunNotFoundError,
)
from osprotocol.protocol.events import Event

# The most reads in flight at once.
_MAX_CONCURRENT_READS = 8
# The delay before a failed read is retried.
_RETRY_DELAY_S = 1.0
# The most runs whose newest event number is remembered.
_MAX_REMEMBERED_RUNS = 1_000
_log = logging.getLogger("osprotocol")


class _Watch:
    """The state of one watched run.

    Attributes:
        listeners: weak references to the methods that receive updates.
        `last_event`: the number of the last event that the listeners have seen; 0 after `refresh_all`, so that any
        state is accepted. events: the events that have arrived since then. `refresh_task`: the refresh task; None if
        there is none. is_stale: whether the run must be read, or read again because it has changed since the last read
        was sent.
    """

    __slots__ = ("events", "is_stale", "last_event", "listeners", "refresh_task")

    def __init__(self, last_event: int) -> None:
        self.listeners: list[weakref.WeakMethod[Any]] = []
        self.last_event = last_event
        self.events: list[Event] = []
        self.refresh_task: asyncio.Task[None] | None = None
        self.is_stale = False


class Watches:
    """The watched runs of one client. It is true if there are any.

    Args:
        calls: the transport to the server.
        on_add: called whenever a listener is added, to make sure that the live stream is open.
    """

    def __init__(self, calls: Transport, on_add: Callable[[], None]) -> None:
        self._calls = calls
        self._on_add = on_add
        self._watch_by_run: dict[str, _Watch] = {}
        self._newest_event_by_run: dict[str, int] = {}
        """The number of the newest event of each recently active run, watched or not. The least recent run is first."""
        self._generation = 0
        """Increases whenever `_newest_event_by_run` may have missed an event: on an eviction from it, and after a gap
        in the stream."""
        self._errors = ErrorLog()
        self._tasks: set[asyncio.Task[None]] = set()
        self._read_slots = asyncio.Semaphore(_MAX_CONCURRENT_READS)

    def __bool__(self) -> bool:
        return bool(self._watch_by_run)

    def __contains__(self, run_id: str) -> bool:
        return run_id in self._watch_by_run

    def generation(self) -> int:
        """Return a number to pass to `add`, by which it detects missed events. Call this before reading the run."""
        return self._generation

    def add(self, run_id: str, last_event: int, listener: Listener, generation: int) -> Callable[[], None]:
        """Notify a listener of a run's changes from now on, and return a function that unsubscribes it.

        Args:
            run_id: the run.
            last_event: the number of the last event that the listener has seen.
            listener: a bound method. It is held weakly, and unsubscribed when its object is collected.
            generation: what `generation` returned before the run was read.
        """
        watch = self._watch_by_run.setdefault(run_id, _Watch(last_event))
        watch.last_event = min(watch.last_event, last_event)

        def unsubscribe(reference: weakref.WeakMethod[Any]) -> None:
            if reference in watch.listeners:
                watch.listeners.remove(reference)
                if not watch.listeners and self._watch_by_run.get(run_id) is watch:
                    del self._watch_by_run[run_id]

        reference = weakref.WeakMethod(listener, unsubscribe)
        if reference not in watch.listeners:  # after `interrupt`, a handle subscribes again
            watch.listeners.append(reference)
        self._on_add()
        if self._newest_event_by_run.get(run_id, 0) > last_event or generation != self._generation:
            self.refresh(run_id)  # the run has changed since it was read, or may have
        return lambda: unsubscribe(reference)

    def on_event(self, event: dict[str, Any]) -> None:
        """Record an event from the live stream, and refresh its run if that is watched."""
        run_id, number = event["runId"], event["number"]
        # Remove the run first, so that it moves to the end of the dict.
        self._newest_event_by_run.pop(run_id, None)
        self._newest_event_by_run[run_id] = number
        if len(self._newest_event_by_run) > _MAX_REMEMBERED_RUNS:
            del self._newest_event_by_run[next(iter(self._newest_event_by_run))]
            self._generation += 1
        watch = self._watch_by_run.get(run_id)
        if watch is not None and number > watch.last_event:
            watch.events.append(load(Event, event))
            self.refresh(run_id)

    def refresh_all(self) -> None:
        """Refresh every watched run, because the live stream may have missed events."""
        self._generation += 1  # so that `add` also refreshes runs that are being read now
        for run_id, watch in self._watch_by_run.items():
            watch.last_event = 0  # a failover of the database may have lost events
            self.refresh(run_id)

    def interrupt(self) -> None:
        """Send None to all listeners, so that each handle that waits queries the server, and gets any error itself.

        The runs stay watched, because a token that was rejected can become valid again.
        """
        for watch in list(self._watch_by_run.values()):
            self._call_listeners(watch, None)

    def refresh(self, run_id: str) -> None:
        """Mark a watched run as stale, and start its refresh task unless that is running."""
        watch = self._watch_by_run[run_id]
        watch.is_stale = True
        if watch.refresh_task is None:
            watch.refresh_task = start_task(self._refresh_while_stale(run_id, watch))
            self._tasks.add(watch.refresh_task)
            watch.refresh_task.add_done_callback(self._tasks.discard)

    async def _refresh_while_stale(self, run_id: str, watch: _Watch) -> None:
        """Read a run and notify its listeners, until the run is no longer stale."""
        is_done = True
        try:
            while watch.is_stale:
                async with self._read_slots:
                    if self._watch_by_run.get(run_id) is not watch:
                        return  # the run is no longer watched
                    watch.is_stale = False
                    is_done = await self._refresh_once(run_id, watch, should_warn=is_done)
                if not is_done:
                    watch.is_stale = True
                    await asyncio.sleep(_RETRY_DELAY_S)
        finally:
            watch.refresh_task = None

    async def _refresh_once(self, run_id: str, watch: _Watch, *, should_warn: bool) -> bool:
        """Read a run once, and notify its listeners. Return False if the read must be retried.

        `should_warn` is False after a failed read, so that a series of failures is logged once.
        """
        try:
            detail = await self._calls.get(run_path(run_id))
            ReceivedUpdate(detail)  # raises for a malformed response, which is then retried
        except RunNotFoundError:
            self._end(run_id, watch, None)
        except EngineClosedError:
            pass
        except (NotSignedInError, NotPermittedError) as error:
            _log.warning("cannot read run %s: %s", run_id, error)
            self._call_listeners(watch, None)  # see `interrupt`
        # Retry after any other error, or the run's handles would wait forever.
        except Exception as error:  # noqa: BLE001
            if should_warn:
                _log.warning("cannot read run %s, trying again: %s", run_id, describe(error))
            return False
        else:
            self.notify(detail)
        return True

    def notify(self, detail: dict[str, Any]) -> None:
        """Pass a run's state to its listeners, unless they have seen a newer one. `detail` is a parsed `RunDetail`."""
        run_id, event_number = detail["id"], detail["event"]
        watch = self._watch_by_run.get(run_id)
        if watch is None or event_number < watch.last_event:
            return
        included_events = [event for event in watch.events if event.number <= event_number]
        watch.events = watch.events[len(included_events) :]
        update = ReceivedUpdate(detail, included_events)
        update.may_rewind, watch.last_event = watch.last_event == 0, event_number
        if update.status.is_final:
            self._end(run_id, watch, update)
        else:
            self._call_listeners(watch, update)

    def _end(self, run_id: str, watch: _Watch, last_update: Any) -> None:
        """Stop watching a run, and send its listeners the last update; None if the run was deleted."""
        if self._watch_by_run.get(run_id) is watch:
            del self._watch_by_run[run_id]
        self._call_listeners(watch, last_update)

    def _call_listeners(self, watch: _Watch, update: Any) -> None:
        for reference in list(watch.listeners):
            listener = reference()
            if listener is not None:
                with self._errors.guard("cannot update the handle of a run"):
                    listener(update)

    async def close(self) -> None:
        """Send None to all listeners, so that no handle keeps waiting, and cancel the refresh tasks."""
        self.interrupt()
        self._watch_by_run.clear()
        await cancel_all(*self._tasks)
