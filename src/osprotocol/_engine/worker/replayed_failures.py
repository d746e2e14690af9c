"""Recognizes a retry that has ended with a failure which it only replayed, without having tried that work.

If one outage fails a step and then the step in its `finally` block, the retry is planned from the second failure. It
repeats the cleanup, and then the recorded error of the first step escapes again.
"""

from __future__ import annotations

from collections.abc import Sequence

from osprotocol._runtime.core.attempt import Attempt
from osprotocol._runtime.operations.matching.recorded_calls import ReusedRecords
from osprotocol._runtime.operations.steps.discarded_results import is_retry
from osprotocol._runtime.replay.records import Recorded


def replayed_failures(attempt: Attempt, causes: Sequence[str]) -> list[Recorded]:
    """Return the records at the positions that caused an error, if a retry has all of them from earlier attempts."""
    state = attempt.claim.state
    if state.attempt == 1 and (state.origin is None or not is_retry(state)):
        return []  # a fork keeps what it was told to keep
    reused = attempt.local(ReusedRecords)
    records = [reused.get(cause) or attempt.history.recorded.get(cause) for cause in causes]
    earlier = [record for record in records if record and record.completed and record.attempt < state.attempt]
    return earlier if len(earlier) == len(records) else []
