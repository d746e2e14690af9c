"""What the second release added: named parameters, groups, messages, chapters, limits, schedules and large values."""

from datetime import timedelta

from osprotocol import Context, Limit, workflow
from osprotocol._engine.books import Books

from .arguments import BINARY, ORDER, Item, Order, take
from .scenario import approved_by, asked, outcome, scenario, waiting, work
from .waits import count_items, plain, quorum


@workflow(title="Ship {count}")
async def several(ctx: Context, order: Order, data: bytes, *, text: str, count: int = 2):
    before = await ctx.step(take, order, data, text=text) if ctx.patched("take-all") else None
    approval = await ctx.wait_for_approval("Ship?", payload=Item("a"), edit=Item, required=2, not_by=["cy"])
    return [before, order == ORDER, data.hex(), len(text), count, approval.value.sku]


async def approve_the_edit(client, run):
    await run.approve(by="bob", value=Item("edited"))
    return await outcome(client, run)


@scenario(approve_the_edit)
async def named_parameters_and_an_edit(client):
    run = await asked(await several.start(ORDER, BINARY, text="long " * 13_200))
    await run.approve(by="ann", value=Item("edited"))
    return run


@scenario(approved_by("flo"))
async def group_quorum(client):
    for name in ("fay", "flo"):
        await Books(client._engine).add_user(name, ["approver"], groups=["finance"], by="ann")
    run = await asked(await quorum.start(["@finance"]))
    await run.approve(by="fay")
    return run


@workflow
async def tally(ctx: Context, seen: list[str]):
    word = await ctx.wait_for_message("word", str, key="tally")
    seen = [*seen, await ctx.step(work, word)]
    if word != "last":
        await ctx.continue_with(seen)
    return [*seen, await ctx.wait_for_message("early", str, key="tally")]


async def send_last(client, run):
    await client.send("word", "last", key="tally")
    return await outcome(client, run)


@scenario(send_last)
async def messages_and_chapters(client):
    run = await waiting(await tally.start([]))
    for name, word in (("early", "kept"), ("word", "one"), ("word", "two")):
        await client.send(name, word, key="tally")
        await waiting(run)
    return run


@workflow
async def race(ctx: Context):
    winner, _ = await ctx.first(ctx.wait_for_message("never"), ctx.sleep(timedelta(days=1)))
    return [winner, await ctx.step(work, "race")]


@scenario()
async def first_of_two(client):
    return await waiting(await race.start())


@scenario(approved_by("ann"))
async def holding_a_limit(client):
    return await asked(await plain.with_options(limit=Limit(runs=1)).start("holder"))


@scenario(approved_by("ann"))
async def queued_by_a_limit(client):
    return await plain.with_options(limit=Limit(runs=1)).start("queued")


async def with_schedules(client, run):
    return [await outcome(client, run), [one.name for one in await client.schedules()]]


@scenario(with_schedules)
async def delayed_start_and_a_schedule(client):
    await (await client.schedule("nightly", "0 3 * * *", count_items.create_run(ORDER))).pause()
    return await count_items.with_options(start_at=timedelta(days=1)).start(ORDER)
