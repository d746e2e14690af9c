"""Admits the tries of steps that have a concurrency or rate limit: the operations that workers commit.

Each try needs a *slot*, and waits in the queue of its limit and key until it gets a slot. When room comes free, the
next tries are *woken*, and the room is *reserved* for them until they ask again. `StepQueue` in `step_queue.py` has
these rules for a single queue.

1. `_engine/worker/step_limits.py` commits `try_acquire` before a try, again if the try is woken, and `release` after
   it.
2. Each function *opens* the queues that it touches, which locks and loads them once per transaction.
3. At the end of the commit, the engine calls `fill_all`. It *fills* each opened queue, which wakes its next tries, and
   stores the changes. So opening a queue is enough to have it filled.

Writes are buffered, so `flush` comes before a query that must see them. A parameter `run` or `worker` is a key.
"""

from collections.abc import Collection, Container, Iterable
from typing import NamedTuple

from osprotocol._engine.runs import admission
from osprotocol._engine.runs.step_queue import StepQueue
from osprotocol._engine.runs.step_writes import StepWriteBuffer
from osprotocol._foundation.clock import US_PER_MS
from osprotocol._lifecycle.formats import STEP_LIMITS
from osprotocol._lifecycle.holds import hold_reason_of
from osprotocol._lifecycle.state import RunState
from osprotocol._lifecycle.step_limits import DeclaredLimit, SlotKey, StepSlot
from osprotocol._store.transaction import Transaction
from osprotocol.errors import FencedError

_MAX_QUEUES_PER_COMMIT = 100
"""How many queues one commit handles for timers, or checks after a deploy."""
_WAKEUPS_PER_LOST_LIMIT = 16
"""How many further tries are woken for each step that a deploy has taken out of a queue. Those may wake more in turn,
so a long queue is empty after a few commits."""


class _OpenQueues(NamedTuple):
    """The queues that a transaction has opened, and their buffered writes. It is kept in `Transaction.step_queues`."""

    queue_by_name: dict[str, StepQueue]
    writes: StepWriteBuffer


def _open_queues_of(transaction: Transaction) -> _OpenQueues:
    if not isinstance(transaction.step_queues, _OpenQueues):
        transaction.step_queues = _OpenQueues({}, StepWriteBuffer(transaction))
    return transaction.step_queues


def _open(transaction: Transaction, queue_name: str) -> StepQueue:
    """Return a queue, which is locked and loaded on its first use in the transaction."""
    queue_by_name, writes = _open_queues_of(transaction)
    if queue_name not in queue_by_name:
        admission.lock(transaction, queue_name)
        queue_by_name[queue_name] = StepQueue(transaction, writes, queue_name)
    return queue_by_name[queue_name]


def _open_all(transaction: Transaction, queue_names: Iterable[str]) -> list[StepQueue]:
    """Open several queues, with their locks in the order that avoids deadlocks, and with shared round trips."""
    return transaction.for_each(_open, admission.lock_all(transaction, queue_names))


# ------------------------------------------------------------------------ for one try


def try_acquire(transaction: Transaction, slot: StepSlot) -> bool:
    """Give a try its slot, or put it in the queue. Return whether the try may begin.

    Raises:
        FencedError: the try's attempt no longer owns the run.
    """
    run, call = transaction.state(slot.run), slot.call
    if not run.is_owned(slot.epoch):
        raise FencedError(run.id)
    transaction.expect_read("find_step_slot", *slot.key)
    transaction.expect_read("find_step_wait", run.key, call.position)
    queue, writes = _open(transaction, call.queue), _open_queues_of(transaction).writes
    if writes.has_slot(slot.key):
        return True  # this commit is repeated, because its acknowledgement was lost
    # The try's row in a queue; None if the try asks for the first time.
    wait = writes.find_wait(run.key, call.position)
    if wait is not None and wait.queue_name != call.queue:
        # The try waits in another queue, because a deploy has changed the limit's name or key.
        leave(transaction, run.key, run.epoch, call.position, has_lost_limit=True)
        wait = None
    return queue.try_acquire(run, slot, wait)


def release(transaction: Transaction, slot: StepSlot, pause_ms: int) -> None:
    """Free a slot. If `pause_ms` is not 0, also let no try in its queue begin for that long."""
    transaction.expect_read("find_step_slot", *slot.key)
    queue = _open(transaction, slot.call.queue)
    queue.free_slot(slot.key)
    if pause_ms:
        queue.pause(slot.call, transaction.now + pause_ms * US_PER_MS)


def _queue_of_wait(transaction: Transaction, run: int, epoch: int, position: str) -> StepQueue | None:
    """Return the queue in which the step at `position` waits; None if the step is in no queue.

    The result is also None if the claim with `epoch` has ended, because the row may then belong to a later claim.
    """
    if not transaction.state(run).is_owned(epoch):
        return None
    wait = _open_queues_of(transaction).writes.find_wait(run, position)
    return None if wait is None else _open(transaction, wait.queue_name)


def leave(transaction: Transaction, run: int, epoch: int, position: str, *, has_lost_limit: bool) -> None:
    """Take a step out of its queue, if it is in one.

    With `has_lost_limit`, a deploy has removed or changed the step's limit. The next tries may have lost it too, so
    some of them are woken to find out.
    """
    if (queue := _queue_of_wait(transaction, run, epoch, position)) is not None:
        queue.remove(run, position)
        if has_lost_limit:
            queue.force_wakeups(_WAKEUPS_PER_LOST_LIMIT)


def release_reservation(transaction: Transaction, run: int, epoch: int, position: str) -> None:
    """Release the room that is reserved for a woken step which cannot use it now, so that the next try gets it."""
    if (queue := _queue_of_wait(transaction, run, epoch, position)) is not None:
        queue.end_reservation(run, position)


# ----------------------------------------------------------------------- for a worker


def free_slots_of(transaction: Transaction, worker: int, *, but: Container[SlotKey] = ()) -> None:
    """Free all slots that a worker holds, except those in `but`."""
    _open_queues_of(transaction).writes.flush()
    rows = transaction.rows("step_slots_of_worker", worker)
    queue_name_by_slot = {}
    for run, epoch, number, queue_name in rows:
        slot = SlotKey(run, epoch, number)
        if slot not in but:
            queue_name_by_slot[slot] = queue_name
    _open_all(transaction, queue_name_by_slot.values())
    for slot, queue_name in queue_name_by_slot.items():
        _open(transaction, queue_name).free_slot(slot)


def rewrite_slots(transaction: Transaction, worker: int, held: Collection[StepSlot]) -> None:
    """Store that a worker holds these slots, whether or not the store has them and the limits have room.

    A worker does this after it has registered again, or after a failover has lost commits.
    """
    _open_all(transaction, (slot.call.queue for slot in held))
    for slot in held:
        queue = _open(transaction, slot.call.queue)
        queue.free_slot(slot.key)  # A slot that is still stored must not count twice.
        queue.add_slot(slot, worker)


def wake_if_limit_changed(transaction: Transaction, declared: Container[DeclaredLimit], after: str) -> str | None:
    """Wake the first try of each queue whose limit a deploy may have changed, for one batch of queues.

    A waiting try learns of a changed limit only when its code runs again, which a full queue could delay indefinitely.

    Args:
        transaction: the commit.
        declared: the limits that the steps of this worker have. A queue whose first try matches one is left alone.
        after: the name of the last queue of the previous batch; "" for the first batch.

    Returns:
        The value of `after` for the next batch; None if this batch was the last.
    """
    queue_names = [queue_name for (queue_name,) in transaction.rows("step_limits_after", after, _MAX_QUEUES_PER_COMMIT)]
    for queue in _open_all(transaction, queue_names):
        first_declaration = queue.first_declaration()
        if first_declaration is not None and first_declaration not in declared:
            queue.force_wakeups()
    return queue_names[-1] if len(queue_names) == _MAX_QUEUES_PER_COMMIT else None


def open_due(transaction: Transaction, first_at: int) -> int | None:
    """Open a batch of the queues whose timers are due, so that this commit fills them.

    `first_at` is the earliest timer of any queue. Returns the earliest timer of the queues that were not opened, or
    None.
    """
    if first_at > transaction.now:
        return first_at
    # The rows are ordered by their timers. The extra row has the next timer if the whole batch is due.
    rows = transaction.rows("due_step_limits", _MAX_QUEUES_PER_COMMIT + 1)
    due = [queue_name for queue_name, due_at in rows[:_MAX_QUEUES_PER_COMMIT] if due_at <= transaction.now]
    _open_all(transaction, due)
    return next((due_at for _, due_at in rows[len(due) :]), None)


# ------------------------------------------------------------- at the end of a commit


def fill_all(transaction: Transaction) -> None:
    """Wake the next tries of each queue that the transaction has opened, and store the queues.

    The engine calls this at the end of a commit. It sets `Transaction.step_limit_due_at` to the earliest new timer.
    """
    if transaction.may_affect_step_waits:
        _withdraw_stopped_runs(transaction)
    queue_by_name, writes = _open_queues_of(transaction)
    queues = queue_by_name.values()
    writes.flush()
    # Prefetch the tries at the front of each queue, and their runs.
    heads = transaction.prefetch("next_step_waits", filter(None, (queue.first_search for queue in queues)))
    transaction.preload(run for run, *_ in heads)
    for queue in queues:
        queue.fill()
    writes.flush()
    timers = [queue.store() for queue in queues]
    transaction.step_limit_due_at = min((at for at in timers if at is not None), default=None)


def _withdraw_stopped_runs(transaction: Transaction) -> None:
    """Take the tries of the attempts that this commit ends out of their queues.

    The tries of a run that the commit holds, for example by a pause, stay queued and only lose their reservations.
    """
    ended, held = _stopped_runs(transaction)
    _open_queues_of(transaction).writes.flush()
    keys = sorted(ended | held)
    transaction.prefetch("step_waits_of_run", ((key,) for key in keys))
    waits = [
        (key, position, queue_name)
        for key in keys
        for position, queue_name, *_ in transaction.rows("step_waits_of_run", key)
    ]
    _open_all(transaction, (queue_name for *_, queue_name in waits))
    for key, position, queue_name in waits:
        if key in ended:
            _open(transaction, queue_name).remove(key, position)
        else:
            _open(transaction, queue_name).end_reservation(key, position)


def _stopped_runs(transaction: Transaction) -> tuple[set[int], set[int]]:
    """Return the keys of the runs whose attempts this commit ends, and the keys of the runs that it newly holds.

    A run is held by a pause or an open gate, for example. Only runs whose format allows waiting steps are considered.
    """
    ended, held = set[int](), set[int]()
    for dirty in transaction.dirty_runs:
        before, run = dirty.before, dirty.state
        if before is None or run.format < STEP_LIMITS:
            continue
        if _has_ended_attempt(before, run):
            ended.add(run.key)
        elif hold_reason_of(run) and not hold_reason_of(before):
            held.add(run.key)
    return ended, held


def _has_ended_attempt(before: RunState, run: RunState) -> bool:
    """Return whether the code that may have waited is gone: the run, its attempt or its chapter has ended."""
    # `attempt_at` is when the current attempt began, and None between attempts.
    if before.is_final or before.attempt_at is None:
        return False
    return run.is_final or run.attempt_at is None or run.chapter != before.chapter
