"""A real worker of the last release without step limits, beside today's steps that hold slots and wait for them."""

import asyncio
import os
from contextlib import asynccontextmanager

import pytest

from osprotocol import __version__, connect
from osprotocol.connect import connect_hooked
from osprotocol.testing.client import drop
from tests.patience import PATIENCE_S
from tests.postgres.step_rows import count, is_empty
from tests.processes.waiting import until
from tests.releases.checkouts import checked_out
from tests.releases.old_workers import assert_left, only_old, working
from tests.releases.rolling import flows

pytestmark = pytest.mark.postgres

_PARKED = "step_waits JOIN runs ON key = run WHERE owner IS NULL"


@pytest.fixture
def old(server):
    with working(checked_out("519f41e5"), server) as worker:
        yield worker


@asynccontextmanager
async def one_executing_two_waiting(old):
    """Yield today's worker and its runs. Those that wait are parked."""
    old.do("forget")
    async with asyncio.timeout(PATIENCE_S), connect_hooked(old.url, durability="off", linger_ms=0, grace=0) as client:
        runs = [await flows.shipping.start("carrier", True)]
        await until(lambda: runs[0].id in flows.LABEL_MAY_END)
        for _ in range(2):
            runs.append(await flows.shipping.start("carrier", False))
            await until(lambda: count(old.url, _PARKED) == len(runs) - 1)
        yield client, *runs


def let_end(run):
    flows.LABEL_MAY_END.setdefault(run.id, asyncio.Event()).set()


async def finish(old, *runs):
    """Return who has executed the step of each run, once today's worker has ended them and has left no row."""
    for run in runs:
        let_end(run)
    async with asyncio.timeout(PATIENCE_S), connect(old.url, durability="off") as client:
        versions = [await (await client.get(run.id)).result for run in runs]
        await until(lambda: is_empty(old.url))
    return versions


async def test_it_leaves_a_run_that_has_waited_for_a_limit(old):
    async with one_executing_two_waiting(old) as (_, _, *waiting):
        pass  # the end of today's worker frees the slot, and wakes the next run
    async with only_old(old) as client:
        await assert_left(client, waiting[0].id)
    assert await finish(old, *waiting) == [__version__] * 2


async def test_it_continues_a_run_whose_step_has_never_waited(old):
    async with one_executing_two_waiting(old) as (_, executing, *_):
        pass
    async with only_old(old) as client:
        assert await (await client.get(executing.id)).result != __version__


async def id_of_todays_worker(client):
    [worker] = [worker for worker in await client.workers() if worker.name.endswith(f":{os.getpid()}")]
    return worker.id


async def test_todays_worker_frees_the_slots_of_a_dead_one_that_it_has_reaped(old):
    async with one_executing_two_waiting(old) as (client, *runs):
        dead = await id_of_todays_worker(client)
        await drop(client._engine)
    await until(lambda: count(old.url, f"workers WHERE id = '{dead}' AND status = 'dead'") == 1)
    assert count(old.url, "step_slots") == 1
    assert await finish(old, *runs) == [__version__] * 3


async def test_a_worker_that_it_evicts_frees_its_own_slots(old):
    async with one_executing_two_waiting(old) as (client, executing, *waiting):
        assert old.do("evict", await id_of_todays_worker(client)) is None
        assert await waiting[0].result == __version__
        let_end(executing)
        await until(lambda: is_empty(old.url))


@pytest.mark.parametrize("verbs", [["force"], ["force", "prune"], ["cancel"]], ids=" and ".join)
async def test_a_waiting_run_that_it_cancels_does_not_block_the_queue(old, verbs):
    async with one_executing_two_waiting(old) as (_, executing, cancelled, last):
        for verb in verbs:
            assert old.do(verb, *([] if verb == "prune" else [cancelled.id])) is None
        let_end(executing)
        assert await last.result == __version__
        await until(lambda: is_empty(old.url))


async def test_a_woken_run_that_it_cancels_delays_the_queue_only_briefly(old):
    async with one_executing_two_waiting(old) as (_, executing, woken, last):
        pass
    assert old.do("force", woken.id) is None
    let_end(executing)
    async with asyncio.timeout(PATIENCE_S), connect(old.url, durability="off") as client:
        for run in (executing, last):
            await (await client.get(run.id)).result
        await client.prune(older_than=0)
        await until(lambda: is_empty(old.url))


async def test_a_waiting_run_that_it_pauses_lets_the_next_one_pass(old):
    async with one_executing_two_waiting(old) as (_, executing, paused, last):
        assert old.do("pause", paused.id) is None
        let_end(executing)
        await last.result
        assert old.do("resume", paused.id) is None
        assert await paused.result == __version__
