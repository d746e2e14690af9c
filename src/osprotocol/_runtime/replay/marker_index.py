"""`MarkerIndex`: the markers in a run's history, and what those of cleanups and sagas say about other positions."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TypeVar

from osprotocol._lifecycle import saga_records
from osprotocol._lifecycle.positions import groups_around, parts
from osprotocol._runtime.stored.markers import Cleanup, DiscardedSaga, Marker, OfferedSaga, parse_marker

M = TypeVar("M", bound=Marker)
_BRANCHES_PER_SAGA = 2


class MarkerIndex:
    """The markers of a run.

    Attributes:
        stored: their values by position and name, so that a retry also copies those that this release does not know.
        discarded: by the position of a saga, the branches of its bodies that retries have discarded.
    """

    __slots__ = ("_around_cleanups", "_cancelled_at_by_branch", "_next_saga_branch", "_offered", "discarded", "stored")

    def __init__(self) -> None:
        self.stored: dict[tuple[str, str], str | None] = {}
        self.discarded: dict[str, dict[int, None]] = {}
        self._next_saga_branch: int = saga_records.FIRST_BRANCH
        self._offered: dict[str, int] = {}
        self._cancelled_at_by_branch: dict[str, int] = {}
        self._around_cleanups: dict[str, None] = {}

    def add(self, position: str, name: str, value: str | None) -> None:
        """Add a marker as the journal has it, or replace its value."""
        self.stored[position, name] = value
        if name == Cleanup.name:
            branch, _, number = position.rpartition(".")
            earlier = self._cancelled_at_by_branch.get(branch, int(number))
            self._cancelled_at_by_branch[branch] = min(int(number), earlier)
            self._around_cleanups |= dict.fromkeys((position, *groups_around(position)))
        elif isinstance(marker := parse_marker(name), DiscardedSaga):
            self.discarded.setdefault(position, {})[marker.branch] = None
            self._next_saga_branch = max(self._next_saga_branch, marker.branch + _BRANCHES_PER_SAGA)
        elif isinstance(marker, OfferedSaga):
            self._offered[position] = max(marker.branch, self._offered.get(position, 0))

    def discard(self, position: str, marker: Marker) -> None:
        """Remove a marker, if it is there."""
        self.stored.pop((position, marker.name), None)

    def has(self, position: str, marker: Marker) -> bool:
        """Return whether a position has a marker."""
        return (position, marker.name) in self.stored

    def value_of(self, position: str, marker: Marker) -> str | None:
        """Return the JSON of a marker's value; None if it has none, or is not there."""
        return self.stored.get((position, marker.name))

    def of(self, kind: type[M]) -> Iterator[tuple[str, M]]:
        """Yield the markers of a class with their positions, oldest first. This reads all markers."""
        for position, name in self.stored:
            if isinstance(marker := parse_marker(name), kind):
                yield position, marker

    def saga_branch_at(self, position: str) -> int:
        """Return the branch for a new body at a position.

        That of an offered saga keeps its requests and random values. Any other is above all discarded ones, so that
        its keys are new even if an edit has moved the saga.
        """
        offered = self._offered.get(position)
        if offered is None or offered in self.discarded.get(position, ()):
            return self._next_saga_branch
        return offered

    def is_discarded(self, position: str) -> bool:
        """Return whether a position was inside a saga that a retry has discarded."""
        if not self.discarded:
            return False
        return any(
            position.startswith((saga_records.body_prefix(saga, branch), saga_records.rollback_prefix(saga, branch)))
            for saga in groups_around(position)
            for branch in self.discarded.get(saga, ())
        )

    def earlier_positions(self, position: str) -> list[str]:
        """Return the positions that an operation had in the discarded bodies of the sagas around it."""
        if not self.discarded:
            return []
        first, *numbers = parts(position)
        found = [str(first)]
        for own, number in zip(numbers[::2], numbers[1::2], strict=True):
            found = [
                f"{group}.{branch}.{number}"
                for group in found
                for branch in dict.fromkeys((*self.discarded.get(group, ()), own))
            ]
        return [earlier for earlier in found if earlier != position]

    def has_cleanup_in(self, position: str) -> bool:
        """Return whether a stopped branch got its cancel at a position, or inside the group there."""
        return position in self._around_cleanups

    def is_cleanup(self, position: str) -> bool:
        """Return whether a position follows the one at which a stopped branch got its cancel, or is inside that."""
        if not self._cancelled_at_by_branch:
            return False
        for level in (position, *groups_around(position)):
            branch, _, number = level.rpartition(".")
            cancelled_at = self._cancelled_at_by_branch.get(branch)
            if cancelled_at is None:
                continue
            is_inside = int(number) == cancelled_at and level != position
            if is_inside or int(number) > cancelled_at:
                return True
        return False
