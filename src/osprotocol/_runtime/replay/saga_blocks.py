"""The blocks of `ctx.saga` in a history, and how each has ended."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass

from osprotocol._lifecycle import saga_records
from osprotocol._lifecycle.positions import group_of
from osprotocol._lifecycle.state import Event
from osprotocol._runtime.replay.records import Recorded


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


def blocks_in(recorded: Mapping[str, Recorded]) -> dict[str, Block]:
    """Return the blocks by position, in the order in which they began. This reads all records."""
    blocks: dict[str, Block] = {}
    for position, record in recorded.items():
        if record.kind != saga_records.SAGA:
            continue
        event = record.last
        match event.type:
            case saga_records.STARTED:
                blocks[position] = Block(event)
            case saga_records.COMPLETED:
                blocks[group_of(position)].completed = event
            case saga_records.ROLLING_BACK:
                blocks[group_of(position)].rolling_back = event
            case saga_records.ROLLED_BACK:
                blocks[group_of(position)].rolled_back = event
    return blocks
