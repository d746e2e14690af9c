"""What decides the position of a step, and so its idempotency key: patches, branches and hosted jobs."""

import asyncio

from osprotocol import Context, current_context, step, task, workflow

from ..bank import has_paid, transfer
from ..scenario import PHASE, asked, outcome, scenario, until, work
from .stops import ALL_STOPS, at_each_stop, charge, stop_here


@at_each_stop(stops=ALL_STOPS)
@workflow
async def patch_taken(ctx: Context, name: str):
    checked = await ctx.step(charge, f"{name} check") if ctx.patched("check") else None
    return [checked, await stop_here(ctx, name), ctx.patched("check")]


@at_each_stop(stops=ALL_STOPS)
@workflow
async def patch_declined(ctx: Context, name: str):
    """The upgrade brings two patches: one that the run has passed, and one ahead of a run that was not killed."""
    checked = await ctx.step(charge, f"{name} check") if PHASE == "after" and ctx.patched("check") else None
    done = [await ctx.step(charge, f"{name} reserve"), await stop_here(ctx, name)]
    return [checked, *done, ctx.patched("check"), None if name.endswith("in flight") else ctx.patched("receipt")]


DEPLOYED = set()


async def deploy_the_patch(run):
    await asked(run)
    async for event in run.events():
        if event.type == "run.parked":
            break
    DEPLOYED.add(run.id)
    await run.approve(by="ann")


@at_each_stop(drive=deploy_the_patch)
@workflow
async def patch_declined_by_the_release(ctx: Context, name: str):
    answers = []
    for number in range(2):
        answers.append((PHASE == "after" or ctx.id in DEPLOYED) and ctx.patched("fee"))
        await ctx.step(charge, f"{name} {answers}")
        if number == 0:
            await ctx.wait_for_approval("Deployed?")
    return [answers, await stop_here(ctx, name)]


async def run_jobs(name, has_keys):
    """Two jobs have ended, and the third stops. All begin with the same call."""
    ctx, ended = current_context(), asyncio.Queue()

    async def job(person):
        done = [await ctx.step(work, f"{name} alike"), await ctx.step(charge, f"{name} {person}")]
        if person != "cy":
            ended.put_nowait(person)
            return done
        for _ in range(2):
            await ended.get()
        return [*done, await stop_here(ctx, name)]

    async def hosted(person):
        return await ctx.host(job(person), key=person if has_keys else None)

    return await asyncio.gather(*map(hosted, ("ann", "bo", "cy")))


@at_each_stop(stops=ALL_STOPS)
@workflow
async def keyed_jobs(ctx: Context, name: str):
    return await ctx.host(run_jobs(name, True))


@at_each_stop(stops=ALL_STOPS)
@workflow
async def unkeyed_jobs(ctx: Context, name: str):
    return await ctx.host(run_jobs(name, False))


@workflow
async def side_by_side(ctx: Context, how: str):
    """Each payment is the first step of its branch or job, so the journal has nothing of it."""

    async def job(person):
        return await ctx.step(charge, f"{how} {person}", "in flight")

    async def hosted(person):
        return await ctx.host(job(person), key=person if how == "keyed jobs" else None)

    async def everybody():
        is_reordered = PHASE == "after" and how == "keyed jobs"
        return await asyncio.gather(*map(hosted, ("bo", "ann") if is_reordered else ("ann", "bo")))

    return await (ctx.gather(job("ann"), job("bo")) if how == "branches" else ctx.host(everybody()))


def _register(how):
    @scenario(name=f"first steps of {how}: in flight")
    async def prepare(client):
        return await until(await side_by_side.start(how), lambda _: has_paid(f"{how} ann", f"{how} bo"))


for _how in ("branches", "keyed jobs", "unkeyed jobs"):
    _register(_how)


@at_each_stop(stops=("failed", "in flight"))
@task
async def paying_task(name: str) -> str:
    return await transfer(name, name.rpartition(": ")[2])


@step(at_most_once=True)
async def charge_once() -> str:
    return await transfer("at most once", "in flight")


@workflow
async def careful(ctx: Context):
    return await ctx.step(charge_once)


async def allow_again(client, run):
    [request] = (await asked(run)).requests
    was_repeated = has_paid("at most once")
    await run.respond("retry", by="ann")
    return [request.kind, was_repeated, await outcome(client, run)]


@scenario(allow_again, "at most once: in flight")
async def interrupted_at_most_once(client):
    return await until(await careful.start(), lambda _: has_paid("at most once"))
