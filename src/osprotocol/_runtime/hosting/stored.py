"""The patches that decide positions in `ctx.host`. They are read once for all hosts of an attempt."""

from __future__ import annotations

from osprotocol._lifecycle.formats import SAFE_RECOVERY
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.marks import TwinIndex, index_twins
from osprotocol._runtime.stored.fingerprints import Twin
from osprotocol._runtime.stored.markers import HostedJob, parse_marker


class Stored:
    """What earlier passes have stored.

    Attributes:
        jobs: the marks of the jobs that they began.
        patches: the positions and names of all other patches.
    """

    def __init__(self) -> None:
        self.jobs: TwinIndex = {}
        self.patches: list[tuple[str, str]] = []
        self._is_read = False

    def read(self, attempt: Attempt) -> Stored:
        """Read the patches, unless another host has."""
        for position, name in () if self._is_read else attempt.replay.patches:
            if isinstance(job := parse_marker(name), HostedJob):
                index_twins([job.twin], self.jobs)
            else:
                self.patches.append((position, name))
        self._is_read = True
        return self

    def keep_job(self, attempt: Attempt, host: str, twin: Twin) -> None:
        """Store the mark of a new job before its first effect. The idempotency keys of its steps depend on it."""
        kind, label = twin.kind, twin.label
        if all(label not in marks.get(kind, ()) for marks in (attempt.replay.marks, self.jobs)):
            attempt.out.require_format(SAFE_RECOVERY)
            attempt.journal.mark(host, HostedJob(twin))
