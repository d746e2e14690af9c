"""Timeouts that stay due, because the run's worker is slow to decide on them."""

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from osprotocol import Context, Retry, Timeout, connect, workflow
from osprotocol._engine.worker import timers
from tests.patience import PATIENCE_S
from tests.services.opening import engine_of


@workflow(name="timers.waits")
async def waits(ctx: Context) -> None:
    await ctx.wait_for_message("never")


@workflow(name="timers.returns")
async def returns(ctx: Context) -> str:
    return "done"


@asynccontextmanager
async def undecided_timeout() -> AsyncIterator[None]:
    """Inside the block, a run has timed out, and its `should_retry` has not returned."""
    timed_out, may_decide = asyncio.Event(), asyncio.Event()

    async def decide_late(error: Exception) -> bool:
        timed_out.set()
        await may_decide.wait()
        return False

    retry = Retry(attempts=1, should_retry=decide_late)
    await waits.with_options(timeout=Timeout(ms=1, clock="wall"), retry=retry).start()
    try:
        await asyncio.wait_for(timed_out.wait(), PATIENCE_S)
        yield
    finally:
        may_decide.set()


async def test_undecided_timeouts_that_fill_a_batch_keep_no_other_timer_waiting(tmp_path, monkeypatch) -> None:
    monkeypatch.setattr(timers, "_MAX_BATCH_SIZE", 1)
    async with connect(tmp_path / "runs.db", durability="off"), undecided_timeout(), undecided_timeout():
        delayed = await returns.with_options(start_at=0.05).start()
        assert await asyncio.wait_for(delayed.result, PATIENCE_S) == "done"


async def test_a_sweep_does_not_write_a_run_whose_timeout_is_undecided(tmp_path) -> None:
    """Each write would start the next sweep at once."""
    async with connect(tmp_path / "runs.db", durability="off") as client, undecided_timeout():
        engine = engine_of(client)

        def sweep(transaction) -> tuple[list[int], bool]:
            before = list(transaction.dirty_states())
            ours = engine.timers._fire_due(transaction).owned_keys
            return ours, list(transaction.dirty_states()) != before

        ours, has_written = await engine.writer.execute(sweep)
        assert len(ours) == 1
        assert not has_written
