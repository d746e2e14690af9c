"""A prune follows every way in which one run starts another."""

import asyncio

import httpx2
import pytest

from osprotocol import Context, Retry, connect, step, task, testing, workflow
from tests.served import Served
from tests.services.opening import engine_of, tampering
from tests.store.stores import sqlite_of

ACME = {"customer": "acme"}


@task(name="trail_end")
async def end() -> None:
    pass


@task(name="trail_delay")
def by_delay() -> None:
    end.delay()


@task(name="trail_start")
async def by_start() -> None:
    await end.start()


@task(name="trail_thread")
async def by_thread() -> None:
    await asyncio.to_thread(end.delay)


@workflow(name="trail_callback", retry=Retry(attempts=1, delay_ms=1, on_retry=lambda *_: end.delay()))
async def by_callback(ctx: Context) -> None:
    if ctx.attempt == 1:
        raise ConnectionError


@step
async def start_end() -> None:
    await end.start()


@workflow(name="trail_chapter")
async def by_past_chapter(ctx: Context, is_first: bool = True) -> None:
    if is_first:
        await ctx.run(by_start)
        await ctx.continue_with(False)


@task(name="trail_middle", keep=0)
async def middle(more: int) -> None:
    await (middle.start(more - 1) if more else end.start())


@workflow(name="trail_keyed")
async def by_key(ctx: Context) -> str:
    return await ctx.start(end.with_options(key="one"))


@task(name="trail_keyed_step")
async def by_key_in_step() -> None:
    await end.with_options(key="one").start()


async def stored(client):
    await client.clock.advance(1)
    return [run.workflow async for run in client.runs()]


async def left_after_erasure(client):
    assert "trail_end" in await stored(client)
    await client.prune(older_than=0, label=ACME, started=True)
    return await stored(client)


@pytest.mark.parametrize(
    "first", [by_delay, by_start, by_thread, by_callback, by_past_chapter], ids=lambda one: one.name
)
async def test_a_started_run_is_erased(first):
    async with testing.connect() as client:
        await (await first.with_options(labels=ACME).start()).wait()  # the clock does not wait for a thread
        assert await left_after_erasure(client) == []


async def test_the_trail_leads_past_runs_that_keep_has_deleted():
    @task(name="trail_first")
    async def first() -> None:
        await middle.start(2)

    async with testing.connect() as client:
        await first.with_options(labels=ACME).start()
        await client.clock.advance(20)
        assert await stored(client) == ["trail_end", "trail_first"]
        assert await left_after_erasure(client) == []


async def test_a_retry_takes_over_the_starts_of_its_deleted_original():
    @workflow(name="trail_failing")
    async def failing(ctx: Context) -> None:
        await ctx.step(start_end)
        raise ValueError

    async with testing.connect() as client:
        run = await failing.with_options(labels=ACME).start()
        await run.wait()
        await (await run.retry()).wait()
        await client.delete(run.id)
        assert await left_after_erasure(client) == []


@pytest.mark.parametrize("is_old", [False, True])
async def test_the_fork_of_a_started_run_is_erased(is_old):
    async with testing.connect() as client:
        started = await client.get(await (await by_key.with_options(labels=ACME).start()).result)
        await started.wait()
        await (await started.fork()).wait()
        if is_old:
            with tampering(sqlite_of(engine_of(client)).path) as connection:
                connection.execute("UPDATE runs SET started_in = NULL")
        else:
            await client.delete(started.id)
        assert await left_after_erasure(client) == []


@pytest.mark.parametrize("first", [by_key, by_key_in_step], ids=lambda one: one.name)
async def test_a_run_that_a_start_only_found_stays(first):
    async with testing.connect() as client:
        await end.with_options(key="one").start()
        await (await first.with_options(labels=ACME).start()).result
        assert await left_after_erasure(client) == ["trail_end"]


async def test_a_run_with_the_id_of_a_deleted_one_does_not_get_its_starts():
    async with testing.connect() as client:
        other = await by_start.with_options(key="same").start()
        await other.result
        await client.delete(other.id)
        await by_start.with_options(key="same", labels=ACME).start()
        assert await left_after_erasure(client) == ["trail_end"]


@pytest.mark.slow
async def test_starts_over_http_are_erased():
    async with testing.connect(autojump=False) as client, Served(client) as served:
        await served.token_of("ann")
        _, token = await served.services.tokens.add("ann", "test", ("operator",), by="tests")

        @task(name="trail_http")
        async def by_http() -> None:
            async with connect(served.url, token=token) as remote:
                await remote.start(end)
                await remote.start_many(middle, [0, 0])

        await (await by_http.with_options(labels=ACME).start()).result
        headers = {"Authorization": f"Bearer {token}", "OSP-Calling-Run": "no id"}
        async with httpx2.AsyncClient(headers=headers, trust_env=False) as http:
            refused = await http.post(f"{served.url}/api/v1/runs", json={"workflow": "trail_end"})
        assert (refused.status_code, "OSP-Calling-Run" in refused.text) == (400, True)
        assert await left_after_erasure(client) == []
