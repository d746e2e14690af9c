"""A real worker of the last release without checkpoints, beside today's steps that store them."""

import pytest

from osprotocol import __version__
from tests.postgres.step_rows import count
from tests.processes.waiting import until
from tests.releases.checkouts import checked_out
from tests.releases.old_workers import only_new, only_old, result_of, working
from tests.releases.rolling import flows

pytestmark = pytest.mark.postgres


@pytest.fixture
def old(server):
    with working(checked_out("519f41e5"), server) as worker:
        yield worker


async def test_it_takes_over_a_run_with_a_checkpoint_and_starts_over(old):
    async with only_new(old, "load hangs", grace=0):
        run = await flows.loading.start()
        await until(lambda: count(old.url, "checkpoints") == 1)
    async with only_old(old) as client:
        run = await client.get(run.id)
        version, checkpoint = await run.result
        assert (version == __version__, checkpoint) == (False, None)
        assert [record.checkpoint for record in await run.steps()] == [None]
        await client.prune(older_than=0)
    assert count(old.url, "checkpoints") == 0


@pytest.mark.parametrize(("cleans_up", "checkpoint"), [(True, None), (False, "half")])
async def test_only_a_cleanup_that_it_executes_before_its_retry_discards_the_checkpoint(old, cleans_up, checkpoint):
    async with only_new(old, "load"):
        run = await flows.loading_twice.start(cleans_up)
        await until(lambda: run.waiting_on)
    async with only_old(old) as client:
        run = await client.get(run.id)
        await run.send("go")
        await until(lambda: run.snapshot.retrying and run.snapshot.worker is None)
        assert [record.checkpoint for record in await run.steps() if record.checkpoint] == [checkpoint] * (
            not cleans_up
        )
        old.do("forget")
        await run.retry_now()
    assert await result_of(old, run.id) == [__version__, checkpoint]


async def test_a_row_that_its_prune_leaves_behind_is_not_used_by_a_run_with_the_same_id(old):
    keyed = flows.loading.with_options(key="shop")
    async with only_new(old, "load"):
        first = await keyed.start()
        await until(lambda: first.status.is_final)
    assert old.do("prune") is None
    async with only_new(old):
        second = await keyed.start()
        assert (second.id, await second.result) == (first.id, [__version__, None])
