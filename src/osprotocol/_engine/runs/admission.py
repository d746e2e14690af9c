"""Admits the runs that have a concurrency or rate limit: each waits in a queue until it gets a slot.

There is one *queue* for each limit and key, which is unrelated to the queues that workers serve. To *admit* a run is to
give it a *slot*, which it keeps until it ends. Slots are counted from the rows of the runs, so there is no counter that
could drift. A queued run that is *held*, for example by a pause, is skipped and keeps its order. A *quota* is the
numbers of a limit: `runs` at a time, and `starts` per `per_ms`.

1. `start.py` chooses a run's queue with `queue_of` and `queue_of_child`.
2. At the end of each commit that changes a queue, `overflow.admit_queued_runs` calls `lock_all`, `prefetch` and `fill`.
3. When a worker claims the run, which may be much later, `requeue_if_over_rate` checks the rate again.

A child run whose ancestor is in the same queue uses that ancestor's slot, or the two would deadlock. Such a child waits
in a *side queue*, which shares only the rate with its *main queue*.

Queries do not show the changes of the current transaction, so each count is corrected by its *dirty* runs, which have a
`before` and a current `state`. Stored names call a queue ``line`` and a slot ``place``: `RunState.line` is a run's
queue, and `RunState.placed_at` is when the run got its slot.
"""

from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from functools import partial
from heapq import merge
from itertools import takewhile
from typing import Any, NamedTuple

from osprotocol._engine.runs.paused_runs import PAUSES_SETTING, paused_lanes, paused_runs
from osprotocol._foundation.clock import US_PER_MS
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.holds import hold_reason_of
from osprotocol._lifecycle.policy import Quota, parse_policy
from osprotocol._lifecycle.state import OWN_LIMIT, RunState
from osprotocol._store.dirty_run import DirtyRun
from osprotocol._store.queries import scalar
from osprotocol._store.reader import RowsFunction
from osprotocol._store.transaction import Transaction
from osprotocol._values.json import decode, digest, encode
from osprotocol.errors import CorruptDatabaseError
from osprotocol.protocol.limit import Limit
from osprotocol.workflow import Workflow

SIDE_QUEUE_SUFFIX = "+"
"""The suffix that turns the name of a queue into that of its side queue."""
LIMIT_SETTING_PREFIX = "limit "
"""The prefix of the setting that stores a workflow's deployed limit. The workflow's name follows."""
_MAX_ADMITTED_PER_COMMIT = 200
"""The most runs that one commit admits from a queue. A timer that is due immediately admits the next batch."""
_STARTS_PER_BLOCK = 256
"""How many recent start times one query reads for a rate limit."""
_SOURCE_CHARACTERS = 12
"""The length of the digest that `limit_source_of` returns."""


class DeployedLimit(NamedTuple):
    """The limit that a workflow declares in the deployed code. Workers store it in a setting for all processes.

    Attributes:
        source: the result of `limit_source_of` for the limit; None if the workflow no longer has a limit.
        quota: the numbers of the limit.
    """

    source: str | None = None
    quota: Quota = Quota()


def queue_of(workflow: Workflow[..., Any], data: bytes, limit: Limit) -> str:
    """Return the name of a run's queue, which is the JSON of the limit's name and key.

    `data` is the JSON of the run's arguments, from which the key may be computed.
    """
    return encode([limit.name or workflow.name, workflow._key_of(limit, data)])


def main_queue(queue: str) -> str:
    """Return the main queue of a side queue. The name of a main queue is returned unchanged."""
    return queue.removesuffix(SIDE_QUEUE_SUFFIX)


def limit_source_of(workflow: Workflow[..., Any], limit: Limit) -> str:
    """Return a digest of what assigns runs to queues: the limit's name, and its key or key function.

    A run stores the digest as its `RunState.limit_source`. If a deploy changes it, the run's queue must be computed
    again.
    """
    return digest(encode([limit.name, limit.key, workflow._key_code]).encode())[-_SOURCE_CHARACTERS:]


def deployed_limit(rows: RowsFunction, workflow: str) -> DeployedLimit | None:
    """Return the limit that workers have deployed for a workflow; None if the workflow never had a limit."""
    setting_rows = rows("find_setting", (LIMIT_SETTING_PREFIX + workflow,))
    if not setting_rows:
        return None
    stored = decode(scalar(setting_rows))
    return DeployedLimit(stored["source"], Quota(*stored["quota"]))


class Quotas:
    """Looks up the quota of each run, and caches the deployed limits. Use an instance for one transaction or read."""

    def __init__(self, rows: RowsFunction) -> None:
        self._rows = rows
        self._deployed_by_workflow: dict[str, DeployedLimit | None] = {}

    def of(self, run: RunState | c.Start) -> Quota:
        """Return the quota that applies to a run, or to a start that is not stored yet.

        A limit that was passed with the start keeps its numbers. A limit that the workflow declares follows the
        deployed code.
        """
        policy = parse_policy(run.policy)
        # `OWN_LIMIT` marks a limit that was passed with the start. Without a source, the stored numbers apply.
        if run.limit_source in (None, OWN_LIMIT):
            return policy.quota
        if run.workflow not in self._deployed_by_workflow:
            self._deployed_by_workflow[run.workflow] = deployed_limit(self._rows, run.workflow)
        deployed = self._deployed_by_workflow[run.workflow]
        return policy.quota if deployed is None else deployed.quota


def rows_in(transaction: Transaction) -> RowsFunction:
    """Return a `RowsFunction` for a transaction, so that code that was written for a reader can query it."""
    return lambda query, arguments: transaction.rows(query, *arguments)


def lock(transaction: Transaction, queue: str) -> None:
    """Keep other processes from changing the slots of a queue and its side queue until the transaction ends."""
    # Workers of the previous release take the same lock, so its name must not change.
    transaction.lock(f"line {main_queue(queue)}")


def lock_all(transaction: Transaction, queues: Iterable[str]) -> list[str]:
    """Lock several queues, and return the sorted names of their main queues.

    All processes lock queues in this order, so that their transactions do not deadlock.
    """
    ordered = sorted(set(map(main_queue, queues)))
    transaction.lock(*(f"line {queue}" for queue in ordered))
    return ordered


def prefetch(transaction: Transaction, queues: Sequence[str], quotas: Quotas) -> None:
    """Read in a few round trips what `fill` will query for each of these locked queues.

    This only fills the transaction's cache. A read that is missing here costs a round trip later, and changes no
    result.
    """
    limit_settings = {
        LIMIT_SETTING_PREFIX + dirty.state.workflow
        for queue in queues
        for dirty in transaction.dirty_runs_in_queues(queue)
    }
    for setting in (PAUSES_SETTING, *limit_settings):
        transaction.expect_read("find_setting", setting)
    for queue in queues:
        transaction.expect_read("count_places", queue)
    fronts = (
        _front_query_arguments(transaction, queue_name)
        for queue in queues
        for queue_name in (queue, queue + SIDE_QUEUE_SUFFIX)
    )
    # A store without round trips, such as SQLite, returns no rows here, and so loads no runs in advance.
    if transaction.prefetch("next_in_line", fronts):
        transaction.preload(key for queue in queues for key in _keys_likely_needed(transaction, queue))
    # For lanes and this second query, see `_admissible_stored_runs`.
    if lanes := paused_lanes(transaction):
        unheld_searches = (
            (*_front_query_arguments(transaction, queue), encode(lanes), transaction.now) for queue in queues
        )
        transaction.prefetch("next_unheld_in_line", unheld_searches)
    # The quota of any one changed run stands for that of its queue.
    rates = (
        (queue, quotas.of(dirty.state)) for queue in queues for dirty in transaction.dirty_runs_in_queues(queue)[:1]
    )
    _prefetch_starts(transaction, "starts_in_line", rates)


def _keys_likely_needed(transaction: Transaction, queue: str) -> list[int]:
    """Return the keys of the first runs of a queue, as many as `fill` will probably look at.

    The guess is two for each changed run, which may have freed a slot, and one more at which `fill` stops.
    """
    front_keys = transaction.keys("next_in_line", *_front_query_arguments(transaction, queue))
    return front_keys[: 2 * len(transaction.dirty_runs_in_queues(queue)) + 1]


def fill(transaction: Transaction, queue: str, quotas: Quotas) -> None:
    """Admit the next runs of a locked queue and its side queue, for as long as the slots and the rate allow.

    If the rate or the batch size stops the admission, the first run that still waits gets a timer, at which the queue
    is filled again.
    """
    main_runs = _admissible_runs(transaction, queue)
    side_runs = _admissible_runs(transaction, queue + SIDE_QUEUE_SUFFIX)
    room = _Room(transaction, queue, quotas)
    # The iterators must stay lazy. `merge` asks for the next run only after this loop has admitted the previous one, so
    # `has_slot_for` sees each admission. The side queue needs no slots, and goes on when they are all taken.
    candidates = merge(takewhile(room.has_slot_for, main_runs), side_runs, key=queue_order)
    for admitted_count, state in enumerate(candidates):
        quota = quotas.of(state)
        is_batch_full = admitted_count == _MAX_ADMITTED_PER_COMMIT
        wait_until = transaction.now if is_batch_full else room.rate_exhausted_until(quota)
        if wait_until is not None:
            # `WaitForSlot` stores its timer in `retry_at`, so skip it if that timer is already set.
            if state.retry_at != wait_until:
                transaction.apply(state.key, c.WaitForSlot(wait_until))
            return
        transaction.apply(state.key, c.AcquireSlot(quota))
        room.count_admission(state)


class _Room:
    """The slots and the rate that are left in a queue during one call of `fill`. Each is read when first needed."""

    def __init__(self, transaction: Transaction, queue: str, quotas: Quotas) -> None:
        self._transaction, self._queue, self._quotas = transaction, queue, quotas
        self._taken_slots: int | None = None
        """None until a run has a concurrency limit, because a rate alone allows any number of slots."""
        self._starts_by_quota: dict[Quota, RecentStarts] = {}

    def has_slot_for(self, state: RunState) -> bool:
        """Return whether the concurrency limit of a run in the main queue allows one more slot."""
        max_slots = self._quotas.of(state).runs
        if max_slots is None:
            return True
        if self._taken_slots is None:
            self._taken_slots = count_taken_slots(self._transaction, self._queue)
        return self._taken_slots < max_slots

    def rate_exhausted_until(self, quota: Quota) -> int | None:
        """Return when the rate allows the next start; None if it allows one now, or if the quota has no rate."""
        if quota.starts is None:
            return None
        if quota not in self._starts_by_quota:
            self._starts_by_quota[quota] = RecentStarts(self._transaction, self._queue, quota)
        # With a rate of N starts, the next run has to wait until the Nth most recent start has left the period.
        oldest_start_at = self._starts_by_quota[quota].nth_newest(quota.starts)
        return None if oldest_start_at is None else oldest_start_at + quota.per_ms * US_PER_MS

    def count_admission(self, state: RunState) -> None:
        """Count a run that has just been admitted. A run from the side queue counts only against the rate."""
        if self._taken_slots is not None and state.line == self._queue:
            self._taken_slots += 1
        for recent_starts in self._starts_by_quota.values():
            recent_starts.add_now()


def _has_slot(state: RunState | None, queue: str) -> bool:
    return state is not None and state.line == queue and state.placed_at is not None and not state.is_final


def count_taken_slots(transaction: Transaction, queue: str) -> int:
    """Return how many slots of a queue are taken, including the changes of this transaction."""
    stored: int = scalar(transaction.rows("count_places", queue))
    dirty_runs = transaction.dirty_runs_in_queues(queue)
    return stored + sum(_has_slot(run.state, queue) - _has_slot(run.before, queue) for run in dirty_runs)


def rounded_up(rows: int) -> int:
    """Return the smallest power of two that is above `rows`, and at least 8.

    The result is used in the row limits of queries. It seldom changes while a batch of operations commits, so the
    operations make identical queries, and share one cached result.
    """
    return 8 << (rows // 8).bit_length()


def _front_query_arguments(transaction: Transaction, queue: str) -> tuple[str, int]:
    """Return the arguments of the query ``next_in_line``: the queue, and how many runs to read from its front.

    The number leaves room for the runs that this transaction has changed, whose stored rows are out of date.
    """
    return queue, _MAX_ADMITTED_PER_COMMIT + rounded_up(len(transaction.dirty_runs_in_queues(queue)))


def may_take_slot(transaction: Transaction, state: RunState) -> bool:
    """Return whether nothing holds a queued run. A held run could not begin, and would only block the slot."""
    return (
        hold_reason_of(state, transaction.now, is_queue_paused=paused_runs(transaction).should_skip(transaction, state))
        is None
    )


def _admissible_runs(transaction: Transaction, queue: str) -> Iterator[RunState]:
    """Return an iterator over the runs that wait in a queue and may take a slot, in the order of admission.

    The runs that this transaction has changed are merged with the stored runs.
    """
    changed_by_key = {dirty.state.key: dirty.state for dirty in transaction.dirty_runs_in_queues(queue)}
    queued = (state for state in changed_by_key.values() if state.line == queue and is_queued(state))
    ready = filter(partial(may_take_slot, transaction), sorted(queued, key=queue_order))
    return merge(
        _admissible_stored_runs(transaction, _front_query_arguments(transaction, queue), set(changed_by_key)),
        ready,
        key=queue_order,
    )


def _admissible_stored_runs(
    transaction: Transaction, front_arguments: tuple[str, int], seen_keys: set[int]
) -> Iterator[RunState]:
    """Yield the stored runs at the front of a queue that may take a slot.

    The first query is cheap, but includes held runs. Once a held run turns up, a second query lets the database skip
    held runs, so that a large paused backlog is not loaded. That query is repeated whenever another paused *lane* turns
    up. A lane is a workflow together with the worker queue that a start chose; see `paused_runs.py`.

    Args:
        transaction: holds the lock of the queue.
        front_arguments: the result of `_front_query_arguments`.
        seen_keys: the keys of the runs to leave out. Each run that is read is added.
    """
    transaction.expect_read("next_in_line", *front_arguments)
    keys: list[int] | None = transaction.keys("next_in_line", *front_arguments)
    skipped_lanes = None  # The first query skips nothing, which differs from skipping the held runs of no lane.
    while keys is not None:
        unseen_keys = [key for key in keys if key not in seen_keys]
        keys = None  # This is the last round, unless a held run leads to another query.
        for state in _load_in_batches(transaction, unseen_keys):
            seen_keys.add(state.key)
            if may_take_slot(transaction, state):
                yield state
                continue
            lanes = paused_lanes(transaction)  # `may_take_slot` adds each paused lane that it meets.
            if lanes != skipped_lanes:
                keys = transaction.keys("next_unheld_in_line", *front_arguments, encode(lanes), transaction.now)
                skipped_lanes = lanes
                break


def _load_in_batches(transaction: Transaction, keys: list[int]) -> Iterator[RunState]:
    """Yield the states of runs, loaded in batches of 1, 4, 16 and so on.

    The caller usually stops early. If all slots are taken, only one run is loaded.
    """
    offset = 0
    while batch := keys[offset : 4 * offset + 1]:
        transaction.preload(batch)
        yield from map(transaction.state, batch)
        offset += len(batch)


def queue_order(state: RunState) -> tuple[int, int]:
    """Return the sort key for the order of admission, in which a run counts as older by its `head_start`."""
    return state.created_at - state.head_start, state.key


class RecentStarts:
    """The *starts* of a locked queue: the times at which its runs were admitted in the current period of a rate.

    It covers the side queue too, and corrects the stored times by the changes that the transaction has made so far.
    """

    def __init__(self, transaction: Transaction, queue: str, quota: Quota) -> None:
        self._transaction, self._queue, self._quota = transaction, queue, quota
        queues, since = (queue, queue + SIDE_QUEUE_SUFFIX), _period_start(transaction, quota)

        # For a run without a slot in these queues this returns `since`, which counts as outside the period.
        def start_of(state: RunState | None) -> int:
            return since if state is None or state.line not in queues or state.placed_at is None else state.placed_at

        changes = [(start_of(run.before), start_of(run.state)) for run in transaction.dirty_runs_in_queues(*queues)]
        self._removed = sorted((old for old, new in changes if old != new and old > since), reverse=True)
        """The stored times that no longer count, newest first."""
        self._added = sorted(new for old, new in changes if old != new and new > since)
        """The times that are not stored yet, oldest first."""

    def add_now(self) -> None:
        """Count another run as admitted now."""
        self._added.append(self._transaction.now)

    def nth_newest(self, rank: int) -> int | None:
        """Return the time of the `rank`-th most recent start, counted from 1; None if the period has fewer starts.

        The starts of this transaction count as the most recent. For example, with the stored times 30, 20 and 10, of
        which 20 is removed, and the added time 40, the ranks 1 to 3 are 40, 30 and 10.
        """
        if rank <= len(self._added):
            return self._added[-rank]
        rank -= len(self._added)
        stored_start = partial(_stored_start, self._transaction, "starts_in_line", self._queue, self._quota)
        # The database still has the removed starts, so skip one more row for each that is at or before this rank.
        for removed_at in self._removed:
            started_at = stored_start(rank)
            if started_at is not None and removed_at >= started_at:
                rank += 1
        return stored_start(rank)


def _stored_start(transaction: Transaction, query: str, queue: str, quota: Quota, rank: int) -> int | None:
    """Return the time of the `rank`-th most recent stored start in the period; None if there are fewer.

    `query` is ``starts_in_line`` for all admitted runs, or ``begun_in_line`` for those that a worker has begun. Only
    the block that contains the rank is read, once per commit.
    """
    block = _block_query_arguments(transaction, queue, quota, rank)
    if (query, block) not in transaction.stored_starts:
        # `keys` returns the first column, which here has times.
        transaction.stored_starts[query, block] = transaction.keys(query, *block)
    instants, index = transaction.stored_starts[query, block], (rank - 1) % _STARTS_PER_BLOCK
    return instants[index] if index < len(instants) else None


def _block_query_arguments(transaction: Transaction, queue: str, quota: Quota, rank: int) -> tuple[object, ...]:
    """Return the query arguments for the block of starts that contains a rank.

    They are the queue, its side queue, the start of the period, the row limit and the offset.
    """
    return (
        queue,
        queue + SIDE_QUEUE_SUFFIX,
        _period_start(transaction, quota),
        _STARTS_PER_BLOCK,
        (rank - 1) // _STARTS_PER_BLOCK * _STARTS_PER_BLOCK,
    )


def _prefetch_starts(transaction: Transaction, query: str, rates: Iterable[tuple[str, Quota]]) -> None:
    """Prefetch, for each queue whose quota has a rate, the block of starts that shows whether the rate is exhausted."""
    blocks = (
        _block_query_arguments(transaction, queue, quota, quota.starts)
        for queue, quota in rates
        if quota.starts is not None
    )
    transaction.prefetch(query, blocks)


def _period_start(transaction: Transaction, quota: Quota) -> int:
    return transaction.now - quota.per_ms * US_PER_MS


def prefetch_for_claims(transaction: Transaction, states: Iterable[RunState]) -> None:
    """Lock the queues of the rate-limited runs among `states`, and prefetch what `requeue_if_over_rate` reads."""
    rates = []
    for state in states:
        if state.line is not None:
            with suppress(CorruptDatabaseError):  # the claim will quarantine a damaged run
                if is_rate_limited(state):
                    rates.append((main_queue(state.line), parse_policy(state.policy).quota))
    if rates:
        lock_all(transaction, (queue for queue, _ in rates))
        _prefetch_starts(transaction, "begun_in_line", rates)


def is_rate_limited(state: RunState) -> bool:
    """Return whether the next claim would begin a run that was admitted under a rate limit.

    The result is False for a run that is being cancelled, because a cancel never waits for the rate.
    """
    is_about_to_start = state.ready_at is not None and state.started_at is None and state.cancel == "none"
    return is_about_to_start and state.placed_at is not None and parse_policy(state.policy).quota.starts is not None


def requeue_if_over_rate(transaction: Transaction, key: int) -> bool:
    """Send a run that is about to begin back to its queue if its rate is exhausted. Return whether it was.

    Without this second check, runs that got their slots while no worker was free would all begin at once. Only the runs
    that have begun count here, so a run that has a slot and is never claimed delays no other.
    """
    state = transaction.state(key)
    if state.line is None or not is_rate_limited(state):
        return False
    queue, quota = main_queue(state.line), parse_policy(state.policy).quota
    assert quota.starts is not None, "is_rate_limited has checked it"
    queues = queue, queue + SIDE_QUEUE_SUFFIX
    lock(transaction, queue)
    just_started = sum(
        run.state.line in queues and _has_just_started(run) for run in transaction.dirty_runs_in_queues(*queues)
    )
    remaining = quota.starts - just_started
    if remaining > 0:
        oldest_start_at = _stored_start(transaction, "begun_in_line", queue, quota, remaining)
    else:
        oldest_start_at = transaction.now  # This commit alone has used up the rate, so the run waits a whole period.
    if oldest_start_at is None:
        return False
    transaction.apply(key, c.WaitForSlot(oldest_start_at + quota.per_ms * US_PER_MS))
    # Keep this change even if the caller later drops its staged changes after an error.
    transaction.keep_staged()
    return True


def _has_just_started(run: DirtyRun) -> bool:
    """Return whether this transaction has made the first claim of a run."""
    return run.state.started_at is not None and (run.before is None or run.before.started_at is None)


def remember_starts(transaction: Transaction, states: Iterable[RunState], quotas: Quotas) -> None:
    """Store the start times of runs that are being deleted, for as long as those count against a rate.

    Starts are otherwise counted from the rows of the runs, so a deletion would let further runs exceed the rate.
    """
    starts = [
        (main_queue(state.line), state.placed_at, state.placed_at + quotas.of(state).per_ms * US_PER_MS)
        for state in states
        if state.line is not None and state.placed_at is not None
    ]
    transaction.execute_many(
        "add_deleted_start", ((queue, at, until) for queue, at, until in starts if until > transaction.now)
    )


def queue_of_child(transaction: Transaction, queue: str | None, parent: int | None) -> str | None:
    """Return the queue for a child run whose limit names `queue`; None if the child has no limit.

    If an unfinished ancestor is in the same queue, the result is the side queue. The child would otherwise wait for a
    slot that its ancestor keeps until the child has ended. `parent` is the key of the child's parent.
    """
    while queue is not None and parent is not None:
        state = transaction.state(parent)
        if state.line == queue and not state.is_final:
            return queue + SIDE_QUEUE_SUFFIX
        parent = state.parent
    return queue


def is_queued(state: RunState) -> bool:
    """Return whether a run is waiting for a slot. A delayed start that is not due yet does not count."""
    return state.line is not None and state.placed_at is None and not state.is_final and state.wake_at is None
