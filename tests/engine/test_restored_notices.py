"""A restored request keeps its warning and its veto, whatever people answer."""

from contextlib import asynccontextmanager
from typing import Annotated

import pytest
from pydantic import AfterValidator

from osprotocol import ApprovalConfig, Context, testing, workflow

VALID, INVALID = 450, 451
EDITS = pytest.mark.parametrize(("before", "after"), [(None, VALID), (None, INVALID), (VALID, None), (INVALID, VALID)])


def even(amount: int) -> int:
    if amount % 2:
        raise ValueError("is odd")
    return amount


@workflow(name="restored_notices.pay")
async def pay(ctx: Context) -> bool:
    config = ApprovalConfig(timeout_ms=100_000, auto_approve_on_timeout=True, required_approvals=2)
    edit = Annotated[int, AfterValidator(even)]
    return (await ctx.wait_for_approval("Pay?", payload=500, edit=edit, config=config)).approved


async def correct(client, run, amount):
    await client.clock.settle()
    if amount is not None:
        edited = await run.approve(by="ann", value=amount)
        if amount == INVALID:
            await run.approve(by="bo", seen=edited.seen)
    await client.clock.settle()


@asynccontextmanager
async def restored(backup, before, after):
    async with testing.connect(autojump=False) as client:
        run = await pay.start()
        await correct(client, run, before)
        await client.backup(backup)
    async with testing.connect(path=backup, autojump=False, seed=1) as client:
        run = await client.get(run.id)
        await correct(client, run, after)
        yield client, await run.refresh()


@EDITS
async def test_the_next_approver_is_warned(tmp_path, before, after):
    async with restored(tmp_path / "backup.db", before, after) as (_, run):
        message = run.requests[0].message
        assert "restored backup" in message
        assert ("is odd" in message) is (after == INVALID)


@EDITS
async def test_no_timeout_approves_the_retry(tmp_path, before, after):
    async with restored(tmp_path / "backup.db", before, after) as (client, run):
        await run.cancel()
        await client.clock.settle()
        retry = await run.retry()
        await client.clock.advance(1_000)
        assert await retry.result is False
