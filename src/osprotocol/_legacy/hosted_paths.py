"""Tells an agent adapter where releases up to 0.2.0 took another path through hosted code."""

from typing import Any

from osprotocol._legacy.generated_values import counts_generated_values
from osprotocol._lifecycle.formats import STABLE_REPLAY
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.hosting.numbering import Numbering
from osprotocol._runtime.stored.markers import AdapterPath
lazy from osprotocol._runtime.adapters import digest_of_data


class OldPaths:
    """The answers for one `ctx.host`. They are the same in every pass."""

    def __init__(self, attempt: Attempt, numbering: Numbering) -> None:
        self._attempt, self._numbering = attempt, numbering

    @property
    def is_from_0_1(self) -> bool:
        """Whether release 0.1 may have run the outermost `ctx.host` around this code.

        If that code has recorded steps, they tell. If it has ended without any, the answer is True, because 0.1 did not
        record some calls that are steps today.
        """
        numbering = self._numbering
        is_old = numbering.stored.old_hosts.get(numbering.outermost_host)
        return numbering.was_passed if is_old is None else is_old

    def takes_new_path(self, place: Any, *, is_recorded: bool) -> bool:
        """Decide whether an adapter may use its current behavior where release 0.2.0 behaved differently.

        This works like `ctx.patched`. The result is False if a release up to 0.2.0 may have passed that point in this
        run. Where it is True although such a release has executed the run, a marker is written, so that later passes
        agree. `place` is any data that identifies the point, and `is_recorded` says that the journal already has the
        operation there.
        """
        attempt, history = self._attempt, self._attempt.history
        # A run counts its generated values only if no release up to 0.2.0 has executed it.
        if counts_generated_values(history, attempt.claim.state):
            return True
        position, path = self._numbering.position, AdapterPath(digest_of_data(place))
        last = attempt.cursor.last_delivered
        # The old release cannot have got here if the code has seen an outcome that a newer one has recorded.
        is_past_old_release = attempt.journal.has_new_outcome or (last is not None and last.format >= STABLE_REPLAY)
        if is_past_old_release and not is_recorded:
            attempt.journal.mark(position, path)  # This also adds the marker to `history.markers`.
        return history.markers.has(position, path)
