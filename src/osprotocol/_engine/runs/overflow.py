"""Applies ``when_full`` to new runs, and admits queued runs as the last step of every commit.

``when_full`` considers the active runs of a queue: those that have a slot or are queued, in the database or in the
same commit. A run that is cancelling or not yet due is not active.
"""

from __future__ import annotations

from osprotocol._engine.runs import admission
from osprotocol._engine.runs.paused_runs import paused_lanes
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.policy import Quota
from osprotocol._lifecycle.state import RunState
from osprotocol._store.queries import ALL_ROWS
from osprotocol._store.transaction import Transaction


def admit_queued_runs(transaction: Transaction) -> None:
    """Fill the free slots of each queue that this transaction changed."""
    if not transaction.changed_queues:
        return
    queues = admission.lock_all(transaction, transaction.changed_queues)
    moved = {admission.main_queue(queue) for queue, has_moved in transaction.changed_queues.items() if has_moved}
    transaction.changed_queues.clear()
    woken = [one.state for one in transaction.altered if one.before is not None and _has_arrived(one.before, one.state)]
    for state in sorted(woken, key=_age):
        with transaction.isolated(f"cannot apply when_full of run {state.id}"):
            _cancel_outdated(transaction, state, str(state.when_full), _age(state))
    quotas = admission.Quotas(admission.rows_in(transaction))
    prefetched_lanes = None
    for number, queue in enumerate(queues):
        lanes = paused_lanes(transaction)
        has_other_queries = lanes != prefetched_lanes  # they skip the paused lanes that were met so far
        # A paused run in the first queue takes a lock, which drops all reads, even if the pause turns out to be over.
        may_have_lost_reads = number == 1
        if has_other_queries or may_have_lost_reads:
            prefetched_lanes = lanes
            with transaction.isolated("cannot read the runs that wait for a limit"):
                admission.prefetch(transaction, queues[number:], quotas)
        with transaction.isolated("cannot admit the runs that wait for a limit"):
            joined = transaction.dirty_runs_in_queues(queue, queue + admission.SIDE)
            # A start that is held changes nothing for the others, and must not pay for a search past their backlog.
            if queue in moved or any(admission.may_take_slot(transaction, one.state) for one in joined):
                admission.fill(transaction, queue, quotas)


def _has_arrived(before: RunState, state: RunState) -> bool:
    """Return whether this commit is the first to see a run that a caller's transaction stored with ``when_full``."""
    return before.wake_at is not None and admission.is_queued(state) and state.when_full is not None


def apply_when_full(transaction: Transaction, start: c.Start, when_full: str) -> RunState | None:
    """Apply ``when_full`` to a start. Return the run that it joins, or None if it starts a run of its own."""
    if start.line is None or when_full == "wait" or not is_due(start, transaction.now):
        return None
    admission.lock(transaction, start.line)
    if when_full != "join":
        _cancel_outdated(transaction, start, when_full, (ALL_ROWS, 0))
        return None
    quotas = admission.Quotas(admission.rows_in(transaction))
    admission.fill(transaction, start.line, quotas)
    quota = quotas.of(start)
    active = _active(transaction, start.line, max(quota.runs or 0, quota.starts or 0))
    is_full = quota.runs is not None and len(active) >= quota.runs
    if not is_full and not _is_rate_exhausted(transaction, start.line, quota, active):
        return None
    # A start cannot use the result of another workflow.
    own = _active(transaction, start.line, 1, start.workflow)
    return min(own, key=lambda run: (run.placed_at is None, _age(run)), default=None)


def is_due(start: c.Start, now: int) -> bool:
    """Return whether a start is due now. ``when_full`` does not apply to a delayed or expired start."""
    return (start.start_at is None or start.start_at <= now) and not (start.expires_at and start.is_expired(now))


def _cancel_outdated(transaction: Transaction, new: c.Start | RunState, when_full: str, age: tuple[int, int]) -> None:
    """Cancel the runs, older than `age`, that ``cancel`` or ``replace`` drops in favour of a new one."""
    queue = new.line
    assert queue is not None, "only for runs with a limit"
    quotas = admission.Quotas(admission.rows_in(transaction))
    admission.fill(transaction, queue, quotas)  # as if each start of a burst had a commit of its own
    if isinstance(new, RunState) and not admission.is_queued(transaction.state(new.key)):
        return
    quota = quotas.of(new)
    active = [run for run in _active(transaction, queue, ALL_ROWS) if _age(run) < age]
    queued = [run for run in active if run.placed_at is None]
    is_rate_exhausted = _is_rate_exhausted(transaction, queue, quota, active)
    if when_full == "cancel":
        excess = 0 if quota.runs is None else len(active) + 1 - quota.runs
        outdated = active[: max(excess, int(is_rate_exhausted))]
    else:
        is_full = quota.runs is not None and admission.count_taken_slots(transaction, queue) + len(queued) >= quota.runs
        outdated = queued if is_full or is_rate_exhausted else []
    for run in outdated:
        transaction.apply(run.key, c.Cancel(f"run:{new.id}", "another run replaced it", following=True))


def _is_rate_exhausted(transaction: Transaction, queue: str, quota: Quota, active: list[RunState]) -> bool:
    """Return whether recent starts and queued runs exhaust the current period of the rate."""
    if quota.starts is None:
        return False
    queued = sum(run.placed_at is None for run in active)
    return (
        queued >= quota.starts
        or admission.RecentStarts(transaction, queue, quota).nth(quota.starts - queued) is not None
    )


def _active(transaction: Transaction, queue: str, count: int, workflow: str | None = None) -> list[RunState]:
    """Return a queue's active runs, oldest first: at least `count` with a slot and `count` queued, if they exist.

    Expired runs that no worker has cancelled yet are cancelled here, so that no start joins them.
    """
    while True:
        runs = _unfinished(transaction, queue, count, workflow)
        expired = [run for run in runs if run.expires_at and run.is_expired(transaction.now)]
        if not expired:
            return runs
        for run in expired:
            transaction.apply(run.key, c.TimerDue())


def _unfinished(transaction: Transaction, queue: str, count: int, workflow: str | None) -> list[RunState]:
    altered, now = [one.state.key for one in transaction.dirty_runs_in_queues(queue)], transaction.now
    rows = min(count + admission.rounded_up(len(altered)), ALL_ROWS)
    transaction.expect("active_in_line", queue, workflow, rows, now)
    transaction.expect("active_with_place", queue, workflow, rows)
    stored = transaction.keys("active_with_place", queue, workflow, rows)
    stored += transaction.keys("active_in_line", queue, workflow, rows, now)
    transaction.preload(stored)
    active = [
        run
        for run in map(transaction.state, dict.fromkeys((*stored, *altered)))
        if run.line == queue
        and workflow in (None, run.workflow)
        and not run.is_final
        and run.cancel == "none"
        and (run.placed_at is not None or run.wake_at is None or run.wake_at <= now)
    ]
    return sorted(active, key=_age)


def _age(run: RunState) -> tuple[int, int]:
    return run.created_at, run.key
