"""Holds the changes of other processes until the event loop takes them.

The listener's thread reads the changes from the database, adds them here and calls `ChangeQueue.notify`. That makes a
file descriptor readable, which the event loop watches. The queue thereby implements `WriteWatcher`, the interface
through which the engine also watches an SQLite file. `follower.py` adds the changes, and `PostgresStore` takes them.
"""

from osprotocol._postgres.changes.wakeup import Wakeup
from osprotocol._store.transaction import Change


class ChangeQueue(Wakeup):
    """Pending changes by run key, with a descriptor that signals them. `add` and `take` need the store's lock.

    Attributes:
        is_exact: always True, which tells the engine that every commit is signalled, so that it need not poll.
        is_notified: whether `notify` was called since the last `take`.
    """

    is_exact = True

    def __init__(self) -> None:
        super().__init__()
        self._changes: dict[int, Change] = {}
        self.is_notified = False

    def add(self, key: int, change: Change) -> None:
        """Queue a change of the run with this key: its state replaces a queued state, and its events are appended.

        The change must be newer than all that were added for the run before.
        """
        queued = self._changes.get(key)
        events = change.events if queued is None else [*queued.events, *change.events]
        self._changes[key] = Change(change.state, events)

    def report_writes(self, is_on: bool) -> bool:
        """Do nothing and report success. Only SQLite has commits that may lack their signal."""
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
