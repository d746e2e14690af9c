"""Accounts for every record: nothing new starts, and the run does not end, until the code has claimed them all.

The code claims a record by making the same call at its position. Unchanged code has done so for every record by the
time that it has received all recorded outcomes. Workers and `osp check` both get their verdict here.
"""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from osprotocol._lifecycle.formats import FIRST_FORMAT
from osprotocol._lifecycle.positions import after, behind, furthest, groups_around, host_of, is_past
from osprotocol._runtime.core.mismatch import Difference
from osprotocol._runtime.core.patches import take_own_patch
from osprotocol._runtime.core.renumbering import renumber
from osprotocol._runtime.records import Recorded
from osprotocol._runtime.replay import Replay
from osprotocol._runtime.signals import Unwind

if TYPE_CHECKING:
    from osprotocol._runtime.core.attempt import Attempt

_UNREAD = "osprotocol unread"
_WAITS = "it is waiting for something else"


def open_records(replay: Replay, code: str) -> dict[str, Recorded]:
    """Return the operations that have begun and whose outcome the code has not received, by position.

    Those that the journal itself has left behind do not count: the losers of races, and what a release passed over.
    Nor do those that a failure interrupted, if the `code` is the same: its next attempt may take another path.
    """
    found = {
        at: one
        for at, one in replay.recorded.items()
        if one.completed is None and (one.last.number > replay.retry_event or one.code != code)
    }
    if not found or next(iter(found)) == next(reversed(replay.recorded)):
        return found
    operations = {at for at, one in replay.recorded.items() if one.kind != "value"}
    reached, groups = furthest(operations), {group for at in operations for group in groups_around(at)}
    return {
        at: one
        for at, one in found.items()
        if not is_past(reached, after(at))
        and at not in groups
        and operations.isdisjoint(groups_around(at))
        and not _is_answer_passed(replay, one)
    }


def _is_answer_passed(replay: Replay, request: Recorded) -> bool:
    """Return whether hosted code, under a release up to 0.2.0, skipped an answer and began another wait."""
    closed = replay.answered.get(request.position)
    if closed is None or request.format > FIRST_FORMAT or not host_of(request.position):
        return False
    waits = (one.begun for one in replay.recorded.values() if one.format == FIRST_FORMAT and one.kind != "step")
    return any(begun is not None and begun.number > closed.number for begun in waits)


def check_suspended(attempt: Attempt) -> None:
    """Stop the run if a record is unclaimed, and its code, which is suspended, can no longer claim it."""
    missing = attempt.replay.expected
    if missing is None or missing.position in attempt.waits or attempt.pending_lookups:
        return
    branches = attempt.branches.values()
    may_continue = any(one.is_foreign or (one.hosted is not None and one.hosted.may_continue) for one in branches)
    with suppress(Unwind):  # the store has failed
        if not _is_passed(attempt, missing.position) and (may_continue or renumber(attempt, missing)):
            return
        stop_if_unclaimed(attempt, _WAITS)


def _is_passed(attempt: Attempt, position: str) -> bool:
    """Return whether the innermost live branch around a position has reached or passed it."""
    around = (one for one in attempt.branches.values() if position.startswith(one.prefix))
    branch = max(around, key=lambda one: len(one.prefix))
    number, is_in_group, _ = position.removeprefix(branch.prefix).partition(".")
    return branch.count > int(number) or (branch.count == int(number) and not (is_in_group and branch.hosted))


def check_before_value(attempt: Attempt, position: str) -> None:
    """Stop the run before it records a value past an unclaimed record, which repaired code would then trip over.

    Raises:
        Unwind: the run was stopped.
    """
    missing = attempt.replay.expected
    if missing is not None and behind([position], [missing.position]):
        stop_if_unclaimed(attempt, "it has passed that position")
        raise Unwind


def account_for_unread(attempt: Attempt, position: str) -> None:
    """Note that a branch was stopped before it got a recorded answer, unless an earlier pass has used that answer.

    Raises:
        Unwind: one has, so new code has changed the winner of a race. The run was stopped.
    """
    replay, recorded = attempt.replay, attempt.replay.recorded.get(position)
    if attempt.unwinding or (position, _UNREAD) in replay.patches:
        return
    if recorded is None or not replay.has_passed(after(position)):
        take_own_patch(attempt, position, _UNREAD)
    elif recorded.format > FIRST_FORMAT and recorded.code != attempt.workflow.code:
        _stop(attempt, recorded, "another branch ends before it gets the answer")
        raise Unwind


def may_be_unread(replay: Replay, request: Recorded) -> bool:
    """Return whether earlier passes may have left the answer to a request unread."""
    return request.completed is None or (request.position, _UNREAD) in replay.patches


def stop_if_unclaimed(attempt: Attempt, how: str) -> bool:
    """Stop the run if a record is unclaimed, and return whether one is. `how` says what the code did instead."""
    missing = attempt.replay.expected
    if missing is not None:
        _stop(attempt, missing, how)
    return missing is not None


def _stop(attempt: Attempt, missing: Recorded, how: str) -> None:
    text = f"At position {missing.position}, the journal has {missing.description}, but the code does not: {how}"
    attempt.stop_for_mismatch(Difference(missing.position, missing.description, f"nothing: {how}", text, {}))
