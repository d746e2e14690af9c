"""Section 5 and 7: steps that finish although their run was cancelled, and the keys by which receivers know a step."""

import asyncio

from osprotocol.context import Context, current_step
from osprotocol.errors import InvalidTransitionError, RunCancelledError, RunFailedError, StepFailedError
from osprotocol.protocol.retry import Retry
from osprotocol.protocol.run import RunOptions
from tests.conformance.scenarios.harness import Harness, Shaky, refused
from tests.conformance.scenarios.scenario import scenario

_TWICE = RunOptions(retry=Retry(attempts=2, delay_ms=0))


@scenario(5)
async def a_step_that_finishes_all_the_same_loses_no_cancel(h: Harness) -> None:
    """A step may finish what it began instead of ending for the cancel: nothing after it begins."""
    begun = asyncio.Event()

    async def upload() -> str:
        h.ledger.append("upload")
        if begun.is_set():
            return "url"
        begun.set()
        try:
            await asyncio.sleep(3_600)
        except asyncio.CancelledError:
            h.ledger.append("uploaded")
        return "url"

    @h.workflow
    async def flow(ctx: Context) -> str:
        await ctx.step(upload)
        return await ctx.step(h.note, "charge")

    run = await h.start(flow)
    await begun.wait()
    await run.cancel()
    await h.error(run, RunCancelledError)
    assert h.ledger == ["upload", "uploaded"]
    # It had seen the cancel, so nobody knows whether it did all of its work.
    assert await h.result(await run.retry()) == "charge"
    assert h.ledger == ["upload", "uploaded", "upload", "charge"]


@scenario(7)
async def steps_that_end_beside_a_cancel_are_no_cleanup(h: Harness) -> None:
    """A run whose steps only caught the cancel can be retried. They were cut off, so the retry executes them."""
    begun = asyncio.Event()

    async def slow(name: str) -> str:
        if name in h.ledger:
            return name
        begun.set()
        with_grace = asyncio.get_running_loop().create_future()
        try:
            await with_grace
        except asyncio.CancelledError:
            h.ledger.append(name)
        return "unfinished"

    @h.workflow
    async def flow(ctx: Context) -> list[str]:
        return list(await ctx.gather(ctx.step(slow, "a"), ctx.step(slow, "b")))

    run = await h.start(flow)
    await begun.wait()
    await run.cancel()
    await h.error(run, RunCancelledError)
    assert await h.result(await run.retry()) == ["a", "b"]
    assert sorted(h.ledger) == ["a", "b"]


@scenario(7)
async def a_run_is_not_retried_whose_child_has_cleaned_up(h: Harness) -> None:
    """The child could not be continued, and would end every retry at once: it is said before."""

    @h.workflow
    async def child(ctx: Context) -> None:
        await ctx.step(h.note, "hold")
        try:
            await ctx.wait_for_approval("Go?")
        except asyncio.CancelledError:
            await ctx.step(h.note, "release")
            raise

    @h.workflow
    async def flow(ctx: Context) -> None:
        await ctx.run(child)

    run = await h.start(flow)
    await h.settle()
    await run.cancel()
    await h.error(run, RunCancelledError)
    await h.settle()
    with refused(InvalidTransitionError) as caught:
        await run.retry()
    assert "fork" in str(caught.error)


@scenario(7)
async def a_step_keeps_its_idempotency_key_wherever_it_is_done_again(h: Harness) -> None:
    """Also where the code noted the failure first, so that the next try asks for the step at another place."""
    keys = dict[str, list[str]]()

    async def pay(name: str) -> None:
        known = keys.setdefault(name, [])
        known.append(current_step().idempotency_key)
        if len(known) < 3:
            raise TimeoutError("no answer, but perhaps paid")

    @h.workflow
    async def flow(ctx: Context) -> None:
        failures = []
        for name in ("ann", "bob"):
            try:
                await ctx.step(pay, name)
            except StepFailedError as error:
                await ctx.step(h.note, f"{name} failed")
                failures.append(error)
        if failures:
            raise ExceptionGroup("not all were paid", failures)

    first = await h.start(flow, options=RunOptions(retry=Retry(attempts=1, delay_ms=0)))
    await h.error(first, RunFailedError)
    await h.result(await first.retry())
    assert {name: len(set(known)) for name, known in keys.items()} == {"ann": 1, "bob": 1}
    assert keys["ann"][0] != keys["bob"][0]


@scenario(7)
async def a_child_of_a_fork_keeps_its_keys_between_attempts(h: Harness) -> None:
    """A fork repeats what its origin did, with keys of its own; its own retries do not."""
    keys = list[str]()
    shaky = Shaky(h, 4)

    async def pay() -> None:
        keys.append(current_step().idempotency_key)
        await shaky.step()

    @h.workflow
    async def child(ctx: Context) -> None:
        await ctx.step(pay)

    @h.workflow
    async def flow(ctx: Context) -> None:
        await ctx.run(child)

    first = await h.start(flow)
    await h.error(first, RunFailedError)
    fork = await first.fork()
    await h.error(fork, RunFailedError)
    again = await fork.retry()
    await h.error(again, RunFailedError)
    await h.error(await again.retry(), RunFailedError)
    assert keys[0] != keys[1]
    assert len(set(keys[1:])) == 1
