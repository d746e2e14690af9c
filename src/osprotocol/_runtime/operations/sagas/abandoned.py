"""Finishes the rollback of a saga whose code no longer raises the error that started the rollback.

This happens when a deploy fixes a bug while the resulting rollback is under way. On replay, the new code continues
where the journal says that the block failed. That would normally stop the run with a mismatch, and leave its work half
undone. But once the code has registered all recorded undos, the rollback no longer needs the code. So `SagaSupervisor`
in `supervisor.py` *abandons* the block, with the help of `AbandonedBlocks`:

1. At the mismatch, it gets the `blocks_to_abandon`. Unless `has_original_code_elsewhere`, it calls `add` for each
   block,
   starts their rollbacks, and ignores whatever the code does next.
2. The replay skips the records for which `covers` is true, because no code will reach them.
3. After the rollbacks, the attempt fails with `attempt_error`. A retry executes the fixed code.

A *block* is one ``async with ctx.saga()`` statement. For a block at position 3, the positions of its *body* start with
a prefix such as ``3.1.``, and those of its rollback with ``3.2.``.
"""

from collections.abc import Mapping
from functools import cached_property

from osprotocol._lifecycle.positions import groups_around
from osprotocol._lifecycle.saga_records import SAGA
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.core.branches import RELATED_POSITIONS
from osprotocol._runtime.operations.sagas.block import OpenBlock
from osprotocol._runtime.replay import saga_blocks
from osprotocol._runtime.stored.markers import AbandonedSaga


class AbandonedBlocks:
    """Decides which open blocks of an attempt can be abandoned, and remembers the blocks that were.

    Args:
        attempt: the attempt that replays the blocks.
        open_blocks: the supervisor's open blocks by position. The supervisor keeps this mapping up to date.
    """

    def __init__(self, attempt: Attempt, open_blocks: Mapping[str, OpenBlock]) -> None:
        self._attempt = attempt
        self._open_blocks = open_blocks
        self._abandoned_by_position: dict[str, OpenBlock] = {}
        """The abandoned blocks by position, including those whose rollback has finished."""

    @cached_property
    def _recorded_blocks(self) -> dict[str, saga_blocks.SagaBlock]:
        """What the journal says about each block, by the block's position."""
        return self._attempt.history.saga_blocks()

    def add(self, block: OpenBlock) -> None:
        """Mark a block as abandoned."""
        self._abandoned_by_position[block.position] = block

    def blocks_to_abandon(self, position: str) -> list[OpenBlock]:
        """Return the blocks to abandon if the code differs from the journal at `position`; empty if there are none.

        The last item is the outermost block around the position that can be abandoned. The open blocks nested in that
        block precede it, inner blocks first.
        """
        outermost = self._outermost_to_abandon(position)
        if outermost is None:
            return []
        inner = [
            block
            for block_position, block in self._open_blocks.items()
            if block_position.startswith(outermost.body_prefix)
        ]
        return [*reversed(inner), outermost]

    def _outermost_to_abandon(self, position: str) -> OpenBlock | None:
        """Return the outermost open block around `position` that can be abandoned; None if there is none."""
        # `groups_around` yields the innermost first. A block counts as a group.
        for group in reversed(list(groups_around(position))):
            block = self._open_blocks.get(group)
            if block is not None and not self._has_undo_at(block, position) and self._can_be_abandoned(block):
                return block
        return None

    def _has_undo_at(self, block: OpenBlock, position: str) -> bool:
        """Return whether the journal has one of the block's undos at `position`, where the code differs.

        Such a block cannot be abandoned. `has_all_undos` does not notice, because a call claims the record at its
        position even if the two do not match.
        """
        record = self._attempt.history.recorded.get(position)
        return record is not None and _is_undo_in(block, position, record.kind)

    def _can_be_abandoned(self, block: OpenBlock) -> bool:
        """Return whether an error has started the block's rollback, and the rollback can finish without the code."""
        attempt, recorded = self._attempt, self._recorded_blocks.get(block.position)
        if recorded is None or recorded.cause != "error":
            return False
        # If the rollback finished without being abandoned, the code may have handled the error and continued. The later
        # records then depend on that error.
        # `rolled_back` is the rollback's last record, and `Rollback` stores `AbandonedSaga` with it if the block was
        # abandoned.
        if recorded.rolled_back is not None and not attempt.history.markers.has(block.position, AbandonedSaga()):
            return False
        return has_all_undos(attempt, block)

    def has_original_code_elsewhere(self, block: OpenBlock) -> bool:
        """Return whether another worker still has the code version that started the block's rollback.

        That worker should get the run instead, because its code raises the error and can also handle it.
        """
        attempt = self._attempt
        original_code = attempt.history.recorded[block.rollback_start].code
        return original_code in attempt.codes_elsewhere() - {attempt.claim.workflow.code}

    def covers(self, position: str) -> bool:
        """Return whether `position` is in the body of an abandoned block that is still open.

        The replay skips such records. Positions in the rollback of an open block do not count, even of a nested block.
        """
        groups = list(groups_around(position))
        rollback_prefixes = tuple(
            self._open_blocks[group].rollback_prefix for group in groups if group in self._open_blocks
        )
        is_inside = any(group in self._abandoned_by_position and group in self._open_blocks for group in groups)
        return is_inside and not position.startswith(rollback_prefixes)

    def attempt_error(self) -> Exception:
        """Return the error with which the attempt fails after the abandoned blocks have rolled back."""
        first_position = next(iter(self._abandoned_by_position))
        error = RuntimeError(
            f"the saga at position {first_position} had begun to roll back, and the deployed code no longer "
            "raises its error. The rollback has finished, but no `except` or `finally` block has run; retry the run"
        )
        # `RELATED_POSITIONS` lists the blocks that a retry starts again. A terminal error is not retried automatically.
        vars(error).update(
            {RELATED_POSITIONS: list(self._abandoned_by_position), "__osp_terminal__": self._may_be_terminal()}
        )
        return error

    def _may_be_terminal(self) -> bool:
        """Return whether the original error may have ruled out an automatic retry, as a declined card does.

        The journal does not have that error, so this guesses from the records in the blocks: a denied approval or a
        terminal failure counts. After a wrong True, a person has to retry the run.
        """
        body_prefixes = tuple(block.body_prefix for block in self._abandoned_by_position.values())
        records = (
            record for position, record in self._attempt.history.recorded.items() if position.startswith(body_prefixes)
        )
        return any(record.is_denied or (record.failure or {}).get("terminal") for record in records)


def has_all_undos(attempt: Attempt, block: OpenBlock) -> bool:
    """Return whether the replayed code has registered every undo that the journal has for a block."""
    # These are the records whose calls the code has not made yet in this pass.
    unclaimed = attempt.cursor.unclaimed.items()
    return not any(_is_undo_in(block, position, record.kind) for position, record in unclaimed)


def _is_undo_in(block: OpenBlock, position: str, kind: str) -> bool:
    """Return whether a record of this kind and position is a saga record in the block's body.

    Besides the registrations of undos, that includes the records of nested blocks.
    """
    return kind == SAGA and position.startswith(block.body_prefix)
