"""Workflow code that reads the clock, does I/O or loses a change, and values that lost a part when they were stored."""

import asyncio
import sqlite3
import uuid
from contextlib import closing, nullcontext
from dataclasses import dataclass
from datetime import UTC, datetime
from zoneinfo import ZoneInfo

from dateutil import tz
from pydantic import BaseModel, PrivateAttr

import osprotocol
from osprotocol import Context, step, workflow

from .verdicts import FAILED, WAITING, act, close, perform, register

CLOSED = "completed after close"
STOPPED = "asks after nothing"


def read_the_clock():
    return datetime.now(UTC).year > 2000 and uuid.uuid4().version == 4


def query_a_database():
    with closing(sqlite3.connect(":memory:")) as connection:
        return connection.execute("SELECT 1").fetchone()


@workflow
async def past_the_clock(ctx: Context, name: str):
    if read_the_clock():
        await ctx.step(act, name, "pay")
    await close(ctx, name)


@workflow
async def past_a_query(ctx: Context, name: str):
    if query_a_database():
        await ctx.step(act, name, "pay")
    await close(ctx, name)


@workflow
async def past_a_foreign_await(ctx: Context, name: str):
    await asyncio.sleep(0.001)
    await ctx.step(act, name, "pay")
    await close(ctx, name)


@workflow
async def past_unchecked_lines(ctx: Context, name: str):
    """With the upgrade step for a release that stops the workflows above."""
    with getattr(osprotocol, "unchecked", nullcontext)():
        is_due = read_the_clock() and query_a_database()
    if is_due:
        await ctx.step(act, name, "pay")
    await close(ctx, name)


register(past_the_clock, [WAITING, FAILED], CLOSED, STOPPED)
register(past_a_query, [WAITING], CLOSED, STOPPED)
register(past_a_foreign_await, [WAITING], CLOSED, STOPPED)
register(past_unchecked_lines, [WAITING, FAILED], CLOSED)


@dataclass
class Invoice:
    name: str
    total: int

    async def apply_discount(self) -> None:
        self.total -= 20
        await perform(self.name, "discount")


@workflow
async def past_a_lost_change(ctx: Context, name: str):
    """0.6.0 has not stored the change, so no release can replay it."""
    invoice = Invoice(name, 100)
    await ctx.step(invoice.apply_discount)
    await close(ctx, name)
    await ctx.step(act, name, f"pay {invoice.total}")


@workflow
async def past_a_change_of_a_list(ctx: Context, name: str):
    notes = []

    async def note() -> None:
        notes.append(await perform(name, "note"))

    await ctx.step(note)
    await close(ctx, name)


@workflow
async def before_a_change(ctx: Context, name: str):
    invoice = Invoice(name, 100)
    await close(ctx, name)
    await ctx.step(invoice.apply_discount)
    await ctx.step(act, name, f"pay {invoice.total}")


register(past_a_lost_change, [WAITING, FAILED], "completed after close, pay 100", STOPPED)
register(past_a_change_of_a_list, [WAITING], CLOSED)
register(before_a_change, [WAITING], "completed after close, discount, pay 80")

MORNINGS = [
    datetime(2024, 3, 30, 9, tzinfo=zone) for zone in (ZoneInfo("Europe/Berlin"), tz.gettz("Europe/Berlin"), UTC)
]


@step
def appointment(number: int) -> datetime:
    return MORNINGS[number]


@step
async def book(name: str, moments: list[datetime]) -> None:
    await perform(name, "book")


@workflow
async def past_time_zones(ctx: Context, name: str):
    """0.6.0 keeps the name of a `ZoneInfo`, and only the offset of dateutil's zone."""
    moments = await ctx.map(appointment, range(len(MORNINGS)))
    await ctx.step(book, name, moments)
    await ctx.step(book, name, MORNINGS)
    await close(ctx, name)
    await ctx.step(act, name, f"{moments[0].tzinfo} at {' '.join(f'{one:%H%z}' for one in moments)}")


register(past_time_zones, [WAITING, FAILED], "completed after close, Europe/Berlin at 09+0100 09+0100 09+0000")


class Quote(BaseModel):
    cents: int
    _discount: int = PrivateAttr(0)


@step
def quote() -> Quote:
    result = Quote(cents=100)
    result._discount = 20
    return result


@workflow
async def past_a_lost_attribute(ctx: Context, name: str):
    price = await ctx.step(quote)
    await close(ctx, name)
    await ctx.step(act, name, f"pay {price.cents - price._discount}")


register(past_a_lost_attribute, [WAITING, FAILED], "completed after close, pay 100")


@step(at_most_once=True)
async def transfer(name: str) -> str:
    return await perform(name, "transfer")


@workflow
async def past_a_wrapper(ctx: Context, name: str):
    await ctx.step(lambda: transfer(name))
    await close(ctx, name)


@workflow
async def before_a_wrapper(ctx: Context, name: str):
    await close(ctx, name)
    await ctx.step(lambda: transfer(name))


register(past_a_wrapper, [WAITING], CLOSED, STOPPED)
register(before_a_wrapper, [WAITING], "completed after close, transfer", "failed after close", "asks after close")
