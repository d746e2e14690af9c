"""Problems: what operators are notified of. Those of runs are rows of the outbox; see `episodes.py` for incidents."""

from __future__ import annotations

from typing import NamedTuple

from osprotocol._lifecycle.snapshot import reason_in
from osprotocol._lifecycle.state import RunState


class Problem(NamedTuple):
    """A failed run, a run that needs attention, or the beginning or end of an incident.

    Attributes:
        summary: one line, without a full stop.
        detail: the error or the question; "" if there is none.
        path: of its page in the console.
        incident: its `Incident.key`; "" for a run.
    """

    summary: str
    detail: str
    path: str
    incident: str = ""


def failure_of(run: RunState | None, run_id: str, name: str) -> Problem:
    """Return the problem of a failed run. `name` is how the message refers to it."""
    reason = None if run is None else reason_in(run.id, run.workflow, run.error)
    return Problem(f"Run {name} failed", "" if reason is None else f"{reason.type}: {reason.message}", f"runs/{run_id}")
