"""Code whose replay changed after 0.2.0: draws, patches, lambdas, frames, stopped branches and hosted tasks.

Each body is recorded three times: waiting for an approval, with its next step in flight, and failed in that step.
"""

import asyncio
from datetime import timedelta

import pandas as pd

from osprotocol import Context, current_context, step, workflow
from osprotocol.errors import StepFailedError

from .retries import retry
from .scenario import PHASE, approved_by, asked, effect, ended, outcome, scenario, until, work

IN_FLIGHT = set()
HELD = set()


@step
async def deliver(name: str, stop: str, value) -> list:
    if PHASE == "before":
        if stop == "failed":
            raise ConnectionError("the receiver is down")
        IN_FLIGHT.add(name)
        await asyncio.Event().wait()
    return [effect(f"deliver {name}"), value]


def stopped_after(body):
    @workflow(name=body.__name__)
    async def flow(ctx: Context, name: str, stop: str):
        value = await body(ctx, name)
        if stop == "waiting":
            await ctx.wait_for_approval("Continue?")
        return await ctx.step(deliver, name, stop, value)

    def register(stop, finish, reach):
        name = f"{body.__name__}: {stop}"

        @scenario(finish, name)
        async def prepare(client):
            return await reach(await flow.start(name, stop))

    register("waiting", approved_by("ann"), asked)
    register("in flight", outcome, lambda run: until(run, lambda _: f"{body.__name__}: in flight" in IN_FLIGHT))
    register("failed", retry, ended)
    return body


def draw(ctx):
    return f"{ctx.uuid()} {ctx.random()} {ctx.now().isoformat()}"


@stopped_after
async def draws(ctx, name):
    return [[drawn := draw(ctx), await ctx.step(work, f"{name} {drawn}")] for _ in range(2)]


@stopped_after
async def draws_that_only_the_last_step_gets(ctx, name):
    return [await ctx.step(work, name), str(ctx.uuid()), ctx.random()]


@stopped_after
async def draws_in_branches(ctx, name):
    async def branch(side):
        return await draws(ctx, f"{name} {side}")

    return [str(ctx.uuid()), await ctx.gather(branch("left"), branch("right")), await draws(ctx, name)]


@stopped_after
async def draws_in_a_host(ctx, name):
    async def hosted():
        return await draws(current_context(), f"{name} hosted")

    return [str(ctx.uuid()), await ctx.host(hosted()), await draws(ctx, name)]


@stopped_after
async def patches(ctx, name):
    first = await ctx.step(work, f"{name} new" if ctx.patched("both") else f"{name} old")
    return [first, ctx.patched("both"), await ctx.step(work, f"{name} last")]


@workflow
async def patched_loop(ctx: Context, is_deployed_later: bool):
    done = []
    for number in range(3):
        is_new = (PHASE == "after" or not is_deployed_later) and ctx.patched("loop")
        done.append(await ctx.step(work, f"loop {is_deployed_later} {number} {is_new}"))
        if number == 1:
            await ctx.wait_for_approval("Continue?")
    return done


@scenario(approved_by("ann"))
async def patch_in_a_loop(client):
    return await asked(await patched_loop.start(False))


@scenario(approved_by("ann"))
async def patch_deployed_into_a_loop(client):
    return await asked(await patched_loop.start(True))


@stopped_after
async def lambdas(ctx, name):
    people = ["ann", "bo"]
    return [
        await ctx.step(lambda: effect(f"{name} {[person.title() for person in people]}")),
        await ctx.step(lambda: effect(f"{name} {len(people) + 1}")),
        await ctx.map(lambda person: effect(f"{name} {person}"), people),
    ]


@step
def total(name: str, rows: pd.DataFrame, names: pd.Series) -> str:
    return effect(f"{name} {rows.amount.sum()} {len(names)}")


@stopped_after
async def frames(ctx, name):
    rows = pd.DataFrame({"who": ["ann", "bo"], "amount": [40, 2], "day": pd.to_datetime(["2024-01-01", None])})
    return await ctx.step(total, name, rows, rows.who)


async def offer(ctx, name):
    """0.2.0 skips the release when it stops this branch."""
    await ctx.step(work, f"{name} hold")
    try:
        HELD.add(name)
        await ctx.wait_for_message("never")
    finally:
        await ctx.step(work, f"{name} release")


@step
async def outbid(name: str, fails: bool) -> str:
    while PHASE == "before" and name not in HELD:  # noqa: ASYNC110
        await asyncio.sleep(0.01)
    if fails:
        raise ValueError("sold out")
    return effect(f"{name} outbid")


@stopped_after
async def race_lost_to_a_step(ctx, name):
    return await ctx.first(offer(ctx, name), ctx.step(outbid, name, False))


@stopped_after
async def race_lost_to_a_timer(ctx, name):
    return [await ctx.first(offer(ctx, name), ctx.sleep(timedelta(seconds=1))), await ctx.step(work, name)]


@stopped_after
async def failed_gather(ctx, name):
    try:
        return await ctx.gather(offer(ctx, name), ctx.step(outbid, name, True))
    except StepFailedError:
        return await ctx.step(work, f"{name} apologize")


@stopped_after
async def hosted_tasks(ctx, name):
    async def handle(person):
        return [await current_context().step(work, text) for text in (f"{name} {person}", f"{name} alike")]

    async def everybody():
        async with asyncio.TaskGroup() as group:
            task = group.create_task(handle("cy"))
            gathered = await asyncio.gather(handle("ann"), handle("bo"))
        return [*gathered, task.result()]

    return await ctx.host(everybody())


@workflow
async def hosting(ctx: Context, stop: str):
    async def handle(person):
        name = f"hosting {stop} {person}"
        before = await current_context().step(work, name)
        if person == "ann":
            return before
        if stop == "waiting":
            await current_context().wait_for_approval("Continue?")
        return await current_context().step(deliver, name, stop, before)

    async def everybody():
        return [await asyncio.create_task(handle(person)) for person in ("ann", "bo")]

    return await ctx.host(everybody())


@scenario(approved_by("ann"))
async def waiting_in_a_hosted_task(client):
    return await asked(await hosting.start("waiting"))


@scenario(retry)
async def failed_in_a_hosted_task(client):
    return await ended(await hosting.start("failed"))
