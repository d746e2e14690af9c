"""`Slots`: a limit on the steps that execute at once. A step that waits for a slot has not started."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable

from osprotocol._runtime.core.branches import Branch, Wait
from osprotocol._runtime.core.claim import Claim
from osprotocol._runtime.core.scheduler import Scheduler


class Slots:
    """A semaphore for steps. Runs take turns, so a large map does not hold up the steps of other runs.

    Attributes:
        on_wait: called when a step begins to wait.
        on_step_end: called with the run and the start of a step that has released its slot.
    """

    def __init__(self, size: int) -> None:
        self.size = self.free = size
        self._surplus = 0
        self.on_wait: Callable[[], None] = lambda: None
        self.on_step_end: Callable[[Claim, int], None] | None = None
        self._waiting: dict[Scheduler, deque[Wait]] = {}
        self._granted: set[Wait] = set()

    def watch(self, on_wait: Callable[[], None], on_step_end: Callable[[Claim, int], None] | None) -> None:
        """Set both callbacks."""
        self.on_wait, self.on_step_end = on_wait, on_step_end

    def waits_by_run(self) -> dict[Claim, list[Wait]]:
        """Return the steps that wait, in the order of their turns. From any thread."""
        found = {run: [one for one in list(waits) if not one.done()] for run, waits in self._waiting.copy().items()}
        return {run.claim: waits for run, waits in found.items() if waits}

    def has_waiting(self, scheduler: Scheduler) -> bool:
        """Return whether a step of this run waits."""
        return not all(one.done() for one in reversed(self._waiting.get(scheduler, ())))

    def take(self) -> bool:
        """Take a slot if one is free."""
        if not self.free:
            return False
        self.free -= 1
        return True

    async def wait(self, scheduler: Scheduler, branch: Branch, *, is_busy: bool = True) -> None:
        """Wait for a slot and take it. Unless the wait `is_busy`, the run may be parked meanwhile."""
        self._waiting.setdefault(scheduler, deque()).append(wait := Wait())
        self.on_wait()
        try:
            await scheduler.wait_on(branch, wait, is_busy=is_busy)
            self._granted.remove(wait)
        finally:
            wait.cancel()
            if wait in self._granted:
                self._granted.remove(wait)
                self.release()

    def resize(self, size: int) -> None:
        """Change the number of slots. Those that are taken go once they are released."""
        for _ in range(self.size, size):
            self.release()
        self._surplus += sum(not self.take() for _ in range(size, self.size))
        self.size = size

    def release(self) -> None:
        """Free a slot, or pass it to the run whose turn it is."""
        if self._surplus:
            self._surplus -= 1
            return
        while self._waiting:
            scheduler = next(iter(self._waiting))
            waits = self._waiting.pop(scheduler)
            wait = waits.popleft()
            if waits:
                self._waiting[scheduler] = waits
            if not wait.done():
                self._granted.add(wait)
                scheduler.resolve(wait)
                return
        self.free += 1
