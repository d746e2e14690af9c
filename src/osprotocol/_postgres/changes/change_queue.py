"""`ChangeQueue`: holds the changes of other processes until the event loop takes them."""

from __future__ import annotations

from osprotocol._postgres.changes.wakeup import Wakeup
from osprotocol._store.transaction import Change


class ChangeQueue(Wakeup):
    """Changes by run. Its descriptor becomes readable when there is something to read.

    Attributes:
        is_notified: `notify` was called since the last `take`.
    """

    is_exact = True

    def __init__(self) -> None:
        super().__init__()
        self._changes: dict[int, Change] = {}
        self.is_notified = False

    def add(self, key: int, change: Change) -> None:
        """Append a change that follows all known changes of a run."""
        before = self._changes.get(key)
        events = change.events if before is None else [*before.events, *change.events]
        self._changes[key] = Change(change.state, events)

    def report_writes(self, is_on: bool) -> bool:
        """Nothing to do: every commit is signalled."""
        return True

    def notify(self) -> None:
        """Wake the event loop."""
        self.is_notified = True
        self.set()

    def take(self) -> dict[int, Change]:
        """Remove and return all changes."""
        self.is_notified = False
        changes, self._changes = self._changes, {}
        return changes
