"""A worker that is alive but executes nothing shows on Today, in the metrics and in `osp doctor`."""

import asyncio
import threading
from contextlib import asynccontextmanager
from datetime import timedelta

import pytest

from osprotocol import Context, step, testing, workflow
from osprotocol._foundation import limits
from tests.patience import PATIENCE_S
from tests.server.incidents import diagnosis
from tests.server.security.world import world

began, released = threading.Event(), threading.Event()


@pytest.fixture(autouse=True)
def _release_threads():
    began.clear()
    released.clear()
    yield
    released.set()


@step(timeout=3_600)
def hang() -> None:
    began.set()
    released.wait(PATIENCE_S)


@workflow(name="health-hanging")
async def hanging(ctx: Context) -> None:
    await ctx.step(hang)


@asynccontextmanager
async def server_and_worker(*, is_busy=True):
    """The worker's heartbeats stand still, as with a blocked event loop, unless the test calls `beat`."""
    async with world(worker=False) as made, testing.connect(beside=made.client) as other:
        membership = other._engine._membership
        membership.stop_checks()

        async def beat():
            membership._send_heartbeat()
            await other._engine.writer.drain()

        if is_busy:
            await other.start(hanging)
            await asyncio.to_thread(began.wait, PATIENCE_S)
        yield made, beat
        released.set()


def pass_time(made, seconds):
    made.client.clock.set(made.client.clock.moment + timedelta(seconds=seconds))


async def findings(made):
    return [(one.level, one.message) for one in await diagnosis(made) if one.check == "workers"][1:]


async def metric(made, name):
    async with made.http("viewer") as http:
        lines = (await http.get("/metrics")).text.splitlines()
    return [float(line.split()[-1]) for line in lines if line.startswith(name)]


@pytest.mark.slow
async def test_a_blocked_event_loop_shows_everywhere() -> None:
    async with server_and_worker() as (made, _):
        pass_time(made, 12)
        ((level, message),) = await findings(made)
        assert (level, "has not responded for 12 s: its event loop is blocked" in message) == ("bad", True)
        assert "has not responded for 12 s" in (await (await made.browser("viewer")).get("/today")).text
        assert await metric(made, "osp_worker_blocked_seconds") == [12]


@pytest.mark.slow
async def test_a_long_step_in_a_thread_is_no_blocked_event_loop() -> None:
    async with server_and_worker() as (made, beat):
        pass_time(made, 600)
        await beat()
        assert (await findings(made), await metric(made, "osp_worker_blocked_seconds")) == ([], [0])


@pytest.mark.parametrize(("seconds", "levels"), [(39, []), (41, ["bad"])])
async def test_an_idle_worker_is_blocked_when_its_rare_heartbeat_is_late(seconds, levels) -> None:
    async with server_and_worker(is_busy=False) as (made, _):
        pass_time(made, seconds)
        assert [level for level, _ in await findings(made)] == levels


@pytest.mark.slow
@pytest.mark.parametrize(("limit", "level"), [(1, "note"), (0, "bad")])
async def test_abandoned_threads_are_reported(limit, level, monkeypatch) -> None:
    monkeypatch.setattr(limits, "ABANDONED_THREADS", limit)
    async with server_and_worker() as (made, beat):
        await made.client.clock.advance(3_601)
        await beat()
        assert [found for found, _ in await findings(made)] == [level]
        assert await metric(made, "osp_worker_abandoned_threads") == [1]
