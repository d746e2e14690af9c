"""The blocks of `ctx.saga` in a history, and how each has ended."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import dataclass

from osprotocol._lifecycle import saga_records
from osprotocol._lifecycle.positions import group_of, groups_around
from osprotocol._lifecycle.state import Event
from osprotocol._runtime.replay.records import Recorded
from osprotocol._values.json import decode
from osprotocol.errors import CorruptDatabaseError


@dataclass
class Block:
    """The records of a block's own progress."""

    started: Event
    completed: Event | None = None
    rolling_back: Event | None = None
    rolled_back: Event | None = None

    @property
    def is_open(self) -> bool:
        """Whether it has neither completed nor rolled back."""
        return self.completed is None and self.rolled_back is None

    @property
    def branch(self) -> int:
        """The number of its body."""
        return int(decode(self.started.value)["branch"])

    @property
    def cause(self) -> saga_records.Cause | None:
        """Why it has begun to roll back, if it has."""
        return None if self.rolling_back is None else decode(self.rolling_back.value)["cause"]

    @property
    def skipped(self) -> list[str]:
        """The names of the undos that a person has skipped."""
        return [] if self.rolled_back is None else list(decode(self.rolled_back.value)["skipped"])

    @property
    def has_skipped_wait(self) -> bool:
        """Whether a person has let its rollback continue beside work that had not ended."""
        return self.rolled_back is not None and bool(decode(self.rolled_back.value).get("skippedWait"))


def blocks_in(recorded: Mapping[str, Recorded]) -> dict[str, Block]:
    """Return the blocks by position, in the order in which they began. This reads all records.

    Raises:
        CorruptDatabaseError: a block ends that has not begun.
    """
    blocks: dict[str, Block] = {}
    for position, record in recorded.items():
        event = record.last
        if record.kind != saga_records.SAGA or event.type == saga_records.UNDO_REGISTERED:
            continue
        if event.type == saga_records.STARTED:
            blocks[position] = Block(event)
            continue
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


def rolled_back(blocks: Mapping[str, Block]) -> dict[str, Block]:
    """Return the blocks that have rolled back, without those inside them."""
    found = {position: block for position, block in blocks.items() if block.rolled_back is not None}
    return {position: block for position, block in found.items() if block_of(position, found) == position}


def block_of(position: str, blocks: Collection[str]) -> str | None:
    """Return the outermost of these blocks that is at a position or contains it."""
    if not blocks:
        return None
    return next(filter(blocks.__contains__, reversed((position, *groups_around(position)))), None)


def is_in_rollback(position: str, blocks: Mapping[str, Block]) -> bool:
    """Return whether a position is that of an undo, or of another record of a rollback."""
    group = group_of(position)
    return group in blocks and position.startswith(saga_records.rollback_prefix(group, blocks[group].branch))


def undos_by_block(recorded: Mapping[str, Recorded], blocks: Collection[str]) -> dict[str, set[str]]:
    """Return the undos that were registered inside each block, as their names and the digests of their arguments."""
    found: dict[str, set[str]] = {block: set() for block in blocks}
    for position, record in recorded.items():
        if record.last.type == saga_records.UNDO_REGISTERED:
            for block in filter(found.__contains__, groups_around(position)):
                found[block].add(f"{record.name} {record.fingerprint.arguments}")
    return found


def last_registrations(recorded: Mapping[str, Recorded], blocks: Collection[str]) -> dict[str | None, int]:
    """Return, for each outermost block that has undos, the number of the record of its newest."""
    return {
        block_of(position, blocks): record.last.number
        for position, record in recorded.items()
        if record.last.type == saga_records.UNDO_REGISTERED
    }
