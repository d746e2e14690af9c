"""Accounts for every record: nothing new starts, and the run does not end, until the code has claimed them all.

The code claims a record by making the same call at its position. Unchanged code has done so for every record by the
time that it has received all recorded outcomes. Workers and `osp check` both get their verdict here.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from typing import NamedTuple

from osprotocol._lifecycle.formats import FIRST_FORMAT
from osprotocol._lifecycle.positions import after, furthest, group_of, groups_around, is_past
from osprotocol._lifecycle.saga_records import COMPLETED, SAGA, STARTED, UNDO_REGISTERED
from osprotocol._runtime.calls.compare import Difference
from osprotocol._runtime.calls.describe import Caller
from osprotocol._runtime.compat.old_journals import is_answer_passed
from osprotocol._runtime.core.branches import Branch
from osprotocol._runtime.core.journal import Journal
from osprotocol._runtime.core.pending_work import PendingWork
from osprotocol._runtime.core.scheduler import Scheduler
from osprotocol._runtime.replay.cursor import ReplayCursor
from osprotocol._runtime.replay.history import History
from osprotocol._runtime.replay.records import Recorded
from osprotocol._runtime.signals import Unwind
from osprotocol._runtime.stored.markers import UnreadAnswer

_CALLS_OF_SAGAS = (STARTED, UNDO_REGISTERED, COMPLETED)


class _Level(NamedTuple):
    """How far a branch has got under one prefix: its own, or that around a block of `ctx.saga` that it is in."""

    prefix: str
    operations: int  # how many it has called under that prefix
    is_inside_last: bool  # code still runs in the last of them, which is a block or a `ctx.host`


def open_records(caller: Caller) -> dict[str, Recorded]:
    """Return the operations that have begun and whose outcome the code has not received, by position.

    Those that the journal itself has left behind do not count: the losers of races, and what a release passed over.
    Nor do those that a failure interrupted, if the code is the same: its next attempt may take another path.
    Likewise, a step that a stop interrupted counts only after an edit. A registered undo always counts, and
    so do the edges of a saga: a timeout must not roll back a block whose end the replay has yet to reach.
    """
    recorded = caller.history.recorded
    unfinished = (record for record in recorded.values() if record.completed is None)
    found = {record.position: record for record in unfinished if not _may_take_other_path(caller, record)}
    has_later_records = bool(found) and next(iter(found)) != next(reversed(recorded))
    if has_later_records:
        found = _not_left_behind(caller.history, found)
    if caller.history.counts[STARTED]:
        found |= {position: record for position, record in recorded.items() if record.last.type in _CALLS_OF_SAGAS}
    return found


def _may_take_other_path(caller: Caller, unfinished: Recorded) -> bool:
    """Return whether a failure or a stop has interrupted an operation of this same code."""
    history = caller.history
    is_from_failed_attempt = unfinished.last.number <= history.retry_event
    if is_from_failed_attempt and unfinished.code == caller.workflow.code:
        return True
    return unfinished.position in history.interrupted and caller.has_written(unfinished)


def _not_left_behind(history: History, unfinished: dict[str, Recorded]) -> dict[str, Recorded]:
    operations = {position for position, record in history.recorded.items() if record.kind not in ("value", SAGA)}
    groups = {group for position in operations for group in groups_around(position)}
    reached = furthest(operations)
    found = {}
    for position, record in unfinished.items():
        is_passed = is_past(reached, after(position)) or is_answer_passed(history, record)
        # Other code has put a group in its place, or an operation in the place of its group.
        is_replaced = position in groups or not operations.isdisjoint(groups_around(position))
        if not (is_passed or is_replaced):
            found[position] = record
    return found


def is_stuck(cursor: ReplayCursor, scheduler: Scheduler, pending_work: PendingWork) -> bool:
    """Return whether a record is unclaimed, and the suspended code cannot claim it, even with an edited hosted call."""
    missing = cursor.expected
    if missing is None or missing.position in scheduler.waits or scheduler.pending_lookups:
        return False
    branches = scheduler.branches.values()
    if _is_passed(branches, missing.position):
        return True
    if pending_work.may_call_unprompted:
        return False
    host = group_of(missing.position)
    hosted = next((one.hosted for one in branches if one.position == host), None)
    return hosted is None or not hosted.renumber(missing)


def _is_passed(branches: Iterable[Branch], position: str) -> bool:
    """Return whether the innermost live branch around a position has reached or passed it."""
    around = (level for branch in branches for level in _levels_of(branch) if position.startswith(level.prefix))
    innermost = max(around, key=lambda level: len(level.prefix))
    number, is_in_group, _ = position.removeprefix(innermost.prefix).partition(".")
    if innermost.operations != int(number):
        return innermost.operations > int(number)
    return not (is_in_group and innermost.is_inside_last)


def _levels_of(branch: Branch) -> Iterator[_Level]:
    """Yield the levels of a branch, from the outermost."""
    for outer in branch.outside:
        yield _Level(outer.prefix, outer.operations, is_inside_last=True)
    yield _Level(branch.prefix, branch.count, is_inside_last=branch.hosted is not None)


def account_for_unread(journal: Journal, position: str, stop: Callable[[Difference], None]) -> None:
    """Note that a branch was stopped before it got a recorded answer, unless an earlier pass has used that answer.

    Raises:
        Unwind: one has, so new code has changed the winner of a race. The run was stopped.
    """
    history, recorded = journal.history, journal.history.recorded.get(position)
    if journal.claim.is_over or history.markers.has(position, UnreadAnswer()):
        return
    if recorded is None or not history.has_passed(after(position)):
        journal.mark(position, UnreadAnswer())
    elif recorded.format > FIRST_FORMAT and recorded.code != journal.claim.workflow.code:
        stop(not_claimed(recorded, "another branch ends before it gets the answer"))
        raise Unwind


def may_be_unread(history: History, request: Recorded) -> bool:
    """Return whether earlier passes may have left the answer to a request unread."""
    return request.completed is None or history.markers.has(request.position, UnreadAnswer())


def not_claimed(missing: Recorded, how: str) -> Difference:
    """Describe a record that the code has not claimed. `how` says what it did instead."""
    text = f"At position {missing.position}, the journal has {missing.description}, but the code does not: {how}"
    return Difference(missing.position, missing.description, f"nothing: {how}", text, {})
