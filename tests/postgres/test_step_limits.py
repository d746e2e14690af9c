"""Steps that hold slots or wait for them, through a failover, a move, a backup and a prune."""

import asyncio
import threading

import pytest

from osprotocol import Limit, RetryLater, _transfer, connect, task
from osprotocol._postgres.connections import failover
from osprotocol._postgres.connections.address import parse_address
from tests.patience import PATIENCE_S
from tests.postgres.failover import fail_over, stop_replicating, url_of
from tests.postgres.harness import new_schema
from tests.postgres.step_rows import count, is_empty
from tests.processes.waiting import until, until_it

pytestmark = pytest.mark.postgres


class Carrier:
    """An API whose calls return when the test says so. They are made in threads, which nothing can interrupt."""

    def __init__(self):
        self.begun, self.executing, self.peak = [], [], 0
        self.may_return = [threading.Event() for _ in range(3)]

    def call(self, order):
        self.executing.append(order)
        self.peak = max(self.peak, len(self.executing))
        self.begun.append(order)
        self.may_return[order].wait(PATIENCE_S)
        self.executing.remove(order)

    def open(self):
        for event in self.may_return:
            event.set()


_CARRIER = []


@pytest.fixture
def carrier(monkeypatch):
    monkeypatch.setattr(failover, "_REJECT_BEHIND_S", 0)
    _CARRIER[:] = [Carrier()]
    yield _CARRIER[0]
    _CARRIER[0].open()


@task(name="step-limits.buy", step_limit=Limit(1))
def buy(order: int) -> int:
    _CARRIER[0].call(order)
    return order


@task(name="step-limits.daily", step_limit=Limit(starts=1, per=86_400))
async def daily() -> None:
    """Uses up its rate."""


@task(name="step-limits.refused", step_limit=Limit(9))
async def refused() -> None:
    raise RetryLater(86_400, pause_limit=True)


@pytest.fixture(params=["sqlite", "postgres"])
def url(request, server, tmp_path):
    return str(tmp_path / "runs.db") if request.param == "sqlite" else f"{server.url}?schema={new_schema()}"


async def one_executing_two_waiting(carrier, url):
    runs = [await buy.start(0)]
    await until(lambda: carrier.begun == [0])
    for order in (1, 2):
        runs.append(await buy.start(order))
        await until(lambda: count(url, "step_waits") == len(runs) - 1)
    return runs


async def finish(client, carrier, runs, url):
    """Let the calls return, and check that all runs complete within the limit, and leave no row."""
    carrier.open()
    async with asyncio.timeout(PATIENCE_S):
        assert [await (await client.get(run.id)).result for run in runs] == list(range(len(runs)))
        await until(lambda: is_empty(url))
    assert carrier.peak == 1


# ---------------------------------------------------------------------- failover


async def test_a_slot_and_its_queue_survive_a_failover(primary, standby, carrier):
    async with connect(url_of(primary, standby)) as client:
        runs = await one_executing_two_waiting(carrier, primary.url)
        await asyncio.to_thread(primary.stop, "immediate")
        await asyncio.to_thread(standby.promote)
        await (await daily.start()).result  # the worker has found the new server
        await finish(client, carrier, runs, standby.url)


async def test_a_slot_is_freed_although_its_step_ends_while_no_server_answers(primary, standby, carrier):
    async with connect(url_of(primary, standby)) as client:
        runs = await one_executing_two_waiting(carrier, primary.url)
        await asyncio.to_thread(primary.stop, "immediate")
        carrier.may_return[0].set()
        await until(lambda: not carrier.executing)
        await asyncio.to_thread(standby.promote)
        await finish(client, carrier, runs, standby.url)


async def test_a_slot_whose_release_a_failover_has_lost_is_freed_again(primary, standby, carrier):
    async with connect(url_of(primary, standby)) as client:
        runs = await one_executing_two_waiting(carrier, primary.url)
        await until(lambda: count(standby.url, "step_waits") == 2)
        await asyncio.to_thread(stop_replicating, primary, standby)
        await finish(client, carrier, runs, primary.url)
        await asyncio.to_thread(fail_over, primary, standby)
        await finish(client, carrier, runs, standby.url)


async def test_a_thread_keeps_the_slot_that_a_failover_has_lost(primary, standby, carrier):
    async with connect(url_of(primary, standby)) as client:
        runs = await one_executing_two_waiting(carrier, primary.url)
        await until(lambda: count(standby.url, "step_waits") == 2)
        await asyncio.to_thread(stop_replicating, primary, standby)
        carrier.may_return[0].set()
        await until(lambda: carrier.begun == [0, 1])
        await asyncio.to_thread(fail_over, primary, standby)
        await until(lambda: count(standby.url, f"step_slots JOIN runs ON key = run WHERE id = '{runs[1].id}'") == 1)
        await finish(client, carrier, runs, standby.url)


# ------------------------------------------------------------ copies and deletion


async def back_up_while_executing(carrier, url, path):
    async with connect(url) as client:
        runs = await one_executing_two_waiting(carrier, url)
        await client.backup(path)
        await finish(client, carrier, runs, url)
    carrier.begun.clear()
    return runs


async def continue_restored(client, runs):
    for run in runs:
        restored = await client.get(run.id)

        async def asks(restored=restored):
            return (await restored.refresh()).requests

        await until_it(asks)
        await restored.respond("retry")


async def test_a_restore_holds_the_steps_that_waited(url, carrier, tmp_path):
    runs = await back_up_while_executing(carrier, url, tmp_path / "copy.db")
    async with connect(tmp_path / "copy.db") as client:
        await until(lambda: count(tmp_path / "copy.db", "step_slots") == 0)
        await (await daily.start()).result
        assert carrier.begun == []
        await continue_restored(client, runs)
        await finish(client, carrier, runs, tmp_path / "copy.db")


async def test_the_slot_of_a_backup_is_free_when_that_has_been_moved(server, url, carrier, tmp_path, monkeypatch):
    runs = await back_up_while_executing(carrier, url, tmp_path / "copy.db")
    moved = f"{server.url}?schema={new_schema()}"
    _transfer.move(tmp_path / "copy.db", parse_address(moved))
    monkeypatch.setattr("osprotocol._postgres.changes.heartbeat.SILENT_S", 1)  # the copy lists its worker as alive
    async with connect(moved) as client:
        await continue_restored(client, runs)
        await finish(client, carrier, runs, moved)


@pytest.mark.parametrize("limited", [daily, refused], ids=["rate", "pause"])
async def test_a_move_keeps_what_steps_wait_for(server, limited, tmp_path):
    path, moved = tmp_path / "runs.db", f"{server.url}?schema={new_schema()}"
    async with connect(path):
        await (await limited.start()).wait()
        await limited.start()
        await until(lambda: count(path, "step_waits") == 1)
    _transfer.move(path, parse_address(moved))
    async with connect(moved):
        run = await limited.start()
        await until(lambda: count(moved, "step_waits") == 2 or run.status.is_final)
        assert not run.status.is_final


async def test_a_prune_leaves_the_slot_of_a_thread_whose_run_it_deletes(url, carrier):
    async with connect(url) as client:
        first, *waiting = await one_executing_two_waiting(carrier, url)
        await first.cancel(graceful=False)
        await client.prune(older_than=0)
        assert [count(url, table) for table in ("runs", "step_slots", "step_waits")] == [2, 1, 2]
        carrier.open()
        assert [await run.result for run in waiting] == [1, 2]
        await until(lambda: is_empty(url))
    assert carrier.peak == 1


@pytest.mark.parametrize("limited", [daily, refused], ids=["rate", "pause"])
async def test_a_prune_does_not_open_a_limit(url, limited):
    async with connect(url) as client:
        await (await limited.start()).wait()
        await client.prune(older_than=0)
        run = await limited.start()
        await until(lambda: count(url, "step_waits") == 1 or run.status.is_final)
        assert (count(url, "runs"), run.status.is_final) == (1, False)
