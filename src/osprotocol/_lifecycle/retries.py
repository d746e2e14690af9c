"""The failed try that a run shows while it retries, and the command that skips the delay before the next one.

The column ``retrying`` is the JSON list of a `FailedTry`, after the run's epoch and the time of its first failure.
Workers up to 0.2.0 never write it, so it counts only while that epoch is the run's. Replay does not read it.
"""

from __future__ import annotations

from collections.abc import Sequence

from osprotocol._lifecycle.commands import Entry, FailedTry, RetryNow
from osprotocol._lifecycle.state import RunState
from osprotocol._lifecycle.transition import Transition
from osprotocol._values.json import decode_or, encode

DELAY_SKIPPED = "run.delay-skipped"


def retry_of(state: RunState) -> tuple[int, FailedTry] | None:
    """Return since when a run has been retrying, and its last failed try; None if it is not retrying."""
    match decode_or(state.retrying, list, []):
        case [state.epoch, int(since), int(at), int(until), step, dict(data)] if not state.is_final:
            return since, FailedTry(at, until, step, data)
    return None


def note_failure(state: RunState, failed: FailedTry) -> None:
    """Show a failed try on the run."""
    since, _ = retry_of(state) or (failed.at, None)
    state.retrying = encode([state.epoch, since, *failed])


def note_steps(state: RunState, retrying: Sequence[FailedTry], entries: Sequence[Entry] = ()) -> None:
    """Take over what an attempt reports with its records, or when it parks. Only progress ends a series of failures."""
    found, types = retry_of(state), {entry.type for entry in entries}
    is_unproven = found is not None and found[1].step is None and bool(types) and "step.completed" not in types
    if retrying:
        note_failure(state, retrying[-1])
    elif not is_unproven and "step.failed" not in types:
        state.retrying = None


def claimed(stored: str, epoch: int) -> str | None:
    """Return the column after the claim with this epoch."""
    before, _, rest = stored.partition(",")
    return f"[{epoch},{rest}" if before == f"[{epoch - 1}" else None


def retry_now(transition: Transition, command: RetryNow) -> None:
    """End the delay before the run's next attempt, and before the next try of each of its steps."""
    state, found = transition.state, retry_of(transition.state)
    if state.is_final:
        raise transition.rejection("skip the retry delay")
    if state.pause_at is not None:
        raise transition.rejection("skip the retry delay", "it is paused; resume it first")
    if found is None and not (state.attempt and state.retry_at):
        raise transition.rejection("skip the retry delay", "it is not retrying")
    if found is not None:
        note_failure(state, found[1]._replace(until=min(found[1].until, transition.now - state.paused_us)))
    transition.set(retry_at=None)
    transition.wake(transition.emit(DELAY_SKIPPED, {"by": command.by}))
