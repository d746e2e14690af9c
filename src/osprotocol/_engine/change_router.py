"""`ChangeRouter`: passes committed changes to everything in this process that depends on them.

`distribute` is the entry. The engine calls it after each of its own commits, and `ChangeFeed` in
`_store/change_feed.py` calls it with the commits of other processes. The changes go to the worker, the timers, the
callbacks, and:

- *listeners*: functions that receive the updates of one run, for example for a handle;
- *subscribers*: `asyncio.Event` objects that any commit sets.

The router is also the store's `ChangeFilter` (`_store/interface.py`): it says which commits of other processes matter
here, so that the store can skip the rest. The store calls the methods of that class from any thread. Everything else
runs on the event loop.

A callback is either *declared* by a workflow or *passed* to the start of one run; `has_runs_with_functions` and
`options_by_run` are about passed callbacks, and `may_call` is about both. In a *failover*, another PostgreSQL server
takes over, which may lack the last commits.
"""

import asyncio
import logging
from collections.abc import Callable, Collection, Iterable
from functools import partial
from itertools import chain

from osprotocol._engine.listeners import Listeners
from osprotocol._engine.views.snapshots import StoredUpdate
from osprotocol._engine.worker.callbacks import statuses_with_calls
from osprotocol._engine.worker.membership import Membership
from osprotocol._engine.worker.timers import DueTimers
from osprotocol._engine.worker.worker import Worker
from osprotocol._engine.workflow_cache import WorkflowCache, Workflows
from osprotocol._lifecycle.state import RunState
from osprotocol._store.change_feed import ChangeFeed
from osprotocol._store.interface import ChangeFilter, Reader, WatchedRuns, WriteWatcher
from osprotocol._store.transaction import Change
from osprotocol.engine import Listener
from osprotocol.protocol.run import RunStatus

_LAST_CHANGE_TIMEOUT_S = 6.0
"""The longest wait for a run's last change. It allows for the scan that finds a change whose notification was lost."""


class ChangeRouter(ChangeFilter):
    """Routes the changes of this process and, while anything here depends on them, those of other processes.

    Args:
        worker: this process's worker object, which exists even if the process executes no runs.
        timers: is notified of each time at which a run becomes due.
        watch: signals the commits of other processes; None if they have to be polled for.
        on_deleted: called when runs were deleted, or may have been lost in a failover.

    Attributes:
        listeners: the listeners of single runs.
        feed: delivers the commits of other processes.
        membership: the worker's registration; None unless this process executes runs.
        on_failover: functions to call after a failover.
        _outdated_keys: the keys of the runs whose listeners have had no update since the last failover.
        _served_names: caches the names of the queues and workflows that the worker serves.
        _served_names_with_callbacks: the same, but only with the workflows that have callbacks.
        _callback_statuses: caches the statuses for which a workflow of this process declares a callback.
    """

    def __init__(
        self, worker: Worker, timers: DueTimers, *, watch: WriteWatcher | None, on_deleted: Callable[[], None]
    ) -> None:
        self._store = worker.store
        self._counters = worker.store.counters
        self._worker = worker
        self._timers = timers
        self._on_deleted = on_deleted
        self._subscribers: dict[asyncio.Event, None] = {}
        # The values of the store's counters that were last seen. A difference means that there is news.
        self._deletions = self._external_commits = self._failovers = self._lossy_failovers = 0
        self._outdated_keys: set[int] = set()
        self._is_reloading = self._is_closed = False
        self._served_names = WorkflowCache(partial(self._names_served, with_callbacks=False))
        self._served_names_with_callbacks = WorkflowCache(partial(self._names_served, with_callbacks=True))
        self._callback_statuses = WorkflowCache(lambda workflows: statuses_with_calls(workflows.values()))
        self.on_failover: list[Callable[[], None]] = []
        self.listeners = Listeners()
        self.membership: Membership | None = None
        self.feed = ChangeFeed(self._store, worker.writer, self.distribute, watch)

    def is_interested(self) -> bool:
        """Return whether this process is a worker, or has a listener, a subscriber or a run with passed callbacks."""
        if self.membership is not None:
            return True
        return bool(self.listeners) or bool(self._subscribers) or self._worker.callbacks.has_runs_with_functions

    def is_waiting(self) -> bool:
        """Return the same as `is_interested`, except that the listeners of runs that have ended do not count."""
        if self.membership is not None or self._subscribers or self._worker.callbacks.has_runs_with_functions:
            return True
        return self.listeners.has_unfinished()

    def may_lag(self) -> bool:
        """Return whether the next commits may be noticed a moment late.

        That is so for an idle worker that keeps losing the ready runs to other workers, if nothing else here waits for
        a change.
        """
        worker = self._worker
        # `warm.copies` are the parked runs whose attempts are still in memory.
        if not worker.claimer.is_outpaced or worker.attempts or worker.warm.copies:
            return False
        return not (self._subscribers or self.listeners or worker.callbacks.has_runs_with_functions)

    def workflows(self, *, with_callbacks: bool = False) -> Iterable[str] | None:
        """Return the names of the queues and workflows that the worker serves; None if it serves all.

        With `with_callbacks`, workflows without callbacks are left out, and the result is empty if nothing in this
        process has callbacks.
        """
        if with_callbacks and not self._worker.callbacks.may_call:
            return ()
        return (self._served_names_with_callbacks if with_callbacks else self._served_names).get(self._worker.queues)

    def _names_served(self, workflows: Workflows, *, with_callbacks: bool) -> frozenset[str] | None:
        """Compute the result of `workflows` from all workflows that this process defines."""
        if self._worker.queues is None:
            return None
        served = filter(self._worker.serves, workflows.values())
        names = (workflow.name for workflow in served if workflow.options.has_functions or not with_callbacks)
        return frozenset(chain(names, self._worker.queues))

    def watch(self, key: int, listener: Listener | None) -> None:
        """Make sure that the changes of a run reach this process, and add `listener` for the run unless it is None."""
        if listener is not None:
            self.listeners.add(key, listener)
        # PostgreSQL's store may have skipped changes of this run until now, unless this process's worker owns it.
        if not self._store.is_local and key not in self._store.owned:
            self._store.watch(key)
        self.feed.ensure_active()

    def subscribe(self, event: asyncio.Event) -> Callable[[], None]:
        """Set `event` after every commit of any process. Return a function that unsubscribes."""
        self._subscribers[event] = None
        self.feed.ensure_active()
        return lambda: self._subscribers.pop(event, None)

    async def wait_for_last_change(self, run_id: str) -> None:
        """Wait until the end of a run has reached the callbacks that were passed to its start.

        A read can show that the run has ended before its last change is distributed. After `_LAST_CHANGE_TIMEOUT_S`,
        this logs a warning and returns.
        """
        committed = asyncio.Event()
        unsubscribe = self.subscribe(committed)
        try:
            async with asyncio.timeout(_LAST_CHANGE_TIMEOUT_S):
                while run_id in self._worker.callbacks.options_by_run and not self._is_closed:
                    await committed.wait()
                    committed.clear()
        except TimeoutError:
            logging.getLogger("osprotocol").warning(
                "run %s has ended, but its last callbacks were not called: it was deleted, or the database is slow",
                run_id,
            )
        finally:
            unsubscribe()

    def wake_subscribers(self) -> None:
        """Set the events of all subscribers."""
        for event in self._subscribers:
            event.set()

    def filter_watched(self, runs: set[int], is_served: bool = True) -> set[int]:
        """Return the run keys among `runs` whose changes matter to this process.

        A key does not show whether its run has callbacks here, so all keys are returned if any run might. If
        `is_served` is False, only passed callbacks count, and declared callbacks do not.
        """
        callbacks = self._worker.callbacks
        may_have_callbacks = callbacks.may_call if is_served else callbacks.has_runs_with_functions
        if may_have_callbacks:
            return runs
        attempts = self._worker.attempts
        # The worker skips these runs only until they have a newer event, so it must see their changes.
        left_to_others = self._worker.skipped_event_by_run
        warm = self._worker.warm.copies
        return {key for key in runs if key in self.listeners or key in attempts or key in left_to_others or key in warm}

    def watched_runs(self) -> WatchedRuns | None:
        """Return the runs that have a listener or passed callbacks here; None for a worker, which needs all runs."""
        if self.membership is not None:
            return None
        return WatchedRuns(list(self.listeners), list(self._worker.callbacks.options_by_run))

    def statuses_with_callbacks(self) -> Collection[RunStatus]:
        return self._callback_statuses.get() if self._worker.callbacks.may_call else ()

    def distribute(self, changes: dict[int, Change]) -> None:
        """Pass committed changes, by run key, to everything here that depends on them.

        This first handles what the store has noticed since the last call: failovers, deletions, other processes'
        commits, ready runs and timers. So a call without changes has an effect too.
        """
        if self._counters.failovers != self._failovers:
            self._on_failover()
        if self._outdated_keys and not self._is_reloading:
            self._reload_outdated()
        if self._counters.deletions != self._deletions:
            self._deletions = self._counters.deletions
            self.notify_deleted()
        if self._counters.external_commits != self._external_commits:
            self._external_commits = self._counters.external_commits
            self.wake_subscribers()
            if self.membership is not None:
                self.membership.on_notification()
        self._dispatch_pending_work()
        if not changes:
            return
        self._worker.on_changes(changes)
        for key, change in changes.items():
            if change.state.due_at is not None and self._worker.accepts_runs:
                self._timers.wake_by(change.state.due_at)
            # A run with an expiry or a retention period (`keep_us`) has timers that only `timer_at` includes.
            if (change.state.expires_at or change.state.keep_us) and self._worker.accepts_runs:
                self._timers.wake_by(change.state.timer_at)
            if key in self._outdated_keys:
                self._notify_after_failover(key, change)
            elif key in self.listeners:
                # `loop_reader` is the reader that may be used on the event loop.
                update = StoredUpdate(self._store.loop_reader, change.state, change.events)
                self.listeners.notify(key, update, has_ended=change.state.ended_at is not None)
        self.wake_subscribers()
        self._worker.callbacks.on_changes(changes)

    def _notify_after_failover(self, key: int, change: Change) -> None:
        """Send a run's first update after a failover, which replaces any update with a higher event number."""
        update = StoredUpdate(self._store.loop_reader, change.state, change.events)
        update.may_rewind = True
        self._outdated_keys.discard(key)
        self.listeners.notify(key, update, has_ended=change.state.ended_at is not None)

    def _on_failover(self) -> None:
        """Mark what this process knows of runs as outdated, because the new server may lack their last events."""
        self._failovers = self._counters.failovers
        self._outdated_keys = set(self.listeners)
        self._on_deleted()
        for callback in self.on_failover:
            callback()
        # A lossy failover has lost events that this process had seen.
        if self._counters.lossy_failovers != self._lossy_failovers and self.membership is not None:
            self._lossy_failovers = self._counters.lossy_failovers
            self.membership.start_over()  # the worker may own runs again that it has parked or completed

    def _reload_outdated(self) -> None:
        """Read the outdated runs in the background, and send their current states to their listeners.

        The listeners of a run that no longer exists are ended. If the read fails, the next `distribute` tries again.
        """
        keys = list(self._outdated_keys)
        self._is_reloading = True

        def load(reader: Reader) -> dict[int, RunState | None]:
            reader.require_durable()
            return {key: reader.load(key) for key in keys}

        def notify(state_by_key: dict[int, RunState | None] | None, error: BaseException | None) -> None:
            self._is_reloading = False
            for key, state in (state_by_key or {}).items():
                if state is None:
                    self._outdated_keys.discard(key)
                    self.listeners.end(key)
                else:
                    self._notify_after_failover(key, Change(state, []))

        # `load` runs in the background, and `notify` then gets its result, or None and the error.
        self._worker.readers.read_later(load, notify, needs=[("load_run", (key,)) for key in keys])

    def _dispatch_pending_work(self) -> None:
        """Pass the timers and ready runs that the store has noticed on to the timer loop and the claimer."""
        hints = self._store.work_hints
        if hints.due_at is not None:
            due_at = hints.take_due_at()
            if self._worker.accepts_runs:
                self._timers.wake_by(due_at)
        if hints.ready_count:
            # `predicted` is the likely state of the run if only one has become ready, which saves the claimer a search.
            ready_count, predicted = hints.take_ready()
            self._worker.claimer.on_announced(ready_count, predicted)

    def notify_deleted(self) -> None:
        """Handle a deletion of runs: find the watched runs that no longer exist, and end their listeners.

        Those listeners would otherwise wait forever.
        """
        self._on_deleted()
        self.wake_subscribers()
        watched = list(self.listeners)

        def find_deleted(reader: Reader) -> list[int]:
            return [key for key in watched if not reader.query("named_run", key)]

        def end_listeners(deleted: list[int] | None, error: BaseException | None) -> None:
            for key in deleted or ():
                self.listeners.end(key)

        if watched:
            self._worker.readers.read_later(
                find_deleted, end_listeners, needs=[("named_run", (key,)) for key in watched]
            )

    def close(self) -> None:
        """Wake all subscribers and end all listeners, because the engine has closed."""
        self._is_closed = True
        self.wake_subscribers()
        for key in self.listeners:
            self.listeners.end(key)
