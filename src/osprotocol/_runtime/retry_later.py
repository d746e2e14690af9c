"""Carries the delay of a `RetryLater` from a failed step or child run to the retry of the whole run.

A step raises `RetryLater` to request a delay before its next try. If it has no retries left, the run may fail and be
retried instead, and that retry should honor the delay too. Steps and child runs `note` their failures in the
attempt's `RequestedDelays`, and `_engine/worker/completer.py` calls `longest_ms` when the run fails.
"""

from collections.abc import Mapping, Sequence
from typing import Any

from osprotocol._lifecycle.positions import outermost

RETRY_AFTER = "retryAfterMs"
"""The stored field with the delay in milliseconds, in the failure of a step and in the details of a run's error."""


class RequestedDelays:
    """The delays that were requested by the failures which an attempt's code has received."""

    def __init__(self) -> None:
        self._ms_by_position: dict[str, int] = {}

    def note(self, position: str, failure: Mapping[str, Any]) -> None:
        """Remember the delay in the recorded failure of the operation at `position`, if the failure has one."""
        if RETRY_AFTER in failure:
            self._ms_by_position[position] = failure[RETRY_AFTER]

    def longest_ms(self, causes: Sequence[str]) -> int | None:
        """Return the longest delay among the failures that a retry will repeat, or None if none requested a delay.

        `causes` has the positions of the failures that ended the run. Other failures under the same top-level
        operation, such as one `ctx.gather`, count too, because a retry repeats them as well.
        """
        repeated_positions = {outermost(cause) for cause in causes}
        return max(
            (
                delay_ms
                for position, delay_ms in self._ms_by_position.items()
                if outermost(position) in repeated_positions
            ),
            default=None,
        )
