"""`--keep`, on a clock that the test moves."""

from datetime import timedelta

from osprotocol import Context, testing, workflow
from osprotocol._foundation.clock import to_datetime
from osprotocol._services.pruner import Pruner
from osprotocol.cli.retention import pruning
from tests.services.opening import engine_of, services_of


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


@workflow(name="kept_for_a_week", keep=timedelta(days=7))
async def weekly(ctx: Context) -> None: ...


async def test_the_keep_of_a_workflow_overrides_that_of_the_command():
    async with testing.connect(autojump=False) as client:
        kept, _ = await weekly.start(), await wait.start(1)
        await client.clock.advance(timedelta(days=6))
        await pruning(client, timedelta(days=1)).work()
        assert [one.id for one in await client.runs()] == [kept.id]


async def test_a_run_outlives_its_keep_until_webhooks_have_read_it():
    async with testing.connect(autojump=False) as client:
        await services_of(client).webhooks.set("ci", "https://ci.example.org", ["run.*"], private=False, by="ann")
        kept = await weekly.start()
        await client.clock.advance(timedelta(days=9))
        assert [one.id for one in await client.runs()] == [kept.id]
