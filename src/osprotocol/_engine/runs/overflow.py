"""Admission under a limit: what ``when_full`` does with a new run, and the last step of every commit.

``when_full`` looks at the active runs of a line: those that have a place or are queued, in the database or in the same
commit. A run that is cancelling or not yet due is not active.
"""

from __future__ import annotations

from osprotocol._engine.runs import admission
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.policy import Quota
from osprotocol._lifecycle.state import RunState
from osprotocol._store.queries import ALL_ROWS
from osprotocol._store.transaction import Transaction


def admit_queued_runs(transaction: Transaction) -> None:
    """Give the places of every line that this transaction joined or left to those who are next."""
    if not transaction.changed_queues:
        return
    lines = admission.lock_all(transaction, transaction.changed_queues)
    transaction.changed_queues.clear()
    woken = [one.state for one in transaction.altered if one.before is not None and _has_arrived(one.before, one.state)]
    for state in sorted(woken, key=_age):
        with transaction.isolated(f"cannot apply when_full of run {state.id}"):
            _make_room(transaction, state, str(state.when_full), _age(state))
    quotas = admission.Quotas(admission.rows_in(transaction))
    with transaction.isolated("cannot read the runs that wait for a limit"):
        admission.prefetch(transaction, lines, quotas)
    for line in lines:
        with transaction.isolated("cannot admit the runs that wait for a limit"):
            admission.fill(transaction, line, quotas)


def _has_arrived(before: RunState, state: RunState) -> bool:
    """Whether this is the first commit to see a run that a caller's own transaction stored with ``when_full``."""
    return before.wake_at is not None and admission.is_queued(state) and state.when_full is not None


def apply_when_full(transaction: Transaction, start: c.Start, when_full: str) -> RunState | None:
    """Apply ``when_full`` to a start. Returns the run that it joins, or None if it starts a run of its own."""
    if start.line is None or when_full == "wait" or not is_due(start, transaction.now):
        return None
    admission.lock(transaction, start.line)
    if when_full != "join":
        _make_room(transaction, start, when_full, (ALL_ROWS, 0))
        return None
    quotas = admission.Quotas(admission.rows_in(transaction))
    admission.fill(transaction, start.line, quotas)
    quota = quotas.of(start)
    active = _active(transaction, start.line, max(quota.runs or 0, quota.starts or 0))
    is_full = quota.runs is not None and len(active) >= quota.runs
    if not is_full and not _is_rate_used(transaction, start.line, quota, active):
        return None
    # Another workflow's result is no answer to this start.
    own = _active(transaction, start.line, 1, start.workflow)
    return min(own, key=lambda run: (run.placed_at is None, _age(run)), default=None)


def is_due(start: c.Start, now: int) -> bool:
    """Whether a start is for now. ``when_full`` does not apply to one for later."""
    return start.start_at is None or start.start_at <= now


def _make_room(transaction: Transaction, new: c.Start | RunState, when_full: str, age: tuple[int, int]) -> None:
    """Cancel the runs, older than `age`, that ``cancel`` or ``replace`` gives up for a new one."""
    line = new.line
    assert line is not None, "only for runs with a limit"
    quotas = admission.Quotas(admission.rows_in(transaction))
    admission.fill(transaction, line, quotas)  # as if each start of a burst had a commit of its own
    if isinstance(new, RunState) and not admission.is_queued(transaction.state(new.key)):
        return
    quota = quotas.of(new)
    active = [run for run in _active(transaction, line, ALL_ROWS) if _age(run) < age]
    queued = [run for run in active if run.placed_at is None]
    is_rate_used = _is_rate_used(transaction, line, quota, active)
    if when_full == "cancel":
        excess = 0 if quota.runs is None else len(active) + 1 - quota.runs
        outdated = active[: max(excess, int(is_rate_used))]
    else:
        is_full = quota.runs is not None and admission.count_taken_slots(transaction, line) + len(queued) >= quota.runs
        outdated = queued if is_full or is_rate_used else []
    for run in outdated:
        transaction.apply(run.key, c.Cancel(f"run:{new.id}", "another run replaced it", following=True))


def _is_rate_used(transaction: Transaction, line: str, quota: Quota, active: list[RunState]) -> bool:
    """Whether recent starts and queued runs leave no start of the current period for a new run."""
    if quota.starts is None:
        return False
    queued = sum(run.placed_at is None for run in active)
    return (
        queued >= quota.starts
        or admission.RecentStarts(transaction, line, quota).nth(quota.starts - queued) is not None
    )


def _active(transaction: Transaction, line: str, most: int, workflow: str | None = None) -> list[RunState]:
    """The active runs of a line, oldest first: at least `most` with a place and `most` queued, if there are so many."""
    altered, now = [one.state.key for one in transaction.altered_in_queues(line)], transaction.now
    rows = min(most + len(altered), ALL_ROWS)
    stored = transaction.keys("active_with_place", line, workflow, rows)
    stored += transaction.keys("active_in_line", line, workflow, rows, now)
    transaction.preload(stored)
    active = [
        run
        for run in map(transaction.state, dict.fromkeys((*stored, *altered)))
        if run.line == line
        and workflow in (None, run.workflow)
        and not run.is_final
        and run.cancel == "none"
        and (run.placed_at is not None or run.wake_at is None or run.wake_at <= now)
    ]
    return sorted(active, key=_age)


def _age(run: RunState) -> tuple[int, int]:
    return run.created_at, run.key
