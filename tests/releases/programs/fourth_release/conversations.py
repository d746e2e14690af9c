"""Published state, calls and kept streams."""

from contextlib import suppress
from datetime import date
from decimal import Decimal
from uuid import UUID

from osprotocol import Context, current_step, step, workflow
from osprotocol.errors import CallError

from ..arguments import BINARY, Item
from ..scenario import effect, outcome, scenario, waiting, work
from .stops import at_each_stop, continued, stop_here, to_the_end


async def state_of(run):
    return repr(sorted((await run.state()).items()))


async def with_states(client, run):
    before, run = await state_of(run), await continued(run)
    return [before, await outcome(client, run), await state_of(run)]


@at_each_stop(finish=with_states)
@workflow
async def published_state(ctx: Context, name: str, chapter: int = 1):
    ctx.publish(stage=f"chapter {chapter}")
    if chapter == 1:
        ctx.publish(total=Decimal("1.10"), due=date(2024, 2, 29), pair=(1, UUID(int=2)), item=Item("a"))
        await ctx.continue_with(name, 2)
    paid = await stop_here(ctx, name)
    ctx.publish(stage="paid")
    return paid


async def fill(run):
    for item in ("tea", "gold", ["no text"], "jam"):
        with suppress(CallError):
            await run.call("add", item, id=str(item))


async def collect(ctx, count):
    items = []
    while len(items) < count:
        call = await ctx.wait_for_call("add", str)
        if call.value == "gold":
            call.reject("sold out")
        else:
            items.append(await ctx.step(work, f"add {call.value}"))
            call.reply(len(items) * Decimal("1.50"))
    return items


@at_each_stop(drive=fill)
@workflow
async def answered_calls(ctx: Context, name: str):
    return [await collect(ctx, 2), await stop_here(ctx, name)]


@workflow
async def cart(ctx: Context):
    return await collect(ctx, 3)


async def add_the_last(client, run):
    return [repr(await run.call("add", "rye")), await outcome(client, run)]


@scenario(add_the_last)
async def waiting_for_a_call(client):
    run = await cart.start()
    await fill(run)
    return await waiting(run)


async def call_and_give_up(run):
    with suppress(CallError):
        await (await waiting(run)).call("pay", 5, id="once", timeout=0.5)


@at_each_stop(drive=call_and_give_up)
@workflow
async def unanswered_call(ctx: Context, name: str):
    call = await ctx.wait_for_call("pay", int)
    paid = await stop_here(ctx, name)
    call.reply("paid")
    return [call.value, paid]


@step
async def write_letter() -> str:
    for part in ("Dear ", {"name": "Ann"}):
        current_step().send(part)
    return effect("write letter")


async def with_stream(client, run):
    result = await to_the_end(client, run)
    return [result, [item.data if item.kind in ("part", "state") else item.kind async for item in run.stream()]]


@at_each_stop(finish=with_stream)
@workflow(keep_stream=True)
async def kept_stream(ctx: Context, name: str):
    ctx.publish(letter=await ctx.step(write_letter))
    return await stop_here(ctx, name)


@step
async def load_undeclared():
    effect("load undeclared")
    return [UUID(int=1), Decimal("1.10"), date(2024, 2, 29)]


@at_each_stop(drive=lambda run: run.send("scan", BINARY))
@workflow
async def binary_and_undeclared_values(ctx: Context, name: str):
    values = [await ctx.wait_for_message("scan", bytes), await ctx.step(load_undeclared)]
    return [repr(values), await stop_here(ctx, name)]
