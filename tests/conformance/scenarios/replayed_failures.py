"""Section 7: a retry tries the work, even if a cleanup has failed after it."""

from osprotocol.context import Context
from osprotocol.errors import RunFailedError, TerminalError
from osprotocol.protocol.retry import Retry
from osprotocol.protocol.run import RunOptions
from tests.conformance.scenarios.harness import Harness, Shaky
from tests.conformance.scenarios.scenario import scenario

_ONCE_MORE = RunOptions(retry=Retry(attempts=1, delay_ms=0))


def _closing(h: Harness, work):
    close = Shaky(h, 1)

    @h.workflow
    async def flow(ctx: Context) -> None:
        try:
            await ctx.step(work, "work")
        finally:
            await ctx.step(close.step, "close")

    return flow


@scenario(7)
async def an_automatic_retry_tries_the_work_behind_a_failed_cleanup(h: Harness) -> None:
    """One outage fails a step and its `finally` step, and one retry executes both."""
    run = await h.start(_closing(h, Shaky(h, 1).step), options=_ONCE_MORE)
    await h.result(run)
    assert (h.ledger, run.attempt) == (["work", "close", "close", "work"], 2)


@scenario(7)
async def a_manual_retry_tries_the_work_behind_a_failed_cleanup(h: Harness) -> None:
    """So does one retry by hand, whose log says that it continues behind the cleanup."""
    run = await h.start(_closing(h, Shaky(h, 1).step))
    await h.error(run, RunFailedError)
    retry = await run.retry()
    await h.result(retry)
    assert h.ledger == ["work", "close", "close", "work"]
    assert any("ctx.saga" in line for line in await h.log(retry))


@scenario(7)
async def a_declined_card_is_not_charged_again_after_a_failed_cleanup(h: Harness) -> None:
    """A retry that has only replayed a terminal failure ends with it."""

    async def charge(what: str) -> None:
        h.ledger.append(what)
        raise TerminalError("the card was declined")

    await h.error(await h.start(_closing(h, charge), options=_ONCE_MORE), RunFailedError)
    assert h.ledger == ["work", "close", "close"]
