"""Whether the journal of a run holds 10,000 children that are approved one by one, while it is parked between votes."""

import asyncio

from osprotocol import Client
from shapes.children import invoices
from shapes.shape import Row, Setting
from shapes.wakes import impatient_client, until_parked


async def measure(setting: Setting) -> list[Row]:
    children = setting.size(10_000)
    async with impatient_client(setting, linger_ms=0.1) as client:
        execution = await invoices.start(children)
        await until_parked(client, execution)
        is_stopped = await _approve_all(client, execution.id)
        if not is_stopped:
            assert await execution.result == sum(range(children))
        events = (await client._engine.find(execution.id)).event
    what = f"journal overflows with {children:,} approved children ({events:,} events stored; one round)"
    return [Row(what, "", 0, [int(is_stopped)])]


async def _approve_all(client: Client, parent_id: str) -> bool:
    """True if the parent asks for attention, which it does when its journal is full."""
    engine = client._engine
    while requests := (await client.requests()).items:
        for request in requests:
            if request.run_id == parent_id:
                return True
            await request.approve(by="ann")
            while engine.worker.attempts or not engine.writer.is_idle:  # noqa: ASYNC110
                await asyncio.sleep(0.0005)
    return False
