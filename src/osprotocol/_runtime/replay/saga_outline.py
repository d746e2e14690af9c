"""`SagaOutline`: a history as `retry_plan.py` sees it, in which a saga that has rolled back is one operation.

Such a block replays whole or is discarded whole. A part of it would be work that was undone, or an undo of nothing.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from typing import Any

from osprotocol._lifecycle import saga_records
from osprotocol._lifecycle.positions import after, behind, furthest, groups_around, is_past
from osprotocol._runtime.replay.history import History
from osprotocol._runtime.replay.records import Recorded
from osprotocol._runtime.replay.saga_blocks import block_of, is_in_rollback, last_registrations, rolled_back

_INTERRUPTIONS = ("cancel", *saga_records.HALTING_CAUSES)


class SagaOutline:
    """What the sagas of a history mean for its retry.

    Attributes:
        undone: the outermost blocks that have rolled back, by position.
        history: has one record for each of them, whose outcome is the end of its rollback.
    """

    def __init__(self, whole: History) -> None:
        self._whole = whole
        self._blocks = whole.saga_blocks()
        self.undone = rolled_back(self._blocks)
        self._records_by_block: dict[str, list[Recorded]] = {position: [] for position in self.undone}
        self.history = self._collapse() if self.undone else whole

    def _collapse(self) -> History:
        recorded: dict[str, Recorded] = {}
        block_by_end: dict[str | None, str] = {}
        for position, record in self._whole.recorded.items():
            block = block_of(position, self.undone)
            if block is None:
                recorded[position] = record
            elif block != position:
                self._records_by_block[block].append(record)
            elif (end := self.undone[block].rolled_back) is not None:
                recorded[block] = Recorded(record.kind, record.name, None, begun=record.last)
                recorded[block].completed = end._replace(position=block)
                block_by_end[end.position] = block
        order = (block_by_end.get(position, position) for position in self._whole.order)
        return self._whole.with_operations(recorded, list(filter(recorded.__contains__, order)))

    def expanded(self, positions: Sequence[str]) -> tuple[str, ...]:
        """Return these positions, and those inside the blocks among them."""
        inside = (record.position for block in positions for record in self._records_by_block.get(block, ()))
        return (*positions, *inside)

    def is_in_block(self, position: str) -> bool:
        """Return whether a position belongs to any saga."""
        return block_of(position, self._blocks) is not None

    # -------------------------------------------------------------- what failed

    def causes_among(self, positions: Iterable[str]) -> list[str]:
        """Return the causes of a failure, with each block in the place of what it contains.

        A stopped block is only a consequence. It counts if nothing else does, since the code itself has then raised.
        """
        causes = dict.fromkeys(block_of(position, self.undone) or position for position in positions)
        return [cause for cause in causes if not self.was_stopped(cause)] or list(causes)

    def was_stopped(self, position: str) -> bool:
        """Return whether a block has rolled back at a position because its branch was stopped."""
        return position in self.undone and self.undone[position].cause == "stop"

    def failures(self, causes: Collection[str]) -> dict[str, dict[str, Any]]:
        """Return, as for a step, the failure of each block that has raised or is one of the causes."""
        named = set(causes)
        return {
            position: {"terminal": self._is_terminal(position, named)}
            for position, block in self.undone.items()
            if block.cause == "error" or position in named
        }

    def _is_terminal(self, block: str, causes: Collection[str]) -> bool:
        body = [record for record in self._records_by_block[block] if not is_in_rollback(record.position, self._blocks)]
        failed = [record for record in body if record.is_denied or (record.failure and not record.was_withdrawn)]
        reasons = [record for record in failed if record.position in causes]
        if not reasons and block not in causes:
            reasons = failed[-1:]  # the code has collected its exception, and this is the likeliest reason for that
        return any(record.is_denied or (record.failure or {}).get("terminal") for record in reasons)

    def settled(self, failures: Iterable[str]) -> set[str]:
        """Return the failures after which a completed saga has registered undos, or was followed by other work.

        Repeating one would reopen the saga without these undos, although the work that they cover is done. Or it could
        roll back after all, beneath work that relies on it.
        """
        if not self._blocks:
            return set()
        recorded = self.history.recorded
        newest = last_registrations(recorded, self._blocks)
        reached = furthest(recorded)
        found = set()
        for position in failures:
            block = block_of(position, self._blocks)
            if block is None:
                continue
            is_relied_on = self._blocks[block].completed is not None and is_past(reached, after(block))
            if is_relied_on or newest.get(block, 0) > recorded[position].last.number:
                found.add(position)
        return found

    def interrupted(self) -> list[str]:
        """Return the blocks whose rollback a cancel or the run's timeout has caused. No replay would get there."""
        return [position for position, block in self.undone.items() if block.cause in _INTERRUPTIONS]

    def overtaken(self) -> list[str]:
        """Return the blocks whose rollback has ended after a cancel or the run's timeout."""
        since = self._whole.interruption_event
        return [position for position in self.undone if 0 < since < self.history.recorded[position].last.number]

    # ------------------------------------------------- the branches beside that

    def stopped_by(self, repeats: Collection[str]) -> list[str]:
        """Return the blocks that one of these failures may have stopped. Without it, they would continue."""
        return [block for block, group in self._stopped_after(repeats).items() if group is None]

    def _stopped_after(self, repeats: Collection[str]) -> dict[str, str | None]:
        """Return the blocks that were stopped after a failure beside them.

        Each comes with the group, such as a race, that has stopped it for a reason of its own, if one has.
        """
        stopped = list(filter(self.was_stopped, self.undone))
        if not stopped:
            return {}
        recorded = self.history.recorded
        first_by_group = _first_by_group(recorded, repeats)
        reached = furthest(position for position in recorded if not self.history.markers.is_cleanup(position))
        found = {}
        for block in stopped:
            groups = list(groups_around(block))
            ended = recorded[block].last.number
            if any(first_by_group.get(group, ended) < ended for group in groups):
                own = (group for group in reversed(groups) if group not in first_by_group)
                found[block] = next((group for group in own if _is_followed(reached, group)), None)
        return found

    def pinned(self, repeats: Collection[str], cleanup: Iterable[str]) -> set[str]:
        """Return what keeps its position although it may have come after a failure in another branch.

        That is the sagas there, and all that led to them. One that lost its position would begin again, and could then
        succeed after its fallback, or be stopped with only some of its undos.
        """
        if not self._blocks:
            return set()
        recorded = self.history.recorded
        leaving = {*repeats, *behind(recorded, repeats)}
        blocks_of_cleanup = self._blocks.keys() & cleanup
        group_by_block = self._stopped_after(repeats)
        ends = []
        for position, record in recorded.items():
            is_progress = record.kind == saga_records.SAGA and not record.begins_saga
            if is_progress and position not in leaving and block_of(position, blocks_of_cleanup) is None:
                ends.append(after(group_by_block.get(position) or position))
        reached = furthest(ends)
        enclosing = {group for end in ends for group in groups_around(end)}
        return {position for position in recorded if position in enclosing or is_past(reached, after(position))}


def _first_by_group(recorded: Mapping[str, Recorded], positions: Iterable[str]) -> dict[str, int]:
    """Return, for each group with some of these outcomes, the number of the first."""
    first: dict[str, int] = {}
    for record in filter(None, map(recorded.get, positions)):
        number = record.last.number
        for group in groups_around(record.position):
            first[group] = min(number, first.get(group, number))
    return first


def _is_followed(reached: Mapping[str, int], position: str) -> bool:
    """Return whether the branch of a position has a later operation."""
    branch, _, number = position.rpartition(".")
    return reached.get(branch, 0) > int(number)
