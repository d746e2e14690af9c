"""`Watermark`: the event up to which the commits of all processes are visible.

Events get their ids before they are committed, so a lower one may appear after a higher one. A consumer that reads all
events in order must know up to which id none can still appear.
"""

from __future__ import annotations

import threading
from typing import Final, NamedTuple

from osprotocol._foundation.clock import monotonic_s, stand_still
from osprotocol._postgres.connections.connection import Connection

_COMMIT_S: Final = 0.2
"""A transaction that stays open for longer is an application's own, which at most starts runs."""
_STALE_S: Final = 10.0


class Horizon(NamedTuple):
    """The end of the journal at one moment, and the open transactions that may still add events before it.

    ``nextval`` locks the sequence before it draws an id, and keeps the lock until its transaction is visible. We read
    the last event first and the locks second. So a transaction without the lock has ended, or will draw higher ids.

    Attributes:
        server: as in `Connection`.
        last: the highest visible id.
        floor_by_writer: for each transaction with the lock, an id below all of its own.
    """

    server: str
    last: int
    floor_by_writer: dict[str, int]

    @property
    def settled(self) -> int:
        """The id up to which no event can still appear."""
        return min([self.last, *self.floor_by_writer.values()])

    def next(self, connection: Connection) -> Horizon:
        """Look again. The connection must not be in a transaction."""
        known = self if connection.server == self.server else UNKNOWN  # another server may reuse ids
        [(last, writers)] = connection.rows("horizon", (known.settled,))
        floors = {writer: min(last, known.floor_by_writer.get(writer, known.last)) for writer in writers or ()}
        return Horizon(connection.server, last, floors)

    def unchanged_until(self, later: Horizon) -> int:
        """Return the id up to which no event has appeared between this look and a later one."""
        still_open = later.floor_by_writer if later.server == self.server else {}
        ended = [floor for writer, floor in self.floor_by_writer.items() if writer not in still_open]
        return min([self.last, later.last, *ended])

    def above(self, event: int) -> Horizon:
        """Return it for a reader that needs no events up to an id."""
        return self._replace(floor_by_writer={one: max(floor, event) for one, floor in self.floor_by_writer.items()})


UNKNOWN: Final = Horizon("", 0, {})


class Watermark:
    """The highest event up to which the order is final. Only a transaction that has written events holds it back."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._looked_at = 0.0
        self.horizon = UNKNOWN

    @property
    def event(self) -> int:
        """Its id."""
        return self.horizon.settled

    @property
    def is_behind(self) -> bool:
        """Whether there are events beyond it."""
        return self.event < self.horizon.last

    def advance(self, connection: Connection) -> int:
        """Advance the watermark as far as possible, and return it. The connection must not be in a transaction."""
        with self._lock:
            now, before = monotonic_s(), self.horizon
            first = self.horizon = before.next(connection)
            # Without a recent look, a commit in flight would hold it far back.
            is_stale = first.server != before.server or now - self._looked_at > _STALE_S
            while is_stale and self.event < first.last and monotonic_s() < now + _COMMIT_S:
                stand_still(0.005)
                self.horizon = self.horizon.next(connection)
            self._looked_at = now
            return self.event
