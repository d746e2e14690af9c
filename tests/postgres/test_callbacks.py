"""A process that sees a change before its notification arrives still calls back for each status."""

import asyncio
from contextlib import asynccontextmanager, closing

import pytest

from osprotocol import Context, RunOptions, connect, workflow
from osprotocol._engine import change_router
from osprotocol._postgres.connections.connection import Connection
from osprotocol.workflow import known_workflows
from tests.patience import PATIENCE_S
from tests.processes.waiting import until

pytestmark = [pytest.mark.postgres, pytest.mark.usefixtures("only_when_told")]

NAME = "callbacks.unannounced"


async def flow(ctx: Context, asks: bool) -> None:
    if asks:
        await ctx.wait_for_approval("Go?")


@pytest.fixture
def define():
    yield lambda **options: workflow(name=NAME, options=RunOptions(**options))(flow)
    del known_workflows()[NAME]


@pytest.fixture(autouse=True)
def no_notifications(monkeypatch):
    receive = Connection.notifications
    monkeypatch.setattr(Connection, "notifications", lambda connection: list(receive(connection))[:0])


async def search_until_completed(worker, statuses):
    worker._engine.worker.claimer.on_ready()
    await until(lambda: "completed" in statuses)


@pytest.mark.parametrize("queues", [None, ["default"]])
async def test_the_start_is_called_back(url, define, queues):
    statuses = []
    defined = define(on_status_change=statuses.append)
    async with connect(url, queues=queues) as worker, connect(url, worker=False) as web:
        await web.start(defined, False)
        await search_until_completed(worker, statuses)
    assert statuses == ["pending", "in-progress", "completed"]


async def test_an_answer_is_called_back_but_nothing_from_before_the_worker_began(url, define):
    async with connect(url) as before_the_deploy:
        run = await before_the_deploy.start(define(), True)
        await until(lambda: run.status == "awaiting")
    statuses = []
    define(on_status_change=statuses.append)
    async with connect(url) as worker, connect(url, worker=False) as web:
        await (await web.get(run.id)).approve()
        await search_until_completed(worker, statuses)
    assert statuses == ["in-progress", "completed"]


@asynccontextmanager
async def read_as_completed(url, defined, statuses):
    """Yield a client, and the handle of a run whose end it has read but was not notified of."""
    async with connect(url) as worker, connect(url, worker=False) as web:
        store = web._engine.store
        store._listener._on_changes = lambda *_: None
        run = await defined.with_options(on_status_change=statuses.append).start(False)
        worker._engine.worker.claimer.on_ready()
        await until(lambda: store.loop_reader.rows("SELECT status FROM runs") == [("completed",)])
        yield web, await run.refresh()


async def test_a_result_that_was_read_early_waits_for_the_last_callback(url, define, monkeypatch):
    monkeypatch.setattr(change_router, "_LAST_CHANGE_TIMEOUT_S", PATIENCE_S)
    statuses = []
    async with read_as_completed(url, define(), statuses) as (web, run):
        store = web._engine.store
        with closing(store._new_connection()) as connection:
            asyncio.get_running_loop().call_soon(store.read_changes, connection, None)
            await run.result
        assert statuses == ["pending", "in-progress", "completed"]


async def test_a_result_comes_with_a_warning_if_the_last_change_does_not(url, define, monkeypatch, caplog):
    monkeypatch.setattr(change_router, "_LAST_CHANGE_TIMEOUT_S", 0)
    async with read_as_completed(url, define(), []) as (_, run):
        assert await run.result is None
    assert "its last callbacks were not called" in caplog.text
