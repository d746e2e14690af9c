"""Steps that note their effects, and wait for the test."""

import asyncio
import threading

import pytest

from osprotocol import Context, Retry, RetryLater, current_step, step, workflow

done = []
keys = []
gates = {}
outage = set()
thread_may_end = threading.Event()
thread_has_begun = threading.Event()
thread_has_ended = threading.Event()


@pytest.fixture(autouse=True)
def forget():
    for state in (done, keys, gates, outage, thread_may_end, thread_has_begun, thread_has_ended):
        state.clear()
    yield
    thread_may_end.set()
    if thread_has_begun.is_set():
        thread_has_ended.wait()


def gate(name):
    return gates.setdefault(name, asyncio.Event())


@step
async def note(what: object) -> None:
    keys.append(current_step().idempotency_key)
    if str(what) in outage:
        raise ConnectionError("the bank is down")
    done.append(what)


@step
async def held(what: str) -> None:
    try:
        await gate(what).wait()
    except asyncio.CancelledError:
        done.append(f"{what} stopped")
        raise
    done.append(what)


@step(retry=1)
async def later(what: str, seconds: int) -> None:
    if current_step().attempt == 1:
        raise RetryLater(seconds)
    done.append(what)


@step
async def broken() -> None:
    raise ConnectionError("out of stock")


@step(timeout=5)
def blocking(what: str) -> None:
    thread_has_begun.set()
    thread_may_end.wait()
    done.append(what)
    thread_has_ended.set()


def deploy(code, name="sagas.order", **options):
    @workflow(name=name, **options)
    async def order(ctx: Context) -> None:
        await code(ctx)

    return order


async def start(client, code, **options):
    run = await deploy(code, **options).start()
    await client.clock.settle()
    return run


def order(then, undo=(note, "refund")):
    """Return code that charges, and `then` does something else in the same block."""

    async def code(ctx):
        async with ctx.saga() as saga:
            saga.undo(*undo)
            await ctx.step(note, "charge")
            await then(ctx)

    return code


def fail(ctx):
    return ctx.step(broken)


def wait(ctx):
    return ctx.wait_for_message("go")


async def question(client, run):
    await client.clock.settle()
    [request] = (await run.refresh()).requests
    return request


AGAIN = Retry(attempts=1, delay_ms=1_000)
both_ways = pytest.mark.parametrize("retry", [None, AGAIN], ids=["by hand", "automatic"])


def ship(ctx):
    return ctx.step(note, "ship")


async def retried(client, run):
    """End the outage, and return the run of the next attempt."""
    await client.clock.settle()
    outage.clear()
    if (await run.refresh()).status.is_final:
        run = await run.retry()
    await client.clock.advance(2)
    return run


async def after_outage(client, code, **options):
    outage.add("ship")
    return await retried(client, await start(client, code, **options))
