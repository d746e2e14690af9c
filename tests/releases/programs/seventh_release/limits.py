"""Steps that hold a slot of a limit, or wait for a slot, for the limit's rate or for the end of its pause."""

from osprotocol import Context, Limit, RetryLater, step, task, workflow

from ..fifth_release.watching import journaled
from ..scenario import PHASE, scenario
from ..sixth_release.ledger import HOUR_S
from .verdicts import DONE, FAILED, WAITING, close, perform, register, verdict

CALLED = "completed after call"
API = Limit(1)


async def call(name: str, stop: str | None = None) -> str:
    return await perform(name, "call", stop)


@step(retry=1, limit=Limit(5, name="paused"))
async def call_too_often(name: str, stop: str | None = None) -> str:
    if PHASE == "before":
        raise RetryLater(HOUR_S, pause_limit=True)
    return await call(name)


STEP_BY_LIMIT = {
    "one slot": step(name="one_slot", limit=Limit(1))(call),
    "a slot of its key": step(name="keyed", limit=Limit(1, key=lambda name, stop=None: "acme", name="crm"))(call),
    "a rate": step(name="rated", limit=Limit(starts=1, per=HOUR_S))(call),
    "a pause": call_too_often,
    # These are two limits in 0.6.0. The upgrade step that keeps them apart is to make two objects.
    "a limit for reads": step(name="read", limit=API)(call),
    "the same limit for writes": step(name="write", limit=API if PHASE == "before" else Limit(1))(call),
}


@workflow
async def limited_call(ctx: Context, name: str, limit: str, stop: str | None):
    await ctx.step(STEP_BY_LIMIT[limit], name, stop)


def _register(name, limit, stop, event, right=CALLED):
    @scenario(lambda client, run: verdict(run, name, right), name)
    async def prepare(client):
        return await journaled(await limited_call.start(name, limit, stop), event)


for _limit in ("one slot", "a slot of its key", "a limit for reads", "the same limit for writes"):
    _register(f"step that holds {_limit}: in flight", _limit, "in flight", "steps.running")
    _register(f"step that waits for {_limit}: queued", _limit, None, "step.queued")
_register("step that used up a rate: completed", "a rate", None, "run.completed", "completed after nothing")
_register("step that waits for a rate: queued", "a rate", None, "step.queued")
_register("step that began a pause: in the step's retry delay", "a pause", None, "step.retrying")
_register("step that waits for a pause: queued", "a pause", None, "step.queued")


async def resume(client, run):
    await run.resume(by="ann")
    return await verdict(run, "paused in a queue", CALLED)


@scenario(resume, "step that waits for one slot: paused")
async def paused(client):
    run = await journaled(await limited_call.start("paused in a queue", "one slot", None), "step.queued")
    await run.pause(by="ann")
    return run


@step(limit=Limit(2))
async def push(item: int) -> str:
    return await perform("fan-out", f"item {item}", "in flight" if item in (2, 3) else None)


@workflow
async def limited_fan_out(ctx: Context):
    return await ctx.map(push, range(6))


async def each_item_once(client, run):
    return [await run.result, sorted(DONE["fan-out"])]


@scenario(each_item_once, "fan-out that holds both slots and waits for more: in flight")
async def fan_out(client):
    run = await journaled(await limited_fan_out.start(), "step.queued")
    while sum(one.status == "completed" for one in await run.steps()) < 2:
        await run.refresh()
    return await journaled(run, "steps.running")


@task(limit=Limit(2, key=lambda name, stop: "acme"), step_limit=Limit(1))
async def limited_task(name: str, stop: str | None) -> str:
    return await call(name, stop)


def _register_task(name, stop, event):
    @scenario(lambda client, run: verdict(run, name, CALLED), name)
    async def prepare(client):
        return await journaled(await limited_task.start(name, stop), event)


_register_task("task that holds its step's slot: in flight", "in flight", "steps.running")
_register_task("task that waits for its step's slot: queued", None, "step.queued")


@step(limit=Limit(1))
async def limited_once(name: str) -> str:
    return await call(name)


@workflow
async def past_a_limited_step(ctx: Context, name: str):
    await ctx.step(limited_once, name)
    await close(ctx, name)


register(past_a_limited_step, [WAITING, FAILED], "completed after close")
