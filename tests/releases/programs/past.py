"""The time and place of a recording, for all of its processes."""

import os
import socket
from contextlib import suppress
from datetime import UTC, datetime

try:
    from osprotocol._foundation.clock import SystemClock
except ImportError:  # up to 0.3.0
    from osprotocol._clock import SystemClock

_START_US = int(datetime(2024, 6, 1, tzinfo=UTC).timestamp() * 1_000_000)
_real_now = SystemClock.now


def move_to_the_past():
    """Set the clock back, so that the timers of a recording are due wherever it is opened, and hide the host's name.

    Child processes that call this get the same time.
    """
    offset_us = int(os.environ.setdefault("CLOCK_OFFSET_US", str(_START_US - SystemClock().now())))
    SystemClock.now = lambda clock: _real_now(clock) + offset_us
    socket.gethostname = lambda: "somewhere"
    with suppress(ImportError):  # the first release had no PostgreSQL
        from osprotocol._postgres.clock import ServerClock

        ServerClock.now = SystemClock.now
