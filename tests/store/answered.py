"""Where an answered run stands in the queue, for both engines."""

from typing import Any

from osprotocol import Context, connect, task, workflow
from osprotocol._engine.views.queues import _RunGroup
from osprotocol.connect import connect_hooked
from tests.services.opening import engine_of


async def check_answered_runs_go_before_newer_ones(url: Any) -> None:
    """But after one with a head start. Their wait for a worker counts from the answer."""
    order: list[str] = []

    @task
    async def newer(name: str) -> None:
        order.append(name)

    @workflow
    async def answered(ctx: Context, kind: str) -> None:
        await (ctx.wait_for_approval("Go?") if kind == "vote" else ctx.wait_for_message("go"))
        order.append(kind)

    async with connect(url, worker=False) as client:
        runs = [await client.start(answered, kind) for kind in ("vote", "message")]
        async with connect_hooked(url, linger_ms=0):
            for run in runs:
                async for event in run.events():
                    if event.type == "run.parked":
                        break
        began_at = engine_of(client).clock.now()
        last = await client.start(newer.with_options(head_start=-3_600), "patient")
        await client.start(newer, "newer")
        await client.start(newer.with_options(head_start=3_600), "urgent")
        engine = engine_of(client)
        answered_at = engine.clock.now()
        await runs[0].approve()
        await runs[1].send("go")
        ready = await engine.readers.read(lambda reader: reader.query("unfinished_groups", engine.clock.now()))
        since = {group.workflow: group.ready_since for group in map(_RunGroup._make, ready)}
        assert since[answered.name] >= answered_at
        assert min(since.values()) >= began_at  # a head start is no waiting time
        async with connect(url, concurrency=1):
            await last.result
    assert order == ["urgent", "vote", "message", "newer", "patient"]
