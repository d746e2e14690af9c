"""A retry does not begin a saga that a replayed failure is about to stop."""

import asyncio
import contextlib

import pytest

from osprotocol import Retry, step, testing
from osprotocol.errors import StepFailedError, TerminalError
from tests.runtime.connected import connected
from tests.runtime.sagas.effects import (
    AGAIN,
    both_ways,
    deploy,
    done,
    forget,
    gate,
    held,
    note,
    order,
    outage,
    retried,
    start,
    wait,
)
from tests.runtime.sagas.shapes import caught, finishing, first, gather, nap, say, sequence

__all__ = ["forget"]

upload = sequence(lambda ctx: ctx.sleep(1), say("upload"))  # A saga beside it has time to charge.
close = say("close")
closing = finishing(upload, close)
paying = order(nap)


@step
async def declined() -> None:
    raise TerminalError("the card was declined")


def payments():
    return [effect for effect in done if effect in ("charge", "refund")]


async def after_the_failure(client, code, **options):
    run = await start(client, code, **options)
    await client.clock.advance(1)
    return run


async def after_the_outage(client, code, retry=None):
    outage.update(("upload", "close"))
    run = await retried(client, await after_the_failure(client, code, retry=retry))
    await client.clock.advance(600)
    return await run.refresh()


@contextlib.asynccontextmanager
async def connection(ctx):
    try:
        yield
    finally:
        await close(ctx)


async def in_a_context_manager(ctx):
    async with connection(ctx):
        await upload(ctx)


SHAPES = {
    "finally": gather(closing, paying),
    "the saga comes first": gather(paying, closing),
    "a context manager": gather(in_a_context_manager, paying),
    "a longer cleanup": gather(finishing(upload, sequence(close, lambda ctx: ctx.sleep(30), say("log"))), paying),
    "a cleanup with branches": gather(finishing(upload, gather(close, say("log"))), paying),
    "two blocks": gather(finishing(closing, say("log")), paying),
    "a failed child run": gather(finishing(lambda ctx: ctx.run(deploy(upload, "doomed.child")), close), paying),
    "a failed group": gather(finishing(gather(upload, nap), close), paying),
    "an inner group": gather(gather(closing, nap), paying),
    "a saga in an inner group": gather(closing, gather(paying, nap)),
    "a race": first(sequence(closing, wait), paying),
}


@both_ways
@pytest.mark.parametrize("shape", SHAPES)
@connected
async def test_a_saga_beside_a_failed_cleanup_begins_once_more(client, shape, retry):
    run = await after_the_outage(client, SHAPES[shape], retry)
    assert (run.status, payments()) == ("completed", ["charge", "refund", "charge"])


@both_ways
@connected
async def test_a_saga_that_the_first_attempt_did_not_reach_begins_once(client, retry):
    outage.update(("upload", "close"))
    code = gather(finishing(upload, sequence(close, nap)), sequence(lambda ctx: ctx.sleep(5), paying))
    run = await retried(client, await after_the_failure(client, code, retry=retry))
    await client.clock.advance(600)
    assert ((await run.refresh()).status, payments()) == ("completed", ["charge"])


@both_ways
@connected
async def test_no_saga_begins_beside_a_failure_that_is_not_retried(client, retry):
    declining = sequence(lambda ctx: ctx.sleep(1), lambda ctx: ctx.step(declined))
    run = await after_the_outage(client, gather(finishing(declining, close), paying), retry)
    assert (run.status, done) == ("failed", ["charge", "refund", "close"])


@connected
async def test_no_saga_begins_while_the_cleanup_keeps_failing(client):
    outage.update(("upload", "close"))
    run = await after_the_failure(client, gather(closing, paying), retry=Retry(3, delay_ms=1_000))
    await client.clock.advance(600)
    assert ((await run.refresh()).status, payments()) == ("failed", ["charge", "refund"])


@connected
async def test_the_saga_still_waits_after_a_crash(client):
    outage.update(("upload", "close"))
    run = await retried(client, await after_the_failure(client, SHAPES["a longer cleanup"]))
    await client.crash()
    async with testing.connect(beside=client) as heir:
        await heir.clock.advance(600)
        assert ((await heir.get(run.id)).status, payments()) == ("completed", ["charge", "refund", "charge"])


@connected
async def test_a_saga_begins_once_more_after_a_timeout_in_the_cleanup(client):
    outage.add("upload")
    code = gather(finishing(upload, lambda ctx: ctx.step(held, "close")), order(wait))
    run = await after_the_failure(client, code, timeout=100, retry=AGAIN)
    await client.clock.advance(100)
    await retried(client, run)
    gate("close").set()
    await client.clock.advance(2)
    assert payments() == ["charge", "refund", "charge"]


@pytest.mark.parametrize("interruption", ["cancel", "timeout"])
@connected
async def test_a_saga_begins_once_more_if_an_interruption_has_overtaken_its_rollback(client, interruption):
    outage.add("upload")
    with client.clock.hold():
        run = await after_the_failure(client, gather(upload, order(wait, undo=(held, "refund"))), timeout=5)
        await (run.cancel() if interruption == "cancel" else client.clock.advance(5))
        await client.clock.settle()
        gate("refund").set()
        await run.wait()
    await retried(client, run)
    assert payments() == ["charge", "refund", "charge"]


# ------------------------------------------------------- sagas that must not wait


async def with_a_fallback(ctx):
    try:
        await upload(ctx)
    except StepFailedError:
        await close(ctx)
        await ctx.step(held, "fallback")


@both_ways
@connected
async def test_a_saga_runs_beside_a_fallback(client, retry):
    outage.update(("upload", "close"))
    await retried(client, await after_the_failure(client, gather(with_a_fallback, paying), retry=retry))
    assert payments() == ["charge", "refund", "charge"]


async def catching_the_upload(ctx):
    try:
        await closing(ctx)
    except StepFailedError as error:
        if error.__context__ is not None:
            raise


@both_ways
@pytest.mark.parametrize("then", [(), (wait,)], ids=["the branch ends", "the branch waits"])
@connected
async def test_a_saga_begins_if_the_failure_is_caught_after_the_cleanup(client, then, retry):
    await after_the_outage(client, gather(sequence(catching_the_upload, *then), paying), retry)
    assert (done.count("upload"), payments()) == (0, ["charge", "refund", "charge"])


@connected
async def test_a_saga_runs_beside_a_failure_that_does_not_stop_its_group(client):
    async def code(ctx):
        cleanup = sequence(close, lambda ctx: ctx.step(held, "log"))
        errors = await ctx.gather(finishing(upload, cleanup)(ctx), order(say("close"))(ctx), return_exceptions=True)
        raise errors[0]

    outage.update(("upload", "close"))
    await retried(client, await after_the_failure(client, code))
    assert payments() == ["charge", "refund", "charge"]


@connected
async def test_a_saga_begins_if_the_cleanup_waits_for_a_message(client):
    await after_the_outage(client, gather(finishing(upload, sequence(close, wait)), paying))
    assert payments() == ["charge", "refund", "charge"]


@connected
async def test_a_saga_begins_if_the_cleanup_awaits_it_in_asyncio(client):
    def code(ctx):
        charged = asyncio.Event()

        async def notify(ctx):
            charged.set()

        cleanup = sequence(close, lambda ctx: charged.wait())
        return gather(finishing(upload, cleanup), order(sequence(notify, nap)))(ctx)

    assert (await after_the_outage(client, code)).status == "completed"


@connected
async def test_sagas_in_two_cleanups_do_not_wait_for_each_other(client):
    def cleaning(name):
        return finishing(upload, sequence(close, order(say(name), undo=(note, name))))

    assert (await after_the_outage(client, gather(cleaning("x"), cleaning("y")))).status == "completed"


@connected
async def test_a_saga_does_not_wait_in_the_first_attempt(client):
    outage.add("upload")
    await after_the_failure(client, gather(finishing(upload, nap), sequence(lambda ctx: ctx.sleep(5), paying)))
    await client.clock.advance(5)
    assert payments() == ["charge"]


@connected
async def test_a_saga_keeps_its_turn_beside_a_failure_that_was_caught(client):
    seen = []

    async def code(ctx):
        async def catcher():
            await caught(closing)(ctx)
            seen.append(ctx.id)
            await ctx.step(note, "between")
            await ctx.step(note, "ship")

        async def payer():
            async with ctx.saga():
                await ctx.step(note, f"after {seen.count(ctx.id)}")
                await nap(ctx)

        await ctx.gather(catcher(), payer())

    outage.update(("upload", "ship"))
    await retried(client, await after_the_failure(client, code))
    assert [effect for effect in done if effect.startswith("after")][:2] == ["after 0", "after 0"]


@connected
async def test_a_cancel_ends_a_retry_whose_saga_waits(client):
    outage.update(("upload", "close"))
    run = await retried(client, await after_the_failure(client, SHAPES["a longer cleanup"], retry=AGAIN))
    await run.cancel()
    await client.clock.advance(600)
    assert ((await run.refresh()).status, payments()) == ("cancelled", ["charge", "refund"])
