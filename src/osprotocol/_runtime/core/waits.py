"""`Wait`, the future on which a branch is suspended."""

import asyncio
from typing import Any


class Wait(asyncio.Future[Any]):
    """The future that a branch waits on. Resolve it only through the `Scheduler`, which counts runnable branches.

    Attributes:
        position: the position of the operation whose outcome is awaited; None for any other wait.
        is_queued: the outcome is in the journal, and waits for its turn to be delivered.
        due_at: when a timer resolves the wait; 0 if it has no timer.
    """

    position: str | None = None
    is_queued = False
    due_at = 0

    def set_due_at(self, at: int) -> None:
        """Set when the wait's timer ends."""
        self.due_at = at
