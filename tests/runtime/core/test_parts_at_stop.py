"""A worker that stops leaves the last parts to their readers."""

import asyncio

from osprotocol import connect, current_step, task
from osprotocol._runtime.core.pools import parts
from tests.processes.waiting import until


def stored(client):
    return client._engine.store.here.rows("SELECT data FROM parts WHERE data IS NOT NULL")


@task(name="stop.last_word")
async def last_word() -> None:
    current_step().send("bye")


async def test_a_worker_that_stops_leaves_the_parts_of_another(tmp_path, monkeypatch):
    monkeypatch.setattr(parts, "_KEPT_S", 3_600)
    monkeypatch.setattr("osprotocol._engine.worker.membership._RECENT_US", 3_600_000_000)
    async with connect(tmp_path / "runs.db") as client:
        await (await client.start(last_word)).result
        async with connect(tmp_path / "runs.db"):
            pass
        assert stored(client) == [('["bye"]',)]


async def test_a_reader_gets_what_a_step_sends_while_its_worker_stops(tmp_path):
    @task(name="stop.farewell")
    async def farewell() -> None:
        current_step().send("hello")
        await until(lambda: worker._engine.shutdown.has_begun)
        current_step().send("bye")

    async with connect(tmp_path / "runs.db", worker=False) as client, connect(tmp_path / "runs.db") as worker:
        words = (one.data async for one in (await client.start(farewell)).stream() if one.kind == "part")
        assert await anext(words) == "hello"
        last, _ = await asyncio.gather(anext(words, None), worker.close())
        assert (last, stored(client)) == ("bye", [])
