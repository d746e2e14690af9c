"""What matters of a run now, for its line in a list. Pure."""

from __future__ import annotations

import re
from dataclasses import dataclass
from datetime import datetime

from osprotocol._text.format import count
from osprotocol._text.status import NEEDS_DEVELOPER, awaited, error_text, with_reason
from osprotocol.protocol.run import RunStatus
from osprotocol.protocol.snapshot import RunSnapshot, Waiting

_STEP = re.compile(r"""step (['"]).*?\1 failed(?: after \S+ attempts?)?: (?:TerminalError: )?""")
"""With which the error of a failed step begins."""
_PEOPLE = ("approval", "input", "attention")


@dataclass(frozen=True, slots=True)
class Matter:
    """What a line says besides what the run is about.

    Attributes:
        text: in a few words; empty where the progress says enough.
        is_bad: whether something is wrong that the status does not say.
        since: since when, or from when on.
        is_asking: whether a person has to do something.
    """

    text: str = ""
    is_bad: bool = False
    since: datetime | None = None
    is_asking: bool = False


def matter_of(run: RunSnapshot) -> Matter:
    """Why it failed, what it asks, or why it does not continue."""
    if run.damaged:
        return Matter(f"Damaged: {run.damaged}", is_bad=True)
    if run.status is RunStatus.FAILED:
        return Matter(cause_in(error_text(run)))
    if run.status.is_final or run.cancelling:
        return Matter(run.cancel_reason or "")
    if run.stuck:
        return Matter(run.stuck.partition(";")[0], is_bad=True)
    if run.status is RunStatus.PENDING and run.start_at is not None:
        return Matter("starts", since=run.start_at)
    if not run.waiting_on:
        return Matter()
    asking = [wait for wait in run.waiting_on if wait.kind in _PEOPLE]
    paused = [wait for wait in run.waiting_on if wait.kind == "paused"]
    first = min(paused or asking or run.waiting_on, key=lambda wait: wait.since)
    more = f" and {count(len(asking) - 1, 'other request')}" if len(asking) > 1 and not paused else ""
    return Matter(_said(first) + more, since=first.since, is_asking=bool(asking) and not paused)


def cause_in(text: str) -> str:
    """The line of an error from its cause on: a list has no place for the step before it."""
    return _STEP.sub("", text, count=1) if _STEP.match(text) else text


def _said(wait: Waiting) -> str:
    match wait.kind:
        case "attention":
            return NEEDS_DEVELOPER
        case "paused":
            return with_reason("paused" if wait.settled else "pausing", wait.prompt)
        case _:
            return awaited(wait)
