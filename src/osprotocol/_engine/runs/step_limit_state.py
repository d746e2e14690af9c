"""Reads which limits a run's steps wait for, and why. Only a run that has ever waited for one causes a query."""

from __future__ import annotations

from typing import NamedTuple

from osprotocol._lifecycle.formats import STEP_LIMITS
from osprotocol._lifecycle.policy import Quota
from osprotocol._lifecycle.state import RunState
from osprotocol._lifecycle.step_limits import Reason, reason_to_wait
from osprotocol._store.interface import Reader


class StepWait(NamedTuple):
    """The tries of one step of a run that wait in one queue. `since` is that of the oldest."""

    line: str
    step: str
    since: int


class LimitState(NamedTuple):
    """A row of the query ``step_limit_state``: one limit and key that tries wait for.

    Attributes:
        paused_until: the end of its pause, at which a timer clears this.
        due_at: when it may next have room; None if a try must end first.
        taken: the slots in use.
        reserved: the slots that are kept for woken tries until `due_at` or longer.
    """

    name: str
    runs: int | None
    starts: int | None
    per_ms: int
    paused_until: int | None
    due_at: int | None
    taken: int
    reserved: int

    @property
    def is_full(self) -> bool:
        """Whether a try must end before another can begin."""
        return self.runs is not None and self.taken >= self.runs

    @property
    def reason(self) -> Reason:
        """Why the tries wait."""
        quota = Quota(self.runs, self.starts, self.per_ms)
        return reason_to_wait(quota, self.taken + self.reserved, is_paused=self.paused_until is not None)


def step_waits_of(reader: Reader, run: RunState) -> list[StepWait]:
    """Return the waits of a run's steps, oldest first."""
    if run.format < STEP_LIMITS or run.is_final:
        return []
    waits = map(StepWait._make, reader.rows_for_display("step_waits_by_line", (run.key,)))
    return sorted(waits, key=lambda wait: (wait.since, wait.line, wait.step))


def limit_state(reader: Reader, line: str) -> LimitState | None:
    """Return the state of a queue; None if its last try has left meanwhile."""
    return next(map(LimitState._make, reader.rows_for_display("step_limit_state", (line,))), None)
