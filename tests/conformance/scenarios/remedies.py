"""Section 5: what the errors about a cancelled run tell."""

import pytest

from osprotocol.errors import RunError
from tests.conformance.scenarios.scenario import scenario


async def _ask(ctx, invoice: str = ""):
    (await ctx.wait_for_approval("Pay?")).require()


@scenario(5)
async def an_action_on_a_retried_run_names_the_newest_retry(h):
    """Every action on a run that was retried, and every answer to its requests, names the newest retry in its error."""
    old = newest = await h.start(h.define(_ask))
    await h.settle()
    [request] = (await old.refresh()).requests
    for _ in range(2):
        await newest.cancel(graceful=False)
        newest = await newest.retry()
        await h.settle()
    for action in (
        *(old.cancel, old.pause, old.resume, old.retry_now, old.approve, old.reject, request.approve, request.reject),
        lambda: old.respond("retry"),
        lambda: old.delegate("bo"),
        lambda: old.wait_for_approval("Go on?"),
        lambda: old.send("paid"),
        lambda: old.call("total"),
    ):
        with pytest.raises(RunError) as raised:
            await action()
        assert str(raised.value).count(newest.id) == 1, raised.value
    results = await h.client.pause_many(status="cancelled")
    assert [newest.id in result.message for result in results] == [True, True]


@scenario(5)
async def a_cancelled_item_of_a_map_has_its_reason(h):
    """The error of ctx.map with finish=True says why the child run of an item was cancelled."""
    child = h.define(_ask)

    async def pay_all(ctx):
        await ctx.map(child, ["R-1"], finish=True)

    execution = await h.start(h.define(pay_all))
    await h.settle()
    [request] = (await h.client.requests()).items
    await request.reject("duplicate")
    with pytest.raises(RunError, match=r"'R-1': cancelled: .*duplicate"):
        await execution.result


@scenario(5)
async def the_advice_to_fork_names_its_price(h):
    """A retry after a cleanup is rejected with what a fork would repeat and keep."""

    async def order(ctx):
        try:
            await ctx.wait_for_approval("Ship?")
        finally:
            await ctx.step(h.note, "refund")

    execution = await h.start(h.define(order))
    await h.settle()
    await execution.cancel()
    await execution.wait()
    with pytest.raises(RunError, match=r"fork.*new idempotency keys.*cleanup has undone"):
        await execution.retry()
