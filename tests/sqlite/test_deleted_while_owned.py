"""A worker notices that its run is gone, although the events of the cancel were deleted with it."""

import asyncio
from concurrent.futures import ThreadPoolExecutor

from osprotocol import Context, connect, current_step, workflow
from tests.processes.waiting import until

effects = []


async def cancel_and_delete(path, run_id):
    async with connect(path, worker=False, durability="off") as client:
        await (await client.get(run_id)).cancel(graceful=False)
        await client.delete(run_id)


async def block_the_loop(path: str) -> None:
    with ThreadPoolExecutor() as pool:
        pool.submit(asyncio.run, cancel_and_delete(path, current_step().run_id)).result()
    effects.append("first")


async def second() -> None:
    effects.append("second")


@workflow(name="deleted.while-owned")
async def flow(ctx: Context, path: str) -> None:
    await ctx.step(block_the_loop, path)
    await ctx.step(second)


async def test_a_deleted_run_begins_no_further_step(tmp_path):
    async with connect(tmp_path / "runs.db", durability="off") as client:
        await flow.start(str(tmp_path / "runs.db"))
        await until(lambda: effects and not client._engine.worker.attempts)
    assert effects == ["first"]
