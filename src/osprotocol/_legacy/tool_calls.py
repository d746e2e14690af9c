"""Recognizes an agent's tool calls in the journals of releases up to 0.3.0.

Later releases store a `ToolCallRecord` marker as the record of a tool call. The older ones stored at most a
`ToolVerdict` marker, which has only the rule that applied to the call. The agent adapters use these checks, through
`_runtime/adapters.py`, to replay such a journal as it was written. A record is from such a release if its format is
below `SAFE_RECOVERY`.
"""

from osprotocol._lifecycle.formats import SAFE_RECOVERY
from osprotocol._runtime.replay.history import History
from osprotocol._runtime.replay.records import Recorded
from osprotocol._runtime.stored.markers import ToolCallRecord, ToolVerdict


class VerdictMarkerCheck:
    """Caches, for one pass, whether the journal has `ToolVerdict` markers.

    The pass may add such markers itself, and those must not count, so the first answer is kept.
    """

    def __init__(self) -> None:
        self._has_verdicts: bool | None = None

    def has_verdicts(self, history: History) -> bool:
        """Return whether the history had a `ToolVerdict` marker when this method was first called."""
        if self._has_verdicts is None:
            self._has_verdicts = any(history.markers.of_class(ToolVerdict))
        return self._has_verdicts


def has_only_verdicts_after(history: History, last: Recorded | None, verdicts: VerdictMarkerCheck) -> bool:
    """Return whether release 0.3.0 recorded the step `last`, and no later release has recorded a tool call since.

    `last` is the record whose outcome the replay has delivered most recently, if there is one.
    """
    is_old_step = last is not None and last.kind == "step" and last.format < SAFE_RECOVERY
    return is_old_step and verdicts.has_verdicts(history) and not any(history.markers.of_class(ToolCallRecord))


def has_old_try(history: History, position: str, key: str, key_prefix: str) -> bool:
    """Return whether a release up to 0.3.0 began a step with the idempotency key `key`.

    Those releases gave a step's key to all tool calls in the step, and recorded none of the calls. The step may be the
    one at `position`, an *interrupted* one (known only to have been running), or a *displaced* one (whose position
    another operation may have now). A step without a stored key had ``KEY_PREFIX:POSITION``.
    """
    tries = (history.recorded.get(position), *history.interrupted.values(), *history.displaced.values())
    old_tries = (record for record in tries if record is not None and record.format < SAFE_RECOVERY)
    return key in (record.key or f"{key_prefix}:{record.position}" for record in old_tries)
