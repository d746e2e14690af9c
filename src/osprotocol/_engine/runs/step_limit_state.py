"""Reads which limits the steps of a run are waiting for, and why.

A step with a concurrency or rate limit needs a slot for each try, and waits in a queue until it gets one. There is one
queue for each limit and key; `step_queue.py` manages them. This module only reads, for the views and the search for
deadlocks.
"""

from typing import NamedTuple

from osprotocol._lifecycle.formats import STEP_LIMITS
from osprotocol._lifecycle.policy import Quota
from osprotocol._lifecycle.state import RunState
from osprotocol._lifecycle.step_limits import Reason, reason_to_wait
from osprotocol._store.interface import Reader


class StepWait(NamedTuple):
    """The tries of one step of a run that wait in the same queue.

    Attributes:
        queue_name: the name of the queue.
        step: the name of the step.
        since: when the oldest of these tries began to wait.
    """

    queue_name: str
    step: str
    since: int


class LimitState(NamedTuple):
    """The state of one queue, as a row of the query ``step_limit_state``.

    There is *room* for a try if a slot is free, the rate allows a start, and the limit is not paused. The next waiting
    tries are then *woken*, and the room is reserved until their runs ask again.

    Attributes:
        name: the name of the limit.
        runs: how many tries may hold a slot at once; None for any number.
        starts, per_ms: at most `starts` tries may begin within `per_ms`; None for any number.
        paused_until: the end of the limit's pause; None if it is not paused. A timer clears the value at that time.
        due_at: when the limit may next have room; None if a try must end first.
        taken: how many slots are in use.
        reserved: how many slots are reserved for woken tries until `due_at` or longer.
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
    """Return the waits of a run's steps, oldest first. A run whose steps have never waited causes no query."""
    # A run whose step has waited for a limit has at least this format.
    if run.format < STEP_LIMITS or run.is_final:
        return []
    # In SQL, a queue is called a line.
    waits = map(StepWait._make, reader.rows_for_display("step_waits_by_line", (run.key,)))
    return sorted(waits, key=lambda wait: (wait.since, wait.queue_name, wait.step))


def limit_state(reader: Reader, queue_name: str) -> LimitState | None:
    """Return the state of a queue; None if the queue no longer exists because its last try has left."""
    return next(map(LimitState._make, reader.rows_for_display("step_limit_state", (queue_name,))), None)
