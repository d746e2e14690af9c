"""A workflow that stores the record of a tool call, and a backup that holds a large one."""

from osprotocol import Context, connect, workflow
from osprotocol.agents._calls import CallRecord

SIZES = [10, 100_000, 1_100_000]
TOKEN = "sk-" + "a1" * 12


async def use_tool(size: int, place: int) -> int:
    """Store a result and fail. The next time, return the size of the stored one."""
    record = CallRecord.in_step("response", place, "read", {})
    if "result" in record.fields:
        return len(record.fields["result"]["text"])
    record.update(result={"pin": "can" + "ary", "note": TOKEN, "text": "x" * size}, key="k")
    raise ConnectionError("lost")


@workflow(name="recording-a-call")
async def recording(ctx: Context, size: int) -> int:
    await ctx.step(use_tool, size, 0)
    await ctx.step(use_tool, 1, 1)  # fails the first retry
    return await ctx.step(use_tool, size, 0)


async def back_up_a_retry(folder):
    """Write backup.db with a pending retry that has the large record of a pruned run. Return the retry's id."""
    async with connect(folder / "runs.db"):
        await (source := await recording.start(SIZES[-1])).wait()
        await (retry := await source.retry()).wait()
    async with connect(folder / "runs.db", worker=False) as client:
        retry = await client.get(retry.id)
        assert await client.prune(older_than=retry.snapshot.ended_at) == 1
        retry = await retry.retry()
        await client.backup(folder / "backup.db")
    return retry.id
