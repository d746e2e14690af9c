"""The failed try that a run shows to users while it retries, and the command that skips the retry delay.

The failure is that of a step's try, or of a whole attempt (then ``step`` is None). It is stored in the column
`RunState.retrying`, a JSON list whose order is fixed because other releases read it::

    [epoch, since, at, until, step, data]

``since`` is the time of the first failure since the run's last progress. The last four are the fields of the latest
`FailedTry` (`commands.py`). Replay does not read the column.

The column is valid only while ``epoch`` equals the run's epoch. Each claim renews it with `retrying_after_claim`.
"""

from collections.abc import Sequence
from typing import NamedTuple

from osprotocol._lifecycle.commands import Entry, FailedTry, RetryNow
from osprotocol._lifecycle.state import RunState
from osprotocol._lifecycle.transition import Transition
from osprotocol._values.json import decode_or, encode

DELAY_SKIPPED = "run.delay-skipped"
"""The type of the event that `RetryNow` adds."""


class FailureSeries(NamedTuple):
    """The failures of a run since its last progress."""

    since: int  # the instant of the first
    last: FailedTry


def current_retry_of(state: RunState) -> FailureSeries | None:
    """Return since when a run has been retrying, and its last failed try; None if the run is not retrying."""
    # A missing or damaged column becomes the empty list, which does not match.
    match decode_or(state.retrying, list, []):
        # `state.epoch` is a value pattern, so a column with another epoch does not match.
        case [state.epoch, int(since), int(at), int(until), step, dict(data)] if not state.is_final:
            return FailureSeries(since, FailedTry(at, until, step, data))
    return None


def set_failed_try(state: RunState, failed: FailedTry) -> None:
    """Store a failed try as the run's latest, and keep the time at which the series of failures began."""
    series = current_retry_of(state)
    since = failed.at if series is None else series.since
    state.retrying = encode([state.epoch, since, *failed])


def update_step_retries(state: RunState, retrying: Sequence[FailedTry], entries: Sequence[Entry] = ()) -> None:
    """Update the column `RunState.retrying` from what an attempt reports with its records, or when it parks.

    Only progress ends a series of failures. The first case that applies decides:

    - A step is retrying: its failure is stored.
    - `entries` has a failed step: the column stays.
    - The stored failure is of a whole attempt, and there are `entries` but none is a completed step: the column stays.
    - Otherwise, the column is cleared.

    Args:
        state: the run, which is changed in place.
        retrying: the failures of the steps that are retrying, of which the last is stored; empty if no step is.
        entries: the records that are being added; empty when the run parks.
    """
    if retrying:
        set_failed_try(state, retrying[-1])
        return
    types = {entry.type for entry in entries}
    if "step.failed" in types:
        return
    series = current_retry_of(state)
    has_attempt_failed = series is not None and series.last.step is None
    if has_attempt_failed and entries and "step.completed" not in types:
        return
    state.retrying = None


def retrying_after_claim(stored: str, epoch: int) -> str | None:
    """Return the column with the `epoch` of a new claim; None if it was not valid for the previous epoch.

    For epoch 4, ``[3,REST`` becomes ``[4,REST``. The rest is copied without being parsed, so that a damaged column
    cannot fail the claim.
    """
    valid_prefix = f"[{epoch - 1}"
    prefix, _, rest = stored.partition(",")
    if prefix != valid_prefix:
        return None
    return f"[{epoch},{rest}"


def retry_now(transition: Transition, command: RetryNow) -> None:
    """End the delay before the run's next attempt, and before the next try of each of its steps."""
    state = transition.state
    series = current_retry_of(state)
    if state.is_final:
        raise transition.rejection("skip the retry delay")
    if state.pause_at is not None:
        raise transition.rejection("skip the retry delay", "it is paused; resume it first")
    # Before the first attempt (`attempt` is 0), `retry_at` is a wait under a rate limit, which is not skipped.
    awaits_next_attempt = state.attempt and state.retry_at
    if series is None and not awaits_next_attempt:
        raise transition.rejection("skip the retry delay", "it is not retrying")
    if series is not None:
        due_now = transition.now - state.paused_us  # `FailedTry.until` leaves out the time of pauses.
        set_failed_try(state, series.last._replace(until=min(series.last.until, due_now)))
    transition.set(retry_at=None)
    transition.wake(transition.emit(DELAY_SKIPPED, {"by": command.by}))
