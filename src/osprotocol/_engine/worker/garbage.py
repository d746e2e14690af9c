"""Makes Python's garbage collector run less often while a worker drains a backlog of quick runs.

The objects of quick runs are freed within a commit or two, so collections during that time find nothing. The engine
calls `GcThresholdTuner.on_commit` after each commit, but only in processes of `osp`, because the threshold applies to
the whole process.
"""

import gc

_MANY_CLAIMS = 16
"""A commit that claims at least this many runs indicates a backlog."""
_BACKLOG_THRESHOLD = 20_000
"""How many more allocations than deallocations start a collection during a backlog; see `gc.set_threshold`."""


class GcThresholdTuner:
    """Raises the threshold of the youngest generation while commits claim many runs.

    The first commit that claims fewer restores the threshold, because slow steps may leave large cycles behind.
    """

    def __init__(self) -> None:
        self._original_threshold = 0
        """The threshold to restore; 0 while the threshold is not raised. A program that has disabled collections has
        the threshold 0 too, which therefore is never raised."""

    def on_commit(self, claimed_count: int) -> None:
        """Adapt the threshold to the number of runs that a commit has claimed."""
        if claimed_count >= _MANY_CLAIMS and not self._original_threshold:
            self._original_threshold = gc.get_threshold()[0]
            gc.set_threshold(self._raised_threshold)
        elif claimed_count < _MANY_CLAIMS and self._original_threshold:
            # If the user's code has set a threshold of its own in the meantime, that one stays.
            if gc.get_threshold()[0] == self._raised_threshold:
                gc.set_threshold(self._original_threshold)
            self._original_threshold = 0

    @property
    def _raised_threshold(self) -> int:
        """The threshold during a backlog. It stays 0 if the program has disabled collections with that value."""
        return max(self._original_threshold, _BACKLOG_THRESHOLD) if self._original_threshold else 0
