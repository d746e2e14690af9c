"""Follows the undos of a run through its events, for its log and its views. A replay does not use this. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import Any, Final, NamedTuple

from osprotocol._lifecycle import saga_records
from osprotocol._lifecycle.positions import group_of, groups_around
from osprotocol._lifecycle.state import Event
from osprotocol._values.json import decode_or

ROLLBACK_EDGES: Final = (saga_records.ROLLING_BACK, saga_records.ROLLED_BACK)
"""The only events that `is_undo` and `is_rolled_back` need."""
_WITH_DATA: Final = (saga_records.UNDO_REGISTERED, saga_records.ROLLED_BACK)


class Undo(NamedTuple):
    """An undo, with the event number and the position of its registration."""

    number: int
    position: str
    name: str


class Undos:
    """Reads the events of one chapter, in order. It tolerates gaps, since some views read only a part.

    Attributes:
        completed: the positions of the outermost blocks that have ended normally, and had undos.
    """

    def __init__(self) -> None:
        self._owed_by_block: dict[str, list[Undo]] = {}
        self._active_rollbacks: set[str] = set()
        self._rolled_back_branches: set[str] = set()
        self.completed: dict[str, None] = {}

    def is_undo(self, position: str) -> bool:
        """Return whether a step at this position belongs to a rollback that is under way."""
        return bool(self._active_rollbacks) and _branch_of(position) in self._active_rollbacks

    def is_rolled_back(self, position: str) -> bool:
        """Return whether a position is in a block whose rollback has begun, or in that rollback."""
        if not self._rolled_back_branches:
            return False
        return any(_branch_of(at) in self._rolled_back_branches for at in (position, *groups_around(position)))

    def read_stored(self, event: Event) -> list[Undo]:
        """As `read`, for a record of the journal."""
        data = decode_or(event.value, dict, {}) if event.type in _WITH_DATA else {}
        return self.read(event.number, event.type, event.position or "", event.name or "", data)

    def read(self, number: int, type: str, position: str, name: str, data: Mapping[str, Any]) -> list[Undo]:
        """Apply an event. Return the undos that count as skipped from then on, in the order of a rollback."""
        match type:
            case "step.completed" if self.is_undo(position):
                _take_newest(self._owed_by_block.get(group_of(position), []), name)
            case saga_records.STARTED:
                self._owed_by_block[position] = []
                self.completed.pop(position, None)  # a retry has begun it again
            case saga_records.UNDO_REGISTERED:
                self._owed_by_block.setdefault(str(data.get("saga")), []).append(Undo(number, position, name))
            case saga_records.COMPLETED:
                self._hand_outward(group_of(position))
            case saga_records.ROLLING_BACK:
                self._begin_rollback(_branch_of(position))
            case saga_records.ROLLED_BACK:
                return self._end_rollback(position, data.get("skipped", ()))
            case "run.completed" | "run.failed" | "run.cancelled":
                return sorted((undo for undos in self._owed_by_block.values() for undo in undos), reverse=True)
            case _:
                pass
        return []

    def _hand_outward(self, block: str) -> None:
        undos = self._owed_by_block.pop(block, [])
        outer = next((group for group in groups_around(block) if group in self._owed_by_block), None)
        if outer is not None:
            self._owed_by_block[outer] += undos
        elif undos:
            self.completed[block] = None

    def _begin_rollback(self, branch: str) -> None:
        block, _, number = branch.rpartition(".")
        self._owed_by_block.get(block, []).sort()
        self._active_rollbacks.add(branch)
        with suppress(ValueError):  # the record is damaged
            self._rolled_back_branches |= {branch, f"{block}.{int(number) - 1}"}

    def _end_rollback(self, position: str, skipped_names: Iterable[str]) -> list[Undo]:
        self._active_rollbacks.discard(_branch_of(position))
        owed = self._owed_by_block.pop(group_of(position), [])
        skipped = (_take_newest(owed, name) for name in skipped_names)
        return [undo for undo in skipped if undo is not None]


def _branch_of(position: str) -> str:
    return position.rpartition(".")[0]


def _take_newest(undos: list[Undo], name: str) -> Undo | None:
    for index in reversed(range(len(undos))):
        if undos[index].name == name:
            return undos.pop(index)
    return None
