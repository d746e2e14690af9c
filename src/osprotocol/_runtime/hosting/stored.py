"""What the history says about positions in `ctx.host`. It is indexed once for all hosts of an attempt."""

from __future__ import annotations

from functools import cached_property

from osprotocol._lifecycle.formats import SAFE_RECOVERY
from osprotocol._lifecycle.positions import furthest
from osprotocol._runtime.compat import old_journals
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.replay.history import History
from osprotocol._runtime.stored.fingerprints import IdenticalCall
from osprotocol._runtime.stored.markers import HostedJob, Swap
from osprotocol._runtime.subjects import IdenticalCallIndex, index_identical_calls


class Stored:
    """What earlier passes have stored.

    Attributes:
        jobs: the twins of the jobs that they began.
        swaps: their swaps, each with its position.
    """

    _history: History

    def __init__(self) -> None:
        self.jobs: IdenticalCallIndex = {}
        self.swaps: list[tuple[str, Swap]] = []
        self._is_read = False

    def read(self, history: History) -> Stored:
        """Read the markers, unless another host has."""
        if not self._is_read:
            self._is_read = True
            self._history = history
            index_identical_calls((job.identical_call for _, job in history.markers.of(HostedJob)), self.jobs)
            self.swaps = list(history.markers.of(Swap))
        return self

    def keep_job(self, attempt: Attempt, host: str, identical_call: IdenticalCall) -> None:
        """Store the twin of a new job before its first effect. The idempotency keys of its steps depend on it."""
        if not (_has(self._history.identical_calls, identical_call) or _has(self.jobs, identical_call)):
            attempt.write_buffer.require_format(SAFE_RECOVERY)
            attempt.journal.mark(host, HostedJob(identical_call))

    def knows_branch(self, prefix: str) -> bool:
        """Return whether an earlier pass or attempt recorded anything in the branch with this prefix."""
        return prefix.removesuffix(".") in self._branches

    def keeps(self, identical_call: IdenticalCall) -> bool:
        """Return whether a record that still has its position carries a twin."""
        return _has(self._kept_identical_calls, identical_call)

    @cached_property
    def old_hosts(self) -> dict[str, bool]:
        """See `old_journals.old_hosts`."""
        return old_journals.old_hosts(self._history)

    @cached_property
    def _branches(self) -> dict[str, int]:
        leftovers = (*self._history.reusable, *self._history.undone)
        return furthest([*self._history.recorded, *(record.position for record in leftovers)])

    @cached_property
    def _kept_identical_calls(self) -> IdenticalCallIndex:
        kept: IdenticalCallIndex = {}
        for record in self._history.recorded.values():
            index_identical_calls(record.details.identical_calls, kept)
        return kept


def _has(index: IdenticalCallIndex, identical_call: IdenticalCall) -> bool:
    return identical_call.label in index.get(identical_call.kind, ())
