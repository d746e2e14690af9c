"""Finds the recorded rollbacks that a new run cannot replay, because it has to request a decision again.

A replay opens no request until it has replayed all records. So the branch of a *dropped* decision stands still, and
never raises the error, or wins the race, that made a saga roll back. That rollback is *lost*. Positions do not show
this, since a rollback is a branch of its own, and its saga may be parallel to the decision.

The journal does not say which branch has stopped a group. So a rollback counts as lost only if no outcome that the new
run keeps could lead to it, or if the cause does not matter: the rollback had no undos, and no kept record came later.
The new run then simply rolls back again if it has to, as after a crash.

`_engine/runs/reapproval.py` decides what becomes of the saga.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import NamedTuple

from osprotocol._lifecycle.positions import (
    are_concurrent,
    group_of,
    groups_around,
    is_past,
    last_operation_by_branch,
    next_position,
    outermost,
)
from osprotocol._runtime.replay.history import History
from osprotocol._runtime.replay.saga_blocks import is_in_rollback, undos_by_block
from osprotocol._runtime.stored.markers import UnreadAnswer


class SuspectRollback(NamedTuple):
    """A finished rollback that a dropped decision may have led to.

    Attributes:
        saga: the position of its saga.
        start_number: the number of the event that began it.
        positions: the positions of its records.
        has_undos: whether the saga had registered an undo.
        decisions: the positions of those decisions.
    """

    saga: str
    start_number: int
    positions: list[str]
    has_undos: bool
    decisions: list[str]


def lost_rollbacks(history: History, dropped: Collection[str], set_aside: Collection[str]) -> Iterator[SuspectRollback]:
    """Yield the lost rollbacks, oldest first.

    Args:
        history: the history that the new run would inherit.
        dropped: the positions of the requests and child runs whose outcomes the new run does not get.
        set_aside: these positions, and those of the operations that follow them.
    """
    recorded = history.recorded
    suspects = sorted(_rollbacks_near(history, dropped), key=lambda rollback: rollback.start_number)
    gone = set(set_aside)
    empty = {position for rollback in suspects if not rollback.has_undos for position in rollback.positions}
    newest_kept_number = max((recorded[position].last.number for position in recorded.keys() - gone - empty), default=0)
    outcomes = _by_group(position for position in history.order if position in recorded)
    for rollback in suspects:
        # With a decision, the saga loses the undos that follow it, and so could not replay their records.
        loses_undos = rollback.has_undos and rollback.saga in groups_around(rollback.decisions[0])
        is_needless = not rollback.has_undos and rollback.start_number > newest_kept_number
        kept = (position for position in outcomes[outermost(rollback.saga)] if position not in gone)
        if loses_undos or is_needless or _lacks_cause(history, rollback, kept):
            # The end of this rollback may have caused a later one.
            gone.update(rollback.positions)
            yield rollback


def _rollbacks_near(history: History, dropped: Collection[str]) -> Iterator[SuspectRollback]:
    """Yield the finished rollbacks of the sagas that contain a dropped decision, or were stopped beside one."""
    blocks = history.saga_blocks()
    undos = undos_by_block(history.recorded, blocks)
    decisions_by_group = _by_group(dropped)
    positions_by_saga = defaultdict(list)
    for position in history.recorded:
        if is_in_rollback(position, blocks):
            positions_by_saga[group_of(position)].append(position)
    for saga, block in blocks.items():
        if block.rolling_back is None or block.rolled_back is None:
            continue
        decisions = decisions_by_group[saga]
        if not decisions and block.cause == "stop":
            decisions = [decision for decision in decisions_by_group[outermost(saga)] if are_concurrent(decision, saga)]
        if decisions:
            yield SuspectRollback(
                saga, block.rolling_back.number, positions_by_saga[saga], bool(undos[saga]), decisions
            )


def _by_group(positions: Iterable[str]) -> Mapping[str, list[str]]:
    """Return the `positions` that are inside each group, at any depth, by the position of the group."""
    positions_by_group = defaultdict(list)
    for position in positions:
        for group in groups_around(position):
            positions_by_group[group].append(position)
    return positions_by_group


def _lacks_cause(history: History, rollback: SuspectRollback, kept_outcomes: Iterable[str]) -> bool:
    """Return whether the kept outcomes cannot lead to a rollback without one of its decisions."""

    def is_earlier(position: str) -> bool:
        return history.recorded[position].last.number < rollback.start_number

    outcomes = list(filter(is_earlier, kept_outcomes))
    decisions = filter(is_earlier, rollback.decisions)
    return any(_is_only_cause(history, decision, rollback.saga, outcomes) for decision in decisions)


def _is_only_cause(history: History, decision: str, saga: str, outcomes: Iterable[str]) -> bool:
    """Return whether none of the `outcomes` could have rolled a saga back without a decision in it or beside it."""
    record = history.recorded[decision]
    # A stopped branch reads no answer, except in its cleanup. So no group around an answer that was read had stopped.
    is_read = record.kind == "request" and not history.markers.has(decision, UnreadAnswer())
    shows_no_stop = is_read and not history.markers.is_cleanup(decision)
    running_groups = set(groups_around(decision) if shows_no_stop else ())
    stoppable_groups = set(groups_around(decision if saga in groups_around(decision) else saga)) - running_groups
    reached = last_operation_by_branch((decision, saga))

    def may_be_cause(outcome: str) -> bool:
        groups = set(groups_around(outcome))
        # A saga beside the decision was stopped, which its own work cannot do.
        is_own_work = saga in groups and saga not in groups_around(decision)
        if is_own_work or is_past(reached, next_position(outcome)):
            return False
        return history.recorded[outcome].last.number > record.last.number or not groups.isdisjoint(stoppable_groups)

    return not any(map(may_be_cause, outcomes))
