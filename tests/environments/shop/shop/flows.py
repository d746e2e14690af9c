"""Pieces of workflow code, and a workflow that stops after one of them in each way."""

import asyncio
import ipaddress
import sys
from datetime import datetime, timedelta
from zoneinfo import ZoneInfo

import numpy as np
import pandas as pd
import polars as pl
import pyarrow as pa
from billing import Cart, Item, effect, number_invoices, reserve

from osprotocol import Context, current_context, step, workflow
from osprotocol.errors import StepFailedError

IS_RECORDING = sys.argv[1:] == ["record"]
STOPS = ("waiting", "failed after it", "failed before it")
BODIES = {}
"""By name: the code, and how many effects it has."""
VALUES = {}
"""By run: what its body returned in this process."""
ROWS = {"who": ["ann", "bo"], "amount": [40, 2]}


@step
async def export() -> None:
    if IS_RECORDING:
        raise ConnectionError("the receiver is down")


@workflow
async def order(ctx: Context, body: str, stop: str):
    name = f"{body}, {stop}:"
    try:
        if stop == "failed before it":
            await ctx.step(export)
    finally:
        VALUES[name] = value = await BODIES[body][0](ctx, name)
    await (ctx.wait_for_approval("Ship?") if stop == "waiting" else ctx.step(export))
    await ctx.step(effect, f"{name} shipped")
    return value


def with_effects(count):
    def register(body):
        BODIES[body.__name__] = body, count
        return body

    return register


@with_effects(1)
async def lambda_with_a_comprehension(ctx, name):
    people = ["ann", "bo"]
    return await ctx.step(lambda: effect(f"{name} {[person.title() for person in people]}"))


@with_effects(2)
async def lambdas_with_small_integers(ctx, name):
    return [await ctx.step(lambda: effect(name + str(1))), await ctx.step(lambda: effect(name + str(2)))]


@with_effects(3)
async def closure_and_lambda_as_an_argument(ctx, name):
    def apply(function):
        return effect(f"{name} {sum(function(number) for number in range(3))}")

    return [await ctx.step(apply, lambda number: number * 2), await ctx.map(lambda one: effect(name + one), ["a", "b"])]


@step
def report(name: str, *values) -> str:
    return effect(f"{name} report of {len(values)}")


@with_effects(1)
async def frame_with_texts(ctx, name):
    rows = pd.DataFrame({**ROWS, "note": ["gift", None]})
    return await ctx.step(report, name, rows, rows.who, rows.who.astype("category"), rows.groupby("who").amount.sum())


@with_effects(1)
async def frame_with_times(ctx, name):
    days = pd.to_datetime(["2024-01-01", None])
    rows = pd.DataFrame({"day": days, "local": days.tz_localize("Europe/Berlin"), "took": [timedelta(hours=1)] * 2})
    return await ctx.step(report, name, rows, pd.Timestamp("2024-01-01"))


@step
def load() -> tuple[pd.DataFrame, pl.DataFrame]:
    return pd.DataFrame({**ROWS, "at": datetime(2024, 1, 1, tzinfo=ZoneInfo("Europe/Berlin"))}), pl.DataFrame(ROWS)


@with_effects(1)
async def frames_from_a_step(ctx, name):
    return await ctx.step(report, name, *await ctx.step(load))


@with_effects(1)
async def other_tables(ctx, name):
    return await ctx.step(report, name, pl.DataFrame(ROWS), pa.table(ROWS), np.array(ROWS["amount"]))


@with_effects(1)
async def mapped_address(ctx, name):
    return await ctx.step(report, name, ipaddress.ip_address("::ffff:192.0.2.1"))


@with_effects(6)
async def objects_of_another_package(ctx, name):
    async def sell(cart):
        return [await ctx.step(reserve, cart), await ctx.step(cart.charge), await ctx.step(lambda: effect(cart.owner))]

    return [await sell(Cart(f"{name} {person}", [Item("tea", 40)])) for person in ("ann", "bo")]


@with_effects(4)
async def draws(ctx, name):
    async def draw():
        here = current_context()
        drawn = f"{here.uuid()} {here.random()} {here.now().isoformat()}"
        return [drawn, await here.step(effect, f"{name} {drawn}")]

    return [await draw(), *await ctx.gather(draw(), draw()), await ctx.host(draw())]


@with_effects(2)
async def hosted_tasks(ctx, name):
    return await ctx.host(number_invoices(name, "ann" if IS_RECORDING else "bo"))


@with_effects(2)
async def hosted_task_group(ctx, name):
    async def handle():
        return await current_context().step(effect, f"{name} ticket")

    async def everybody():
        async with asyncio.TaskGroup() as group:
            tasks = [group.create_task(handle()), asyncio.create_task(handle())]
        return [await task for task in tasks]

    return await ctx.host(everybody())


async def offer(ctx, name):
    try:
        await ctx.wait_for_message("answer")
    finally:
        await ctx.step(effect, f"{name} release")


@with_effects(2)
async def race_with_finally(ctx, name):
    return list(await ctx.first(offer(ctx, name), ctx.step(effect, f"{name} outbid")))


@with_effects(2)
async def failed_gather_with_finally(ctx, name):
    try:
        return await ctx.gather(offer(ctx, name), ctx.step(sell_out))
    except StepFailedError:
        return await ctx.step(effect, f"{name} apologize")


@step
async def sell_out() -> None:
    raise ValueError("sold out")
