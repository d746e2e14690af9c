"""`ChangeQueue`: what other processes did, until the event loop takes it."""

from __future__ import annotations

from osprotocol._postgres.wakeup import Wakeup
from osprotocol._store.transaction import Change


class ChangeQueue(Wakeup):
    """Changes by run. Its descriptor becomes readable when there is something to look at.

    Attributes:
        has_news: something was told since everything was taken.
    """

    is_exact = True

    def __init__(self) -> None:
        super().__init__()
        self._changes: dict[int, Change] = {}
        self.has_news = False

    def add(self, key: int, change: Change) -> None:
        """Something happened to a run after all that is known of it."""
        before = self._changes.get(key)
        events = change.events if before is None else [*before.events, *change.events]
        self._changes[key] = Change(change.state, events)

    def notify(self) -> None:
        """There is something to look at."""
        self.has_news = True
        self.set()

    def take(self) -> dict[int, Change]:
        """All of it."""
        self.has_news = False
        changes, self._changes = self._changes, {}
        return changes
