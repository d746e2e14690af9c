"""`GarbageCollections`: collects less often while a process of `osp` drains a backlog."""

from __future__ import annotations

import gc

_MANY_CLAIMS = 16
_THRESHOLD = 20_000


class GarbageCollections:
    """The objects of quick runs are freed within a commit or two, so collections among them find nothing.

    The usual threshold returns with the first smaller commit: slow steps may leave large cycles behind.
    """

    def __init__(self) -> None:
        self._usual = 0

    def on_commit(self, claimed: int) -> None:
        """Adapt the threshold to the number of runs that a commit has claimed."""
        if claimed >= _MANY_CLAIMS and not self._usual:
            self._usual = gc.get_threshold()[0]
            gc.set_threshold(self._raised)
        elif claimed < _MANY_CLAIMS and self._usual:
            if gc.get_threshold()[0] == self._raised:  # or the user's code has set its own
                gc.set_threshold(self._usual)
            self._usual = 0

    @property
    def _raised(self) -> int:
        return max(self._usual, _THRESHOLD) if self._usual else 0
