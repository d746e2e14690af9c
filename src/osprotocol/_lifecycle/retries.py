"""The failed try that a run shows to users while it retries, and the command that skips the retry delay.

The column `RunState.retrying` is the JSON list ``[epoch, since, at, until, step, data]``. ``since`` is the time of the
first failure in the series, and the rest is the latest `FailedTry`. Workers up to 0.2.0 never write the column, so it
is valid only while ``epoch`` equals the run's epoch. Replay does not read it.
"""

from __future__ import annotations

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
    match decode_or(state.retrying, list, []):
        # `state.epoch` is a value pattern, so a column with another epoch does not match.
        case [state.epoch, int(since), int(at), int(until), step, dict(data)] if not state.is_final:
            return FailureSeries(since, FailedTry(at, until, step, data))
    return None


def set_failed_try(state: RunState, failed: FailedTry) -> None:
    """Store a failed try as the run's latest, and keep the time at which the series of failures began."""
    since, _ = current_retry_of(state) or (failed.at, None)
    state.retrying = encode([state.epoch, since, *failed])


def update_step_retries(state: RunState, retrying: Sequence[FailedTry], entries: Sequence[Entry] = ()) -> None:
    """Update the run's failed try from what an attempt reports with its records, or when it parks.

    Only progress ends a series of failures. So the column stays if `entries` has a failed step, or if the failure was
    of a whole attempt and the new `entries` have no completed step.

    Args:
        state: the run, which is changed in place.
        retrying: the failures of the steps that are retrying, of which the last is stored; empty if no step is.
        entries: the records that are being added.
    """
    current, types = current_retry_of(state), {entry.type for entry in entries}
    attempt_lacks_progress = (
        current is not None and current.last.step is None and bool(types) and "step.completed" not in types
    )
    if retrying:
        set_failed_try(state, retrying[-1])
    elif not attempt_lacks_progress and "step.failed" not in types:
        state.retrying = None


def retrying_after_claim(stored: str, epoch: int) -> str | None:
    """Return the column with the epoch of a new claim; None if it was not valid for the previous epoch."""
    head, _, rest = stored.partition(",")
    return f"[{epoch},{rest}" if head == f"[{epoch - 1}" else None


def retry_now(transition: Transition, command: RetryNow) -> None:
    """End the delay before the run's next attempt, and before the next try of each of its steps."""
    state, current = transition.state, current_retry_of(transition.state)
    if state.is_final:
        raise transition.rejection("skip the retry delay")
    if state.pause_at is not None:
        raise transition.rejection("skip the retry delay", "it is paused; resume it first")
    if current is None and not (state.attempt and state.retry_at):
        raise transition.rejection("skip the retry delay", "it is not retrying")
    if current is not None:
        set_failed_try(state, current.last._replace(until=min(current.last.until, transition.now - state.paused_us)))
    transition.set(retry_at=None)
    transition.wake(transition.emit(DELAY_SKIPPED, {"by": command.by}))
