"""Finds the `ctx.saga` blocks in a history, and how each has ended.

A block's code registers *undos*, steps that run in reverse order (the *rollback*) if the block does not complete. A
block is a group with two branches, its body and its rollback. Each of its events (`_lifecycle/saga_records.py`) is a
record with its own position. For example, for a block at ``3``::

    3       STARTED
    3.1.2   UNDO_REGISTERED, anywhere in the body
    3.1.5   COMPLETED, last in the body; or else:
    3.2.1   ROLLING_BACK, followed by the undos
    3.2.3   ROLLED_BACK, last in the rollback

Throughout, `recorded` is `History.recorded`, the records by position, and a block is identified by its position.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass

from osprotocol._lifecycle import saga_records
from osprotocol._lifecycle.positions import group_of, groups_around
from osprotocol._lifecycle.state import Event
from osprotocol._runtime.replay.records import Recorded
from osprotocol._values.json import decode
from osprotocol.errors import CorruptDatabaseError


@dataclass
class SagaBlock:
    """The events that mark the progress of one `ctx.saga` block. Each is None until it has happened.

    Attributes:
        started: the code has entered the block.
        completed: the body has ended normally.
        rolling_back: the rollback has begun.
        rolled_back: the rollback has ended.
    """

    started: Event
    completed: Event | None = None
    rolling_back: Event | None = None
    rolled_back: Event | None = None

    @property
    def is_open(self) -> bool:
        """Whether the block has neither completed nor finished its rollback."""
        return self.completed is None and self.rolled_back is None

    @property
    def branch(self) -> int:
        """The branch number of the block's body: 1, or higher if a retry began it again. The rollback has the next."""
        return int(decode(self.started.value)["branch"])

    @property
    def cause(self) -> saga_records.Cause | None:
        """Why the block began to roll back; None if it has not."""
        return None if self.rolling_back is None else decode(self.rolling_back.value)["cause"]

    @property
    def skipped_undos(self) -> list[str]:
        """The names of the undos that a person has skipped; empty until the rollback has ended."""
        return [] if self.rolled_back is None else list(decode(self.rolled_back.value)["skipped"])

    @property
    def has_skipped_wait(self) -> bool:
        """Whether a person has let the rollback continue although work in the block had not ended."""
        return self.rolled_back is not None and bool(decode(self.rolled_back.value).get("skippedWait"))


def blocks_in(recorded: Mapping[str, Recorded]) -> dict[str, SagaBlock]:
    """Return the saga blocks by position, in the order in which they began. This scans all records.

    Raises:
        CorruptDatabaseError: an event belongs to a block that has not begun.
    """
    blocks: dict[str, SagaBlock] = {}
    for position, record in recorded.items():
        # A saga's record has only this event.
        event = record.last
        if record.kind != saga_records.SAGA or event.type == saga_records.UNDO_REGISTERED:
            continue
        if event.type == saga_records.STARTED:
            blocks[position] = SagaBlock(event)
            continue
        # The remaining events are directly in the body or the rollback, so the group around them is their block.
        block = blocks.get(group_of(position))
        if block is None:
            raise CorruptDatabaseError("journal", f"record {event.number} belongs to no saga")
        if event.type == saga_records.COMPLETED:
            block.completed = event
        elif event.type == saga_records.ROLLING_BACK:
            block.rolling_back = event
        else:
            block.rolled_back = event
    return blocks


def outermost_rolled_back(blocks: Mapping[str, SagaBlock]) -> dict[str, SagaBlock]:
    """Return the blocks that have finished their rollback, except those nested in another such block."""
    all_rolled_back = {position: block for position, block in blocks.items() if block.rolled_back is not None}
    return {
        position: block
        for position, block in all_rolled_back.items()
        if block_of(position, all_rolled_back) == position
    }


def block_of(position: str, blocks: Collection[str]) -> str | None:
    """Return the position of the outermost of the `blocks` that is at `position` or contains it; None if none does."""
    if not blocks:
        return None
    # `groups_around` yields the innermost group first, so the reversed order begins with the outermost.
    return next(filter(blocks.__contains__, reversed((position, *groups_around(position)))), None)


def is_in_rollback(position: str, blocks: Mapping[str, SagaBlock]) -> bool:
    """Return whether `position` is directly in a block's rollback, as an undo or an event of the rollback is."""
    group = group_of(position)
    return group in blocks and position.startswith(saga_records.rollback_prefix(group, blocks[group].branch))


def undos_by_block(recorded: Mapping[str, Recorded], blocks: Collection[str]) -> dict[str, set[str]]:
    """Return the undos that were registered inside each of the `blocks`, nested blocks included, by block position.

    An undo is given as its name and the digest of its arguments, separated by a space. `OfferedSaga` markers store
    these texts, so their form must not change.
    """
    undos: dict[str, set[str]] = {block: set() for block in blocks}
    for position, record in recorded.items():
        if record.last.type == saga_records.UNDO_REGISTERED:
            for block in filter(undos.__contains__, groups_around(position)):
                undos[block].add(f"{record.name} {record.fingerprint.arguments}")
    return undos


def last_undo_number_by_block(recorded: Mapping[str, Recorded], blocks: Collection[str]) -> dict[str | None, int]:
    """Return the event number of the newest undo registration in each outermost block that has any, by position.

    Registrations that are in none of the `blocks` come under the key None.
    """
    return {
        block_of(position, blocks): record.last.number
        for position, record in recorded.items()
        if record.last.type == saga_records.UNDO_REGISTERED
    }
