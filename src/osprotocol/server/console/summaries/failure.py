"""Why a run failed: the error, the step that it began in, and the line of code. Pure."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Any

from osprotocol._text.status import error_line
from osprotocol.protocol.run import RunStatus
from osprotocol.protocol.snapshot import ErrorInfo, RunSnapshot
from osprotocol.server.console.summaries.code_lines import CodeLine, raised_at
from osprotocol.server.console.timelines.timeline import Bar, Timeline

_AROUND = ("StepFailedError", "ChildFailedError")
"""Errors of ours that only say which step or child run failed."""


@dataclass(frozen=True, slots=True)
class Failure:
    """What the page of a failed run says first.

    Attributes:
        error: its type and text.
        bar: the step or child run that ended the run; None if that was the workflow's own code.
        done: how many steps are completed, so that a retry does not run them again.
        line: where the exception was raised, if that is known.
    """

    error: str
    bar: Bar | None
    done: int
    line: CodeLine | None


def cause_of(run: RunSnapshot, timeline: Timeline) -> Bar | None:
    """What ended a failed run; None if it did not fail, or if its own code raised."""
    if run.status is not RunStatus.FAILED or run.error is None:
        return None
    position = run.error.details.get("position")
    return timeline.find(position) if isinstance(position, str) else None


def failure_of(run: RunSnapshot, timeline: Timeline, told: dict[str, Any]) -> Failure | None:
    """Why a run failed; None if it did not.

    Args:
        run: as it stands.
        timeline: what happened.
        told: the data of the event that ended `cause_of`.
    """
    if run.status is not RunStatus.FAILED or run.error is None:
        return None
    bar = cause_of(run, timeline)
    inner = told.get("error") if bar is not None and bar.kind == "child" else told
    error = _error_in(inner, run.error) if run.error.type in _AROUND else run.error
    traceback = told.get("traceback") or run.error.traceback
    return Failure(
        error=error_line(error.type, error.message.replace(f" (run {run.id})", "")),
        bar=bar,
        done=sum(one.outcome == "completed" and one.kind == "step" and not one.is_forgotten for one in timeline.bars),
        line=raised_at(traceback) if isinstance(traceback, str) else None,
    )


def _error_in(told: Any, otherwise: ErrorInfo) -> ErrorInfo:
    if isinstance(told, dict) and isinstance(told.get("type"), str) and isinstance(told.get("message"), str):
        return ErrorInfo(type=told["type"], message=told["message"])
    return otherwise


def ended_by(run: RunSnapshot, position: str | None) -> bool:
    """Whether a run failed because of what failed at a position, so that a retry does that again."""
    if run.status is not RunStatus.FAILED or run.error is None:
        return False
    details = run.error.details or {}
    causes = {details.get("position"), *details.get("others", ())} - {None}
    return not causes or position in causes
