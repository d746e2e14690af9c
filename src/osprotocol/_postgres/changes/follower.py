"""`Follower`: the part of the PostgreSQL store that reads what other processes have committed."""

from __future__ import annotations

import threading
import weakref
from abc import ABC, abstractmethod
from collections.abc import Iterable
from itertools import chain
from typing import Any, Final, NamedTuple

from osprotocol._lifecycle.state import Event, RequestState, RunState
from osprotocol._postgres.changes.change_queue import ChangeQueue
from osprotocol._postgres.changes.wakeup import CallerWakeup
from osprotocol._postgres.commits.transaction import PostgresTransaction
from osprotocol._postgres.connections.arrays import numbers
from osprotocol._postgres.connections.connection import Connection
from osprotocol._postgres.connections.replication import Replication
from osprotocol._postgres.new_runs import NewRuns
from osprotocol._postgres.notify_payload import NotifyPayload
from osprotocol._postgres.reads.reader import with_requests
from osprotocol._postgres.reads.watermark import Horizon, Watermark
from osprotocol._store.counters import StoreCounters
from osprotocol._store.interface import ChangeFilter
from osprotocol._store.owned_runs import OwnedRuns
from osprotocol._store.pending_work import PendingWork
from osprotocol._store.reader import Need
from osprotocol._store.rows import event_of_row
from osprotocol._store.transaction import Change
from osprotocol._store.worker_status import WorkerStatusCheck

_MAX_REMEMBERED: Final = 100_000
_MAX_ANNOUNCED: Final = 10_000


class _Work(NamedTuple):
    """What the commits of other processes leave for this process's worker.

    Attributes:
        ready: about how many runs have become ready.
        due_at: when the earliest timer is due.
        may_affect_workers: it must read its own status and the pauses again.
    """

    ready: int
    due_at: int | None
    may_affect_workers: bool

    def estimated_from(self, new_runs: int) -> _Work:
        """Return the work of a scan with its new runs counted as ready, if any run is."""
        return self._replace(ready=max(1, new_runs)) if self.ready else self


def _work_for_us(connection: Connection, payload: NotifyPayload | None, *, is_served: bool) -> _Work:
    """Return the work that a notification announces. Without one, query it."""
    if payload is None:
        ready, due_at = connection.rows("work_left")[0]
        return _Work(ready, due_at, may_affect_workers=True)
    return _Work(payload.ready if is_served else 0, payload.due_at, payload.has_workers)


def _may_concern(payload: NotifyPayload | None, workflows: Iterable[str] | None) -> bool:
    """Return whether the changes may be to runs of these workflows; None for all."""
    return payload is None or workflows is None or payload.concerns(workflows)


class Follower(ABC):
    """Knows up to which event this process has seen each run, and queues the later ones for the event loop.

    Attributes:
        signal_by_run: for threads that wait for a run; set when it may have changed.
    """

    def __init__(self) -> None:
        self.lock = threading.Lock()
        self.owned = OwnedRuns()
        self.pending_work = PendingWork()
        self.worker_status_check = WorkerStatusCheck()
        self.counters = StoreCounters()
        self.change_filter = ChangeFilter()
        self.signal_by_run: dict[int, weakref.ref[CallerWakeup]] = {}
        self._new_runs = NewRuns()
        # Runs whose earlier changes may have passed unread. `watch` adds them, and the listener's thread removes them.
        self._newly_watched: set[int] = set()
        self._replication = Replication()
        self.watermark = Watermark()
        self.change_queue = ChangeQueue()
        self._seen_event_by_run: dict[int, int] = {}
        self._announced_event_by_run: dict[int, int] = {}
        # These two show what a failover has lost. They are plain tuples, because every commit replaces them.
        self._newest_seen = 0, 0  # the run's key and the event's number; zeros if unknown, or possibly deleted
        self._newest_written = 0, 0, 0  # the same and the event's instant, for this process's last event
        self._scanned = self.watermark.horizon
        self._has_rested = False
        self._counted: set[int] = set()

    @abstractmethod
    def follow(self) -> None:
        """Keep listening for a while."""

    def read_changes(self, connection: Connection, payload: NotifyPayload | None, is_polling: bool = False) -> None:
        """Read the changes of other processes. Called on the listener's thread.

        Args:
            connection: of that thread.
            payload: their notification; None to scan for changes that were not notified.
            is_polling: no notification reaches this process.
        """
        failovers = self.counters.failovers
        scanned, touched = self._missed(connection) if payload is None else (self._scanned, payload.first_by_run)
        has_deleted = payload is not None and payload.has_deleted
        if has_deleted:
            self._newest_seen = 0, 0  # that run may be deleted
        self._signal_threads(touched)
        self._note_announced(touched)  # before asking what is watched, so that `missed_notification` covers the rest
        if not self.change_filter.is_interested():
            self._scanned = scanned
            if has_deleted:
                self.counters.count_deletion()
            self.counters.count_external_commit()
            return

        is_served = _may_concern(payload, self.change_filter.workflows())
        may_call_back = _may_concern(payload, self.change_filter.workflows(with_callbacks=True))
        wanted = self._watched_among(set(touched), is_served=may_call_back)
        if not wanted and self._leaves_worker_idle(connection, payload):
            self.counters.count_external_commit()
            return
        states, events = self._read_since(connection, self._last_seen(wanted, touched))
        work = _work_for_us(connection, payload, is_served=is_served)
        if wanted and self._is_waiting_client():
            self.follow()

        with self.lock:
            if self.counters.failovers != failovers:
                return  # the new server may lack these changes; the next scan finds those that it has
            if payload is None and is_polling:  # no count was sent
                work = work.estimated_from(self._count_new(touched))
            for key, state in states.items():
                self._queue_change(state, events.get(key, []))
            self._add_work(work, payload)
            if has_deleted or len(states) < len(wanted):
                self.counters.count_deletion()
        self._scanned = scanned
        self.wake_readers()

    def _leaves_worker_idle(self, connection: Connection, payload: NotifyPayload | None) -> bool:
        """Return whether quicker workers have taken all that a payload announces. Asking costs less than a search."""
        if payload is None or not self.change_filter.may_lag():
            return False
        if payload.has_workers or payload.has_deleted or payload.due_at is not None:
            return False
        return not (payload.ready and connection.rows("any_ready"))

    def _note_announced(self, first_by_run: dict[int, int]) -> None:
        announced = self._announced_event_by_run
        announced.update(first_by_run)
        if len(announced) > _MAX_ANNOUNCED:
            self._announced_event_by_run = dict(list(announced.items())[-_MAX_ANNOUNCED // 2 :])

    def missed_notification(self, key: int) -> NotifyPayload | None:
        """Return the notification that came before a run was watched, as when it ends before its start returns."""
        announced = self._announced_event_by_run.get(key, 0)
        is_behind = self._seen_event_by_run.get(key, announced) < announced
        return NotifyPayload({key: announced}) if is_behind else None

    def _is_waiting_client(self) -> bool:
        return self.owned.worker_key is None and self.change_filter.is_waiting()

    def _signal_threads(self, runs: Iterable[int]) -> None:
        """Wake the threads that wait for one of these runs."""
        if not self.signal_by_run:
            return
        for key in runs:
            reference = self.signal_by_run.get(key)
            if reference is not None and (signal := reference()) is not None:
                signal.set()

    def _last_seen(self, runs: set[int], first_by_run: dict[int, int]) -> dict[int, int]:
        """Return the event after which to read each run. One that is new here is read from its first change."""
        return {key: self._seen_event_by_run.get(key, first_by_run[key] - 1) for key in runs}

    def _add_work(self, work: _Work, payload: NotifyPayload | None) -> None:
        if work.ready:
            predicted = None if payload is None else self._new_runs.predict(payload)
            self.pending_work.add_ready(work.ready, predicted)
        self.pending_work.add_timer(work.due_at)
        if work.may_affect_workers:
            self.worker_status_check.request()

    def _count_new(self, first_by_run: dict[int, int]) -> int:
        """Count the new runs of a scan, each once: scans overlap, and a worker has counted its own at their commit."""
        counted, self._counted = self._counted, {run for run, first in first_by_run.items() if first == 1}
        return sum(run not in self._seen_event_by_run for run in self._counted - counted)

    def _watched_among(self, runs: set[int], *, is_served: bool) -> set[int]:
        return self.change_filter.watched_among(runs, is_served) | self.owned.among(runs)

    def _skip_journal(self, connection: Connection) -> None:
        """Let the next scan begin at the present end of the journal."""
        self.watermark.advance(connection)
        horizon = self.watermark.horizon
        self._scanned = horizon.above(horizon.last)

    def _read_since(
        self, connection: Connection, known: dict[int, int]
    ) -> tuple[dict[int, RunState], dict[int, list[Event]]]:
        """Return the current states of some runs, and their events after the `known` ones."""
        if not known:
            return {}, {}
        keys = numbers(list(known))
        needs: list[Need] = [("states", (keys,)), ("requests_of_runs", (keys,))]
        needs.append(("events_beyond", (keys, numbers([*known.values()]))))
        if own := [key for key in known if key in self.owned]:  # their code would read each answer next
            needs.append(("requests_closed_beyond", (numbers(own), numbers([known[key] for key in own]))))
        runs, requests, events, *closed = connection.rows_of_all(needs)
        states = with_requests(connection, runs, requests)
        for number, *columns in chain(*closed):
            request = RequestState._make(columns)
            if (state := states.get(request.run)) is not None and number <= state.event:
                by_key = {one.key: one for one in (request, *state.requests)}
                states[state.key] = state.but(requests=tuple(by_key[key] for key in sorted(by_key)))
        if events:
            self._replication.confirm(connection)
        return states, _by_run(events)

    def _missed(self, connection: Connection) -> tuple[Horizon, dict[int, int]]:
        """Scan the journal. Return how far, and the runs with unseen changes, each with its first new event."""
        if self._has_rested and self.owned.worker_key is None:
            self._skip_journal(connection)
            for signal in filter(None, (reference() for reference in self.signal_by_run.copy().values())):
                signal.set()
        else:
            self.watermark.advance(connection)
        horizon = self.watermark.horizon.above(self._scanned.settled)
        rows = connection.rows("runs_changed_after", (self._scanned.unchanged_until(horizon),))
        new = self._newly_watched.copy()  # their notifications may have come too early
        if watched := self._watched_among(new, is_served=False):
            latest = connection.rows("latest_events", (numbers(list(watched)),))
            rows = [(run, last, last) for run, last in latest] + rows
        self._newly_watched -= new
        self._has_rested = False
        return horizon, {run: first for run, first, last in rows if self._seen_event_by_run.get(run, 0) < last}

    def _queue_change(self, state: RunState, events: list[Event]) -> None:
        """Queue another process's change of a run, unless it was seen already."""
        known = self._seen_event_by_run.get(state.key, 0)
        fresh = [event for event in events if known < event.number <= state.event]
        if not fresh:
            return
        self.change_queue.add(state.key, Change(state, fresh))
        self._remember(state)
        self.owned.refresh(state.key, state)

    def wake_readers(self) -> None:
        """Signal that something new can be read."""
        self.counters.count_external_commit()
        self.change_queue.notify()

    def last_event(self, key: int, timeout_s: float, connection: Connection) -> Event | None:
        """Return the newest event of a run, once it is durable."""
        with connection.timeout(timeout_s):
            rows = connection.rows("newest_of_run", (key,))
            self._replication.confirm(connection)
        return event_of_row(rows[0]) if rows else None

    def _remember(self, state: RunState) -> None:
        """Note that this process has seen a run up to its current event."""
        self._seen_event_by_run.pop(state.key, None)
        self._seen_event_by_run[state.key] = state.event
        self._newest_seen = state.key, state.event
        if len(self._seen_event_by_run) > _MAX_REMEMBERED:
            for key in list(self._seen_event_by_run)[: _MAX_REMEMBERED // 10]:
                self._seen_event_by_run.pop(key, None)

    def _read_gaps(self, connection: Connection, transaction: PostgresTransaction) -> dict[int, Change]:
        """Return the changes that other processes made to a transaction's runs before it, if they are unseen here."""
        # A change without events, such as a repeated vote, may also have seen newer ones.
        firsts = {run.state.key: run.state.event - len(run.events) + 1 for run in transaction.altered}
        gaps = {
            key: self._seen_event_by_run[key]
            for key, first in firsts.items()
            if self._seen_event_by_run.get(key, first) < first - 1
        }
        missed = self._watched_among(set(gaps), is_served=True) if gaps else set[int]()
        rows = connection.rows("events_beyond", (list(missed), [gaps[key] for key in missed])) if missed else []
        if unseen := self._unseen_with_callbacks(transaction):
            rows = [*rows, *connection.rows("events_since_scan", (numbers(unseen), self._scanned.settled))]
        return {
            key: Change(before, [event for event in events if event.number < firsts[key]])
            for key, events in _by_run(rows).items()
            if (before := transaction.before(key)) is not None
        }

    def _unseen_with_callbacks(self, transaction: PostgresTransaction) -> list[int]:
        """Return the runs that this worker changes before their notification arrives, if callbacks need its events."""
        lanes = () if self.owned.worker_key is None else self.change_filter.workflows(with_callbacks=True)
        if lanes == () or transaction.predicted is not None:
            return []
        stored = (run.state for run in transaction.altered if not run.is_new)
        unseen = (state for state in stored if state.key not in self._seen_event_by_run)
        return [state.key for state in unseen if lanes is None or (state.queue or state.workflow) in lanes]

    def _is_behind(self, connection: Connection) -> bool:
        """Return whether a server lacks the last event that this process has seen, and so is no longer the primary."""
        run, event = self._newest_seen
        return event > 0 and dict(connection.rows("latest_events", ([run],))).get(run, 0) < event

    def _on_new_server(self, connection: Connection) -> None:
        """Forget the events that a failover has lost: their runs will use the same numbers again."""
        connection.rows("skip_event_ids", (self.watermark.horizon.last,))  # cursors that we gave out stay valid
        seen = self._seen_event_by_run.copy()
        lost = {run: last for run, last in connection.rows("latest_events", (numbers(list(seen)),)) if last < seen[run]}
        self._seen_event_by_run.update(lost)
        self._newest_seen = 0, 0
        self.owned.clear()
        self.worker_status_check.request()
        run, number, at = self._newest_written  # another process may have used its number already
        has_lost_events = bool(lost or connection.rows("is_other_event", (run, number, at)))
        self.counters.count_failover(has_lost_events=has_lost_events)
        self.wake_readers()


def _by_run(rows: list[tuple[Any, ...]]) -> dict[int, list[Event]]:
    events: dict[int, list[Event]] = {}
    for run, *columns in rows:
        events.setdefault(run, []).append(event_of_row(columns))
    return events
