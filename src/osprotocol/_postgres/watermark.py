"""`Watermark`: the event up to which the commits of all processes are visible.

Events get their numbers before they are committed, so a lower one may appear after a higher one. A consumer that
reads all events in order must know up to which number none can still appear.
"""

from __future__ import annotations

import threading
from collections import deque
from typing import Final, NamedTuple

from osprotocol._clock import monotonic_s, stand_still
from osprotocol._postgres.connection import Connection

_COMMIT_S: Final = 0.2
"""A transaction that stays open for longer is an application's own, which at most starts runs."""


class _Mark(NamedTuple):
    """The last event that was seen, and a transaction id that was taken right after that."""

    transaction: int
    event: int


class Watermark:
    """The highest event up to which the order is final.

    A transaction gets its id before its events get their numbers. So if we read the last event and then take a
    transaction id, every transaction with an event up to there has a lower id; once all of those have ended, nothing
    up to that event can still appear. An open write transaction, in any database of the server, holds back the
    watermark and nothing else.

    After a crash, a server reuses the numbers that no commit had written to disk. So the watermark never passes what
    is committed; and since a crash cuts all connections, the marks are taken again with each new connection.
    """

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._marks: deque[_Mark] = deque()
        self._seen = self._newest = 0
        self.event = 0

    @property
    def is_behind(self) -> bool:
        """Whether there are events beyond it."""
        return bool(self._marks)

    def advance(self, connection: Connection) -> int:
        """Advance the watermark as far as possible, and return it. The connection must not be in a transaction."""
        with self._lock:
            if connection.number > self._newest:
                self._newest, self._seen = connection.number, 0
                self._marks.clear()
            [(last, number)] = connection.rows("horizon_mark", (self._seen,))
            if number is not None:
                self._marks.append(_Mark(number, last))
                self._seen = last
            if self._marks:
                [(oldest, committed)] = connection.rows("oldest_transaction")
                while self._marks and self._marks[0].transaction < oldest:
                    self.event = max(self.event, min(self._marks.popleft().event, committed))
            return self.event


def newest_event(connection: Connection) -> int:
    """Return the last event once the commits in flight have ended, so that all later commits come after it."""
    [(last, number)] = connection.rows("horizon_mark", (-1,))
    until = monotonic_s() + _COMMIT_S
    while True:
        [(oldest, committed)] = connection.rows("oldest_transaction")
        if number < oldest or monotonic_s() > until:
            return int(min(last, committed))
        stand_still(0.001)
