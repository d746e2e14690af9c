"""Errors that bypass the usual record of a failed step lose no undo."""

from osprotocol import Budget, current_step, step
from osprotocol._foundation import limits
from tests.runtime.connected import connected
from tests.runtime.sagas.effects import done, fail, forget, order, outage, question, start

__all__ = ["forget"]


class Panic(BaseException):
    """Like that of a Rust extension, or the error of `pytest.fail`."""


@step
def panic() -> None:
    raise Panic("index out of bounds")


@step
def buy() -> None:
    current_step().spend(usd=1)


@connected
async def test_an_undo_that_raises_a_base_exception_needs_a_person(client):
    run = await start(client, order(fail, (panic,)))
    request = await question(client, run)
    assert "Panic: index out of bounds" in request.prompt
    await request.respond("skip")
    assert await run.wait() == "failed"


@connected
async def test_a_run_with_too_many_requests_to_ask_for_a_budget_rolls_back(client, monkeypatch):
    async def buy_twice(ctx):
        await ctx.step(buy)
        await ctx.step(buy)

    monkeypatch.setattr(limits, "OPEN_REQUESTS_PER_RUN", 1)
    outage.add("refund")
    code = order(lambda ctx: ctx.gather(ctx.wait_for_input("Why?"), buy_twice(ctx)))
    run = await start(client, code, budget=Budget(usd=1))
    request = await question(client, run)
    outage.clear()
    await request.respond("retry")
    assert (await run.wait(), done) == ("failed", ["charge", "refund"])
    assert "OPEN_REQUESTS_PER_RUN" in run.snapshot.error.message
