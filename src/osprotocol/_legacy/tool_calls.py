"""Recognizes an agent's tool calls in the journals of releases up to 0.3.0.

Later releases store a `ToolCallRecord` marker as the record of a tool call. Release 0.3.0 stored only a `ToolVerdict`
marker with the rule that applied to the call, and the ones before it stored nothing.
"""

from osprotocol._legacy.generated_values import counts_generated_values
from osprotocol._lifecycle.formats import SAFE_RECOVERY
from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.stored.markers import ToolCallRecord, ToolVerdict


class _LoneVerdicts:
    """Whether the journal had `ToolVerdict` markers. Those that this pass adds must not count."""

    were_found: bool | None = None


class OldToolCalls:
    """What the agent adapters ask about such a journal, through `WorkflowRun.old`."""

    def __init__(self, attempt: Attempt) -> None:
        self._attempt = attempt

    @property
    def may_lack_verdicts(self) -> bool:
        """Whether a release up to 0.2.0 may have executed the run."""
        # Generated values are counted exactly in the runs that no such release has touched.
        return not counts_generated_values(self._attempt.history, self._attempt.claim.state)

    def has_lone_verdicts(self) -> bool:
        """Return whether an earlier pass has stored a verdict outside the record of a tool call."""
        verdicts = self._attempt.local(_LoneVerdicts)
        if verdicts.were_found is None:
            verdicts.were_found = any(self._attempt.history.markers.of_class(ToolVerdict))
        return verdicts.were_found

    def were_passed(self) -> bool:
        """Return whether 0.3.0, which did not record blocked calls, continued past this point."""
        cursor, markers = self._attempt.cursor, self._attempt.history.markers
        last = cursor.last_delivered
        if cursor.expected is None or last is None or last.kind != "step" or last.format >= SAFE_RECOVERY:
            return False
        return self.has_lone_verdicts() and not any(markers.of_class(ToolCallRecord))

    def has_try(self, position: str, key: str) -> bool:
        """Return whether a release up to 0.3.0 began a step with the idempotency key `key`.

        Those releases gave a step's key to all tool calls in the step, and recorded none of the calls. The step may be
        the one at `position`, an *interrupted* one (known only to have been running), or a *displaced* one (whose
        position another operation may have now). A step without a stored key had ``KEY_PREFIX:POSITION``.
        """
        history, key_prefix = self._attempt.history, self._attempt.claim.state.step_key_prefix
        tries = (history.recorded.get(position), *history.interrupted.values(), *history.displaced.values())
        old_tries = (record for record in tries if record is not None and record.format < SAFE_RECOVERY)
        return key in (record.key or f"{key_prefix}:{record.position}" for record in old_tries)
