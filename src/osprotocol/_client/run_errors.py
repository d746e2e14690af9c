"""Builds the exception that a client raises for a run that failed or was cancelled, from the run's stored error."""

from osprotocol._text.excerpts import items_in
from osprotocol.errors import RecordedTraceback, RunCancelledError, RunFailedError, RunTimedOutError
from osprotocol.protocol.run import RunStatus
from osprotocol.protocol.snapshot import ErrorInfo, RunSnapshot

_MAX_NOTED_ITEMS = 3
"""How many failed items of a fan-out, such as `ctx.map`, are added to the exception as notes."""


def error_of(run: RunSnapshot) -> Exception:
    """Return the error that the `result` of a failed or cancelled run raises."""
    if run.status is RunStatus.CANCELLED:
        return RunCancelledError(run.id, run.cancel_reason, run.cancelled_by)
    return failed_error(run.id, run.attempt, run.error or ErrorInfo(type="Error", message=""))


def failed_error(run_id: str, attempts: int, error: ErrorInfo) -> RunFailedError:
    """Return the error of a failed run, with the recorded traceback as its cause and its failed items as notes."""
    if error.code == RunTimedOutError.code:
        failure: RunFailedError = RunTimedOutError(run_id, error.details.get("timeoutMs", 0), attempts)
    else:
        failure = RunFailedError(run_id, error.type, error.message, attempts)
    failure.__cause__ = RecordedTraceback(error.traceback) if error.traceback else None
    items = items_in(error.details)
    for item in items[:_MAX_NOTED_ITEMS]:
        failure.add_note(item)
    if len(items) > _MAX_NOTED_ITEMS:
        failure.add_note(f"more items failed; see 'osp show {run_id}'")
    return failure
