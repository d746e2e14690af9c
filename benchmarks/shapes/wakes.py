"""What it costs to wake a parked run until it is parked again."""

import asyncio
import time
from collections.abc import Awaitable

from osprotocol import Client, Execution
from osprotocol.connect import connect_hooked
from shapes.shape import Setting

WAKES = 9


def impatient_client(setting: Setting, linger_ms: float = 10) -> Client:
    """A client on a new database that parks a waiting run almost at once, and does not sync."""
    return connect_hooked(setting.new_database(), linger_ms=linger_ms, durability="off")


async def until_parked(client: Client, execution: Execution) -> None:
    """Wait until the run is parked, and the worker has nothing to do."""
    engine = client._engine
    key = (await engine.find(execution.id)).key
    while True:
        await asyncio.sleep(0.02)
        if not engine.worker.attempts and engine.writer.is_idle:
            state = await engine.readers.read_small(lambda reading: reading.load(key))
            if state.owner is None and state.ready_at is None and not state.children_moving:
                return


async def wake_ms(client: Client, execution: Execution, cause: Awaitable[object]) -> float:
    """Processor time from the cause until the run is parked again. It reads nothing, which would be counted."""
    worker, key = client._engine.worker, (await client._engine.find(execution.id)).key
    parked, on_changes = asyncio.Event(), worker.on_changes

    def watching(changes: dict) -> None:
        on_changes(changes)
        if key in changes and any(event.type == "run.parked" for event in changes[key].events):
            parked.set()

    worker.on_changes = watching
    began = time.process_time()
    await cause
    await parked.wait()
    used_s = time.process_time() - began
    del worker.on_changes
    await until_parked(client, execution)
    return used_s * 1_000
