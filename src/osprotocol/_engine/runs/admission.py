"""Limits: runs with one stand in a line and begin when they have a place. Whoever frees a place lets the next one in.

Places are counted from the runs themselves, in the commit that joins or leaves a line; there is no counter to drift.
A child run uses the place of an ancestor in the same line. It stands in a side line, which shares only the rate.

A rate is checked twice: when a run gets its place, and when a worker claims it, which may be much later.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from functools import partial
from heapq import merge
from typing import Any, NamedTuple

from osprotocol._clock import US_PER_MS
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.policy import Quota, parse_policy
from osprotocol._lifecycle.state import OWN_LIMIT, RunState
from osprotocol._store.queries import scalar
from osprotocol._store.reader import Rows
from osprotocol._store.transaction import Altered, Transaction
from osprotocol._values.json import decode, digest, encode
from osprotocol.errors import CorruptDatabaseError
from osprotocol.protocol.limit import Limit
from osprotocol.workflow import Workflow

SIDE = "+"
"""Appended to a line, it names the side line."""
SETTING = "limit "
"""Before the name of a workflow, it names the setting with its deployed limit."""
_AT_ONCE = 200
"""How many runs one commit admits to a line. A timer that is due immediately admits the next ones."""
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
    """What a run shares its limit with."""
    return encode([limit.name or workflow.name, workflow._key_of(limit, data)])


def main_queue(line: str) -> str:
    """The line to which a side line belongs; any other line itself."""
    return line.removesuffix(SIDE)


def source_of(workflow: Workflow[..., Any], limit: Limit) -> str:
    """A digest of what assigns runs to lines. If it differs, a run's line may differ too, and has to be computed."""
    return digest(encode([limit.name, limit.key, workflow._key_code]).encode())[-_SOURCE_CHARACTERS:]


def deployed_limit(rows: Rows, workflow: str) -> Deployed | None:
    """The limit that workers have deployed for a workflow; None if it never had one."""
    found = rows("find_setting", (SETTING + workflow,))
    if not found:
        return None
    stored = decode(scalar(found))
    return Deployed(stored["source"], Quota(*stored["quota"]))


class Quotas:
    """Which numbers apply to a run: those of its own limit, or those that are deployed for its workflow."""

    def __init__(self, rows: Rows) -> None:
        self._rows = rows
        self._deployed: dict[str, Deployed | None] = {}

    def of(self, run: RunState | c.Start) -> Quota:
        """The numbers for a run, or for a start."""
        policy = parse_policy(run.policy)
        if run.limit_source in (None, OWN_LIMIT):
            return policy.quota
        if run.workflow not in self._deployed:
            self._deployed[run.workflow] = deployed_limit(self._rows, run.workflow)
        deployed = self._deployed[run.workflow]
        return policy.quota if deployed is None else deployed.quota


def rows_in(transaction: Transaction) -> Rows:
    """The queries of a transaction, called like those of a `Reading`."""
    return lambda query, arguments: transaction.rows(query, *arguments)


def lock(transaction: Transaction, line: str) -> None:
    """Keep other processes from changing who has a place in a line until the transaction ends."""
    transaction.lock(f"line {main_queue(line)}")


def lock_all(transaction: Transaction, lines: Iterable[str]) -> list[str]:
    """Lock lines in the order that all processes use. Returns them in that order, without side lines."""
    ordered = sorted(set(map(main_queue, lines)))
    transaction.lock(*(f"line {line}" for line in ordered))
    return ordered


def prefetch(transaction: Transaction, lines: Sequence[str], quotas: Quotas) -> None:
    """Read together what `fill` is about to ask of each of some lines, which are locked."""
    transaction.prefetch("count_places", ((line,) for line in lines))
    heads = (_head_of(transaction, one) for line in lines for one in (line, line + SIDE))
    if transaction.prefetch("next_in_line", heads):
        transaction.preload(
            key
            for line in lines
            for key in transaction.keys("next_in_line", *_head_of(transaction, line))[
                : 2 * len(transaction.altered_in_queues(line)) + 1
            ]
        )
    rates = ((line, quotas.of(one.state)) for line in lines for one in transaction.altered_in_queues(line)[:1])
    _prefetch_starts(transaction, "starts_in_line", rates)


def fill(transaction: Transaction, line: str, quotas: Quotas) -> None:
    """Give the free places of a line, which is locked, to the runs that are next."""
    taken: int | None = None  # counted only for a limit with places: a rate alone lets any number have one
    starts: dict[Quota, RecentStarts] = {}
    main, side = _waiting(transaction, line), _waiting(transaction, line + SIDE)

    def while_there_is_room() -> Iterator[RunState]:
        # `merge` asks for the next run only after the loop below has admitted the one before.
        nonlocal taken
        for state in main:
            runs = quotas.of(state).runs
            if runs is not None:
                taken = count_taken_slots(transaction, line) if taken is None else taken
                if taken >= runs:
                    return
            yield state

    for number, state in enumerate(merge(while_there_is_room(), side, key=queue_order)):
        quota = quotas.of(state)
        until = transaction.now if number == _AT_ONCE else None
        if until is None and quota.starts is not None:
            if quota not in starts:
                starts[quota] = RecentStarts(transaction, line, quota)
            if (oldest := starts[quota].nth(quota.starts)) is not None:
                until = oldest + quota.per_ms * US_PER_MS
        if until is not None:
            if state.retry_at != until:
                transaction.apply(state.key, c.WaitInLine(until))
            return
        transaction.apply(state.key, c.TakePlace(quota))
        if taken is not None:
            taken += state.line == line
        for recent in starts.values():
            recent.add_now()


def _has_place(state: RunState | None, line: str) -> bool:
    return state is not None and state.line == line and state.placed_at is not None and not state.is_final


def count_taken_slots(transaction: Transaction, line: str) -> int:
    """How many places are taken, as this transaction leaves it."""
    stored: int = scalar(transaction.rows("count_places", line))
    altered = transaction.altered_in_queues(line)
    return stored + sum(_has_place(one.state, line) - _has_place(one.before, line) for one in altered)


def _head_of(transaction: Transaction, line: str) -> tuple[str, int]:
    """The arguments of ``next_in_line``."""
    return line, _AT_ONCE + 1 + len(transaction.altered_in_queues(line))


def _waiting(transaction: Transaction, line: str) -> Iterator[RunState]:
    """Those who wait in a line, whose turn it is next first."""
    altered = {one.state.key: one.state for one in transaction.altered_in_queues(line)}
    stored = [key for key in transaction.keys("next_in_line", *_head_of(transaction, line)) if key not in altered]
    joined = (
        one
        for one in altered.values()
        if one.line == line and one.placed_at is one.wake_at is one.pause_at is one.ended_at is None
    )
    return merge(_states(transaction, stored), sorted(joined, key=queue_order), key=queue_order)


def _states(transaction: Transaction, keys: list[int]) -> Iterator[RunState]:
    """Runs, read in batches that grow: where the line is full, one is read."""
    first = 0
    while batch := keys[first : 4 * first + 1]:
        transaction.preload(batch)
        yield from map(transaction.state, batch)
        first += len(batch)


def queue_order(state: RunState) -> tuple[int, int]:
    """Whose turn it is before whose."""
    return state.created_at - state.head_start, state.key


class RecentStarts:
    """When runs of a locked line got their places in the current period of a rate, as this transaction leaves it."""

    def __init__(self, transaction: Transaction, line: str, quota: Quota) -> None:
        self._transaction, self._line, self._quota = transaction, line, quota
        lines, since = (line, line + SIDE), _period_start(transaction, quota)

        def start_of(state: RunState | None) -> int:
            return since if state is None or state.line not in lines or state.placed_at is None else state.placed_at

        moves = [(start_of(one.before), start_of(one.state)) for one in transaction.altered_in_queues(*lines)]
        self._removed = sorted((old for old, new in moves if since < old != new), reverse=True)
        self._added = sorted(new for old, new in moves if since < new != old)

    def add_now(self) -> None:
        """Another run has got its place."""
        self._added.append(self._transaction.now)

    def nth(self, rank: int) -> int | None:
        """The start with that rank, where 1 is the newest; None if there are fewer. This commit's count as newest."""
        if rank <= len(self._added):
            return self._added[-rank]
        rank -= len(self._added)
        stored = partial(_stored_start, self._transaction, "starts_in_line", self._line, self._quota)
        for removed in self._removed:
            at = stored(rank)
            rank += at is not None and removed >= at
        return stored(rank)


def _stored_start(transaction: Transaction, query: str, line: str, quota: Quota, rank: int) -> int | None:
    """The stored start with that rank in the current period. The database skips the newer ones, once in a commit."""
    block = _block_of(transaction, line, quota, rank)
    if (query, block) not in transaction.stored_starts:
        transaction.stored_starts[query, block] = transaction.keys(query, *block)
    instants, index = transaction.stored_starts[query, block], (rank - 1) % _BLOCK
    return instants[index] if index < len(instants) else None


def _block_of(transaction: Transaction, line: str, quota: Quota, rank: int) -> tuple[object, ...]:
    """The arguments of the query for the block of starts that has a rank."""
    return line, line + SIDE, _period_start(transaction, quota), _BLOCK, (rank - 1) // _BLOCK * _BLOCK


def _prefetch_starts(transaction: Transaction, query: str, rates: Iterable[tuple[str, Quota]]) -> None:
    blocks = (_block_of(transaction, line, quota, quota.starts) for line, quota in rates if quota.starts is not None)
    transaction.prefetch(query, blocks)


def _period_start(transaction: Transaction, quota: Quota) -> int:
    return transaction.now - quota.per_ms * US_PER_MS


def prefetch_for_claims(transaction: Transaction, states: Iterable[RunState]) -> None:
    """Lock the queues of the rate-limited runs among `states`, and prefetch what `requeue_if_over_rate` reads."""
    rates = []
    for state in states:
        if state.line is not None:
            with suppress(CorruptDatabaseError):  # its claim sets the run aside
                if is_rated(state):
                    rates.append((main_queue(state.line), parse_policy(state.policy).quota))
    if rates:
        lock_all(transaction, (line for line, _ in rates))
        _prefetch_starts(transaction, "begun_in_line", rates)


def is_rated(state: RunState) -> bool:
    """Whether a claim would begin a run that was admitted under a rate. One that is being cancelled never waits."""
    is_about_to_begin = state.ready_at is not None and state.started_at is None and state.cancel == "none"
    return is_about_to_begin and state.placed_at is not None and parse_policy(state.policy).quota.starts is not None


def requeue_if_over_rate(transaction: Transaction, key: int) -> bool:
    """Before a run begins: queue it again if as many have begun as its rate allows. Returns whether it was queued.

    Only runs that have begun count here, so one that has a place and is never claimed holds up no other.
    """
    state = transaction.state(key)
    if state.line is None or not is_rated(state):
        return False
    line, quota = main_queue(state.line), parse_policy(state.policy).quota
    assert quota.starts is not None, "is_rated has checked it"
    lines = line, line + SIDE
    lock(transaction, line)
    begun = sum(one.state.line in lines and _has_just_begun(one) for one in transaction.altered_in_queues(*lines))
    left = quota.starts - begun
    oldest = _stored_start(transaction, "begun_in_line", line, quota, left) if left > 0 else transaction.now
    if oldest is None:
        return False
    transaction.apply(key, c.WaitInLine(oldest + quota.per_ms * US_PER_MS))
    transaction.keep()
    return True


def _has_just_begun(run: Altered) -> bool:
    return run.state.started_at is not None and (run.before is None or run.before.started_at is None)


def remember_starts(transaction: Transaction, states: Iterable[RunState], quotas: Quotas) -> None:
    """Keep the starts of runs that are being deleted for as long as they count against a rate."""
    starts = [
        (main_queue(state.line), state.placed_at, state.placed_at + quotas.of(state).per_ms * US_PER_MS)
        for state in states
        if state.line is not None and state.placed_at is not None
    ]
    transaction.change_many(
        "add_deleted_start", ((line, at, until) for line, at, until in starts if until > transaction.now)
    )


def queue_of_child(transaction: Transaction, line: str | None, parent: int | None) -> str | None:
    """The line of a child run: the side line if an ancestor has a place, or both would wait for ever."""
    while line is not None and parent is not None:
        state = transaction.state(parent)
        if state.line == line and not state.is_final:
            return line + SIDE
        parent = state.parent
    return line


def is_queued(state: RunState) -> bool:
    """Whether a run is due, and waits for its limit."""
    return state.line is not None and state.placed_at is None and not state.is_final and state.wake_at is None
