"""A real worker of the previous release, beside today's steps that hold slots and wait for them."""

import asyncio
from contextlib import asynccontextmanager

import pytest

from osprotocol import __version__
from osprotocol.connect import connect_hooked
from tests.patience import PATIENCE_S
from tests.postgres.step_rows import count, is_empty
from tests.processes.waiting import until
from tests.releases.checkouts import checked_out
from tests.releases.old_workers import PREVIOUS_RELEASE, only_old, working
from tests.releases.rolling import flows

pytestmark = pytest.mark.postgres

_PARKED = "step_waits JOIN runs ON key = run WHERE owner IS NULL"


@pytest.fixture
def old(server):
    with working(checked_out(PREVIOUS_RELEASE), server) as worker:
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


async def test_it_continues_the_runs_that_have_waited_for_a_limit(old):
    async with one_executing_two_waiting(old) as (_, *runs):
        pass
    async with only_old(old) as client:
        assert __version__ not in [await (await client.get(run.id)).result for run in runs]
    assert is_empty(old.url)


@pytest.mark.parametrize("verbs", [["force"], ["force", "prune"], ["cancel"]], ids=" and ".join)
async def test_a_waiting_run_that_it_cancels_does_not_block_the_queue(old, verbs):
    async with one_executing_two_waiting(old) as (_, executing, cancelled, last):
        for verb in verbs:
            assert old.do(verb, *([] if verb == "prune" else [cancelled.id])) is None
        let_end(executing)
        assert await last.result == __version__
        await until(lambda: is_empty(old.url))


async def test_a_waiting_run_that_it_pauses_lets_the_next_one_pass(old):
    async with one_executing_two_waiting(old) as (_, executing, paused, last):
        assert old.do("pause", paused.id) is None
        let_end(executing)
        await last.result
        assert old.do("resume", paused.id) is None
        assert await paused.result == __version__
