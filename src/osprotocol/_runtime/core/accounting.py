"""Checks that replayed code makes every call that the journal has recorded.

The code *claims* a record by making the same call at the record's position; this is unrelated to the worker's `Claim`
of the run. Unchanged code has claimed every record by the time it has received all recorded outcomes, so a record that
stays unclaimed means that the code has changed. Nothing new starts, and the run does not end, until all records are
claimed.

1. `Attempt.start` passes `open_records` to the `ReplayCursor`, which expects them besides the recorded outcomes.
2. Whenever no branch waits for the next expected record, `Attempt._replay_next` asks `is_stuck_after_renumbering`.
3. If the code is stuck, or ends too early, `unclaimed_difference` describes the mismatch for a person.

A branch may also be stopped before it receives the answer to a request, as the loser of a race is.
`record_unread_answer` marks that, so that later passes can tell it from a change of the code.

A position such as ``3.2.4`` is the fourth operation in branch ``3.2`` of the *group* at ``3``: a gather, map, race,
saga block or `ctx.host`. Here, the branch's *prefix* includes the last dot: ``3.2.``.
"""

from collections.abc import Callable, Iterable, Iterator
from typing import NamedTuple

from osprotocol._legacy.hosts import was_answer_skipped
from osprotocol._legacy.stops import marks_unread_answers
from osprotocol._lifecycle.positions import group_of, groups_around, is_past, last_operation_by_branch, next_position
from osprotocol._lifecycle.saga_records import COMPLETED, SAGA, STARTED, UNDO_REGISTERED
from osprotocol._runtime.calls.compare import Difference
from osprotocol._runtime.calls.describe import Caller
from osprotocol._runtime.core.branches import Branch
from osprotocol._runtime.core.journal import Journal
from osprotocol._runtime.core.pending_work import PendingWork
from osprotocol._runtime.core.scheduler import Scheduler
from osprotocol._runtime.replay.cursor import ReplayCursor
from osprotocol._runtime.replay.history import History
from osprotocol._runtime.replay.records import Recorded
from osprotocol._runtime.signals import Unwind
from osprotocol._runtime.stored.markers import UnreadAnswer

_SAGA_RECORD_TYPES = (STARTED, UNDO_REGISTERED, COMPLETED)
"""The records of a `ctx.saga` that the code always has to claim: the block's start, each undo, and the block's end."""


class _Level(NamedTuple):
    """How far a branch has got under one prefix of positions.

    A branch has one level, plus another for each `ctx.saga` block that it is in.
    """

    prefix: str
    operations: int  # How many operations the branch has called under this prefix.
    is_inside_last: bool  # Code is still running inside the last operation, which is a saga block or a `ctx.host`.


def open_records(caller: Caller) -> dict[str, Recorded]:
    """Return by position the records that the code must claim, although the replay has no outcome to deliver for them.

    These are the operations that have begun and have no recorded outcome, with three exceptions:

    - Operations that the journal has left behind: the losers of races, and skipped answers.
    - Operations that a failure interrupted, if the *code version* is the same. The next attempt may take another path.
    - Steps that were running when an earlier pass stopped, if the *source* is the same.

    The code version is the workflow's declared ``version=``, if it has one. So an edit that keeps that version changes
    only the source.

    The start of a saga, its registered undos and its end always count too. Otherwise a timeout could roll back a block
    whose end the replay has yet to reach.

    Args:
        caller: holds the run's history and the workflow that this pass executes.
    """
    recorded = caller.history.recorded
    unfinished = (record for record in recorded.values() if record.completed is None)
    open_by_position = {record.position: record for record in unfinished if not _may_take_other_path(caller, record)}
    # Only a later record can leave another behind. Both dicts are in the order in which the records were added, so the
    # search is skipped if the first open record is the last of all.
    has_later_records = bool(open_by_position) and next(iter(open_by_position)) != next(reversed(recorded))
    if has_later_records:
        open_by_position = _not_left_behind(caller.history, open_by_position)
    if caller.history.counts[STARTED]:  # The run has a saga.
        open_by_position |= {
            position: record for position, record in recorded.items() if record.last.type in _SAGA_RECORD_TYPES
        }
    return open_by_position


def _may_take_other_path(caller: Caller, unfinished: Recorded) -> bool:
    """Return whether an unfinished operation falls under the second or third exception of `open_records`."""
    history = caller.history
    # `retry_event_number` is that of the event that ended the previous attempt; 0 if there was none.
    is_from_failed_attempt = unfinished.last.number <= history.retry_event_number
    if is_from_failed_attempt and unfinished.code == caller.workflow.code:
        return True
    # The step was running when its worker stopped, and the source that began it is the one that runs now.
    return unfinished.position in history.interrupted and caller.has_written(unfinished)


def _not_left_behind(history: History, unfinished: dict[str, Recorded]) -> dict[str, Recorded]:
    """Return the unfinished records that no later pass has moved beyond or replaced, by position."""
    # Recorded values, such as `ctx.now()`, and the records of sagas do not count as progress.
    operations = {position for position, record in history.recorded.items() if record.kind not in ("value", SAGA)}
    groups = {group for position in operations for group in groups_around(position)}
    reached = last_operation_by_branch(operations)
    still_open = {}
    for position, record in unfinished.items():
        # `is_past` includes the position that it gets, hence the next one. So this asks whether a later operation of
        # the record's branch, or of a branch around it, has been recorded.
        is_passed = is_past(reached, next_position(position)) or was_answer_skipped(history, record)
        # Changed code has recorded a group at this position, or a single operation in place of a group around it.
        is_replaced = position in groups or not operations.isdisjoint(groups_around(position))
        if not (is_passed or is_replaced):
            still_open[position] = record
    return still_open


def is_stuck_after_renumbering(cursor: ReplayCursor, scheduler: Scheduler, pending_work: PendingWork) -> bool:
    """Let hosted code claim the record that the replay expects next, and return whether no code ever will.

    Call this while all branches are suspended. If the record is inside a `ctx.host`, the hosted code may *renumber* an
    edited call, that is, give it the record's position. A wrong False only delays the verdict; a wrong True stops a
    healthy run.
    """
    missing = cursor.expected
    # Not stuck: nothing is expected, a branch waits for the record, or a read in flight may still resume a branch.
    if missing is None or missing.position in scheduler.waits or scheduler.pending_lookups:
        return False
    branches = scheduler.branches.values()
    if _is_passed(branches, missing.position):
        return True
    if pending_work.may_call_unprompted:  # Some code may still make a call without receiving an outcome first.
        return False
    # The last chance is an edited call in the `ctx.host` around the record, if there is such a host.
    host_position = group_of(missing.position)
    hosted = next((branch.hosted for branch in branches if branch.position == host_position), None)
    return hosted is None or not hosted.renumber(missing)


def _is_passed(branches: Iterable[Branch], position: str) -> bool:
    """Return whether the innermost live branch around a position has already reached or passed that position.

    For example, ``3.2.4`` is passed once branch ``3.2`` has called four operations. If that branch is not alive, it is
    passed once the workflow has called three, unless code is still running inside the third.
    """
    levels_around = (level for branch in branches for level in _levels_of(branch) if position.startswith(level.prefix))
    innermost = max(levels_around, key=lambda level: len(level.prefix))
    # Split ``3.2.4`` under the prefix ``3.2.`` into 4 and no rest, or under the empty prefix into 3 and ``2.4``.
    number, dot_if_nested, _ = position.removeprefix(innermost.prefix).partition(".")
    if innermost.operations != int(number):
        return innermost.operations > int(number)
    # The branch's last operation is the position itself, or a group around it. Only a group whose code still runs can
    # yet reach the position.
    return not (dot_if_nested and innermost.is_inside_last)


def _levels_of(branch: Branch) -> Iterator[_Level]:
    """Yield the levels of a branch, outermost first."""
    for outer in branch.outer_levels:
        yield _Level(outer.prefix, outer.operations, is_inside_last=True)
    yield _Level(branch.prefix, branch.count, is_inside_last=branch.hosted is not None)


def record_unread_answer(journal: Journal, position: str, stop: Callable[[Difference], None]) -> None:
    """Record that a branch was stopped before it received the answer to the request at a position.

    - If no earlier pass has continued after the request, an `UnreadAnswer` marker is written.
    - If one has, it received the answer, and changed code has given the race another winner. `stop` is called with the
      difference.
    - But nothing happens in that case if the code version is the same, or the earlier pass wrote no such markers.

    Raises:
        Unwind: `stop` was called.
    """
    history, recorded = journal.history, journal.history.recorded.get(position)
    if journal.claim.is_over or history.markers.has(position, UnreadAnswer()):
        return
    # No earlier pass has continued after the request, so none can be shown to have used the answer.
    if recorded is None or not history.has_passed(next_position(position)):
        journal.mark(position, UnreadAnswer())
    elif marks_unread_answers(recorded) and recorded.code != journal.claim.workflow.code:
        stop(unclaimed_difference(recorded, "another branch ends before it gets the answer"))
        raise Unwind


def may_be_unread(history: History, request: Recorded) -> bool:
    """Return whether earlier passes may have left the answer to a request unread."""
    return request.completed is None or history.markers.has(request.position, UnreadAnswer())


def unclaimed_difference(missing: Recorded, how: str) -> Difference:
    """Describe a record that the code has not claimed. `how` says what the code did instead, as in "it returned"."""
    text = f"At position {missing.position}, the journal has {missing.description}, but the code does not: {how}"
    return Difference(missing.position, missing.description, f"nothing: {how}", text, {})
