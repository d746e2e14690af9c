"""A thread of a simulated process that can sleep in virtual time, and so can notice that it is told to stop."""

import threading
from collections.abc import Callable
from queue import SimpleQueue

from tests.lab.sim.machine import Died
from tests.patience import PATIENCE_S


class SteppedThread(threading.Thread):
    """A real thread that executes only while the world waits for it, so the schedule stays repeatable."""

    def __init__(self, work: Callable[[], None]) -> None:
        super().__init__(daemon=True)
        self._work = work
        self._may_live: SimpleQueue[bool] = SimpleQueue()
        self._sleeps_s: SimpleQueue[float | None] = SimpleQueue()

    def run(self) -> None:
        try:
            self._work()
        except Died:
            pass
        finally:
            self._sleeps_s.put(None)

    def advance(self) -> float | None:
        """Execute it up to its next sleep, and return the length of that; None if it has ended."""
        if self.ident is None:
            self.start()
        else:
            self._may_live.put(True)
        return self._sleeps_s.get(timeout=PATIENCE_S)

    def kill(self) -> None:
        """End it in its sleep."""
        self._may_live.put(False)
        self.join()

    def sleep(self, seconds: float) -> None:
        """Called in the thread: let the world continue for so long."""
        self._sleeps_s.put(seconds)
        if not self._may_live.get():
            raise Died
