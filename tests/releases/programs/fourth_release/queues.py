"""The options of a start, and pauses: queues, expiry, `keep` and the labels of hooks."""

import asyncio
from datetime import UTC, datetime, timedelta

from osprotocol import Context, current_step, on_start, task, workflow

from ..scenario import effect, ended, outcome, scenario
from .stops import at_each_stop, continued, stop_here, to_the_end

SETTINGS = {"queues": ["default", "bulk", "billing"]}
DAY = timedelta(days=1)


@task
async def mail(name: str) -> str:
    return effect(f"mail {name}")


@task
async def newsletter() -> str:
    return effect("newsletter")


def resumed(verb, name):
    async def finish(client, run):
        await (await mail.start(f"beside {name}")).result
        held = [(await run.refresh()).status.value, bool(run.snapshot.stuck), run.snapshot.queue]
        await getattr(client, verb)(name, by="ann")
        return [*held, await outcome(client, run)]

    return finish


@scenario(resumed("resume_queue", "bulk"))
async def in_a_paused_queue(client):
    await client.pause_queue("bulk", reason="the provider is down", by="ann")
    return await mail.with_options(queue="bulk").start("in bulk")


@scenario(resumed("resume_workflow", "newsletter"))
async def of_a_paused_workflow(client):
    await client.pause_workflow("newsletter", reason="the provider is down", by="ann")
    return await newsletter.start()


async def why_it_ended(client, run):
    await run.wait()
    return [[item.data["status"], item.data.get("reason")] async for item in run.stream() if item.kind == "end"]


@scenario(why_it_ended)
async def expired_meanwhile(client):
    return await mail.with_options(start_at=DAY, expires=2 * DAY).start("too late")


@scenario()
async def not_yet_expired(client):
    return await mail.with_options(start_at=DAY, expires=datetime(2999, 1, 1, tzinfo=UTC)).start("in time")


async def with_queue(client, run):
    run = await continued(run)
    return [await outcome(client, run), run.snapshot.queue]


@workflow(expires=DAY)
async def begun_before_its_expiry(ctx: Context, name: str):
    return await stop_here(ctx, name)


at_each_stop(finish=with_queue)(begun_before_its_expiry.with_options(queue="billing"))


@task(keep=DAY)
async def kept_for_a_day() -> str:
    return effect("kept for a day")


async def after_the_deletion(client, run):
    while await client.runs(workflow="kept_for_a_day"):  # noqa: ASYNC110
        await asyncio.sleep(0.05)
    return await to_the_end(client, run)


async def end_another(run):
    await ended(await kept_for_a_day.start())


@at_each_stop(stops=("waiting",), drive=end_another, finish=after_the_deletion)
@workflow(keep=DAY)
async def kept_while_it_waits(ctx: Context, name: str):
    return await stop_here(ctx, name)


@on_start
def carry_tenant(flow):
    return {"tenant": "acme" if flow.name == "inherited_labels" else None}


@task
async def read_tenant() -> str:
    return effect(f"tenant {current_step().labels.get('tenant')}")


@at_each_stop()
@workflow
async def inherited_labels(ctx: Context, name: str):
    return [await stop_here(ctx, name), await ctx.run(read_tenant)]
