"""`MarkerIndex`: the markers in a run's history, and what those of cleanups say about other positions."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TypeVar

from osprotocol._lifecycle.positions import groups_around
from osprotocol._runtime.stored.markers import Cleanup, Marker, parse_marker

M = TypeVar("M", bound=Marker)


class MarkerIndex:
    """The markers of a run.

    Attributes:
        stored: their values by position and name, so that a retry also copies those that this release does not know.
    """

    __slots__ = ("_around_cleanups", "_cancelled_at_by_branch", "stored")

    def __init__(self) -> None:
        self.stored: dict[tuple[str, str], str | None] = {}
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
