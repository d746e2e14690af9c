"""Computes what a run's row in a list shows besides its title: a short status detail, and its labels. Pure.

The public functions are globals of the templates (see ``rendering.py``). `filters` are always the query parameters of
the current list, as (name, value) pairs.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from typing import NamedTuple
from urllib.parse import urlencode

from osprotocol._lifecycle.schedules import TICK_LABEL
from osprotocol._text.format import count
from osprotocol._text.status import (
    NEEDS_DEVELOPER,
    describe_wait,
    error_line,
    error_text,
    is_pause,
    is_rolling_back,
    split_stuck,
    with_reason,
)
from osprotocol._values.redaction import MASK
from osprotocol.errors._wording import strip_step_prefix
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


class Label(NamedTuple):
    """A label of a run, as a link.

    Attributes:
        href: the URL that lists the runs with this label; None if the label is redacted and so would match no run.
    """

    name: str
    value: str
    href: str | None


def labels_of(run: RunSnapshot, filters: Sequence[tuple[str, str]] = ()) -> list[Label]:
    """Return the labels of a run. Each links to the list of runs, filtered by `filters` and by that label."""
    parameters = list(filters)
    if run.parent_id is not None and all(name != "children" for name, _ in parameters):
        # Lists hide child runs by default, so the link would not find this run itself.
        parameters.append(("children", "too"))

    def href_of(label: str) -> str | None:
        return None if MASK in label else f"/runs?{urlencode(list(dict.fromkeys([*parameters, ('label', label)])))}"

    return [Label(name, value, href_of(f"{name}={value}")) for name, value in run.labels.items()]


def row_labels_of(run: RunSnapshot, filters: Sequence[tuple[str, str]]) -> list[Label]:
    """Return the labels for a run's row in a list that has these filters.

    A label by which the list is filtered comes last, because all rows have it. The time of a schedule's tick is left
    out, because no other run has it.
    """
    shown = [label for label in labels_of(run, filters) if label.name != TICK_LABEL]
    return sorted(shown, key=lambda label: ("label", f"{label.name}={label.value}") in filters)


def row_detail_of(run: RunSnapshot) -> RowDetail:
    """Return the detail for a run's row: why it failed, what it waits for, or why it does not continue."""
    if run.damaged:
        return RowDetail(f"Damaged: {run.damaged}", is_bad=True)
    if run.status is RunStatus.FAILED:
        return RowDetail(strip_step_prefix(error_text(run)))
    # The run has not failed, so this error was raised by its cleanup.
    if run.error is not None:
        return RowDetail(run.error.message, is_bad=True)
    # A rollback may retry or ask a person even after a cancel, so this check precedes that for cancelling.
    if is_rolling_back(run) or run.stuck:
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
        return RowDetail(
            strip_step_prefix(error_line(run.retrying.error.type, run.retrying.error.message)), is_bad=True
        )
    return _detail_of_waits(run) if run.waiting_on else RowDetail()


def _detail_of_waits(run: RunSnapshot) -> RowDetail:
    """Describe the most important wait: a pause, else a request, else any other. Among equals, take the oldest."""
    requests = [wait for wait in run.waiting_on if wait.kind in _REQUEST_KINDS]
    paused = [wait for wait in run.waiting_on if wait.kind == "paused"]
    # A step's wait for a limit ends without anyone's help, so it is shown only if there is no other wait.
    not_for_limits = [wait for wait in run.waiting_on if wait.limit is None]
    shown_wait = min(paused or requests or not_for_limits or run.waiting_on, key=lambda wait: wait.since)
    more = f" and {count(len(requests) - 1, 'other request')}" if len(requests) > 1 and not paused else ""
    return RowDetail(_wait_text(shown_wait) + more, since=shown_wait.since, needs_person=bool(requests) and not paused)


def _wait_text(wait: Waiting) -> str:
    match wait.kind:
        case "attention":
            return NEEDS_DEVELOPER
        case "paused":
            return with_reason("paused" if wait.settled else "pausing", wait.prompt)
        case _:
            return describe_wait(wait)
