"""The tests run in the time zone of the machine. Those that expect a local time choose their own."""

import os
import time
from collections.abc import Iterator
from contextlib import contextmanager

from osprotocol._lifecycle.schedules import Schedule
from osprotocol.client import Client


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


async def lose_zone(client: Client, name: str) -> None:
    """As if a machine with more time zones had stored the schedule."""

    def change(transaction):
        schedule = Schedule._make(transaction.rows("find_schedule", name)[0])
        transaction.execute("put_schedule", *schedule._replace(zone="Mars/Olympus"))

    await client._engine.writer.execute(change)
