"""Applies a limit's ``when_full`` option to new runs, and admits queued runs at the end of every commit.

``when_full`` says what a start does when its limit is reached: ``wait`` in the queue, ``join`` an existing run instead
of starting, ``replace`` the queued runs, or ``cancel`` the oldest runs. It considers the *active* runs of the queue,
which have a slot or are queued, whether stored or part of the same commit. A run that is being cancelled or is not due
yet is not active.

`start.py` calls `apply_when_full` before it stores a run. A start in the application's own transaction cannot lock the
queue, so `admit_queued_runs` applies its ``cancel`` or ``replace`` later, when the run *arrives* in the queue.

`admission.py` has the queues and slots themselves. A run's `line` is its queue, and `placed_at` is when it got its
slot. A quota allows `runs` at a time, and `starts` per period.
"""

from osprotocol._engine.runs import admission
from osprotocol._engine.runs.paused_runs import paused_lanes
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.policy import Quota
from osprotocol._lifecycle.state import RunState
from osprotocol._store.queries import ALL_ROWS
from osprotocol._store.transaction import Transaction

_NEWER_THAN_ALL = (ALL_ROWS, 0)
"""A `_creation_order` after that of every stored run. `ALL_ROWS` is larger than any time."""


def admit_queued_runs(transaction: Transaction) -> None:
    """Fill the free slots of each queue that this transaction has changed.

    First it applies ``when_full`` for the runs that were started in a caller's own transaction, where the queue could
    not be locked. An error in one queue is only logged, and does not affect the others.
    """
    if not transaction.changed_queues:
        return
    queues = admission.lock_all(transaction, transaction.changed_queues)
    # `changed_queues` says of each queue whether anything has happened there besides the start of new runs.
    queues_with_other_changes = {
        admission.main_queue(queue)
        for queue, has_other_changes in transaction.changed_queues.items()
        if has_other_changes
    }
    transaction.changed_queues.clear()
    arrived = [
        run.state for run in transaction.dirty_runs if run.before is not None and _has_arrived(run.before, run.state)
    ]
    for state in sorted(arrived, key=_creation_order):
        with transaction.isolated(f"cannot apply when_full of run {state.id}"):
            _cancel_displaced_runs(transaction, state, str(state.when_full), _creation_order(state))
    quotas = admission.Quotas(admission.rows_in(transaction))
    prefetched_lanes = None
    for index, queue in enumerate(queues):
        lanes = paused_lanes(transaction)
        # The prefetch only saves round trips. Its queries exclude the paused lanes that were met so far, so a new lane
        # changes their arguments. A lane is a workflow together with a worker queue; see `paused_runs.py`.
        has_new_lanes = lanes != prefetched_lanes
        # A paused run in the first queue makes `fill` take a lock, even if the pause turns out to be over. A new lock
        # drops all prefetched rows.
        may_have_lost_reads = index == 1
        if has_new_lanes or may_have_lost_reads:
            prefetched_lanes = lanes
            with transaction.isolated("cannot read the runs that wait for a limit"):
                admission.prefetch(transaction, queues[index:], quotas)
        with transaction.isolated("cannot admit the runs that wait for a limit"):
            dirty_runs = transaction.dirty_runs_in_queues(queue, queue + admission.SIDE_QUEUE_SUFFIX)
            # A new run that is held changes nothing for the other runs, so its start must not pay for a search past a
            # held backlog.
            if queue in queues_with_other_changes or any(
                admission.may_take_slot(transaction, run.state) for run in dirty_runs
            ):
                admission.fill(transaction, queue, quotas)


def _has_arrived(before: RunState, state: RunState) -> bool:
    """Return whether this commit queues a run that a caller's own transaction has stored with ``when_full``.

    Such a run is stored as a delayed start that is due at once, and joins its queue when a worker wakes it.
    """
    return before.wake_at is not None and admission.is_queued(state) and state.when_full is not None


def apply_when_full(transaction: Transaction, start: c.Start, when_full: str) -> RunState | None:
    """Apply ``when_full`` to a start. Return the run that the start joins, or None if it needs a run of its own.

    For ``cancel`` and ``replace``, this cancels the runs that have to make way.
    """
    if start.line is None or when_full == "wait" or not is_due(start, transaction.now):
        return None
    admission.lock(transaction, start.line)
    if when_full != "join":
        _cancel_displaced_runs(transaction, start, when_full, _NEWER_THAN_ALL)
        return None
    return _run_to_join(transaction, start, start.line)


def _run_to_join(transaction: Transaction, start: c.Start, queue: str) -> RunState | None:
    """Admit the runs of a locked queue, and return the run that a start joins.

    Returns None if the queue has room, or has no run of the same workflow.
    """
    quotas = admission.Quotas(admission.rows_in(transaction))
    # Admit the earlier starts of this commit first, so that they count as they would after their own commits.
    admission.fill(transaction, queue, quotas)
    quota = quotas.of(start)
    active = _active_runs(transaction, queue, count=max(quota.runs or 0, quota.starts or 0))
    is_full = quota.runs is not None and len(active) >= quota.runs
    if not is_full and not _is_rate_exhausted(transaction, queue, quota, active):
        return None
    # A start cannot use the result of another workflow.
    same_workflow = _active_runs(transaction, queue, count=1, workflow=start.workflow)
    # Prefer a run that has a slot, and then the oldest.
    return min(same_workflow, key=lambda run: (run.placed_at is None, _creation_order(run)), default=None)


def is_due(start: c.Start, now: int) -> bool:
    """Return whether a start is neither delayed nor expired. ``when_full`` applies only to such a start."""
    return (start.start_at is None or start.start_at <= now) and not (start.expires_at and start.is_expired(now))


def _cancel_displaced_runs(
    transaction: Transaction, new: c.Start | RunState, when_full: str, new_order: tuple[int, int]
) -> None:
    """Cancel the runs that have to make way for a new run, if the limit is reached.

    Args:
        transaction: holds the lock of the queue.
        new: a start that is not stored yet, or a run that a caller's own transaction has stored.
        when_full: ``cancel`` cancels as many of the oldest active runs as the new run needs for a slot, and at least
            one if the rate is exhausted. ``replace`` cancels all queued runs, and none that has a slot.
        new_order: the `_creation_order` of the new run. Only older runs are counted and cancelled.
    """
    queue = new.line
    assert queue is not None, "only for runs with a limit"
    quotas = admission.Quotas(admission.rows_in(transaction))
    # Admit the earlier starts of this commit first, so that a burst behaves as if each start had its own commit.
    admission.fill(transaction, queue, quotas)
    # If the stored run has just got a slot, no other run has to make way.
    if isinstance(new, RunState) and not admission.is_queued(transaction.state(new.key)):
        return
    quota = quotas.of(new)
    active = [run for run in _active_runs(transaction, queue, ALL_ROWS) if _creation_order(run) < new_order]
    queued = [run for run in active if run.placed_at is None]
    is_rate_exhausted = _is_rate_exhausted(transaction, queue, quota, active)
    if when_full == "cancel":
        # The new run needs a slot too, so a limit of 3 with 3 active runs has an excess of 1.
        excess = 0 if quota.runs is None else len(active) + 1 - quota.runs
        at_least = 1 if is_rate_exhausted else 0
        displaced = active[: max(excess, at_least)]
    else:
        is_full = quota.runs is not None and admission.count_taken_slots(transaction, queue) + len(queued) >= quota.runs
        displaced = queued if is_full or is_rate_exhausted else []
    for run in displaced:
        # With `following`, ``before_cancel`` cannot veto the cancel, and a run that has ended is no error.
        transaction.apply(run.key, c.Cancel(f"run:{new.id}", "another run replaced it", following=True))


def _is_rate_exhausted(transaction: Transaction, queue: str, quota: Quota, active: list[RunState]) -> bool:
    """Return whether the recent starts and the queued runs among `active` together use up the rate."""
    if quota.starts is None:
        return False
    queued_count = sum(run.placed_at is None for run in active)
    starts_left = quota.starts - queued_count
    if starts_left <= 0:
        return True
    # The rest of the rate is used up if the period has had that many starts.
    return admission.RecentStarts(transaction, queue, quota).nth_newest(starts_left) is not None


def _active_runs(transaction: Transaction, queue: str, count: int, workflow: str | None = None) -> list[RunState]:
    """Cancel the expired runs of a queue, so that no start joins them, and return its active runs, oldest first.

    With `workflow`, only the runs of that workflow count. The list may be incomplete, but has at least `count` runs
    with a slot and `count` queued runs, if so many exist.
    """
    while True:
        runs = _read_active_runs(transaction, queue, count, workflow)
        expired = [run for run in runs if run.expires_at and run.is_expired(transaction.now)]
        if not expired:
            return runs
        for run in expired:
            # The run's due timer is its expiry, which cancels it.
            transaction.apply(run.key, c.TimerDue())


def _read_active_runs(transaction: Transaction, queue: str, count: int, workflow: str | None) -> list[RunState]:
    """Return the same runs as `_active_runs`, but including the expired runs, and without changing any."""
    changed_keys, now = [dirty.state.key for dirty in transaction.dirty_runs_in_queues(queue)], transaction.now
    # Read extra rows, because the runs that this transaction has changed may no longer be active.
    row_limit = min(count + admission.rounded_up(len(changed_keys)), ALL_ROWS)
    transaction.expect_read("active_in_line", queue, workflow, row_limit, now)
    transaction.expect_read("active_with_place", queue, workflow, row_limit)
    stored_keys = transaction.keys("active_with_place", queue, workflow, row_limit)
    stored_keys += transaction.keys("active_in_line", queue, workflow, row_limit, now)
    transaction.preload(stored_keys)
    runs = map(transaction.state, dict.fromkeys((*stored_keys, *changed_keys)))
    active = [run for run in runs if run.line == queue and workflow in (None, run.workflow) and _is_active(run, now)]
    return sorted(active, key=_creation_order)


def _is_active(run: RunState, now: int) -> bool:
    """Return whether a run has a slot or is due for one, and has neither ended nor been asked to cancel."""
    if run.is_final or run.cancel != "none":
        return False
    is_delayed = run.wake_at is not None and run.wake_at > now
    return run.placed_at is not None or not is_delayed


def _creation_order(run: RunState) -> tuple[int, int]:
    """Return the key that sorts runs from the oldest to the newest."""
    return run.created_at, run.key
