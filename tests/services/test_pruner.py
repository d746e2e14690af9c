"""`--keep`, on a clock that the test moves."""

from datetime import timedelta

from osprotocol import Context, testing, workflow
from osprotocol._clock import to_datetime
from osprotocol._services.pruner import Pruner
from tests.services.opening import engine_of


@workflow(name="kept")
async def wait(ctx: Context, days: int) -> None:
    await ctx.sleep(timedelta(days=days))


def pruner_of(client, keep):
    engine = engine_of(client)
    return Pruner(engine.database, engine.prune, keep)


async def test_a_run_is_kept_for_the_period_after_its_end():
    async with testing.connect(autojump=False) as client:
        pruner = pruner_of(client, timedelta(days=30))
        _, recent, unfinished = [await wait.start(days) for days in (1, 20, 100)]
        await client.clock.advance(timedelta(days=32))
        await pruner.work()
        assert {one.id for one in await client.runs()} == {recent.id, unfinished.id}


async def test_commits_between_two_prunes_cause_no_prune():
    async with testing.connect(autojump=False) as client:
        pruner = pruner_of(client, timedelta(days=30))
        due_at = await pruner.work()
        assert to_datetime(due_at) - to_datetime(client.clock.now()) == timedelta(hours=1)
        await client.clock.advance(timedelta(minutes=59))
        assert await pruner.work() == due_at
