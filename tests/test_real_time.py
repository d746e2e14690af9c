"""With `only_when_told`, nothing is left that a busy machine would add to a count."""

import asyncio

import pytest

from osprotocol import Context, connect, step, workflow
from tests.postgres.conftest import server  # noqa: F401 - a fixture
from tests.postgres.harness import new_schema
from tests.processes.waiting import until
from tests.real_time import NEVER_S, real_time_stopped


@step
async def act() -> None: ...


@workflow(name="real-time.logged")
async def logged(ctx: Context) -> None:
    ctx.log("begun")
    await ctx.step(act)


async def timers_after_a_run(url):
    """Return the callbacks that an idle engine has scheduled on the event loop, for any time that a test may reach."""
    loop = asyncio.get_running_loop()
    of_the_test = list(loop._scheduled)
    async with connect(url) as client:
        await (await client.start(logged)).result
        engine = client._engine
        await until(lambda: engine.writer.is_idle and engine.run_logs.is_idle and not engine.worker.tasks.pending)
        if not engine.store.is_local:
            await until(lambda: engine.router.feed._is_asleep)
        soon = [one for one in loop._scheduled if not one.cancelled() and one.when() < loop.time() + NEVER_S / 2]
        return [one._callback.__qualname__ for one in soon if one not in of_the_test]


@pytest.fixture(params=["sqlite", pytest.param("postgres", marks=pytest.mark.postgres)])
def url(request, tmp_path):
    if request.param == "sqlite":
        return tmp_path / "runs.db"
    return f"{request.getfixturevalue('server').url}?schema={new_schema()}"


async def test_an_idle_engine_has_no_timer_left(url):
    assert await timers_after_a_run(url) != []
    with real_time_stopped():
        assert await timers_after_a_run(url) == []


@pytest.mark.postgres
@pytest.mark.usefixtures("only_when_told")
async def test_the_listener_of_an_idle_engine_sleeps_for_good(server):  # noqa: F811
    async with connect(f"{server.url}?schema={new_schema()}") as client:
        await (await client.start(logged)).result
        await until(lambda: client._engine.store._listener._pause_s() > NEVER_S / 2)
