"""Limits: runs with one stand in a line and begin when they have a place. Whoever frees a place lets the next one in.

Places are counted from the runs themselves, in the commit that joins or leaves a line; there is no counter to drift.
A child run uses the place of an ancestor in the same line. It stands in a side line, which shares only the rate.

A rate is checked twice: when a run gets its place, and when a worker claims it, which may be much later.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from heapq import merge
from typing import Any, NamedTuple

from osprotocol._clock import US_PER_MS, to_datetime
from osprotocol._engine.port import Reading
from osprotocol._engine.reading import Rows
from osprotocol._engine.transaction import Altered, Transaction
from osprotocol._json import decode, digest, encode
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.policy import Quota, parse_policy
from osprotocol._lifecycle.state import OWN_LIMIT, RunState
from osprotocol.protocol.limit import Limit
from osprotocol.protocol.snapshot import Waiting
from osprotocol.workflow import Workflow

SIDE = "+"
"""Appended to a line, it names the side line."""
SETTING = "limit "
"""Before the name of a workflow, it names the setting with its deployed limit."""
_AT_ONCE = 200
"""How many runs one commit admits to a line. A timer that is due immediately admits the next ones."""
_SOURCE_CHARACTERS = 12


class Deployed(NamedTuple):
    """The limit that a workflow declares.

    Attributes:
        source: see `source_of`; None if the workflow has no limit.
    """

    source: str | None = None
    quota: Quota = Quota()


def line_of(workflow: Workflow[..., Any], data: bytes, limit: Limit) -> str:
    """What a run shares its limit with."""
    return encode([limit.name or workflow.name, workflow._key_of(limit, data)])


def main_line(line: str) -> str:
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
    stored = decode(found[0][0])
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
    transaction.lock(f"line {main_line(line)}")


def lock_all(transaction: Transaction, lines: Iterable[str]) -> list[str]:
    """Lock lines in the order that all processes use. Returns them in that order, without side lines."""
    ordered = sorted(set(map(main_line, lines)))
    for line in ordered:
        lock(transaction, line)
    return ordered


def fill(transaction: Transaction, line: str) -> None:
    """Give the free places of a line, which is locked, to the runs that are next."""
    quotas, taken = Quotas(rows_in(transaction)), count_places(transaction, line)
    began: dict[Quota, list[int]] = {}
    main, side = _waiting(transaction, line), _waiting(transaction, line + SIDE)

    def while_there_is_room() -> Iterator[RunState]:
        # `merge` asks for the next run only after the loop below has admitted the one before.
        for state in main:
            runs = quotas.of(state).runs
            if runs is not None and taken >= runs:
                return
            yield state

    for number, state in enumerate(merge(while_there_is_room(), side, key=_turn)):
        quota = quotas.of(state)
        until = transaction.now if number == _AT_ONCE else None
        if until is None and quota.starts is not None:
            if quota not in began:
                began[quota] = recent_starts(transaction, line, quota)
            if len(began[quota]) >= quota.starts:
                until = began[quota][quota.starts - 1] + quota.per_ms * US_PER_MS
        if until is not None:
            if state.retry_at != until:
                transaction.apply(state.key, c.WaitInLine(until))
            return
        transaction.apply(state.key, c.TakePlace(quota))
        taken += state.line == line
        for instants in began.values():
            instants.insert(0, transaction.now)


def _has_place(state: RunState | None, line: str) -> bool:
    return state is not None and state.line == line and state.placed_at is not None and not state.is_final


def count_places(transaction: Transaction, line: str) -> int:
    """How many places are taken, as this transaction leaves it."""
    stored: int = transaction.rows("count_places", line)[0][0]
    return stored + sum(_has_place(one.state, line) - _has_place(one.before, line) for one in transaction.altered)


def _waiting(transaction: Transaction, line: str) -> Iterator[RunState]:
    """Those who wait in a line, whose turn it is next first."""
    altered = {one.state.key: one.state for one in transaction.altered}
    stored = transaction.keys("next_in_line", line, _AT_ONCE + 1 + len(altered))
    known = (transaction.state(key) for key in stored if key not in altered)  # where the line is full, one is read
    joined = (
        one
        for one in altered.values()
        if one.line == line and one.placed_at is one.wake_at is one.pause_at is one.ended_at is None
    )
    return merge(known, sorted(joined, key=_turn), key=_turn)


def _turn(state: RunState) -> tuple[int, int]:
    """Whose turn it is before whose."""
    return state.created_at - state.head_start, state.key


def recent_starts(transaction: Transaction, line: str, quota: Quota) -> list[int]:
    """When runs of a line began or got their places in the current period, newest first; enough to judge the rate."""
    assert quota.starts is not None, "only for a limit with a rate"
    since, lines = _period_start(transaction, quota), (line, line + SIDE)
    altered = {one.state.key: one.state for one in transaction.altered}
    stored = transaction.rows("starts_in_line", *lines, since, quota.starts + len(altered))
    instants = [at for at, key in stored if key not in altered]
    instants += [one.placed_at for one in altered.values() if one.line in lines and one.placed_at is not None]
    return sorted((at for at in instants if at > since), reverse=True)


def _period_start(transaction: Transaction, quota: Quota) -> int:
    return transaction.now - quota.per_ms * US_PER_MS


def is_rated(state: RunState) -> bool:
    """Whether a claim would begin a run that was admitted under a rate. One that is being cancelled never waits."""
    is_about_to_begin = state.ready_at is not None and state.started_at is None and state.cancel == "none"
    return is_about_to_begin and state.placed_at is not None and parse_policy(state.policy).quota.starts is not None


def hold_back(transaction: Transaction, key: int) -> bool:
    """Before a run begins: queue it again if as many have begun as its rate allows. Returns whether it was queued.

    Only runs that have begun count here, so one that has a place and is never claimed holds up no other.
    """
    state = transaction.state(key)
    if state.line is None or not is_rated(state):
        return False
    line, quota = main_line(state.line), parse_policy(state.policy).quota
    assert quota.starts is not None, "is_rated has checked it"
    lines = line, line + SIDE
    if (line, quota) not in transaction.stored_begins:
        lock(transaction, line)
        rows = transaction.rows("begun_in_line", *lines, _period_start(transaction, quota), quota.starts)
        transaction.stored_begins[line, quota] = sorted((at for (at,) in rows), reverse=True)
    stored = transaction.stored_begins[line, quota]
    left = quota.starts - sum(one.state.line in lines and _has_just_begun(one) for one in transaction.altered)
    if len(stored) < left:
        return False
    oldest = stored[left - 1] if left > 0 else transaction.now
    transaction.apply(key, c.WaitInLine(oldest + quota.per_ms * US_PER_MS))
    transaction.keep()
    return True


def _has_just_begun(run: Altered) -> bool:
    return run.state.started_at is not None and (run.before is None or run.before.started_at is None)


def remember_start(transaction: Transaction, state: RunState, quotas: Quotas) -> None:
    """Keep the start of a run that is being deleted for as long as it counts against a rate."""
    if state.line is not None and state.placed_at is not None:
        until = state.placed_at + quotas.of(state).per_ms * US_PER_MS
        if until > transaction.now:
            transaction.change("add_deleted_start", main_line(state.line), state.placed_at, until)


def line_below(transaction: Transaction, line: str | None, parent: int | None) -> str | None:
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


def waiting(reading: Reading, state: RunState) -> tuple[Waiting, ...]:
    """What there is to say of a run that waits for a place: who has one, and how many stand before it."""
    if not is_queued(state):
        return ()
    holder = reading.rows("places", (state.line, 1))
    before = reading.rows("count_before", (state.line, state.created_at - state.head_start, state.key))[0][0]
    told = f"{before} ahead in line" if before else "next in line"
    return (
        Waiting(
            kind="place", since=to_datetime(state.created_at), run_id=holder[0][1] if holder else None, prompt=told
        ),
    )
