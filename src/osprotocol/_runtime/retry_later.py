"""Carries the delay of a `RetryLater` from a step or child run that has no retries left to the retry of its run."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from osprotocol._lifecycle.positions import outermost

RETRY_AFTER = "retryAfterMs"
"""The field that has the delay: in the failure of a step, and in the details of a run's error."""


class RequestedDelays:
    """The delays of the failures that an attempt's code has received."""

    def __init__(self) -> None:
        self._ms_by_position: dict[str, int] = {}

    def note(self, position: str, failure: Mapping[str, Any]) -> None:
        """Keep the delay of a recorded failure, if it has one."""
        if RETRY_AFTER in failure:
            self._ms_by_position[position] = failure[RETRY_AFTER]

    def longest_ms(self, causes: Sequence[str]) -> int | None:
        """Return the longest delay among these failures and the others of their groups, which a retry repeats too."""
        repeated = {outermost(cause) for cause in causes}
        return max(
            (ms for position, ms in self._ms_by_position.items() if outermost(position) in repeated), default=None
        )
