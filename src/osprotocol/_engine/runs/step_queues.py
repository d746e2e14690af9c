"""What a transaction does to the queues of steps. Each is opened once, and filled as the last step of the commit."""

from __future__ import annotations

from collections.abc import Collection, Container, Iterable
from typing import NamedTuple

from osprotocol._engine.runs import admission
from osprotocol._engine.runs.step_queue import StepQueue
from osprotocol._engine.runs.step_writes import StepWrites
from osprotocol._foundation.clock import US_PER_MS
from osprotocol._lifecycle.formats import STEP_LIMITS
from osprotocol._lifecycle.holds import hold_on
from osprotocol._lifecycle.state import RunState
from osprotocol._lifecycle.step_limits import Declaration, SlotKey, StepSlot
from osprotocol._store.transaction import Transaction
from osprotocol.errors import FencedError

_QUEUES_AT_ONCE = 100
_PROBES_PER_LOST_LIMIT = 16
"""Each step that has lost its limit wakes so many others, so that a long queue is gone after a few waves."""


class _Opened(NamedTuple):
    queue_by_line: dict[str, StepQueue]
    writes: StepWrites


def _opened(transaction: Transaction) -> _Opened:
    if not isinstance(transaction.step_queues, _Opened):
        transaction.step_queues = _Opened({}, StepWrites(transaction))
    return transaction.step_queues


def _open(transaction: Transaction, line: str) -> StepQueue:
    queue_by_line, writes = _opened(transaction)
    if line not in queue_by_line:
        admission.lock(transaction, line)
        queue_by_line[line] = StepQueue(transaction, writes, line)
    return queue_by_line[line]


def _open_all(transaction: Transaction, lines: Iterable[str]) -> list[StepQueue]:
    return transaction.for_each(_open, admission.lock_all(transaction, lines))


# ------------------------------------------------------------------------ for one try


def ask(transaction: Transaction, slot: StepSlot) -> bool:
    """Give a try its slot, or let it wait. Return whether it may begin.

    Raises:
        FencedError: its attempt no longer owns the run.
    """
    run, call = transaction.state(slot.run), slot.call
    if not run.is_owned(slot.epoch):
        raise FencedError(run.id)
    transaction.expect("find_step_slot", *slot.key)
    transaction.expect("find_step_wait", run.key, call.position)
    queue, writes = _open(transaction, call.line), _opened(transaction).writes
    if writes.has_slot(slot.key):
        return True  # this commit is repeated, because its acknowledgement was lost
    wait = writes.find_wait(run.key, call.position)
    if wait is not None and wait.line != call.line:
        leave(transaction, run.key, run.epoch, call.position, has_lost_limit=True)  # a deploy has changed name or key
        wait = None
    return queue.ask(run, slot, wait)


def release(transaction: Transaction, slot: StepSlot, pause_ms: int) -> None:
    """Free a slot, and let no try of its limit begin for a while."""
    transaction.expect("find_step_slot", *slot.key)
    queue = _open(transaction, slot.call.line)
    queue.free_slot(slot.key)
    if pause_ms:
        queue.pause(slot.call, transaction.now + pause_ms * US_PER_MS)


def _queue_of_wait(transaction: Transaction, run: int, epoch: int, position: str) -> StepQueue | None:
    """Return the queue in which a step waits; None if there is none, or if its row is another attempt's by now."""
    if not transaction.state(run).is_owned(epoch):
        return None
    wait = _opened(transaction).writes.find_wait(run, position)
    return None if wait is None else _open(transaction, wait.line)


def leave(transaction: Transaction, run: int, epoch: int, position: str, *, has_lost_limit: bool) -> None:
    """Take a step out of its queue. If a deploy has removed its limit, the next ones may have lost it too."""
    if (queue := _queue_of_wait(transaction, run, epoch, position)) is not None:
        queue.remove(run, position)
        if has_lost_limit:
            queue.probe(_PROBES_PER_LOST_LIMIT)


def step_aside(transaction: Transaction, run: int, epoch: int, position: str) -> None:
    """Pass on the room that is kept for a step."""
    if (queue := _queue_of_wait(transaction, run, epoch, position)) is not None:
        queue.end_reservation(run, position)


# ----------------------------------------------------------------------- for a worker


def free_slots_of(transaction: Transaction, worker: int, *, but: Container[SlotKey] = ()) -> None:
    """Free the slots of a worker, except some."""
    _opened(transaction).writes.flush()
    rows = transaction.rows("step_slots_of_worker", worker)
    line_by_slot = {slot: line for *key, line in rows if (slot := SlotKey._make(key)) not in but}
    _open_all(transaction, line_by_slot.values())
    for slot, line in line_by_slot.items():
        _open(transaction, line).free_slot(slot)


def restate_slots(transaction: Transaction, worker: int, held: Collection[StepSlot]) -> None:
    """Store that a worker holds some slots, whatever the store says of them."""
    _open_all(transaction, (slot.call.line for slot in held))
    for slot in held:
        queue = _open(transaction, slot.call.line)
        queue.free_slot(slot.key)
        queue.add_slot(slot, worker)


def probe_undeclared(transaction: Transaction, declared: Container[Declaration], after: str) -> str | None:
    """Wake the first try of each queue in a batch, unless its step has that limit. Return where to continue."""
    lines = [line for (line,) in transaction.rows("step_limits_after", after, _QUEUES_AT_ONCE)]
    for queue in _open_all(transaction, lines):
        first = queue.first_declaration()
        if first is not None and first not in declared:
            queue.probe()
    return lines[-1] if len(lines) == _QUEUES_AT_ONCE else None


def open_due(transaction: Transaction, first_at: int) -> int | None:
    """Make this commit fill a batch of the queues whose timers are due. Return when the first of the others is."""
    if first_at > transaction.now:
        return first_at
    rows = transaction.rows("due_step_limits", _QUEUES_AT_ONCE + 1)
    due = [line for line, due_at in rows[:_QUEUES_AT_ONCE] if due_at <= transaction.now]
    _open_all(transaction, due)
    return next((due_at for _, due_at in rows[len(due) :]), None)


# ------------------------------------------------------------- at the end of a commit


def fill_all(transaction: Transaction) -> None:
    """Let the steps of ended and held runs make way, and then fill and store each queue that was opened."""
    if transaction.may_affect_step_waits:
        _make_way(transaction)
    queue_by_line, writes = _opened(transaction)
    queues = queue_by_line.values()
    writes.flush()
    heads = transaction.prefetch("next_step_waits", filter(None, (queue.first_search for queue in queues)))
    transaction.preload(run for run, *_ in heads)
    for queue in queues:
        queue.fill()
    writes.flush()
    timers = [queue.store() for queue in queues]
    transaction.step_limit_due_at = min((at for at in timers if at is not None), default=None)


def _make_way(transaction: Transaction) -> None:
    ended, held = _stopped_runs(transaction)
    _opened(transaction).writes.flush()
    keys = sorted(ended | held)
    transaction.prefetch("step_waits_of_run", ((key,) for key in keys))
    waits = [(key, position, line) for key in keys for position, line, *_ in transaction.rows("step_waits_of_run", key)]
    _open_all(transaction, (line for *_, line in waits))
    for key, position, line in waits:
        if key in ended:
            _open(transaction, line).remove(key, position)
        else:
            _open(transaction, line).end_reservation(key, position)


def _stopped_runs(transaction: Transaction) -> tuple[set[int], set[int]]:
    """Of the runs whose steps may wait, return those whose attempts this commit ends, and those that it holds."""
    ended, held = set[int](), set[int]()
    for altered in transaction.altered:
        before, run = altered.before, altered.state
        if before is None or run.format < STEP_LIMITS:
            continue
        if _has_ended_attempt(before, run):
            ended.add(run.key)
        elif hold_on(run) and not hold_on(before):
            held.add(run.key)
    return ended, held


def _has_ended_attempt(before: RunState, run: RunState) -> bool:
    """Return whether the code that may have waited is gone: the run, its attempt or its chapter has ended."""
    if before.is_final or before.attempt_at is None:
        return False
    return run.is_final or run.attempt_at is None or run.chapter != before.chapter
