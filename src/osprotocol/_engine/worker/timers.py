"""Fires due timers: the sleeps, deadlines, expiries and retries of all runs, schedules, step limits and ``keep``."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import NamedTuple

from osprotocol._engine.runs import cleanups, retention, schedules, step_queues
from osprotocol._engine.worker.worker import Worker
from osprotocol._foundation.clock import US_PER_S, Timer
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.completion import cleanup_problem
from osprotocol._lifecycle.decide import decide
from osprotocol._lifecycle.state import RunState
from osprotocol._store.transaction import FunctionOperation, Operation, Transaction
from osprotocol.errors import CorruptDatabaseError

_DUE_AT_ONCE = 500
_DELETED_AT_ONCE = 100
_OTHERS_DUE_US = US_PER_S
_POSTPONED_US = 10 * US_PER_S


class _Due(NamedTuple):
    """The runs that a sweep handles, and when the next stored timer, expiry, deletion and step limit are due."""

    keys: list[int]
    event_by_key: dict[int, int]
    """The last event of each run with a due timer that the sweep handles, or skips as undecided."""
    timer_at: int | None
    expires_at: int | None
    delete_at: int | None
    step_limit_at: int | None


class _Swept(NamedTuple):
    """This worker's runs in a batch, the runs that the next batch skips, and when to sweep and to delete next."""

    ours: list[int]
    undecided_event_by_key: dict[int, int]
    sweep_at: int | None
    delete_at: int | None


class DueTimers:
    """One timer for the whole database, set to the earliest due instant.

    Its items are runs, by key, and schedules, by name. An item that fails is postponed.

    A timeout stays due until the run's worker decides on it, and that worker may be slow or frozen. The batches that
    follow a full one skip such undecided runs while they are unchanged, or they would never reach the later timers.
    """

    def __init__(self, worker: Worker, on_deleted: Callable[[], None]) -> None:
        self._on_deleted = on_deleted
        self._is_deleting = False
        self._delete_from = 0
        self._worker = worker
        self._writer = worker.writer
        self._clock = worker.clock
        self._timer: Timer | None = None
        self._when: int | None = None
        self._sweeping = False
        self._noted: int | None = None
        self._stopped = False
        self._at_once = _DUE_AT_ONCE
        self._items: list[int | str] = []
        self._retry_at_by_item: dict[int | str, int] = {}
        self._undecided_event_by_key: dict[int, int] = {}
        self._rejections: tuple[type[Exception], ...] = ()

    def note(self, due: int | None) -> None:
        """Make sure that the timer fires no later than `due`."""
        if due is None or self._stopped:
            return
        if self._sweeping:
            self._noted = due if self._noted is None else min(self._noted, due)
        elif self._when is None or due < self._when:
            self._arm(due)

    def _arm(self, when: int) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._when = when
        self._timer = self._clock.call_at(when, self.sweep)

    def sweep(self) -> None:
        """Handle a bounded batch of due items, and set the timer for the next."""
        if self._sweeping or self._stopped:
            return
        self._sweeping, self._when, self._noted, self._items = True, None, None, []
        self._writer.put(FunctionOperation(self._do_due, self._done))

    def _do_due(self, transaction: Transaction) -> _Swept:
        """Fire a batch of timers and schedules."""
        now = transaction.now
        self._items = []
        self._rejections = transaction.rejections
        self._retry_at_by_item = {item: at for item, at in self._retry_at_by_item.items() if at > now}

        due = self._find_due(transaction)
        self._items += due.keys
        ours = self._run_timers(transaction, due.keys)
        upcoming = [due.timer_at, due.expires_at, *self._further_timers(transaction)]
        if due.step_limit_at is not None:
            upcoming.append(step_queues.open_due(transaction, due.step_limit_at))
        tick_at = schedules.start_due(transaction, self._worker.starts, self._writer.errors, self._take_schedule)

        upcoming += [tick_at, *self._retry_at_by_item.values()]
        undecided = {}
        if len(self._items) >= self._at_once:
            upcoming.append(now)  # more may be due
            undecided = _unchanged(transaction, due.event_by_key)
        elif due.keys or self._undecided_event_by_key:
            upcoming.append(now + _OTHERS_DUE_US)  # another worker may have to decide on a timeout
        sweep_at = min((at for at in upcoming if at is not None), default=None)
        return _Swept(ours, undecided, sweep_at, due.delete_at)

    def _find_due(self, transaction: Transaction) -> _Due:
        """Find a batch of runs with a due timer or expiry, except those that are postponed or undecided."""
        now = transaction.now
        postponed = self._retry_at_by_item
        most = self._at_once + len(postponed) + len(self._undecided_event_by_key)
        rows = transaction.rows("due_runs", now, self._worker.key, now - _OTHERS_DUE_US, most)
        skipped = {key for key, _ in self._undecided_event_by_key.items() & rows}
        found = [key for key, _ in rows if key not in skipped]
        [(timer_at, expires_at, delete_at, step_limit_at)] = transaction.rows("next_due", now)
        if expires_at is not None and expires_at <= now:
            expiring = transaction.rows("expiring_runs", now, most)
            found += [key for key, at in expiring if at <= now]
            expires_at = next((at for _, at in expiring if at > now), None)
        keys = [key for key in found if key not in postponed][: self._at_once]
        reached = skipped.union(keys)
        event_by_key = {key: event for key, event in rows if key in reached}
        return _Due(keys, event_by_key, timer_at, expires_at, delete_at, step_limit_at)

    def _further_timers(self, transaction: Transaction) -> list[int]:
        """Return the instants that ``next_due`` misses: timers set in this commit, and those left to a run's worker."""
        now = transaction.now
        unstored = [state.due_at for state in transaction.states() if state.due_at is not None and state.due_at > now]
        elsewhere = transaction.rows("due_elsewhere", now - _OTHERS_DUE_US, now, self._worker.key)
        return unstored + [at + _OTHERS_DUE_US for (at,) in elsewhere if at is not None]

    def _run_timers(self, transaction: Transaction, keys: list[int]) -> list[int]:
        """Fire or postpone the timer of each run. Return the runs that this worker has."""
        ours = []
        transaction.preload(keys)
        for key, (is_ours, delay_us) in zip(keys, transaction.for_each(self._run_timer, keys), strict=True):
            if is_ours:
                ours.append(key)
            if delay_us:
                self._retry_at_by_item[key] = transaction.now + delay_us
        return ours

    def _run_timer(self, transaction: Transaction, key: int) -> tuple[bool, int]:
        """Return whether this worker has the run, and by how long its timer is postponed."""
        failed, is_ours, liveness = len(transaction.item_errors), False, self._worker.store.liveness
        with transaction.isolated(f"cannot run the timer of the run in row {key}"):
            state = transaction.state(key)
            is_ours = state.owner == self._worker.key
            if not is_ours and state.owner and state.cancel_deadline and not liveness.is_surely_alive(state.owner):
                return False, _OTHERS_DUE_US  # if its worker has died, the next one does the cleanup
            if _is_left_to_its_worker(state, transaction.now):
                return is_ours, 0  # a write would announce the due timer again, and start the next sweep at once
            after = transaction.apply(key, c.TimerDue()).state
            if state.cancel_deadline and cleanup_problem(after):
                cleanups.report_unfinished(transaction, [after])
        return is_ours, _POSTPONED_US if len(transaction.item_errors) > failed else 0

    def _take_schedule(self, name: str) -> bool:
        """Return whether this sweep handles a due schedule: not if it is postponed, or a reduced batch is full."""
        if name in self._retry_at_by_item or (self._at_once < _DUE_AT_ONCE and len(self._items) >= self._at_once):
            return False
        self._items.append(name)
        return True

    def _done(self, operation: Operation) -> None:
        self._sweeping = False
        if self._stopped:
            return
        self.note(self._noted)
        if operation.error is not None:  # the writer has logged it
            if self._items and self._is_of_an_item(operation.error):
                self._find_failing_item(operation.error)
            else:
                self._arm(self._clock.now() + US_PER_S)
            return
        self._at_once = min(2 * self._at_once, _DUE_AT_ONCE)
        swept: _Swept = operation.result
        self._undecided_event_by_key = swept.undecided_event_by_key
        for key in swept.ours:
            self._worker.on_timer_due(key)
        self.note(swept.sweep_at)
        if swept.delete_at is not None and not self._is_deleting:
            self._delete_at(max(swept.delete_at, self._delete_from))

    def _delete_at(self, when: int) -> None:
        """Delete a batch of runs whose ``keep`` has passed: in an operation of its own, which cannot fail a sweep."""
        if when > self._clock.now():
            self.note(when)
        else:
            self._is_deleting = True
            delete = partial(retention.delete_expired_runs, limit=_DELETED_AT_ONCE)
            self._writer.put(FunctionOperation(delete, self._deleted))

    def _deleted(self, operation: Operation) -> None:
        self._is_deleting = False
        if operation.error is not None:
            self._delete_from = self._clock.now() + _POSTPONED_US
        elif not self._stopped:
            self._on_deleted()
        self.note(self._clock.now())

    def _is_of_an_item(self, error: BaseException) -> bool:
        """Return whether one item can have failed the whole commit. Otherwise the database itself has failed."""
        return isinstance(error, CorruptDatabaseError) or isinstance(error.__cause__, self._rejections)

    def _find_failing_item(self, error: BaseException) -> None:
        """Continue one item at a time, until an item fails alone, and postpone that one."""
        if len(self._items) == 1:
            [item] = self._items
            self._retry_at_by_item[item] = self._clock.now() + _POSTPONED_US
            what = f"start schedule {item}" if isinstance(item, str) else f"run the timer of the run in row {item}"
            self._worker.errors.report(f"cannot {what}", error)
        self._at_once = 1
        self._arm(self._clock.now())

    def stop(self) -> None:
        self._stopped = True
        if self._timer is not None:
            self._timer.cancel()


def _is_left_to_its_worker(state: RunState, now: int) -> bool:
    """Return whether all that is due of a run is a timeout, on which only its worker decides."""
    if state.owner is None:
        return False
    decision = decide(state, c.TimerDue(), now)
    return not decision.events and decision.state.due_at == state.due_at


def _unchanged(transaction: Transaction, event_by_key: dict[int, int]) -> dict[int, int]:
    """Return the entries of the runs that a transaction has not changed."""
    changed = {state.key for state in transaction.states()}
    return {key: event for key, event in event_by_key.items() if key not in changed}
