"""`MarkerIndex`: the markers in a run's history, and what they imply for other positions.

A *marker* is a fact that the runtime stores in the journal at a position; `_runtime/stored/markers.py` defines them.
Most are simply looked up. Two groups also affect other positions, and get indexes of their own:

- A group *stops* a branch, such as the loser of a race, by raising a cancel in it. A `Cleanup` marker says at which
  operation the cancel was raised, so what the branch calls after that is its *cleanup*.
- The body of a saga is a branch. A retry either *discards* a saga, which then begins again under a new branch number
  and so with new idempotency keys, or *offers* the results of a completed saga to the next attempt, for reuse.

The numbers in a position alternate between operations and branches, also in a `ctx.host`. ``2.3.5`` is operation 5 of
the branch ``2.3``, which has the branch number 3 in the group or saga at ``2``.
"""

from collections.abc import Iterator

from osprotocol._lifecycle import saga_records
from osprotocol._lifecycle.positions import groups_around, numbers_of
from osprotocol._runtime.stored.markers import Cleanup, DiscardedSaga, Marker, OfferedSaga, parse_marker

_BRANCHES_PER_SAGA = 2
"""A saga uses one branch number for its body, and the next for its rollback."""


class MarkerIndex:
    """The markers of a run.

    Attributes:
        stored: the JSON value of each marker, or None, by position and name. The names stay unparsed, so that a retry
            also copies the markers that this release does not know.
        discarded: the branch numbers of the bodies that retries have discarded, as an ordered set, by the saga's
            position.
    """

    __slots__ = (
        "_cancelled_operation_by_branch",
        "_next_saga_branch",
        "_offered_branch_by_saga",
        "_positions_with_cleanup",
        "discarded",
        "stored",
    )

    def __init__(self) -> None:
        self.stored: dict[tuple[str, str], str | None] = {}
        self.discarded: dict[str, dict[int, None]] = {}
        self._next_saga_branch: int = saga_records.FIRST_BRANCH
        """The branch number for a new saga's body. It must exceed all discarded ones, or their keys would be reused."""
        self._offered_branch_by_saga: dict[str, int] = {}
        """The branch number of the newest offered body, by the saga's position."""
        self._cancelled_operation_by_branch: dict[str, int] = {}
        """The number of the first operation at which each stopped branch was cancelled, by branch, such as ``2.3``."""
        self._positions_with_cleanup: dict[str, None] = {}
        """The positions of the `Cleanup` markers and of all groups around them, as a set."""

    def add(self, position: str, name: str, value: str | None) -> None:
        """Add a marker by its stored name, or replace its value."""
        self.stored[position, name] = value
        if name == Cleanup.name:
            self._index_cleanup(position)
            return
        marker = parse_marker(name)
        if isinstance(marker, DiscardedSaga):
            self.discarded.setdefault(position, {})[marker.branch] = None
            self._next_saga_branch = max(self._next_saga_branch, marker.branch + _BRANCHES_PER_SAGA)
        elif isinstance(marker, OfferedSaga):
            self._offered_branch_by_saga[position] = max(marker.branch, self._offered_branch_by_saga.get(position, 0))

    def _index_cleanup(self, position: str) -> None:
        branch, _, operation_number = position.rpartition(".")
        earlier = self._cancelled_operation_by_branch.get(branch, int(operation_number))
        self._cancelled_operation_by_branch[branch] = min(int(operation_number), earlier)
        self._positions_with_cleanup |= dict.fromkeys((position, *groups_around(position)))

    def remove(self, position: str, marker: Marker) -> None:
        """Remove a marker, if it is stored. Not for the markers that `add` indexes, since indexes only grow."""
        self.stored.pop((position, marker.name), None)

    def has(self, position: str, marker: Marker) -> bool:
        """Return whether `marker` is stored at `position`."""
        return (position, marker.name) in self.stored

    def value_of(self, position: str, marker: Marker) -> str | None:
        """Return the JSON of a marker's value; None if the marker has no value or is not stored at `position`."""
        return self.stored.get((position, marker.name))

    def of_class[M: Marker](self, kind: type[M]) -> Iterator[tuple[str, M]]:
        """Yield the position and marker of each marker of one class, oldest first. This scans all markers."""
        for position, name in self.stored:
            if isinstance(marker := parse_marker(name), kind):
                yield position, marker

    def saga_branch_at(self, position: str) -> int:
        """Return the branch number for the body of a saga that begins at `position`.

        An offered saga keeps its number, and with it its requests and random values. Any other saga gets a number above
        those of all discarded sagas, so that its idempotency keys are new even if an edit has moved it.
        """
        offered = self._offered_branch_by_saga.get(position)
        if offered is None or offered in self.discarded.get(position, ()):
            return self._next_saga_branch
        return offered

    def is_discarded(self, position: str) -> bool:
        """Return whether `position` is in the body or rollback of a saga that a retry has discarded."""
        if not self.discarded:
            return False
        return any(
            position.startswith((saga_records.body_prefix(saga, branch), saga_records.rollback_prefix(saga, branch)))
            for saga in groups_around(position)
            for branch in self.discarded.get(saga, ())
        )

    def earlier_positions(self, position: str) -> list[str]:
        """Return the positions that correspond to `position` in the discarded bodies of the sagas around it.

        For example, if a retry has discarded branch 1 of the saga at ``2``, the result for ``2.3.5`` is ``["2.1.5"]``.
        """
        if not self.discarded:
            return []
        # For "2.3.5", `first` is 2, and `numbers` is [3, 5].
        first, *numbers = numbers_of(position)
        candidates = [str(first)]
        # Extend the candidates by one level at a time, with each discarded branch of that level and the current one.
        branch_numbers, operation_numbers = numbers[::2], numbers[1::2]
        for current_branch, number in zip(branch_numbers, operation_numbers, strict=True):
            candidates = [
                f"{group}.{branch}.{number}"
                for group in candidates
                for branch in dict.fromkeys((*self.discarded.get(group, ()), current_branch))
            ]
        return [earlier for earlier in candidates if earlier != position]

    def has_cleanup_in(self, position: str) -> bool:
        """Return whether a stopped branch was cancelled at `position`, or inside the group at `position`."""
        return position in self._positions_with_cleanup

    def is_cleanup(self, position: str) -> bool:
        """Return whether `position` belongs to the cleanup of a stopped branch.

        It does if it comes after the operation at which its branch, or a branch around it, was cancelled. That
        operation itself began before the cancel, and does not count. If it is a group, such as a `ctx.host`, all
        positions inside do count: the marker does not say which of them came before the cancel.
        """
        if not self._cancelled_operation_by_branch:
            return False
        for level in (position, *groups_around(position)):
            branch, _, operation_number = level.rpartition(".")
            cancelled_operation = self._cancelled_operation_by_branch.get(branch)
            if cancelled_operation is None:
                continue
            is_inside = int(operation_number) == cancelled_operation and level != position
            if is_inside or int(operation_number) > cancelled_operation:
                return True
        return False
