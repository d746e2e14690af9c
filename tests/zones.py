"""The tests run in the time zone of the machine. Those that expect a local time choose their own."""

import os
import time
from collections.abc import Iterator
from contextlib import contextmanager


@contextmanager
def local_zone(zone: str | None) -> Iterator[None]:
    """The process is in that time zone inside the block."""
    before = os.environ.get("TZ")
    try:
        if zone is not None:
            os.environ["TZ"] = zone
            time.tzset()
        yield
    finally:
        if zone is not None:
            os.environ.pop("TZ")
            if before is not None:
                os.environ["TZ"] = before
            time.tzset()
