"""An idle worker that others outpace lets notifications pile up for a moment, and misses no run."""

import asyncio
import threading
from contextlib import asynccontextmanager, closing
from unittest import mock

import pytest

from osprotocol import connect, task
from osprotocol._lifecycle.state import RunState
from osprotocol._postgres.changes import listener
from osprotocol._postgres.notify_payload import NotifyPayload
from tests.processes.waiting import until

pytestmark = pytest.mark.postgres


@task(name="idle.mail")
async def mail(number: int) -> int:
    return number


async def lose_races(engine, count=2):
    for _ in range(count):
        engine.worker.claimer.on_announced(1, None)
        await engine.writer.drain()


@asynccontextmanager
async def outpaced(url):
    """Yield the engine of a worker whose quicker peer is full by now."""
    async with connect(url) as peer, connect(url) as client:
        peer._engine.worker.claimer.free_slots = 0
        await until(lambda: client._engine.worker.claimer._fair_share.costs)
        await lose_races(client._engine)
        assert client._engine.router.may_lag()
        yield client._engine


def test_the_lag_leaves_time_for_a_claim_within_50_ms():
    assert listener._LAG_S <= 0.03


async def test_the_only_worker_never_lags(url):
    async with connect(url) as client:
        await lose_races(client._engine, 5)
        assert not client._engine.router.may_lag()


async def test_a_worker_that_somebody_watches_does_not_lag(url):
    async with outpaced(url) as engine:
        engine.router.subscribe(asyncio.Event())
        assert not engine.router.may_lag()


@pytest.mark.usefixtures("only_when_told")
@pytest.mark.parametrize("runs", [1, 2])
async def test_an_outpaced_worker_takes_the_runs_that_nobody_else_takes(url, runs):
    async with outpaced(url) as engine, connect(url, worker=False) as web:
        await web.start_many(mail, range(runs))
        await until(lambda: engine.store.loop_reader.rows("SELECT count(ended_at) FROM runs") == [(runs,)])
        assert engine.store.loop_reader.rows("SELECT DISTINCT status FROM runs") == [("completed",)]


@pytest.mark.parametrize(
    ("news", "wakes"),
    [({}, False), ({"has_worker_changes": True}, True), ({"has_deleted": True}, True), ({"due_at": 2**62}, True)],
)
async def test_a_run_that_is_gone_wakes_an_outpaced_worker_only_with_other_news(url, news, wakes):
    async with outpaced(url) as engine:
        store, waking_threads = engine.store, []
        store.wake_readers = lambda: waking_threads.append(threading.current_thread())
        with closing(store._new_connection()) as connection:
            store.read_changes(connection, NotifyPayload({7: 1}, ready_count=1, **news))
        del store.wake_readers
    assert (threading.current_thread() in waking_threads) == wakes


@pytest.mark.parametrize("is_outpaced", [True, False])
async def test_only_an_outpaced_worker_stops_listening_for_a_moment(url, is_outpaced):
    async with outpaced(url) as engine:
        if not is_outpaced:
            engine.worker.claimer.on_started(RunState(key=7, workflow=mail.name))
        own = mock.Mock(_may_lag=engine.store._listener._may_lag, _pause_s=lambda: 5)
        listener.NotificationListener._receive(own, mock.Mock())
    assert own._wait.call_args_list == [mock.call((own._wakeup.fileno(),), listener._LAG_S)] * is_outpaced
