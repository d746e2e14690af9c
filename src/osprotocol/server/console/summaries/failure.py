"""Explains why a run failed: the error, the step or child run that raised it, and the line of code. Pure.

The page of a run first calls `cause_of` to find the failed operation's `Bar`, its entry in the timeline. The page then
reads the event that ended that operation, and passes its data to `failure_of`.
"""

from dataclasses import dataclass
from typing import Any

from osprotocol._text.excerpts import items_in
from osprotocol._text.status import error_line
from osprotocol.errors._wording import without_run_suffix
from osprotocol.protocol.run import RunStatus
from osprotocol.protocol.snapshot import ErrorInfo, RunSnapshot
from osprotocol.server.console.summaries.code_lines import CodeLine, raised_at
from osprotocol.server.console.timelines.timeline import Bar, Timeline

_WRAPPER_ERRORS = ("StepFailedError", "ChildFailedError")
"""The osprotocol errors that only name the step or child run that failed."""


@dataclass(frozen=True, slots=True)
class FailureSummary:
    """The summary at the top of a failed run's page.

    Attributes:
        error: the error's type and message.
        bar: the step or child run that failed the run; None if the workflow's own code raised.
        done: the number of completed steps, which a retry does not run again; 0 if the timeline is only partial.
        line: where the exception was raised, if known.
        items: the first failed items of a fan-out, such as `ctx.map`, as text.
    """

    error: str
    bar: Bar | None
    done: int
    line: CodeLine | None
    items: tuple[str, ...] = ()


def cause_of(run: RunSnapshot, timeline: Timeline) -> Bar | None:
    """Return the operation that failed the run; None if the run did not fail, or if its own code raised."""
    if run.status is not RunStatus.FAILED or run.error is None:
        return None
    position = run.error.details.get("position")
    return timeline.find(position) if isinstance(position, str) else None


def failure_of(run: RunSnapshot, timeline: Timeline, event_data: dict[str, Any]) -> FailureSummary | None:
    """Return why a run failed; None if it did not.

    Args:
        run: the run's current snapshot.
        timeline: the run's history.
        event_data: the data of the event that ended the operation that `cause_of` returns.
    """
    if run.status is not RunStatus.FAILED or run.error is None:
        return None
    bar = cause_of(run, timeline)
    # A wrapper error only says which operation failed, so show that operation's own error. The event of a child run has
    # it under "error", and the data of a step's event is the error itself.
    inner_error = event_data.get("error") if bar is not None and bar.kind == "child" else event_data
    error = _error_in(inner_error, run.error) if run.error.type in _WRAPPER_ERRORS else run.error
    traceback = event_data.get("traceback") or run.error.traceback
    return FailureSummary(
        error=error_line(error.type, without_run_suffix(error.message, run.id)),
        bar=bar,
        done=0 if timeline.skipped else sum(map(_is_kept_step, timeline.bars)),
        line=raised_at(traceback) if isinstance(traceback, str) else None,
        items=tuple(items_in(run.error.details)),
    )


def _is_kept_step(bar: Bar) -> bool:
    """Return whether a bar is a completed step that has been neither repeated nor rolled back, and is not an undo."""
    return bar.outcome == "completed" and bar.kind == "step" and bar.is_lasting


def _error_in(data: Any, default: ErrorInfo) -> ErrorInfo:
    """Return the error that an event's data describes; `default` if the data lacks a type or a message."""
    if isinstance(data, dict) and isinstance(data.get("type"), str) and isinstance(data.get("message"), str):
        return ErrorInfo(type=data["type"], message=data["message"])
    return default


def is_cause_of_failure(run: RunSnapshot, position: str | None) -> bool:
    """Return whether the failure at a position caused the run to fail, so that a retry repeats that operation."""
    if run.status is not RunStatus.FAILED or run.error is None:
        return False
    details = run.error.details or {}
    # "others" has the positions of further failures that led to the error. If the error names no position at all, any
    # failure may have been the cause.
    causes = {details.get("position"), *details.get("others", ())} - {None}
    return not causes or position in causes
