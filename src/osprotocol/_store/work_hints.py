"""`WorkHints`: carries the ready runs and the timers that a store has noticed to the worker on the event loop.

The store reads the commits of other processes on several threads, and does not load every run that they change. It only
adds up here how many runs are ready and when the next timer is due, so that the worker knows when to search.
"""

from typing import NamedTuple

from osprotocol._lifecycle.state import RunState


class ReadyRuns(NamedTuple):
    """The runs that other processes have made ready and left unclaimed.

    Attributes:
        estimated_count: an estimate of their number.
        predicted: the likely state of the run, without its id, if there is a single new one. The worker can then claim
            the run without searching for it.
    """

    estimated_count: int
    predicted: RunState | None


class WorkHints:
    """Hints of work for this process's worker, which add up until the event loop takes them.

    The store adds hints under `Store.lock`, on the thread that commits, polls or listens. `ChangeRouter` takes them on
    the event loop, without the lock, and only taking resets anything. A rollback or a failover leaves the hints in
    place: the worker checks them against the database, so a wrong one costs only a search.

    Attributes:
        ready_count: about how many runs other processes have left unclaimed since the last `take_ready`.
        due_at: the earliest timer since the last `take_due_at`, of another process's run or of a step's limit.
    """

    __slots__ = ("_predicted", "due_at", "ready_count")

    def __init__(self) -> None:
        self.ready_count = 0
        self.due_at: int | None = None
        self._predicted: RunState | None = None

    def add_ready(self, count: int, predicted: RunState | None = None) -> None:
        """Add a number of ready runs. `predicted` is the likely state of the run, if there is a single new one."""
        if count:
            # A prediction holds only while its run is the only ready one.
            self._predicted = None if self.ready_count else predicted
            self.ready_count += count

    def add_timer(self, due_at: int | None) -> None:
        """Add a timer, of which only the earliest is kept. None stands for no timer."""
        if due_at is not None:
            earliest = self.due_at  # read once, because the event loop may take it meanwhile
            self.due_at = due_at if earliest is None else min(earliest, due_at)

    def take_ready(self) -> ReadyRuns:
        """Return the ready runs, and count from zero again."""
        # Read the prediction first. If another run is added meanwhile, the count then shows that it no longer applies.
        predicted = self._predicted
        count, self.ready_count = self.ready_count, 0
        return ReadyRuns(count, predicted if count == 1 else None)

    def take_due_at(self) -> int | None:
        """Return when the earliest timer is due, and forget that timer; None if there is none."""
        due_at, self.due_at = self.due_at, None
        return due_at
