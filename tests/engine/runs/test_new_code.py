"""Parked runs that meet new code, and messages to runs that were retried."""

from contextlib import asynccontextmanager
from itertools import count

import pytest

from osprotocol import testing, workflow
from osprotocol._engine.worker import versions
from osprotocol.errors import CallError, InvalidTransitionError


@pytest.fixture
def deployed(tmp_path):
    seeds = count()

    @asynccontextmanager
    async def deploy(version, *names, key=None):
        @workflow(name="new-code", version=version)
        async def cart(ctx):
            while not (await ctx.first(*(ctx.wait_for_message(name, key=key) for name in ("add", *names))))[0]:
                pass

        async with testing.connect(path=tmp_path / "runs.db", always_park=True, seed=next(seeds)) as client:
            run = await cart.with_options(key="cart").start()
            await client.clock.settle()
            yield client, run
            await client.clock.settle()

    return deploy


async def wakes(client, run):
    await client.clock.settle()
    return [one.type for one in await client._engine.read_events(run.id, 0, 100)].count("run.woken")


@pytest.mark.parametrize("key", [None, "order"])
@pytest.mark.parametrize("is_early", [False, True])
async def test_a_new_message_reaches_a_run_that_old_code_parked(deployed, key, is_early):
    async with deployed("1", key=key) as (client, run):
        if is_early:
            await client.send("clear", key=key or run.id)
    async with deployed("2", "clear", key=key) as (client, run):
        if not is_early:
            await client.send("clear", key=key or run.id)
        await client.clock.settle()
        assert (await run.refresh()).status == "completed"


async def test_a_worker_finds_the_unread_message_of_a_retry_beyond_its_first_batch(deployed, monkeypatch):
    monkeypatch.setattr(versions, "_BATCH_SIZE", 1)
    async with deployed("1") as (client, run):
        await run.cancel(graceful=False)
        await run.retry()
        retry = await run.retry(again=True)
        await retry.send("clear")
    async with deployed("2", "clear") as (client, _):
        assert (await client.get(retry.id)).status == "completed"


@pytest.mark.parametrize(("version", "messages", "expected"), [("1", 3, 0), ("2", 0, 0), ("2", 3, 1)])
async def test_only_changed_code_with_an_unread_message_wakes_a_run_and_only_once(
    deployed, version, messages, expected
):
    async with deployed("1") as (_, run):
        await run.send("add")
    for _ in range(2):
        async with deployed(version) as (client, run):
            for _ in range(messages):
                await run.send("unknown")
                await client.clock.settle()
            assert await wakes(client, run) == expected


@pytest.mark.slow
async def test_each_move_to_another_version_is_logged_once(deployed):
    for version in ("1", "2", "2", "1", None, None):
        async with deployed(version) as (client, run):
            await run.send("add")
            await client.clock.settle()
            lines = (await run.refresh()).logs
    assert lines == [
        "moved from version '1' to version '2'",
        "moved from version '2' to version '1'",
        "moved from version '1' to code without a version",
    ]


@pytest.mark.parametrize(("way", "error"), [("send", InvalidTransitionError), ("call", CallError)])
async def test_sending_to_a_retried_run_names_the_newest_retry_and_no_fork(deployed, way, error):
    async with deployed("1") as (_, run):
        newest = run
        for _ in range(2):
            await newest.cancel(graceful=False)
            newest = await newest.retry()
        await run.fork()
        with pytest.raises(error, match=f"cancelled; it was retried as run {newest.id}$"):
            await getattr(run, way)("add")
