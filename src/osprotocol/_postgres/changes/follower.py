"""The part of the PostgreSQL store that reads what other processes have committed.

The *listener* (`listener.py`) is a thread that calls `Follower.read_changes` with the *payload* of each notification,
which names the changed runs. Periodically it passes None for a *scan*, which searches the end of the journal for
changes whose notifications were lost. The follower reads the new events of watched runs, queues them for the event
loop, and tells the worker of ready runs and timers.

- *watched*: the worker owns the run, or the engine's `ChangeFilter` selects it, for example because it has a handle.
- *announced*: a notification or a scan has named the event, whether or not its run is watched.
- *seen*: this process has queued or written the event. Only later events are delivered, so each comes once and in
  order.
- An event has a *number* within its run, and an *id* in the whole journal. Ids can become visible out of order, so a
  scan's position is a `Horizon` (`_postgres/reads/watermark.py`), whose `settled_id` has no open transaction below it.
- The listener *rests* while nothing in the process works or waits, and misses notifications meanwhile.
- A *blocking caller* is a thread that waits for a run without the event loop (`_blocking/direct.py`).
"""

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
from osprotocol._postgres.connections.arrays import bigint_array
from osprotocol._postgres.connections.connection import Connection
from osprotocol._postgres.connections.replication import Replication
from osprotocol._postgres.new_runs import NewRunPredictor
from osprotocol._postgres.notify_payload import NotifyPayload
from osprotocol._postgres.reads.reader import with_requests
from osprotocol._postgres.reads.watermark import Horizon, Watermark
from osprotocol._store.counters import StoreCounters
from osprotocol._store.interface import ChangeFilter, CommitBatch
from osprotocol._store.owned_runs import OwnedRuns
from osprotocol._store.reader import Need
from osprotocol._store.rows import event_of_row
from osprotocol._store.transaction import Change
from osprotocol._store.work_hints import WorkHints
from osprotocol._store.worker_status import WorkerStatusCheck

_MAX_SEEN_RUNS: Final = 100_000
"""For how many runs the last seen event is remembered. Beyond that, the least recently changed are forgotten."""
_MAX_ANNOUNCED_RUNS: Final = 10_000
"""For how many runs the last announced event is remembered."""
_NO_EVENT: Final = (0, 0)
"""The value of `Follower._newest_seen` while no event is known to exist."""


class _AnnouncedWork(NamedTuple):
    """The work that the commits of other processes leave for this process's worker.

    Attributes:
        ready_count: roughly how many runs have become ready. After a scan, this only says whether any run is ready.
        due_at: when the earliest timer is due; None if there is none.
        may_affect_workers: whether the worker must read its own status and the pauses again.
    """

    ready_count: int
    due_at: int | None
    may_affect_workers: bool

    def with_estimated_count(self, new_runs: int) -> _AnnouncedWork:
        """Return a copy whose ready count is the number of new runs in a scan, provided that any run is ready."""
        return self._replace(ready_count=max(1, new_runs)) if self.ready_count else self


def _find_work(connection: Connection, payload: NotifyPayload | None, *, is_served: bool) -> _AnnouncedWork:
    """Return the work that a notification announces, or query the database for work if `payload` is None.

    `is_served` says whether this worker may execute any of the announced runs. If not, they do not count as ready.
    """
    if payload is None:
        ready, due_at = connection.rows("work_left")[0]
        return _AnnouncedWork(ready, due_at, may_affect_workers=True)
    return _AnnouncedWork(payload.ready_count if is_served else 0, payload.due_at, payload.has_worker_changes)


def _may_concern(payload: NotifyPayload | None, workflows: Iterable[str] | None) -> bool:
    """Return whether changes may affect runs of `workflows`. A scan (no payload) may, and None means all workflows."""
    return payload is None or workflows is None or payload.concerns(workflows)


class Follower(ABC):
    """The base class of the store, which tracks the last seen event of each run and queues the later ones.

    Its methods run on the listener's thread, unless they say otherwise. The `Store` protocol describes `owned`,
    `work_hints`, `worker_status_check`, `counters` and `change_filter`.

    The only subclass, `PostgresStore`, assigns none of the private attributes. It calls `_skip_journal` when it opens,
    `_read_gaps` before a commit, `_note_own_commit` after it, and `_note_resting` during a rest. Several threads share
    the attributes:

    ========================= ======================================== ==================================
    Attribute                 Changed by                               Also read by
    ========================= ======================================== ==================================
    `_seen_event_by_run`      listener, commits, `_on_new_server`      any thread
    `_newest_seen`            listener, commits, `_on_new_server`      a thread that opens a connection
    `_newest_written`         commits                                  `_on_new_server`
    `_new_run_predictor`      commits                                  listener
    `_announced_event_by_run` listener                                 any thread
    `_newly_watched`          any thread adds, the listener removes
    `_scan_horizon`           listener                                 commits
    `_has_rested`             listener
    `_counted_new_runs`       listener
    ========================= ======================================== ==================================

    `lock` orders the listener's changes and the commits of the writer, so that no event is delivered twice. It does not
    protect the containers: `commit_alone`, `_on_new_server` and all readers go without it. So copy a shared dict or set
    before iterating over it, expect a key to vanish, and replace a tuple as a whole.

    Attributes:
        lock: held during a commit, and while the changes of other processes are queued.
        signal_by_run: by run key, the wakeup of a blocking caller that waits for the run. It is set whenever the run
            may have changed. `_blocking/direct.py` adds the entries.
        watermark: the event id up to which the commits of all processes are visible.
        change_queue: the changes that the event loop has yet to take.
    """

    def __init__(self) -> None:
        self.lock = threading.Lock()
        self.owned = OwnedRuns()
        self.work_hints = WorkHints()
        self.worker_status_check = WorkerStatusCheck()
        self.counters = StoreCounters()
        self.change_filter = ChangeFilter()
        self.signal_by_run: dict[int, weakref.ref[CallerWakeup]] = {}
        self._new_run_predictor = NewRunPredictor()
        # Runs whose earlier notifications may have been ignored, because they were not watched then.
        # `_note_watched` adds them, and the next scan reads and removes them.
        self._newly_watched: set[int] = set()
        self._replication = Replication()
        self.watermark = Watermark()
        self.change_queue = ChangeQueue()
        # The number of the last event that this process has queued or written, least recently changed run first.
        self._seen_event_by_run: dict[int, int] = {}
        # The first new event in the latest notification or scan that named a run, even if the run is not watched.
        self._announced_event_by_run: dict[int, int] = {}
        # These two reveal whether a failover has lost commits. They are plain tuples, because every commit replaces
        # them.
        self._newest_seen: tuple[int, int] = _NO_EVENT  # (run key, event number)
        self._newest_written = 0, 0, 0  # (run key, event number, instant) of the last event this process wrote
        # Where the last scan of the journal ended.
        self._scan_horizon = self.watermark.horizon
        # Whether the listener has rested, and so has missed notifications, since the last scan.
        self._has_rested = False
        # The new runs that the previous scan has counted.
        self._counted_new_runs: set[int] = set()

    @abstractmethod
    def follow(self) -> None:
        """Keep the listener from resting for a while."""

    def read_changes(self, connection: Connection, payload: NotifyPayload | None, is_polling: bool = False) -> None:
        """Read the changes of other processes to watched runs, queue them, and report new work to the worker.

        Args:
            connection: the listener's connection.
            payload: the notification that announces the changes; None to scan the journal for changes instead.
            is_polling: whether this process receives no notifications at all, so that scans must also count new runs.
        """
        failovers_before = self.counters.failovers
        if payload is None:
            scan_horizon, first_event_by_run = self._scan_journal(connection)
        else:
            scan_horizon, first_event_by_run = self._scan_horizon, payload.first_event_by_run
        has_deleted = payload is not None and payload.has_deleted
        if has_deleted:
            self._newest_seen = _NO_EVENT  # That run may be among the deleted ones.
        self._wake_blocking_callers(first_event_by_run)
        # This comes before the check of what is watched. A run that is watched too late for that check is then caught
        # by `missed_notification`.
        self._note_announced(first_event_by_run)
        # Nothing in this process depends on changes, so they are only counted.
        if not self.change_filter.is_interested():
            self._scan_horizon = scan_horizon
            if has_deleted:
                self.counters.count_deletion()
            self.counters.count_external_commit()
            return

        # Whether the changed runs may be of workflows that this process executes, and of workflows whose callbacks it
        # calls.
        is_served = _may_concern(payload, self.change_filter.workflows())
        may_have_callbacks = _may_concern(payload, self.change_filter.workflows(with_callbacks=True))
        watched = self._filter_watched(set(first_event_by_run), may_have_callbacks=may_have_callbacks)
        if not watched and self._leaves_worker_idle(connection, payload):
            self.counters.count_external_commit()
            return
        state_by_run, events_by_run = self._read_since(connection, self._last_seen(watched, first_event_by_run))
        work = _find_work(connection, payload, is_served=is_served)
        # Keep the listener awake for the next changes of these runs.
        if watched and self._is_waiting_client():
            self.follow()

        with self.lock:
            if self.counters.failovers != failovers_before:
                return  # The new server may lack these changes. The next scan finds those that it has.
            if payload is None and is_polling:  # No notification has brought a count of ready runs.
                work = work.with_estimated_count(self._count_new(first_event_by_run))
            for key, state in state_by_run.items():
                self._queue_change(state, events_by_run.get(key, []))
            self._add_work(work, payload)
            # A watched run without a row has been deleted too.
            if has_deleted or len(state_by_run) < len(watched):
                self.counters.count_deletion()
        self._scan_horizon = scan_horizon
        self.wake_readers()

    def _leaves_worker_idle(self, connection: Connection, payload: NotifyPayload | None) -> bool:
        """Return whether a notification can be ignored, because quicker workers have claimed all of its ready runs.

        This applies only to an idle worker that keeps losing runs to others (`ChangeFilter.may_lag`). For that worker,
        the query here costs less than a search for runs to claim.
        """
        if payload is None or not self.change_filter.may_lag():
            return False
        if payload.has_worker_changes or payload.has_deleted or payload.due_at is not None:
            return False
        if not payload.ready_count:
            return True
        return not connection.rows("any_ready")

    def _note_announced(self, first_event_by_run: dict[int, int]) -> None:
        """Remember the announced events for `missed_notification`, and drop the older half if there are too many."""
        announced = self._announced_event_by_run
        announced.update(first_event_by_run)
        if len(announced) > _MAX_ANNOUNCED_RUNS:
            self._announced_event_by_run = dict(list(announced.items())[-_MAX_ANNOUNCED_RUNS // 2 :])

    def _note_watched(self, key: int) -> None:
        """Make the next scan read a run that is watched from now on. Any thread may call this."""
        self._newly_watched.add(key)

    def missed_notification(self, key: int) -> NotifyPayload | None:
        """Return a notification for the unseen events that were announced before a run was watched; None if none were.

        For example, another process may finish a run before this process's start of the run has returned. Any thread
        may call this.
        """
        announced = self._announced_event_by_run.get(key, 0)
        # A run of which nothing was seen does not count as behind.
        is_behind = self._seen_event_by_run.get(key, announced) < announced
        return NotifyPayload({key: announced}) if is_behind else None

    def _note_resting(self) -> None:
        """Record that notifications are being missed, and drop the newly watched runs if nothing waits for them."""
        self._has_rested = True
        # Copy first, so that a run that another thread begins to watch after the check stays in the set.
        newly_watched = self._newly_watched.copy()
        if not self.change_filter.is_waiting():
            self._newly_watched -= newly_watched

    def _is_waiting_client(self) -> bool:
        """Return whether this process has no worker, and something in it waits for changes."""
        return self.owned.worker_key is None and self.change_filter.is_waiting()

    def _wake_blocking_callers(self, runs: Iterable[int]) -> None:
        """Wake the blocking callers that wait for any of the runs with these keys."""
        if not self.signal_by_run:
            return
        for key in runs:
            reference = self.signal_by_run.get(key)
            if reference is not None and (signal := reference()) is not None:
                signal.set()

    def _last_seen(self, runs: set[int], first_event_by_run: dict[int, int]) -> dict[int, int]:
        """Return the event number after which to read each run. An unknown run is read from its first new event on."""
        return {key: self._seen_event_by_run.get(key, first_event_by_run[key] - 1) for key in runs}

    def _add_work(self, work: _AnnouncedWork, payload: NotifyPayload | None) -> None:
        """Report ready runs and timers to the worker, with a predicted state if the payload announces one new run."""
        if work.ready_count:
            predicted = None if payload is None else self._new_run_predictor.predict(payload)
            self.work_hints.add_ready(work.ready_count, predicted)
        self.work_hints.add_timer(work.due_at)
        if work.may_affect_workers:
            self.worker_status_check.request()

    def _count_new(self, first_event_by_run: dict[int, int]) -> int:
        """Return how many runs of a scan are new, and have not been counted yet.

        Consecutive scans may overlap, and a worker has already counted the runs that its own process started.
        """
        counted_before = self._counted_new_runs
        self._counted_new_runs = {run for run, first_event in first_event_by_run.items() if first_event == 1}
        return sum(run not in self._seen_event_by_run for run in self._counted_new_runs - counted_before)

    def _filter_watched(self, runs: set[int], *, may_have_callbacks: bool) -> set[int]:
        """Return those of `runs` that the worker owns, or whose changes the engine needs."""
        return self.change_filter.filter_watched(runs, may_have_callbacks) | self.owned.filter_cached(runs)

    def _skip_journal(self, connection: Connection) -> None:
        """Make the next scan begin at the current end of the journal. The store also calls this when it opens."""
        self.watermark.advance(connection)
        horizon = self.watermark.horizon
        # Earlier ids are skipped too if an open transaction has yet to commit them.
        self._scan_horizon = horizon.with_min_floor(horizon.last_id)

    def _read_since(
        self, connection: Connection, last_seen_by_run: dict[int, int]
    ) -> tuple[dict[int, RunState], dict[int, list[Event]]]:
        """Return the current states of some runs and their events after the last seen ones, both by run key.

        Everything is read in one round trip, and is durable when this returns. A deleted run is missing from both
        results.
        """
        if not last_seen_by_run:
            return {}, {}
        keys = bigint_array(list(last_seen_by_run))
        needs: list[Need] = [("states", (keys,)), ("requests_of_runs", (keys,))]
        needs.append(("events_beyond", (keys, bigint_array([*last_seen_by_run.values()]))))
        # The code of an owned run would next read the answers to its closed requests, so they are added to its state.
        if owned_keys := [key for key in last_seen_by_run if key in self.owned]:
            last_seen = [last_seen_by_run[key] for key in owned_keys]
            needs.append(("requests_closed_beyond", (bigint_array(owned_keys), bigint_array(last_seen))))
        runs, requests, events, *closed_requests = connection.rows_of_all(needs)
        states = with_requests(connection, runs, requests)
        for closing_event, *columns in chain(*closed_requests):
            request = RequestState._make(columns)
            # Each query has its own snapshot, so a request may have been closed after the state was read.
            if (state := states.get(request.run)) is not None and closing_event <= state.event:
                # If the state already has the request, that copy wins.
                request_by_key = {loaded_request.key: loaded_request for loaded_request in (request, *state.requests)}
                states[state.key] = state.replace(requests=tuple(request_by_key[key] for key in sorted(request_by_key)))
        if events:
            self._replication.wait_until_durable(connection)
        return states, _group_events_by_run(events)

    def _scan_journal(self, connection: Connection) -> tuple[Horizon, dict[int, int]]:
        """Scan the journal for changes that this process has not seen.

        Returns where the scan ended, and for the key of each changed run the number of its first new event.
        """
        # A client does not read all that happened while it rested. It catches up only on its newly watched runs, below,
        # and its blocking callers read their runs themselves.
        if self._has_rested and self.owned.worker_key is None:
            self._skip_journal(connection)
            for reference in self.signal_by_run.copy().values():
                if (signal := reference()) is not None:
                    signal.set()
        else:
            self.watermark.advance(connection)
        # No later scan needs to go back before what the last scan has settled. This scan begins at the last one's end,
        # or earlier if a transaction that was open then has ended since.
        horizon = self.watermark.horizon.with_min_floor(self._scan_horizon.settled_id)
        # Each row has the key of a run, and the numbers of its first and last event in the scanned part.
        rows = connection.rows("runs_changed_after", (self._scan_horizon.unchanged_until(horizon),))
        newly_watched = self._newly_watched.copy()  # Their notifications may have come before they were watched.
        if watched := self._filter_watched(newly_watched, may_have_callbacks=False):
            latest = connection.rows("latest_events", (bigint_array(list(watched)),))
            # The scan's rows come last, so that they win if a run is in both lists.
            rows = [(run, last_event, last_event) for run, last_event in latest] + rows
        self._newly_watched -= newly_watched
        self._has_rested = False
        return horizon, {
            run: first_event
            for run, first_event, last_event in rows
            if self._seen_event_by_run.get(run, 0) < last_event
        }

    def _queue_change(self, state: RunState, events: list[Event]) -> None:
        """Queue the unseen events of a run with its state, if there are any. The caller holds `lock`."""
        last_seen = self._seen_event_by_run.get(state.key, 0)
        # The events were read after the state, so they may include newer ones. Those are left for the next read.
        new_events = [event for event in events if last_seen < event.number <= state.event]
        if not new_events:
            return
        self.change_queue.add(state.key, Change(state, new_events))
        self._mark_seen(state)
        self.owned.refresh(state.key, state)

    def wake_readers(self) -> None:
        """Wake the event loop, because there may be something new to read. Any thread may call this."""
        self.counters.count_external_commit()
        self.change_queue.notify()

    def read_last_event(self, key: int, timeout_s: float, connection: Connection) -> Event | None:
        """Return the newest event of a run, once it is durable; None if the run does not exist.

        Blocking callers use this on their own threads. If the server is silent for `timeout_s`, the connection is
        closed and an error is raised.
        """
        with connection.timeout(timeout_s):
            rows = connection.rows("newest_of_run", (key,))
            self._replication.wait_until_durable(connection)
        return event_of_row(rows[0]) if rows else None

    def _note_own_commit(self, batch: CommitBatch, transaction: PostgresTransaction) -> None:
        """Mark the events that a completed batch delivers as seen. Runs on the committing thread."""
        for key, (state, events) in batch.changes.items():
            if events:
                self._newest_written = key, events[-1].number, events[-1].at
            if events or key in batch.external_changes:
                self._mark_seen(state)
        # The predictor guesses the state of the next new run from this run, so that it can be claimed unread.
        if transaction.claimed and (last_ready_run := transaction.last_ready_run) is not None:
            self._new_run_predictor.learn(last_ready_run)
        if transaction.has_deleted:
            # The run with the newest seen event may be among the deleted ones, and would then look lost in a failover.
            self._newest_seen = _NO_EVENT

    def _mark_seen(self, state: RunState) -> None:
        """Record that this process has seen a run up to its current event. Commits call this too."""
        # Removing the entry first moves it to the end of the dict, so that the oldest entries are evicted first.
        self._seen_event_by_run.pop(state.key, None)
        self._seen_event_by_run[state.key] = state.event
        self._newest_seen = state.key, state.event
        if len(self._seen_event_by_run) > _MAX_SEEN_RUNS:
            for key in list(self._seen_event_by_run)[: _MAX_SEEN_RUNS // 10]:
                self._seen_event_by_run.pop(key, None)

    def _read_gaps(self, connection: Connection, transaction: PostgresTransaction) -> dict[int, Change]:
        """Return, by run key, the unseen changes that other processes made to a transaction's runs before it.

        For example, this process has seen event 3 of a run, and commits event 6 before the notification of 4 and 5
        arrives. The commit marks the run as seen up to 6, so 4 and 5 must be delivered with it. Runs on the committing
        thread.
        """
        # A change without events, such as a repeated vote, also counts, because it may have read a newer state.
        first_event_by_run = {run.state.key: run.state.event - len(run.events) + 1 for run in transaction.dirty_runs}
        # These runs have a gap: their last seen event is not the one right before the first new event.
        last_seen_by_run = {
            key: self._seen_event_by_run[key]
            for key, first_event in first_event_by_run.items()
            if self._seen_event_by_run.get(key, first_event) < first_event - 1
        }
        rows: list[tuple[Any, ...]] = []
        if last_seen_by_run and (watched := self._filter_watched(set(last_seen_by_run), may_have_callbacks=True)):
            rows = connection.rows("events_beyond", (list(watched), [last_seen_by_run[key] for key in watched]))
        if unseen := self._unseen_with_callbacks(transaction):
            rows = [*rows, *connection.rows("events_since_scan", (bigint_array(unseen), self._scan_horizon.settled_id))]
        return {
            key: Change(before, [event for event in events if event.number < first_event_by_run[key]])
            for key, events in _group_events_by_run(rows).items()
            if (before := transaction.loaded_state(key)) is not None
        }

    def _unseen_with_callbacks(self, transaction: PostgresTransaction) -> list[int]:
        """Return the keys of existing runs that the transaction changes, that are unseen here, and may have callbacks.

        A worker can claim a run before the notification of its earlier events arrives, and callbacks need those events.
        """
        if self.owned.worker_key is None:
            return []
        # These are the names of the workflows and queues that may have callbacks here. None means all.
        names = self.change_filter.workflows(with_callbacks=True)
        # A predicted run is new, and its commit reads its journal.
        if names == () or transaction.predicted_key is not None:
            return []
        existing_states = (run.state for run in transaction.dirty_runs if not run.is_new)
        unseen = (state for state in existing_states if state.key not in self._seen_event_by_run)
        return [state.key for state in unseen if names is None or (state.queue or state.workflow) in names]

    def _server_is_behind(self, connection: Connection) -> bool:
        """Return whether a server lacks the newest event that this process has seen. Any thread may call this.

        That suggests a former primary, or a failover that lost commits. It is also True if the run was deleted
        unnoticed.
        """
        run, event = self._newest_seen
        return event > 0 and dict(connection.rows("latest_events", ([run],))).get(run, 0) < event

    def _forget_newest_seen(self) -> None:
        """Keep `_server_is_behind` from looking for the newest seen event, because its run was deleted."""
        self._newest_seen = _NO_EVENT

    def _on_new_server(self, connection: Connection) -> None:
        """Forget the events that a failover or restart has lost, because their runs will use the same numbers again.

        `Failover` calls this with the first connection to the new server, on whichever thread opened it.
        """
        # Move the id sequence past the ids that this process has seen, so that the cursors it gave out stay valid.
        connection.rows("skip_event_ids", (self.watermark.horizon.last_id,))
        seen_event_by_run = self._seen_event_by_run.copy()
        last_event_by_lossy_run = {
            run: last_stored_event
            for run, last_stored_event in connection.rows("latest_events", (bigint_array(list(seen_event_by_run)),))
            if last_stored_event < seen_event_by_run[run]
        }
        self._seen_event_by_run.update(last_event_by_lossy_run)
        self._newest_seen = _NO_EVENT
        self.owned.clear()
        self.worker_status_check.request()
        # If our last event was lost, another process may have reused its number already. Only the instant shows that.
        run, number, written_at = self._newest_written
        has_lost_events = bool(last_event_by_lossy_run or connection.rows("is_other_event", (run, number, written_at)))
        self.counters.count_failover(has_lost_events=has_lost_events)
        self.wake_readers()


def _group_events_by_run(rows: list[tuple[Any, ...]]) -> dict[int, list[Event]]:
    """Group rows, each of a run's key and the columns of an event, into lists of events by key."""
    events: dict[int, list[Event]] = {}
    for run, *columns in rows:
        events.setdefault(run, []).append(event_of_row(columns))
    return events
