"""Tracks the undos of a run's sagas through its events, for the run's log and its views. Replay does not use this.

An *undo* is a step that a saga block registers, and that its rollback executes. It is *owed* from its registration
until it has run, or until the outermost block has completed. Views use `UndoTracker` to mark steps as undos or as
rolled back, and `_store/skipped_undos.py` to report undos that never ran.

For a *block* at position ``3``, the body is the *branch* ``3.1`` with the steps ``3.1.1`` and so on, and the rollback
is the branch ``3.2``. A retry uses ``3.3`` and ``3.4``. So for ``3.2.1``, `_branch_of` returns ``3.2`` and `group_of`
returns ``3``. `saga_records.py` describes the events.
"""

from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import Any, Final, NamedTuple

from osprotocol._lifecycle import saga_records
from osprotocol._lifecycle.positions import group_of, groups_around
from osprotocol._lifecycle.state import Event
from osprotocol._values.json import decode_or

ROLLBACK_EDGES: Final = (saga_records.ROLLING_BACK, saga_records.ROLLED_BACK)
"""The only event types that `UndoTracker.is_undo` and `UndoTracker.is_rolled_back` need to have read."""
_WITH_DATA: Final = (saga_records.UNDO_REGISTERED, saga_records.ROLLED_BACK)
"""The event types whose data `UndoTracker.read` needs."""


class Undo(NamedTuple):
    """A registered undo: the event number and the position of its registration, and the name of its step."""

    number: int
    position: str
    name: str


class UndoTracker:
    """The state of a run's undos, built by reading the events of one chapter in order.

    Events may be missing, since some views read only a part of the journal.

    Attributes:
        completed: the positions of the outermost blocks that have ended normally and had undos, as an ordered set.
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
        return any(
            _branch_of(enclosing) in self._rolled_back_branches for enclosing in (position, *groups_around(position))
        )

    def read_stored(self, event: Event) -> list[Undo]:
        """Apply a stored `Event`, and return what `read` returns for it."""
        data = decode_or(event.value, dict, {}) if event.type in _WITH_DATA else {}
        return self.read(event.number, event.type, event.position or "", event.name or "", data)

    def read(self, number: int, type: str, position: str, name: str, data: Mapping[str, Any]) -> list[Undo]:
        """Apply an event, and return the undos that it shows to be skipped, in the order of a rollback.

        Those are the undos that a person has skipped in a rollback, or all that are still owed when the run ends.
        """
        match type:
            case "step.completed" if self.is_undo(position):
                _take_newest(self._owed_by_block.get(group_of(position), []), name)
            case saga_records.STARTED:
                self._owed_by_block[position] = []
                self.completed.pop(position, None)  # A retry has begun the block again.
            case saga_records.UNDO_REGISTERED:
                # The field "saga" is the position of the block.
                self._owed_by_block.setdefault(str(data.get("saga")), []).append(Undo(number, position, name))
            case saga_records.COMPLETED:
                self._move_to_outer_block(group_of(position))
            case saga_records.ROLLING_BACK:
                self._begin_rollback(_branch_of(position))
            case saga_records.ROLLED_BACK:
                return self._end_rollback(position, data.get("skipped", ()))
            case "run.completed" | "run.failed" | "run.cancelled":
                return sorted((undo for undos in self._owed_by_block.values() for undo in undos), reverse=True)
            case _:
                pass
        return []

    def _move_to_outer_block(self, block: str) -> None:
        """Move the undos of a completed block to the block around it, whose rollback would run them too."""
        undos = self._owed_by_block.pop(block, [])
        outer = next((group for group in groups_around(block) if group in self._owed_by_block), None)
        if outer is not None:
            self._owed_by_block[outer] += undos
        elif undos:
            self.completed[block] = None

    def _begin_rollback(self, branch: str) -> None:
        """Mark the branch of a rollback as under way, and both that branch and the block's body as rolled back."""
        block, _, branch_number = branch.rpartition(".")
        # Inner blocks add their undos when they complete, so restore the order of registration.
        self._owed_by_block.get(block, []).sort()
        self._active_rollbacks.add(branch)
        with suppress(ValueError):  # The position may be damaged. The block's body is the branch before its rollback.
            self._rolled_back_branches |= {branch, f"{block}.{int(branch_number) - 1}"}

    def _end_rollback(self, position: str, skipped_names: Iterable[str]) -> list[Undo]:
        """Forget what the block of a finished rollback owed, and return the undos that a person has skipped."""
        self._active_rollbacks.discard(_branch_of(position))
        owed = self._owed_by_block.pop(group_of(position), [])
        skipped = (_take_newest(owed, name) for name in skipped_names)
        return [undo for undo in skipped if undo is not None]


def _branch_of(position: str) -> str:
    return position.rpartition(".")[0]


def _take_newest(undos: list[Undo], name: str) -> Undo | None:
    """Remove and return the last undo with this name; None if there is none."""
    for index in reversed(range(len(undos))):
        if undos[index].name == name:
            return undos.pop(index)
    return None
