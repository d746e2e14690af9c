"""A retry continues each child run, even if its parent has called the same workflow with the same arguments before."""

import pytest

from osprotocol import Context, Retry, RunOptions, RunStatus
from osprotocol.errors import ChildFailedError
from tests.conformance.scenarios.embedded import EmbeddedHarness

CHILDREN = 4


async def in_a_loop(ctx, child):
    for _ in range(CHILDREN):
        await ctx.run(child, "same")


async def together(ctx, child):
    await ctx.gather(*(ctx.run(child, "same") for _ in range(CHILDREN)))


async def two_at_a_time(ctx, child):
    await ctx.map(child, ["same"] * CHILDREN, max_concurrency=2, finish=True)


async def failing_at_the_end(ctx, child):
    errors = []
    for _ in range(CHILDREN):
        try:
            await ctx.run(child, "same")
        except ChildFailedError as error:
            errors.append(error)
    if errors:
        raise errors[0]


@pytest.mark.parametrize("attempts", [0, 1])
@pytest.mark.parametrize("failing_tries", [(2,), (2, 3, 5)], ids=["once", "often"])
@pytest.mark.parametrize("call", [in_a_loop, together, two_at_a_time, failing_at_the_end])
async def test_no_step_is_repeated_after_a_failure(call, failing_tries, attempts):
    async with EmbeddedHarness() as h:

        async def ship():
            h.ledger.append("ship")
            if h.ledger.count("ship") in failing_tries:
                raise ConnectionError

        @h.workflow
        async def child(ctx: Context, what: str) -> None:
            await ctx.step(h.note, "charge")
            await ctx.step(ship)

        async def parent(ctx: Context) -> None:
            await call(ctx, child)

        run = await h.start(h.define(parent, options=RunOptions(retry=Retry(attempts, delay_ms=0))))
        while await h.status(run) is RunStatus.FAILED:
            run = await run.retry()
        await h.result(run)
        assert (h.ledger.count("charge"), h.ledger.count("ship")) == (CHILDREN, CHILDREN + len(failing_tries))
