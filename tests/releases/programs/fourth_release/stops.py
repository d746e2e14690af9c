"""Records a workflow several times: waiting before a payment, failed in it, or with the payment in flight."""

from osprotocol import current_step, step

from ..bank import has_paid, transfer
from ..scenario import outcome, scenario, until

LAST = "Pay?"
AT_REST = ("waiting", "failed")
ALL_STOPS = (*AT_REST, "in flight")


@step
async def charge(name: str, stop: str | None = None) -> str:
    return await transfer(name, stop)


@step
async def settle(name: str) -> list[str]:
    return [await transfer(name, stop_of(name)), current_step().idempotency_key]


def stop_of(name):
    return name.rpartition(": ")[2]


async def stop_here(ctx, name):
    """Where the upgrade finds the run."""
    if stop_of(name) == "waiting":
        await ctx.wait_for_approval(LAST)
    return await ctx.step(settle, name)


async def stopped(run, name):
    if stop_of(name) == "waiting":
        return await asking(run, LAST)
    return await until(run, lambda run: has_paid(name) and (stop_of(name) == "in flight" or run.status == "failed"))


async def asking(run, prompt):
    await until(run, lambda run: run.status.is_final or any(one.prompt == prompt for one in run.requests))
    assert not run.status.is_final, run.snapshot.error
    return run


async def continued(run):
    """The run or its retry, no longer stopped."""
    if run.status == "failed":
        return await run.retry()
    for request in run.requests:
        if request.prompt == LAST:
            await run.approve(request_id=request.id, by="ann")
    return run


async def to_the_end(client, run):
    return await outcome(client, await continued(run))


def at_each_stop(*arguments, stops=AT_REST, drive=None, finish=to_the_end, has_key=False):
    """Register a workflow that takes its scenario's name and `arguments`. `drive` gives it what it needs on its way."""

    def register_one(flow, name):
        @scenario(finish, name)
        async def prepare(client):
            run = await flow.with_options(key=name if has_key else None, labels={"name": name}).start(name, *arguments)
            if drive:
                await drive(run)
            return await stopped(run, name)

    def register(flow):
        for stop in stops:
            register_one(flow, f"{flow.name}: {stop}")
        return flow

    return register


def name_of(run):
    return run.snapshot.labels["name"]
