"""`Slots`: a limit on the steps that execute at once. A step that waits for a slot has not started."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable
from typing import TYPE_CHECKING

from osprotocol._runtime.core.driver import Wait

if TYPE_CHECKING:
    from osprotocol._runtime.core.attempt import Attempt
    from osprotocol._runtime.core.branches import Branch


class Slots:
    """A semaphore for steps. Runs take turns, so a large map does not hold up the steps of other runs.

    Attributes:
        on_wait: called when a step begins to wait.
        on_step_end: called with the run and the start of a step that has released its slot.
    """

    def __init__(self, size: int) -> None:
        self.size = self.free = size
        self.on_wait: Callable[[], None] = lambda: None
        self.on_step_end: Callable[[Attempt, int], None] | None = None
        self._waiting: dict[Attempt, deque[Wait]] = {}
        self._granted: set[Wait] = set()

    def waits_by_run(self) -> dict[Attempt, list[Wait]]:
        """Return the steps that wait, in the order of their turns. From any thread."""
        found = {run: [one for one in list(waits) if not one.done()] for run, waits in self._waiting.copy().items()}
        return {run: waits for run, waits in found.items() if waits}

    def has_waiting(self, attempt: Attempt) -> bool:
        """Return whether a step of this run waits."""
        return not all(one.done() for one in reversed(self._waiting.get(attempt, ())))

    def take(self) -> bool:
        """Take a slot if one is free."""
        if not self.free:
            return False
        self.free -= 1
        return True

    async def wait(self, attempt: Attempt, branch: Branch) -> bool:
        """Wait for a slot and take it. Returns False, without a slot, if the step may no longer begin by then."""
        wait = Wait(loop=attempt.loop)
        self._waiting.setdefault(attempt, deque()).append(wait)
        self.on_wait()
        attempt.busy += 1
        try:
            await attempt.wait_on(branch, wait)
            if attempt.is_blocked(branch):
                return False
            if attempt.worker.is_late:
                await attempt.pass_boundary(branch, durable=True)
            self._granted.remove(wait)
            return True
        finally:
            attempt.busy -= 1
            wait.cancel()
            if wait in self._granted:
                self._granted.remove(wait)
                self.release()

    def release(self) -> None:
        """Free a slot, or pass it to the run whose turn it is."""
        while self._waiting:
            attempt = next(iter(self._waiting))
            waits = self._waiting.pop(attempt)
            wait = waits.popleft()
            if waits:
                self._waiting[attempt] = waits
            if not wait.done():
                self._granted.add(wait)
                attempt.resolve(wait)
                return
        self.free += 1
