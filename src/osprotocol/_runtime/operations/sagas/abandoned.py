"""`AbandonedBlocks`: blocks whose rollback has begun, and whose code no longer raises the error that caused it.

That is what a deploy leaves if it fixes the bug. The journal has all that such a rollback needs, once the code has
registered the recorded undos. So whatever the code does next in its block is ignored, and the attempt fails afterward.
"""

from __future__ import annotations

from collections.abc import Mapping
from functools import cached_property

from osprotocol._lifecycle.positions import groups_around
from osprotocol._lifecycle.saga_records import SAGA
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.branches import BESIDE
from osprotocol._runtime.operations.sagas.block import Block
from osprotocol._runtime.replay import saga_blocks
from osprotocol._runtime.stored.markers import AbandonedSaga


class AbandonedBlocks:
    """Finds such blocks among the open ones of an attempt, and knows how that attempt ends."""

    def __init__(self, attempt: Attempt, open_blocks: Mapping[str, Block]) -> None:
        self._attempt = attempt
        self._open_blocks = open_blocks
        self._blocks: dict[str, Block] = {}

    @cached_property
    def _recorded(self) -> dict[str, saga_blocks.Block]:
        return self._attempt.history.saga_blocks()

    def __contains__(self, block: Block) -> bool:
        return block.position in self._blocks

    def add(self, block: Block) -> None:
        """Note that a block rolls back without its code."""
        self._blocks[block.position] = block

    def find_around(self, position: str) -> list[Block]:
        """Return the outermost block around a position that can be abandoned, and the open ones in it, inner first."""
        around = filter(None, map(self._open_blocks.get, reversed(list(groups_around(position)))))
        intact = (block for block in around if not self._has_undo_at(block, position))
        outermost = next(filter(self._can_be_abandoned, intact), None)
        if outermost is None:
            return []
        inner = [block for at, block in self._open_blocks.items() if at.startswith(outermost.body)]
        return [*reversed(inner), outermost]

    def _has_undo_at(self, block: Block, position: str) -> bool:
        """Return whether the code differs at a recorded undo, which `has_all_undos` misses once it is claimed."""
        record = self._attempt.history.recorded.get(position)
        return record is not None and _is_undo_in(block, position, record.kind)

    def _can_be_abandoned(self, block: Block) -> bool:
        attempt, recorded = self._attempt, self._recorded.get(block.position)
        if recorded is None or recorded.cause != "error":
            return False
        # After a rollback that the code has seen to its end, it may have handled the error and gone on.
        if recorded.rolled_back is not None and not attempt.history.markers.has(block.position, AbandonedSaga()):
            return False
        return has_all_undos(attempt, block)

    def has_author_elsewhere(self, block: Block) -> bool:
        """Return whether another worker has the code that began a rollback, and could also handle its error."""
        attempt = self._attempt
        author = attempt.history.recorded[f"{block.rollback}1"].code
        return author in attempt.codes_elsewhere() - {attempt.claim.workflow.code}

    def covers(self, position: str) -> bool:
        """Return whether a position belongs to the code of such a block, and not to a rollback."""
        groups = list(groups_around(position))
        rollbacks = tuple(self._open_blocks[group].rollback for group in groups if group in self._open_blocks)
        is_inside = any(group in self._blocks and group in self._open_blocks for group in groups)
        return is_inside and not position.startswith(rollbacks)

    def failure(self) -> Exception:
        """Return the error with which the attempt fails. Its retry begins all of these blocks again."""
        error = RuntimeError(
            f"the saga at position {next(iter(self._blocks))} had begun to roll back, and the deployed code no longer "
            "raises its error. The rollback has finished, but no `except` or `finally` block has run; retry the run"
        )
        vars(error).update({BESIDE: list(self._blocks), "__osp_terminal__": self._may_be_terminal()})
        return error

    def _may_be_terminal(self) -> bool:
        """Return whether the lost error may have been one that no automatic retry follows, like a declined card."""
        bodies = tuple(block.body for block in self._blocks.values())
        records = (record for at, record in self._attempt.history.recorded.items() if at.startswith(bodies))
        return any(record.is_denied or (record.failure or {}).get("terminal") for record in records)


def has_all_undos(attempt: Attempt, block: Block) -> bool:
    """Return whether the replayed code has registered every undo that the journal has in a block."""
    unclaimed = attempt.cursor.unclaimed.items()
    return not any(_is_undo_in(block, position, record.kind) for position, record in unclaimed)


def _is_undo_in(block: Block, position: str, kind: str) -> bool:
    return kind == SAGA and position.startswith(block.body)
