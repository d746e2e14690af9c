"""When the code of a `ctx.host` has to end in a replay of a run with sagas.

That end has no record, and takes some turns of the loop. If a later outcome overtook it and stopped its branch, the
replay would miss an undo, or roll back a block that has completed.
"""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Iterator

from osprotocol._lifecycle.positions import groups_around
from osprotocol._lifecycle.saga_records import COMPLETED, STARTED, UNDO_REGISTERED
from osprotocol._runtime.core.branches import HostedCode
from osprotocol._runtime.replay.cursor import ReplayCursor

_WRITTEN_BY_CODE = (STARTED, UNDO_REGISTERED, COMPLETED)


class HostEnds:
    """Hosted code had ended before the first record that a saga wrote behind it."""

    def __init__(self, cursor: ReplayCursor) -> None:
        self._cursor = cursor
        self._event_by_host: dict[HostedCode, int] = {}
        self._records_by_branch: dict[str, list[tuple[int, int]]] = {}
        for position, record in cursor.history.recorded.items():
            if record.last.type in _WRITTEN_BY_CODE:
                for branch, operation in _levels_of(position):
                    self._records_by_branch.setdefault(branch, []).append((operation, record.last.number))
        for records in self._records_by_branch.values():
            records.sort()

    def add(self, hosted: HostedCode, position: str) -> None:
        """Note that hosted code begins at a position."""
        for branch, operation in _levels_of(position):
            records = self._records_by_branch.get(branch, ())
            behind = bisect_right(records, (operation + 1, 0))
            if behind < len(records):
                _, self._event_by_host[hosted] = records[behind]
                return

    def remove(self, hosted: HostedCode) -> None:
        """Note that hosted code has ended."""
        self._event_by_host.pop(hosted, None)

    @property
    def is_any_late(self) -> bool:
        """Whether the next record has to wait. Changed code that cannot get to its end holds nothing up."""
        expected = self._cursor.expected
        if expected is None:
            return False
        number = expected.last.number
        return any(event < number and hosted.may_continue for hosted, event in self._event_by_host.items())


def _levels_of(position: str) -> Iterator[tuple[str, int]]:
    """Yield the branch and the number of an operation, and those of each group around it."""
    for level in (position, *groups_around(position)):
        branch, _, operation = level.rpartition(".")
        yield branch, int(operation)
