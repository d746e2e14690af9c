"""Fires what is due: the sleeps, deadlines, expiries and retries of runs, schedules, step limits and deletions.

Due times are stored in the database, so a worker needs only one timer in memory, set to the earliest of them. When that
fires, a *sweep* handles a batch of due *items* in one transaction, and finds out when to sweep next. An item is a run,
given by its key, or a schedule, given by its name. Every worker sweeps the whole database. Between sweeps,
`ChangeRouter` reports each new due time with `wake_by`.

To fire a run's timer is to apply the command `TimerDue`. That cannot handle the timeout of a claimed run, on which only
the run's worker decides (`Worker.on_timer_due`). Two kinds of item stay due, and could fill every batch:

- An *undecided* run waits for that decision. After a full batch, sweeps skip it until it has a newer event.
- A *postponed* item has failed, or its worker may have died. Sweeps skip it for a while.
"""

from collections.abc import Callable
from functools import partial
from typing import NamedTuple

from osprotocol._engine.runs import cleanups, retention, schedules, step_admission
from osprotocol._engine.worker.worker import Worker
from osprotocol._foundation.clock import US_PER_S, Timer
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.completion import cleanup_problem
from osprotocol._lifecycle.decide import decide
from osprotocol._lifecycle.state import RunState
from osprotocol._store.operations import FunctionOperation, Operation
from osprotocol._store.transaction import Transaction
from osprotocol.errors import CorruptDatabaseError

_MAX_BATCH_SIZE = 500
_DELETE_BATCH_SIZE = 100
_OWNER_GRACE_US = US_PER_S
"""How long a due run that another worker owns is left to that worker, and how often it is checked after that."""
_POSTPONED_US = 10 * US_PER_S
"""How long an item or a deletion that has failed waits for its next try."""
_STORE_RETRY_US = US_PER_S
"""How long a sweep waits for its next try after a failure of the store."""


class _DueBatch(NamedTuple):
    """The runs that a sweep handles, and the next due times in the database. A time is None if there is none.

    Attributes:
        keys: the runs whose timer or expiry the sweep handles.
        event_by_key: the number of the last event of each run with a due timer that the sweep handles, or skips as
            undecided.
        timer_at: the next timer of a run that is not due yet.
        expires_at: the next expiry of a run that is not due yet.
        delete_at: the first end of a run's ``keep``, which may be in the past.
        step_limit_at: the first timer of a step's limit, which may be in the past.
    """

    keys: list[int]
    event_by_key: dict[int, int]
    timer_at: int | None
    expires_at: int | None
    delete_at: int | None
    step_limit_at: int | None


class _SweepResult(NamedTuple):
    """The result of a sweep.

    Attributes:
        owned_keys: the keys of the due runs that this worker owns, whose timeouts it must check.
        undecided_event_by_key: the runs that the next sweep skips, unless they have a newer event than this.
        sweep_at: when to sweep next; None if nothing is scheduled.
        delete_at: when the next run is due for deletion; None if none is.
    """

    owned_keys: list[int]
    undecided_event_by_key: dict[int, int]
    sweep_at: int | None
    delete_at: int | None


class _TimerOutcome(NamedTuple):
    """What became of the timer of one run.

    Attributes:
        is_ours: whether this worker owns the run.
        postponed_us: how long sweeps must skip the run; 0 if they need not.
    """

    is_ours: bool
    postponed_us: int = 0


class DueTimers:
    """One timer for the whole database, set to the earliest due instant.

    `sweep` queues `_fire_due` for the writer, and `_on_sweep_done` sets the timer again after the commit. In between,
    `_is_sweeping` is set, and `wake_by` only notes its instant in `_requested_at`.

    No item may block the others. An item that raises is postponed at once. If an item instead makes the whole commit
    fail, the batch shrinks to one and doubles with each success, until that item fails alone and is postponed.

    Args:
        on_deleted: called after each batch of deletions of runs whose ``keep`` (their retention time) has passed.
    """

    def __init__(self, worker: Worker, on_deleted: Callable[[], None]) -> None:
        self._on_deleted = on_deleted
        self._is_deleting = False
        self._retry_deletion_at = 0
        """After a failed deletion, the earliest instant for the next try."""
        self._worker = worker
        self._writer = worker.writer
        self._clock = worker.clock
        self._timer: Timer | None = None
        self._armed_at: int | None = None
        """The instant to which the timer is set; None if it is not set."""
        self._is_sweeping = False
        self._requested_at: int | None = None
        """The earliest instant passed to `wake_by` during the current sweep."""
        self._stopped = False
        self._batch_size = _MAX_BATCH_SIZE
        """The current batch size. It drops to 1 when an item fails a commit, and doubles with each success."""
        self._items: list[int | str] = []
        """The items of the current or last sweep, among which the cause of a failed commit is sought."""
        self._retry_at_by_item: dict[int | str, int] = {}
        """The postponed items, each with the instant at which it is tried again."""
        self._undecided_event_by_key: dict[int, int] = {}
        """The undecided runs that the next sweep skips, as the number of each one's last event by its key."""
        self._data_errors: tuple[type[Exception], ...] = ()
        """The store's errors that are caused by the written data. Only a transaction knows them, so a sweep copies
        them."""

    def wake_by(self, due_at: int | None) -> None:
        """Make sure that the timer fires no later than `due_at`. None is ignored."""
        if due_at is None or self._stopped:
            return
        if self._is_sweeping:
            self._requested_at = due_at if self._requested_at is None else min(self._requested_at, due_at)
        elif self._armed_at is None or due_at < self._armed_at:
            self._arm(due_at)

    def _arm(self, when: int) -> None:
        if self._timer is not None:
            self._timer.cancel()
        self._armed_at = when
        self._timer = self._clock.call_at(when, self.sweep)

    def sweep(self) -> None:
        """Queue a sweep, unless one is in progress. It handles a batch of due items, and sets the timer again."""
        if self._is_sweeping or self._stopped:
            return
        self._is_sweeping = True
        self._armed_at = self._requested_at = None
        self._items = []
        self._writer.put(FunctionOperation(self._fire_due, self._on_sweep_done))

    def _fire_due(self, transaction: Transaction) -> _SweepResult:
        """Fire a batch of due timers and schedules in a transaction, and work out when to sweep next."""
        now = transaction.now
        # The store may repeat this function, so each call begins anew.
        self._items = []
        self._data_errors = transaction.data_errors
        self._retry_at_by_item = {item: at for item, at in self._retry_at_by_item.items() if at > now}

        due = self._find_due(transaction)
        self._items += due.keys
        owned_keys = self._run_timers(transaction, due.keys)
        # The instants at which another sweep is needed. Any of them may be None.
        upcoming = [due.timer_at, due.expires_at, *self._further_timers(transaction)]
        if due.step_limit_at is not None:
            # This handles the step limits that are due, and returns when to look at them again.
            upcoming.append(step_admission.open_due(transaction, due.step_limit_at))
        # This starts the runs of the due schedules that `_take_schedule` accepts, and returns the next tick.
        tick_at = schedules.start_due(transaction, self._worker.starts, self._writer.errors, self._take_schedule)

        upcoming += [tick_at, *self._retry_at_by_item.values()]
        undecided = {}
        if len(self._items) >= self._batch_size:
            upcoming.append(now)  # The batch was full, so more may be due.
            undecided = _unchanged_entries(transaction, due.event_by_key)
        elif due.keys or self._undecided_event_by_key:
            upcoming.append(now + _OWNER_GRACE_US)  # Another worker may have yet to decide on a timeout.
        sweep_at = min((at for at in upcoming if at is not None), default=None)
        return _SweepResult(owned_keys, undecided, sweep_at, due.delete_at)

    def _find_due(self, transaction: Transaction) -> _DueBatch:
        """Find a batch of runs with a due timer or expiry, except those that are postponed or undecided."""
        now = transaction.now
        postponed = self._retry_at_by_item
        # The query also returns the runs that are skipped below, so it must return that many more.
        limit = self._batch_size + len(postponed) + len(self._undecided_event_by_key)
        # A run that another worker owns is returned only once it has been due for `_OWNER_GRACE_US`.
        rows = transaction.rows("due_runs", now, self._worker.key, now - _OWNER_GRACE_US, limit)
        # A row is a run's key and last event. An undecided run is skipped only while it has no newer event.
        skipped = {key for key, event in rows if self._undecided_event_by_key.get(key) == event}
        candidates = [key for key, _ in rows if key not in skipped]
        [(timer_at, expires_at, delete_at, step_limit_at)] = transaction.rows("next_due", now)
        # The expiry of a run that has not begun is not in the column ``due_at``, and has its own query.
        if expires_at is not None and expires_at <= now:
            expiring = transaction.rows("expiring_runs", now, limit)
            candidates += [key for key, at in expiring if at <= now]
            expires_at = next((at for _, at in expiring if at > now), None)
        keys = [key for key in candidates if key not in postponed][: self._batch_size]
        covered_keys = skipped.union(keys)
        event_by_key = {key: event for key, event in rows if key in covered_keys}
        return _DueBatch(keys, event_by_key, timer_at, expires_at, delete_at, step_limit_at)

    def _further_timers(self, transaction: Transaction) -> list[int]:
        """Return the instants that the query ``next_due`` misses.

        These are the timers that this transaction has set, and the instant at which a due run is no longer left to the
        worker that owns it.
        """
        now = transaction.now
        unstored = [
            state.due_at for state in transaction.dirty_states() if state.due_at is not None and state.due_at > now
        ]
        elsewhere = transaction.rows("due_elsewhere", now - _OWNER_GRACE_US, now, self._worker.key)
        return unstored + [at + _OWNER_GRACE_US for (at,) in elsewhere if at is not None]

    def _run_timers(self, transaction: Transaction, keys: list[int]) -> list[int]:
        """Fire or postpone the timer of each run, and return the keys of the runs that this worker owns."""
        owned_keys = []
        transaction.preload(keys)
        for key, (is_ours, delay_us) in zip(keys, transaction.for_each(self._run_timer, keys), strict=True):
            if is_ours:
                owned_keys.append(key)
            if delay_us:
                self._retry_at_by_item[key] = transaction.now + delay_us
        return owned_keys

    def _run_timer(self, transaction: Transaction, key: int) -> _TimerOutcome:
        """Fire a run's timer, unless that is up to the run's worker. An error is logged, and postpones the run."""
        earlier_error_count = len(transaction.item_errors)
        is_ours = False
        with transaction.isolated(f"cannot run the timer of the run in row {key}"):
            state = transaction.state(key)
            is_ours = state.owner == self._worker.key
            if not is_ours and self._may_have_lost_its_cleanup(state):
                return _TimerOutcome(is_ours, _OWNER_GRACE_US)
            if _is_left_to_its_worker(state, transaction.now):
                # A write would announce the due timer again, and so start the next sweep at once.
                return _TimerOutcome(is_ours)
            new_state = transaction.apply(key, c.TimerDue()).state
            # The timer has cut off the cleanup of a cancelled run, which must be reported.
            if state.cancel_deadline and cleanup_problem(new_state):
                cleanups.report_unfinished(transaction, [new_state])
        has_failed = len(transaction.item_errors) > earlier_error_count  # `isolated` adds what it has caught.
        return _TimerOutcome(is_ours, _POSTPONED_US if has_failed else 0)

    def _may_have_lost_its_cleanup(self, state: RunState) -> bool:
        """Return whether a run is cleaning up after a cancel on a worker that may have died.

        Its deadline must not cut off the cleanup yet, because if the worker has died, the next worker does the cleanup.
        """
        if not state.owner or not state.cancel_deadline:
            return False
        return not self._worker.store.liveness.is_surely_alive(state.owner)

    def _take_schedule(self, name: str) -> bool:
        """Add a due schedule to this sweep and return True, unless it is postponed or a reduced batch is full."""
        # Schedules count against the batch only while a failing item is being sought.
        is_reduced_batch_full = self._batch_size < _MAX_BATCH_SIZE and len(self._items) >= self._batch_size
        if name in self._retry_at_by_item or is_reduced_batch_full:
            return False
        self._items.append(name)
        return True

    def _on_sweep_done(self, operation: Operation) -> None:
        """Handle the outcome of a sweep: have the worker check its timeouts, and set the timer for the next sweep."""
        self._is_sweeping = False
        if self._stopped:
            return
        self.wake_by(self._requested_at)
        if operation.error is not None:  # The writer has logged the error.
            if self._items and self._may_be_item_error(operation.error):
                self._find_failing_item(operation.error)
            else:
                self._arm(self._clock.now() + _STORE_RETRY_US)
            return
        self._batch_size = min(2 * self._batch_size, _MAX_BATCH_SIZE)
        swept: _SweepResult = operation.result
        self._undecided_event_by_key = swept.undecided_event_by_key
        for key in swept.owned_keys:
            self._worker.on_timer_due(key)
        self.wake_by(swept.sweep_at)
        if swept.delete_at is not None and not self._is_deleting:
            self._delete_at(max(swept.delete_at, self._retry_deletion_at))

    def _delete_at(self, when: int) -> None:
        """Delete a batch of runs whose ``keep`` has passed, or set the timer if `when` is in the future.

        The deletion is an operation of its own, so that it cannot fail a sweep.
        """
        if when > self._clock.now():
            self.wake_by(when)
        else:
            self._is_deleting = True
            delete = partial(retention.delete_expired_runs, limit=_DELETE_BATCH_SIZE)
            self._writer.put(FunctionOperation(delete, self._on_deletion_done))

    def _on_deletion_done(self, operation: Operation) -> None:
        """Handle the outcome of a deletion, and sweep again to learn when the next one is due."""
        self._is_deleting = False
        if operation.error is not None:
            self._retry_deletion_at = self._clock.now() + _POSTPONED_US
        elif not self._stopped:
            self._on_deleted()
        self.wake_by(self._clock.now())

    def _may_be_item_error(self, error: BaseException) -> bool:
        """Return whether a single item can have caused a commit's error, as opposed to a failure of the database."""
        return isinstance(error, CorruptDatabaseError) or isinstance(error.__cause__, self._data_errors)

    def _find_failing_item(self, error: BaseException) -> None:
        """After a failed commit, sweep again with a batch of one. If an item has failed alone, postpone it."""
        if len(self._items) == 1:
            [item] = self._items
            self._retry_at_by_item[item] = self._clock.now() + _POSTPONED_US
            action = f"start schedule {item}" if isinstance(item, str) else f"run the timer of the run in row {item}"
            self._worker.errors.report(f"cannot {action}", error)
        self._batch_size = 1
        self._arm(self._clock.now())

    def stop(self) -> None:
        """Cancel the timer, and start no more sweeps."""
        self._stopped = True
        if self._timer is not None:
            self._timer.cancel()


def _is_left_to_its_worker(state: RunState, now: int) -> bool:
    """Return whether a claimed run is due only for its timeout, on which only its worker decides."""
    if state.owner is None:
        return False
    # `decide` is pure, so this only tries out whether the command would change anything.
    decision = decide(state, c.TimerDue(), now)
    return not decision.events and decision.state.due_at == state.due_at


def _unchanged_entries(transaction: Transaction, event_by_key: dict[int, int]) -> dict[int, int]:
    """Return the entries of `event_by_key` whose runs the transaction has not changed."""
    changed = {state.key for state in transaction.dirty_states()}
    return {key: event for key, event in event_by_key.items() if key not in changed}
