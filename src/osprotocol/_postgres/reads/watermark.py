"""Tracks the watermark: the event id up to which the commits of all processes are visible.

Events get their ids from a sequence before they are committed, so a lower id may appear after a higher one. For
example, if 7 and 9 are visible while the transaction with 8 is still open, a consumer that advanced its cursor to 9
would never see 8. Consumers that read all events in order therefore stop at the watermark, which here is at most 7. The
watermark is computed from a `Horizon`, a sample of the journal's end and of the transactions that are writing to it.

Such a transaction is called a *writer*, and its *floor* is an id that is certainly below those of its events. The
watermark is the lowest floor, or the journal's end if there is no writer. A floor that is too low only delays
consumers, whereas one that is too high loses events.

A writer's ids are invisible, so its floor is the journal's end in the last horizon that did not have the writer:

    horizon  last_id  writers  floors      watermark
    first    7        none     none        7
    second   9        A        A: 7        7
    third    12       A, B     A: 7, B: 9  7
    fourth   12       B        B: 9        9
"""

import threading
from typing import Final, NamedTuple

from osprotocol._foundation.clock import blocking_sleep, monotonic_s
from osprotocol._postgres.connections.connection import Connection

_COMMIT_WAIT_S: Final = 0.2
"""How long to wait for commits in progress.

A transaction that stays open for longer belongs to an application, and at most starts runs.
"""
_STALE_AFTER_S: Final = 10.0
"""The age at which the previous horizon is too old to give useful bounds for the transactions that are open now."""


class Horizon(NamedTuple):
    """The end of the journal at one moment, and the open transactions that may still add events before that end.

    ``nextval`` locks the sequence before it draws an id, and keeps the lock until its transaction is visible. The query
    reads the last event first and the locks second. So a transaction without the lock has ended, or will draw higher
    ids.

    Attributes:
        server: identifies the server, as `Connection.server` does.
        last_id: the highest visible event id.
        floor_by_writer: for the virtual transaction id of each holder of the lock, an event id below all of its own.
    """

    server: str
    last_id: int
    floor_by_writer: dict[str, int]

    @property
    def settled_id(self) -> int:
        """The watermark according to this horizon: the event id up to which no further event can appear."""
        return min([self.last_id, *self.floor_by_writer.values()])

    def next(self, connection: Connection) -> Horizon:
        """Query the server, and return the next horizon. The connection must not be in a transaction."""
        # Another server may reuse ids, so the previous horizon says nothing about it.
        previous = self if connection.server == self.server else UNKNOWN
        # If the journal still ends at `settled_id`, the query skips the locks and returns None for the writers.
        [(last_id, writers)] = connection.rows("horizon", (previous.settled_id,))
        # A writer that the previous horizon did not have drew its ids later, so they are above that horizon's end.
        floors = {
            writer: min(last_id, previous.floor_by_writer.get(writer, previous.last_id)) for writer in writers or ()
        }
        return Horizon(connection.server, last_id, floors)

    def unchanged_until(self, later: Horizon) -> int:
        """Return the id up to which no event has become visible between this horizon and a later one.

        `changes/follower.py` begins its scan for new events there. Below this horizon's end, only writers that have
        since ended can have added events, and only above their floors.
        """
        still_open = later.floor_by_writer if later.server == self.server else {}
        ended_floors = [floor for writer, floor in self.floor_by_writer.items() if writer not in still_open]
        return min([self.last_id, later.last_id, *ended_floors])

    def with_min_floor(self, event_id: int) -> Horizon:
        """Return a copy in which no floor is below `event_id`, for a reader that needs no events up to that id."""
        return self._replace(
            floor_by_writer={writer: max(floor, event_id) for writer, floor in self.floor_by_writer.items()}
        )


UNKNOWN: Final = Horizon("", 0, {})
"""The horizon before the first query."""


class Watermark:
    """The highest event id up to which the order is final. Only an open transaction with events holds it back.

    Any thread may use it.

    Attributes:
        horizon: the result of the latest query.
    """

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._advanced_at = 0.0
        self.horizon = UNKNOWN

    @property
    def event_id(self) -> int:
        """The event id of the watermark, as of the last `advance`."""
        return self.horizon.settled_id

    @property
    def is_behind(self) -> bool:
        """Whether there are visible events beyond the watermark."""
        return self.event_id < self.horizon.last_id

    def advance(self, connection: Connection) -> int:
        """Advance the watermark as far as possible, and return it. The connection must not be in a transaction."""
        with self._lock:
            now, previous = monotonic_s(), self.horizon
            first_horizon = self.horizon = previous.next(connection)
            # Without a recent horizon, a commit in progress has a very low floor and would hold the watermark far back.
            # So wait a moment for such commits to end.
            is_stale = first_horizon.server != previous.server or now - self._advanced_at > _STALE_AFTER_S
            while is_stale and self.event_id < first_horizon.last_id and monotonic_s() < now + _COMMIT_WAIT_S:
                # This sleeps in the calling thread.
                blocking_sleep(0.005)
                self.horizon = self.horizon.next(connection)
            self._advanced_at = now
            return self.event_id
