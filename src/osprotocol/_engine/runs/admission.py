"""Admission under limits: a run with a limit waits in a queue, and starts when it has a slot.

Slots are counted from the runs themselves, and filled in the commit that changes a queue; there is no counter to drift.
A child run uses the slot of an ancestor in the same queue. It waits in a side queue, which shares only the rate.

A rate is checked twice: when a run gets its slot, and when a worker claims it, which may be much later.
The store calls a queue `line`, and a slot `place`.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from functools import partial
from heapq import merge
from typing import Any, NamedTuple

from osprotocol._engine.runs.paused_runs import PAUSES, paused_lanes, paused_runs
from osprotocol._foundation.clock import US_PER_MS
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.holds import hold_on
from osprotocol._lifecycle.policy import Quota, parse_policy
from osprotocol._lifecycle.state import OWN_LIMIT, RunState
from osprotocol._store.dirty_run import DirtyRun
from osprotocol._store.queries import scalar
from osprotocol._store.reader import Rows
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode, digest, encode
from osprotocol.errors import CorruptDatabaseError
from osprotocol.protocol.limit import Limit
from osprotocol.workflow import Workflow

SIDE = "+"
"""The suffix that turns the name of a queue into that of its side queue."""
SETTING = "limit "
"""With the name of a workflow appended, the key of the setting that holds its deployed limit."""
_AT_ONCE = 200
"""How many runs one commit admits from a queue. A timer that is due immediately admits the next ones."""
_BLOCK = 256
"""How many starts of a rate's period are read at once."""
_SOURCE_CHARACTERS = 12


class Deployed(NamedTuple):
    """The limit that a workflow declares.

    Attributes:
        source: see `source_of`; None if the workflow has no limit.
    """

    source: str | None = None
    quota: Quota = Quota()


def queue_of(workflow: Workflow[..., Any], data: bytes, limit: Limit) -> str:
    """Return the name of a run's queue: the name of its limit, and its key."""
    return encode([limit.name or workflow.name, workflow._key_of(limit, data)])


def main_queue(queue: str) -> str:
    """Return the queue to which a side queue belongs; for any other queue, that queue."""
    return queue.removesuffix(SIDE)


def source_of(workflow: Workflow[..., Any], limit: Limit) -> str:
    """Return a digest of what assigns runs to queues. If it differs, a run's queue must be computed again."""
    return digest(encode([limit.name, limit.key, workflow._key_code]).encode())[-_SOURCE_CHARACTERS:]


def deployed_limit(rows: Rows, workflow: str) -> Deployed | None:
    """Return the limit that workers have deployed for a workflow; None if it never had one."""
    found = rows("find_setting", (SETTING + workflow,))
    if not found:
        return None
    stored = decode(scalar(found))
    return Deployed(stored["source"], Quota(*stored["quota"]))


class Quotas:
    """Finds the quota that applies to a run: that of its own limit, or the one deployed for its workflow."""

    def __init__(self, rows: Rows) -> None:
        self._rows = rows
        self._deployed_by_workflow: dict[str, Deployed | None] = {}

    def of(self, run: RunState | c.Start) -> Quota:
        """Return the quota of a run or a start."""
        policy = parse_policy(run.policy)
        if run.limit_source in (None, OWN_LIMIT):
            return policy.quota
        if run.workflow not in self._deployed_by_workflow:
            self._deployed_by_workflow[run.workflow] = deployed_limit(self._rows, run.workflow)
        deployed = self._deployed_by_workflow[run.workflow]
        return policy.quota if deployed is None else deployed.quota


def rows_in(transaction: Transaction) -> Rows:
    """Return a function that runs a transaction's queries, with the signature of `Reading.rows`."""
    return lambda query, arguments: transaction.rows(query, *arguments)


def lock(transaction: Transaction, queue: str) -> None:
    """Keep other processes from changing the slots of a queue until the transaction ends."""
    transaction.lock(f"line {main_queue(queue)}")


def lock_all(transaction: Transaction, queues: Iterable[str]) -> list[str]:
    """Lock queues in the order that all processes use. Return them in that order, without side queues."""
    ordered = sorted(set(map(main_queue, queues)))
    transaction.lock(*(f"line {queue}" for queue in ordered))
    return ordered


def prefetch(transaction: Transaction, queues: Sequence[str], quotas: Quotas) -> None:
    """Read in one batch what `fill` will query for each of these locked queues."""
    limits = {SETTING + one.state.workflow for queue in queues for one in transaction.dirty_runs_in_queues(queue)}
    for name in (PAUSES, *limits):
        transaction.expect("find_setting", name)
    for queue in queues:
        transaction.expect("count_places", queue)
    heads = (_head_of(transaction, one) for queue in queues for one in (queue, queue + SIDE))
    if transaction.prefetch("next_in_line", heads):
        transaction.preload(
            key
            for queue in queues
            for key in transaction.keys("next_in_line", *_head_of(transaction, queue))[
                : 2 * len(transaction.dirty_runs_in_queues(queue)) + 1
            ]
        )
    if lanes := paused_lanes(transaction):
        unheld = ((*_head_of(transaction, queue), encode(lanes), transaction.now) for queue in queues)
        transaction.prefetch("next_unheld_in_line", unheld)
    rates = ((queue, quotas.of(one.state)) for queue in queues for one in transaction.dirty_runs_in_queues(queue)[:1])
    _prefetch_starts(transaction, "starts_in_line", rates)


def fill(transaction: Transaction, queue: str, quotas: Quotas) -> None:
    """Admit the next runs of a locked queue to its free slots."""
    taken: int | None = None  # counted only under a concurrency limit: a rate alone has unlimited slots
    starts: dict[Quota, RecentStarts] = {}
    main, side = _waiting(transaction, queue), _waiting(transaction, queue + SIDE)

    def while_slots_are_free() -> Iterator[RunState]:
        # `merge` pulls the next run only after the loop below has admitted the previous one.
        nonlocal taken
        for state in main:
            runs = quotas.of(state).runs
            if runs is not None:
                taken = count_taken_slots(transaction, queue) if taken is None else taken
                if taken >= runs:
                    return
            yield state

    for number, state in enumerate(merge(while_slots_are_free(), side, key=queue_order)):
        quota = quotas.of(state)
        until = transaction.now if number == _AT_ONCE else None
        if until is None and quota.starts is not None:
            if quota not in starts:
                starts[quota] = RecentStarts(transaction, queue, quota)
            if (oldest := starts[quota].nth(quota.starts)) is not None:
                until = oldest + quota.per_ms * US_PER_MS
        if until is not None:
            if state.retry_at != until:
                transaction.apply(state.key, c.WaitInLine(until))
            return
        transaction.apply(state.key, c.TakePlace(quota))
        if taken is not None:
            taken += state.line == queue
        for recent in starts.values():
            recent.add_now()


def _has_slot(state: RunState | None, queue: str) -> bool:
    return state is not None and state.line == queue and state.placed_at is not None and not state.is_final


def count_taken_slots(transaction: Transaction, queue: str) -> int:
    """Return how many slots are taken, including the changes of this transaction."""
    stored: int = scalar(transaction.rows("count_places", queue))
    altered = transaction.dirty_runs_in_queues(queue)
    return stored + sum(_has_slot(one.state, queue) - _has_slot(one.before, queue) for one in altered)


def rounded_up(rows: int) -> int:
    """Return a higher number of rows that seldom changes, so that the operations of a batch ask the same query."""
    return 8 << (rows // 8).bit_length()


def _head_of(transaction: Transaction, queue: str) -> tuple[str, int]:
    """Return the arguments of ``next_in_line``."""
    return queue, _AT_ONCE + rounded_up(len(transaction.dirty_runs_in_queues(queue)))


def may_take_slot(transaction: Transaction, state: RunState) -> bool:
    """Return whether nothing holds a queued run. One that could not begin would only keep the slot from others."""
    return hold_on(state, transaction.now, is_queue_paused=paused_runs(transaction).skips(transaction, state)) is None


def _waiting(transaction: Transaction, queue: str) -> Iterator[RunState]:
    """Return the runs that wait in a queue and may take a slot, in admission order."""
    altered = {one.state.key: one.state for one in transaction.dirty_runs_in_queues(queue)}
    joined = (one for one in altered.values() if one.line == queue and is_queued(one))
    ready = filter(partial(may_take_slot, transaction), sorted(joined, key=queue_order))
    return merge(_stored(transaction, _head_of(transaction, queue), set(altered)), ready, key=queue_order)


def _stored(transaction: Transaction, head: tuple[str, int], seen: set[int]) -> Iterator[RunState]:
    """Yield the stored runs at the head of a queue that may take a slot. The database skips a backlog that is held."""
    transaction.expect("next_in_line", *head)
    keys, skipped = transaction.keys("next_in_line", *head), None
    while True:
        for state in _states(transaction, [key for key in keys if key not in seen]):
            seen.add(state.key)
            if may_take_slot(transaction, state):
                yield state
            elif skipped != (lanes := paused_lanes(transaction)):
                keys, skipped = transaction.keys("next_unheld_in_line", *head, encode(lanes), transaction.now), lanes
                break
        else:
            return


def _states(transaction: Transaction, keys: list[int]) -> Iterator[RunState]:
    """Yield the states of runs, read in growing batches: if all slots are taken, only one is read."""
    first = 0
    while batch := keys[first : 4 * first + 1]:
        transaction.preload(batch)
        yield from map(transaction.state, batch)
        first += len(batch)


def queue_order(state: RunState) -> tuple[int, int]:
    """Return the sort key for the order of admission."""
    return state.created_at - state.head_start, state.key


class RecentStarts:
    """When the runs of a locked queue were admitted in the current period of a rate, including in this transaction."""

    def __init__(self, transaction: Transaction, queue: str, quota: Quota) -> None:
        self._transaction, self._queue, self._quota = transaction, queue, quota
        queues, since = (queue, queue + SIDE), _period_start(transaction, quota)

        def start_of(state: RunState | None) -> int:
            return since if state is None or state.line not in queues or state.placed_at is None else state.placed_at

        moves = [(start_of(one.before), start_of(one.state)) for one in transaction.dirty_runs_in_queues(*queues)]
        self._removed = sorted((old for old, new in moves if since < old != new), reverse=True)
        self._added = sorted(new for old, new in moves if since < new != old)

    def add_now(self) -> None:
        """Count another run as admitted now."""
        self._added.append(self._transaction.now)

    def nth(self, rank: int) -> int | None:
        """Return the start with a rank, where 1 is the newest; None if there are fewer. This commit's are newest."""
        if rank <= len(self._added):
            return self._added[-rank]
        rank -= len(self._added)
        stored = partial(_stored_start, self._transaction, "starts_in_line", self._queue, self._quota)
        for removed in self._removed:
            at = stored(rank)
            rank += at is not None and removed >= at
        return stored(rank)


def _stored_start(transaction: Transaction, query: str, queue: str, quota: Quota, rank: int) -> int | None:
    """Return the stored start with a rank in the current period. The database skips newer ones, once per commit."""
    block = _block_of(transaction, queue, quota, rank)
    if (query, block) not in transaction.stored_starts:
        transaction.stored_starts[query, block] = transaction.keys(query, *block)
    instants, index = transaction.stored_starts[query, block], (rank - 1) % _BLOCK
    return instants[index] if index < len(instants) else None


def _block_of(transaction: Transaction, queue: str, quota: Quota, rank: int) -> tuple[object, ...]:
    """Return the query arguments for the block of starts that contains a rank."""
    return queue, queue + SIDE, _period_start(transaction, quota), _BLOCK, (rank - 1) // _BLOCK * _BLOCK


def _prefetch_starts(transaction: Transaction, query: str, rates: Iterable[tuple[str, Quota]]) -> None:
    blocks = (_block_of(transaction, queue, quota, quota.starts) for queue, quota in rates if quota.starts is not None)
    transaction.prefetch(query, blocks)


def _period_start(transaction: Transaction, quota: Quota) -> int:
    return transaction.now - quota.per_ms * US_PER_MS


def prefetch_for_claims(transaction: Transaction, states: Iterable[RunState]) -> None:
    """Lock the queues of the rate-limited runs among `states`, and prefetch what `requeue_if_over_rate` reads."""
    rates = []
    for state in states:
        if state.line is not None:
            with suppress(CorruptDatabaseError):  # its claim quarantines the run
                if is_rate_limited(state):
                    rates.append((main_queue(state.line), parse_policy(state.policy).quota))
    if rates:
        lock_all(transaction, (queue for queue, _ in rates))
        _prefetch_starts(transaction, "begun_in_line", rates)


def is_rate_limited(state: RunState) -> bool:
    """Return whether a claim would start a run that was admitted under a rate. A cancelling run never waits."""
    is_about_to_start = state.ready_at is not None and state.started_at is None and state.cancel == "none"
    return is_about_to_start and state.placed_at is not None and parse_policy(state.policy).quota.starts is not None


def requeue_if_over_rate(transaction: Transaction, key: int) -> bool:
    """Queue a run again before it starts, if its rate is exhausted. Return whether it was queued.

    Only runs that have started count here, so one that has a slot and is never claimed delays no other.
    """
    state = transaction.state(key)
    if state.line is None or not is_rate_limited(state):
        return False
    queue, quota = main_queue(state.line), parse_policy(state.policy).quota
    assert quota.starts is not None, "is_rated has checked it"
    queues = queue, queue + SIDE
    lock(transaction, queue)
    started = sum(
        one.state.line in queues and _has_just_started(one) for one in transaction.dirty_runs_in_queues(*queues)
    )
    remaining = quota.starts - started
    oldest = _stored_start(transaction, "begun_in_line", queue, quota, remaining) if remaining > 0 else transaction.now
    if oldest is None:
        return False
    transaction.apply(key, c.WaitInLine(oldest + quota.per_ms * US_PER_MS))
    transaction.keep()
    return True


def _has_just_started(run: DirtyRun) -> bool:
    return run.state.started_at is not None and (run.before is None or run.before.started_at is None)


def remember_starts(transaction: Transaction, states: Iterable[RunState], quotas: Quotas) -> None:
    """Keep the starts of runs that are being deleted for as long as they count against a rate."""
    starts = [
        (main_queue(state.line), state.placed_at, state.placed_at + quotas.of(state).per_ms * US_PER_MS)
        for state in states
        if state.line is not None and state.placed_at is not None
    ]
    transaction.change_many(
        "add_deleted_start", ((queue, at, until) for queue, at, until in starts if until > transaction.now)
    )


def queue_of_child(transaction: Transaction, queue: str | None, parent: int | None) -> str | None:
    """Return the queue of a child run: the side queue if an ancestor has a slot, or the two would deadlock."""
    while queue is not None and parent is not None:
        state = transaction.state(parent)
        if state.line == queue and not state.is_final:
            return queue + SIDE
        parent = state.parent
    return queue


def is_queued(state: RunState) -> bool:
    """Return whether a run is due, and waits for its limit."""
    return state.line is not None and state.placed_at is None and not state.is_final and state.wake_at is None
