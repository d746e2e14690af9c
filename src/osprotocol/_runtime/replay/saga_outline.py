"""`SagaOutline`: the view of a history in which each saga that has rolled back is a single operation.

`retry_plan.py` plans a retry on this view, because such a saga must be replayed whole or begin again. Keeping only a
part would reuse work that was undone, or replay an undo without its work. The planner asks three things, in order:

1. What failed, and what may be repeated? See the section "what failed".
2. Which sagas in parallel branches begin again (`stopped_by`), and which stay (`pinned_positions`)?
3. Which positions of the full history does the plan stand for (`expanded`)?

Terms:

- A *block* is one `ctx.saga`, identified by its position. A *group* is an operation with branches, such as a gather, a
  race or a block.
- The *causes* are the positions of the failures that led to the error which ended the attempt. `SagaBlock.cause` is
  something else: a word for why a block rolled back.
- The *repeats* are the positions of the failures that the retry executes again.
- A block is *stopped* if it rolled back because a parallel branch failed or won a race. It is *interrupted* if the
  reason came from outside the code: a cancel, the run's timeout, or a deploy that *abandoned* it
  (`operations/sagas/abandoned.py`).
- `reached` has the number of the last operation in each branch. With it, `is_past(reached, next_position(p))` asks
  whether any operation comes after ``p`` (`_lifecycle/positions.py`).
"""

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Any

from osprotocol._lifecycle import saga_records
from osprotocol._lifecycle.positions import (
    downstream_of,
    groups_around,
    is_past,
    last_operation_by_branch,
    next_position,
)
from osprotocol._runtime.replay.history import History
from osprotocol._runtime.replay.records import Recorded
from osprotocol._runtime.replay.saga_blocks import (
    block_of,
    is_in_rollback,
    last_undo_number_by_block,
    outermost_rolled_back,
)
from osprotocol._runtime.stored.markers import AbandonedSaga

_INTERRUPTION_CAUSES = ("cancel", "timeout", "cut-off")
"""The causes of a rollback that come from outside the code: a cancel, the run's timeout, or the end of its cleanup
time."""


class SagaOutline:
    """What the sagas in a history mean for its retry. The given history is not changed.

    Attributes:
        rolled_back_blocks: the outermost blocks that have rolled back, by position.
        history: the collapsed history. It has one record for each of those blocks, whose outcome is the end of the
            rollback, and none of the records inside them.
    """

    def __init__(self, full_history: History) -> None:
        self._full_history = full_history
        self._blocks = full_history.saga_blocks()
        self.rolled_back_blocks = outermost_rolled_back(self._blocks)
        self._records_by_block: dict[str, list[Recorded]] = {position: [] for position in self.rolled_back_blocks}
        """The records that were collapsed into each rolled-back block. `_collapse` fills the lists."""
        self.history = self._collapse() if self.rolled_back_blocks else full_history

    def _collapse(self) -> History:
        """Return the history with one record for each rolled-back block, and collect the records inside the blocks."""
        recorded: dict[str, Recorded] = {}
        block_by_end_position: dict[str | None, str] = {}
        for position, record in self._full_history.recorded.items():
            block = block_of(position, self.rolled_back_blocks)
            if block is None:
                recorded[position] = record
            elif block != position:
                self._records_by_block[block].append(record)
            elif (end := self.rolled_back_blocks[block].rolled_back) is not None:  # `record` is the block's start
                # The block's record has no digest (None). It begins with the block's start, and its outcome is the
                # rollback's end.
                recorded[block] = Recorded(record.kind, record.name, None, begun=record.last)
                recorded[block].completed = end._replace(position=block)
                block_by_end_position[end.position] = block
        # In the order of outcomes, a block takes the place of the end of its rollback. Its other outcomes drop out.
        order = (block_by_end_position.get(position, position) for position in self._full_history.order)
        return self._full_history.with_operations(recorded, [position for position in order if position in recorded])

    def expanded(self, positions: Sequence[str]) -> tuple[str, ...]:
        """Return the `positions`, followed by all positions inside the rolled-back blocks among them."""
        inside = (record.position for block in positions for record in self._records_by_block.get(block, ()))
        return (*positions, *inside)

    def is_in_block(self, position: str) -> bool:
        """Return whether `position` is a block's own or inside a block, however that block has ended."""
        return block_of(position, self._blocks) is not None

    # -------------------------------------------------------------- what failed

    def collapse_causes(self, positions: Iterable[str]) -> list[str]:
        """Return the causes of a failure, with each position inside a rolled-back block replaced by the block's.

        A stopped block is only a consequence of another failure, so it is left out. If nothing else remains, the
        stopped blocks do count, since the code itself has then raised.
        """
        causes = dict.fromkeys(block_of(position, self.rolled_back_blocks) or position for position in positions)
        return [cause for cause in causes if not self.was_stopped(cause)] or list(causes)

    def was_stopped(self, position: str) -> bool:
        """Return whether `position` is that of a block that rolled back because its branch was stopped."""
        return position in self.rolled_back_blocks and self.rolled_back_blocks[position].cause == "stop"

    def failures(self, causes: Collection[str]) -> dict[str, dict[str, Any]]:
        """Return the failure of each rolled-back block that raised an error or is among the `causes`, by position.

        `causes` are positions in the full history, not those from `collapse_causes`. Each failure has the form of
        `Recorded.failure`, with only the entry ``terminal``.
        """
        cause_positions = set(causes)
        return {
            position: {"terminal": self._is_terminal(position, cause_positions)}
            for position, block in self.rolled_back_blocks.items()
            if block.cause == "error" or position in cause_positions
        }

    def _is_terminal(self, block: str, causes: Collection[str]) -> bool:
        """Return whether a block rolled back for a reason that an automatic retry must not repeat.

        Such a reason is a denied approval or a terminal failure in the block's body.
        """
        body = [record for record in self._records_by_block[block] if not is_in_rollback(record.position, self._blocks)]
        # A withdrawn step or child run was only stopped because its caller no longer waited for it.
        failed = [record for record in body if record.is_denied or (record.failure and not record.was_withdrawn)]
        reasons = [record for record in failed if record.position in causes]
        if not reasons and block not in causes:
            # No cause points at this block, so the code has caught the block's exception. The last failure in the body
            # is the likeliest reason for that exception.
            reasons = failed[-1:]
        return any(record.is_denied or (record.failure or {}).get("terminal") for record in reasons)

    def unrepeatable_failures(self, failures: Iterable[str]) -> set[str]:
        """Return the `failures` that a retry must not repeat, among those inside blocks that have not rolled back.

        A failure is unrepeatable for either of two reasons:

        - The block registered an undo after it. Repeating the failure would reopen the block without that undo,
          although the work that the undo covers is done.
        - The block has completed, and other work has followed. Reopened, it could roll back beneath work that relies on
          it.
        """
        if not self._blocks:
            return set()
        recorded = self.history.recorded
        last_undo_numbers = last_undo_number_by_block(recorded, self._blocks)
        reached = last_operation_by_branch(recorded)
        unrepeatable = set()
        for position in failures:
            block = block_of(position, self._blocks)
            if block is None:
                continue
            is_relied_on = self._blocks[block].completed is not None and is_past(reached, next_position(block))
            # These are event numbers, so the higher one came later.
            if is_relied_on or last_undo_numbers.get(block, 0) > recorded[position].last.number:
                unrepeatable.add(position)
        return unrepeatable

    def interrupted_blocks(self) -> list[str]:
        """Return the blocks that rolled back because of a cancel or the run's timeout, or were abandoned.

        The code does not lead to such a rollback, so these blocks have to begin again.
        """
        markers = self._full_history.markers
        return [
            position
            for position, block in self.rolled_back_blocks.items()
            if block.cause in _INTERRUPTION_CAUSES or markers.has(position, AbandonedSaga())
        ]

    def blocks_ended_after_interruption(self) -> list[str]:
        """Return the blocks whose rollback ended after a cancel or the run's timeout, whatever had caused it."""
        # The number is 0 if the attempt was not interrupted.
        interruption_number = self._full_history.interruption_event_number
        return [
            position
            for position in self.rolled_back_blocks
            if 0 < interruption_number < self.history.recorded[position].last.number
        ]

    # --------------------------------------- sagas in branches beside a failure

    def stopped_by(self, repeats: Collection[str]) -> list[str]:
        """Return the blocks that may have been stopped by one of the failures in `repeats`.

        Without that failure they would continue, so they have to begin again.
        """
        return [block for block, group in self._stopped_after(repeats).items() if group is None]

    def _stopped_after(self, repeats: Collection[str]) -> dict[str, str | None]:
        """Return the stopped blocks whose rollback ended after a failure in `repeats`, in a group around the block.

        Each block maps to what stopped it. For a block at ``1.2.1`` and a failure at ``1.1.1``, that is None: the
        failure may have. But if the block is at ``1.2.1.1.1``, in a race at ``1.2.1`` that has no failure and is
        followed by ``1.2.2``, the block has lost that race, and maps to ``1.2.1``.
        """
        stopped = list(filter(self.was_stopped, self.rolled_back_blocks))
        if not stopped:
            return {}
        recorded = self.history.recorded
        first_failure_by_group = _first_outcome_by_group(recorded, repeats)
        reached = last_operation_by_branch(
            position for position in recorded if not self.history.markers.is_cleanup(position)
        )
        stopping_group_by_block = {}
        for block in stopped:
            groups = list(groups_around(block))
            end_number = recorded[block].last.number
            ended_after_failure = any(
                first_failure_by_group[group] < end_number for group in groups if group in first_failure_by_group
            )
            if not ended_after_failure:
                continue
            # A group that has no failure, and that the code continued after, has ended normally. So it stopped the
            # block itself. Cleanup does not count as continuing.
            ended_normally = [
                group
                for group in reversed(groups)
                if group not in first_failure_by_group and _is_followed(reached, group)
            ]
            stopping_group_by_block[block] = ended_normally[0] if ended_normally else None  # the outermost
        return stopping_group_by_block

    def pinned_positions(self, repeats: Collection[str], cleanup: Iterable[str]) -> set[str]:
        """Return the positions that a retry keeps although they may have come after a failure in another branch.

        These are the sagas in the other branches, and everything that led to them. A saga that lost its position would
        begin again, and could then succeed after its fallback has run, or be stopped with only some of its undos
        registered.

        Args:
            repeats: the positions of the failures that the retry repeats.
            cleanup: the positions of what stopped branches called after those failures. A saga there is not pinned.
        """
        if not self._blocks:
            return set()
        recorded = self.history.recorded
        repeated_or_downstream = {*repeats, *downstream_of(recorded, repeats)}
        blocks_of_cleanup = self._blocks.keys() & cleanup
        stopping_group_by_block = self._stopped_after(repeats)
        # A bound is the position just after a saga record that stays; all that comes before a bound is pinned. For a
        # block that a race has stopped, the bound is after the whole race, so that its winner is pinned too.
        pin_bounds = []
        for position, record in recorded.items():
            # Merely entering a block pins nothing. A registered undo, a completion or a rollback does.
            is_progress = record.kind == saga_records.SAGA and not record.begins_saga
            if is_progress and position not in repeated_or_downstream and block_of(position, blocks_of_cleanup) is None:
                pin_bounds.append(next_position(stopping_group_by_block.get(position) or position))
        reached = last_operation_by_branch(pin_bounds)
        enclosing = {group for bound in pin_bounds for group in groups_around(bound)}
        # Pin the groups around the bounds, and every operation that comes before a bound.
        return {position for position in recorded if position in enclosing or is_past(reached, next_position(position))}


def _first_outcome_by_group(recorded: Mapping[str, Recorded], positions: Iterable[str]) -> dict[str, int]:
    """Return the event number of the earliest outcome at these `positions` in each group, by the group's position."""
    first_number_by_group: dict[str, int] = {}
    for record in filter(None, map(recorded.get, positions)):
        number = record.last.number
        for group in groups_around(record.position):
            first_number_by_group[group] = min(number, first_number_by_group.get(group, number))
    return first_number_by_group


def _is_followed(reached: Mapping[str, int], position: str) -> bool:
    """Return whether the branch of `position` has a later operation. `reached` is from `last_operation_by_branch`."""
    branch, _, number = position.rpartition(".")
    return reached.get(branch, 0) > int(number)
