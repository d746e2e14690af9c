"""`Slots`: a fair semaphore that limits how many steps use a thread pool or process pool at once.

It differs from `asyncio.Semaphore` in two ways. A step waits through its run's `Scheduler`, which has to know when all
branches of the run are waiting. And runs take turns, so that a large map does not hold up the steps of other runs. A
step that waits for a slot has not started.

A step calls `try_acquire`, and `wait` if that fails (`operations/steps/start.py`). It calls `release` when its try has
ended. A released slot goes directly to a waiting step, so no new step can overtake those that wait. Each run has one
`Scheduler`, which stands for the run here. Only `waits_by_run` may be called from outside the event loop.
"""

from collections import deque
from collections.abc import Callable

from osprotocol._runtime.core.branches import Branch
from osprotocol._runtime.core.claim import Claim
from osprotocol._runtime.core.scheduler import Scheduler
from osprotocol._runtime.core.waits import Wait


class Slots:
    """A semaphore for steps, which serves the waiting runs in round-robin order.

    Attributes:
        size: the number of slots.
        free: the number of slots that are not taken.
        on_wait: called when a step begins to wait.
        on_step_end: called with the step's run and start time after a step has released its slot. The caller is
            `operations/steps/step_try.py`, and not this class.
        _surplus: how many taken slots disappear when they are released, after `resize` has shrunk the pool.
        _waits_by_scheduler: the waiting steps of each run, with the run whose turn is next first. Cancelled waits stay
            until their turn.
        _granted: the waits that have been given a slot, but whose steps have not resumed yet.
    """

    def __init__(self, size: int) -> None:
        self.size = self.free = size
        self._surplus = 0
        self.on_wait: Callable[[], None] = lambda: None
        self.on_step_end: Callable[[Claim, int], None] | None = None
        self._waits_by_scheduler: dict[Scheduler, deque[Wait]] = {}
        self._granted: set[Wait] = set()

    def watch(self, on_wait: Callable[[], None], on_step_end: Callable[[Claim, int], None] | None) -> None:
        """Set the callbacks `on_wait` and `on_step_end`, by which `_engine/worker/capacity.py` observes the pool."""
        self.on_wait, self.on_step_end = on_wait, on_step_end

    def waits_by_run(self) -> dict[Claim, list[Wait]]:
        """Return the waits of each run, in the order of the runs' turns. This may be called from any thread."""
        pending_by_scheduler = {
            scheduler: [wait for wait in list(waits) if not wait.done()]
            for scheduler, waits in self._waits_by_scheduler.copy().items()
        }
        return {scheduler.claim: waits for scheduler, waits in pending_by_scheduler.items() if waits}

    def has_waiting(self, scheduler: Scheduler) -> bool:
        """Return whether a step of the scheduler's run is waiting."""
        return not all(wait.done() for wait in reversed(self._waits_by_scheduler.get(scheduler, ())))

    def try_acquire(self) -> bool:
        """Take a slot without waiting, and return whether one was free."""
        if not self.free:
            return False
        self.free -= 1
        return True

    async def wait(self, scheduler: Scheduler, branch: Branch, *, is_busy: bool = True) -> None:
        """Wait for a slot and take it. Call this only after `try_acquire` has failed.

        With `is_busy`, the run is not parked during the wait.
        """
        wait = Wait()
        self._waits_by_scheduler.setdefault(scheduler, deque()).append(wait)
        self.on_wait()
        try:
            await scheduler.wait_on(branch, wait, is_busy=is_busy)
            self._granted.remove(wait)
        finally:
            wait.cancel()  # If the wait has not ended, this makes `release` skip it.
            # The step was interrupted after it had been given a slot, so pass that slot on.
            if wait in self._granted:
                self._granted.remove(wait)
                self.release()

    def resize(self, size: int) -> None:
        """Change the number of slots. If too few are free, taken slots disappear as they are released."""
        # At most one of the two ranges is not empty.
        for _added in range(size - self.size):
            self.release()
        for _removed in range(self.size - size):
            if not self.try_acquire():
                self._surplus += 1
        self.size = size

    def release(self) -> None:
        """Free a slot, or pass it to the run whose turn it is."""
        if self._surplus:
            self._surplus -= 1
            return
        while self._waits_by_scheduler:
            scheduler = next(iter(self._waits_by_scheduler))
            waits = self._waits_by_scheduler.pop(scheduler)
            wait = waits.popleft()
            # Inserting the run again moves it to the end of the round.
            if waits:
                self._waits_by_scheduler[scheduler] = waits
            if not wait.done():
                self._granted.add(wait)
                scheduler.resolve(wait)
                return
        self.free += 1
