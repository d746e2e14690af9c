"""The status detail of a run, for its row in a list. Pure."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime

from osprotocol._text.format import count
from osprotocol._text.status import (
    NEEDS_DEVELOPER,
    awaited,
    error_line,
    error_text,
    is_pause,
    is_rolling_back,
    split_stuck,
    with_reason,
)
from osprotocol.errors._wording import cause_in
from osprotocol.protocol.run import RunStatus
from osprotocol.protocol.snapshot import RunSnapshot, Waiting

_REQUEST_KINDS = ("approval", "input", "attention")


@dataclass(frozen=True, slots=True)
class RowDetail:
    """The detail that a row shows beside the run's title.

    Attributes:
        text: a few words; empty if the progress is enough.
        is_bad: whether there is a problem that the status does not show.
        since: when the wait began, or when a delayed run starts.
        needs_person: whether a person must act.
    """

    text: str = ""
    is_bad: bool = False
    since: datetime | None = None
    needs_person: bool = False


def row_detail_of(run: RunSnapshot) -> RowDetail:
    """Return why a run failed, what it requests, or why it does not continue."""
    if run.damaged:
        return RowDetail(f"Damaged: {run.damaged}", is_bad=True)
    if run.status is RunStatus.FAILED:
        return RowDetail(cause_in(error_text(run)))
    if run.error is not None:  # of its cleanup
        return RowDetail(run.error.message, is_bad=True)
    if is_rolling_back(run):  # also after a cancel, it may retry or ask
        return _detail_of_unfinished(run)
    if run.status.is_final or run.cancelling:
        return RowDetail(run.cancel_reason or "")
    return _detail_of_unfinished(run)


def _detail_of_unfinished(run: RunSnapshot) -> RowDetail:
    if run.stuck:
        cause, _ = split_stuck(run.stuck)
        return RowDetail(cause, is_bad=not is_pause(run.stuck))
    if run.status is RunStatus.PENDING and run.start_at is not None:
        return RowDetail("starts", since=run.start_at)
    if run.retrying is not None:
        return RowDetail(cause_in(error_line(run.retrying.error.type, run.retrying.error.message)), is_bad=True)
    return _detail_of_waits(run) if run.waiting_on else RowDetail()


def _detail_of_waits(run: RunSnapshot) -> RowDetail:
    requests = [wait for wait in run.waiting_on if wait.kind in _REQUEST_KINDS]
    paused = [wait for wait in run.waiting_on if wait.kind == "paused"]
    others = [wait for wait in run.waiting_on if wait.limit is None]  # a limit opens by itself
    first = min(paused or requests or others or run.waiting_on, key=lambda wait: wait.since)
    more = f" and {count(len(requests) - 1, 'other request')}" if len(requests) > 1 and not paused else ""
    return RowDetail(_wait_text(first) + more, since=first.since, needs_person=bool(requests) and not paused)


def _wait_text(wait: Waiting) -> str:
    match wait.kind:
        case "attention":
            return NEEDS_DEVELOPER
        case "paused":
            return with_reason("paused" if wait.settled else "pausing", wait.prompt)
        case _:
            return awaited(wait)
