"""`Watermark`: up to which event everybody's commits are visible.

Events get their numbers before they are committed, so a lower one may appear after a higher one. Whoever reads all
events in order has to know how far nothing can be missing any more.
"""

from __future__ import annotations

import threading
from collections import deque
from typing import Final, NamedTuple

from osprotocol._clock import monotonic_s, stand_still
from osprotocol._postgres.connection import Connection

_COMMIT_S: Final = 0.2
"""A transaction that stays open for longer is one of somebody's own, which at most starts runs."""


class _Mark(NamedTuple):
    """The last event that was seen, and a transaction id that was taken right after that."""

    transaction: int
    event: int


class Watermark:
    """The highest event up to which the order is final.

    A transaction has its own number before its events have theirs. So when we first look at the last event and then
    take a number ourselves, each transaction with an event up to there has a lower one; once all of those have ended,
    nothing up to that event can appear any more. A write transaction that stays open, of whatever database of the
    server, holds this back, and nothing else.

    A server that crashes gives numbers again that no commit had brought to its disk. So this is never beyond what is
    committed; and since a crash cuts all connections, what was noted is noted anew with each new one.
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

    def look(self, connection: Connection) -> int:
        """Where it is now. The connection must be in no transaction."""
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
    """The last event, once the commits that are under way have ended: what is committed from now on comes after it."""
    [(last, number)] = connection.rows("horizon_mark", (-1,))
    until = monotonic_s() + _COMMIT_S
    while True:
        [(oldest, committed)] = connection.rows("oldest_transaction")
        if number < oldest or monotonic_s() > until:
            return int(min(last, committed))
        stand_still(0.001)
