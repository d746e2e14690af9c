"""Generates the primary keys of runs and requests without a round trip to the server.

A commit is decided before anything is sent, so it needs its keys in advance. A key is a 64-bit integer like a Snowflake
id: the high bits count microseconds, and the low 10 bits identify the process.
"""

import threading
from typing import Final

_ORIGIN_US: Final = 1_700_000_000_000_000
"""The instant from which keys count microseconds, in November 2023. No key is older."""
_PROCESS_BITS: Final = 10
"""How many low bits of a key hold the number of the process."""
KEY_BEFORE_TIMESTAMP_SQL: Final = (
    f"(extract(epoch FROM at - interval '1 min') * 1e6 - {_ORIGIN_US})::bigint << {_PROCESS_BITS}"
)
"""An SQL expression for the lowest key that could be generated one minute before the timestamp column ``at``.

`_postgres/queries.py` applies it to a row of ``migrations``, to select the runs that were created since that migration.
The minute is a margin, since ``at`` and the keys may come from different clocks. A bound that is too low only makes the
query read more runs.
"""


class KeyGenerator:
    """A thread-safe generator of increasing keys. Across machines, the order is only as exact as the clocks.

    Two processes that generate a key in the same microsecond normally differ in their process numbers. If those are
    equal too, the table's primary key rejects the second row, and that process tries again with a later key.

    Args:
        process_number: distinguishes this process from the others; only its low bits are used. The store passes the
            backend pid of its first connection.
    """

    def __init__(self, process_number: int) -> None:
        self._process_number = process_number % (1 << _PROCESS_BITS)
        self._last_us = 0
        self._lock = threading.Lock()

    def next(self, now: int, after_key: int) -> int:
        """Return a key for the instant `now`, in microseconds, or for the next microsecond that is still unused.

        The key is higher than all earlier keys of this generator, and higher than `after_key`. For a new run, a
        transaction passes the highest key of the runs that it has loaded, so the new run sorts after those even if this
        machine's clock is behind. 0 sets no bound.
        """
        with self._lock:
            self._last_us = max(now - _ORIGIN_US, self._last_us + 1, (after_key >> _PROCESS_BITS) + 1)
            return self._last_us << _PROCESS_BITS | self._process_number
