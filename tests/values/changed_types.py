"""Deploys that change the type of a stored value, on each route by which a run gets one."""

from dataclasses import dataclass

from osprotocol import Context, step, testing
from osprotocol.workflow import Workflow, register


@dataclass(frozen=True)
class Deposit:
    amount: int


@dataclass(frozen=True)
class Withdraw:
    amount: int


Order = Deposit | Withdraw
D, W = Deposit(5), Withdraw(5)


def deploy(route, kind, value=None):
    """A workflow that gets a value, waits for a message, and returns the value's repr."""

    @step
    async def produce() -> kind:
        return value

    async def give(ctx: Context) -> kind:
        return value

    child = register(Workflow(give, name="giving"))

    async def receive(ctx: Context, got: kind | None = None) -> str:
        if route == "step":
            got = [await ctx.step(produce) for _ in range(2)][1]
        elif route == "child":
            got = await ctx.run(child)
        elif route == "chapter" and got is None:
            await ctx.continue_with(value)
        elif route == "message":
            got = await ctx.wait_for_message("value", kind)
        elif route == "answer":
            got = await ctx.wait_for_input("Which?", kind)
        elif route == "call":
            call = await ctx.wait_for_call("value", kind)
            got = call.value
            call.reply()
        await ctx.wait_for_message("end")
        return repr(got)

    return register(Workflow(receive, name="receiving"))


async def started(client, route, kind, value):
    run = await client.start(deploy(route, kind, value), value if route == "input" else None)
    if route == "answer":
        async for event in run.events():
            if event.type == "request.opened":
                await run.respond(value)
                break
    elif route in ("message", "call"):
        await (run.send if route == "message" else run.call)("value", value)
    return run


def connected(**settings):
    return testing.connect(always_park=True, autojump=False, **settings)
