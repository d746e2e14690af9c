"""`Keys`: rows get theirs from the process that makes them, without asking anybody."""

from __future__ import annotations

import threading
from typing import Final

_BEGIN_US: Final = 1_700_000_000_000_000
"""November 2023: no key is older."""
_PLACE_BITS: Final = 10
KEY_BEFORE_AT: Final = f"(extract(epoch FROM at - interval '1 min') * 1e6 - {_BEGIN_US})::bigint << {_PLACE_BITS}"


class Keys:
    """Numbers that grow with time, on all machines together as well as their clocks agree.

    Two processes that make a key in the same microsecond have different places; where they have the same one, the
    second is refused by the table and takes a later key.

    Args:
        place: of this process among the others.
    """

    def __init__(self, place: int) -> None:
        self._place = place % (1 << _PLACE_BITS)
        self._last_us = 0
        self._lock = threading.Lock()

    def next(self, now: int, known: int) -> int:
        """A key of this instant, or of the next microsecond that none was made in; higher than one that is `known`."""
        with self._lock:
            self._last_us = max(now - _BEGIN_US, self._last_us + 1, (known >> _PLACE_BITS) + 1)
            return self._last_us << _PLACE_BITS | self._place
