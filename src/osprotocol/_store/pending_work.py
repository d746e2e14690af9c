"""`PendingWork`: carries the ready runs and the timers that a store has noticed to the worker on the event loop."""

from __future__ import annotations

from typing import NamedTuple

from osprotocol._lifecycle.state import RunState


class ReadyRuns(NamedTuple):
    """Runs that other processes have left unclaimed."""

    about: int  # how many; an estimate
    predicted: RunState | None  # the likely state of a single new run, without its id; it saves the claim a search


class PendingWork:
    """What commits have left for this process's worker to do, added up until the event loop takes it.

    The store adds under `Store.lock`, on the thread that commits, polls or listens. `ChangeRouter` takes on the event
    loop, without the lock, and only taking resets anything. A rollback or a failover leaves everything in place: these
    are hints, which the worker checks against the database, so a wrong one costs only a search.

    Attributes:
        ready: about how many runs other processes have left unclaimed since the last `take_ready`.
        due_at: the earliest timer since the last `take_due_at`, of another process's run or of a step's limit.
    """

    __slots__ = ("_predicted", "due_at", "ready")

    def __init__(self) -> None:
        self.ready = 0
        self.due_at: int | None = None
        self._predicted: RunState | None = None

    def add_ready(self, runs: int, predicted: RunState | None = None) -> None:
        """Add a number of ready runs. `predicted` is the likely state of the run, if there is a single new one."""
        if runs:
            self._predicted = None if self.ready else predicted
            self.ready += runs

    def add_timer(self, due_at: int | None) -> None:
        """Add a timer, of which only the earliest is kept. None stands for no timer."""
        if due_at is not None:
            earliest = self.due_at  # read once, because the event loop may take it meanwhile
            self.due_at = due_at if earliest is None else min(earliest, due_at)

    def take_ready(self) -> ReadyRuns:
        """Return the ready runs, and count from zero again."""
        predicted = self._predicted  # first: if another run is added meanwhile, the count shows it
        runs, self.ready = self.ready, 0
        return ReadyRuns(runs, predicted if runs == 1 else None)

    def take_due_at(self) -> int | None:
        """Return when the earliest timer is due, and forget that timer; None if there is none."""
        due_at, self.due_at = self.due_at, None
        return due_at
