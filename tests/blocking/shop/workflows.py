import time
from datetime import timedelta

from django.db import connection, transaction

import osprotocol
from osprotocol import Context, step, workflow
from tests.blocking.shop.models import Order

inside: list[int] = []


def mark(pk: int, state: str) -> None:
    assert Order.objects.filter(pk=pk).update(state=state)


async def mark_async(pk: int, state: str) -> None:
    assert await Order.objects.filter(pk=pk).aupdate(state=state)


@step(transaction="default")
def book(name: str) -> str:
    return osprotocol.start(ship, Order.objects.create(name=name).pk)


def count_others(pk: int) -> int:
    with transaction.atomic():
        inside.append(pk)
        time.sleep(0.002)  # lets another thread in, if one may run
        mark(pk, "counted")
        inside.pop()
        return len(inside)


def misbehave(name: str, how: str) -> None:
    if how == "close":
        connection.close()
    elif how == "sql":
        with connection.cursor() as cursor:
            cursor.execute("SELECT * FROM missing")
    elif how == "duplicate":
        Order.objects.create(name=name)
    else:
        osprotocol.blocking().start(pack, Order.objects.get(name=name).pk).result()


@workflow
async def ship(ctx: Context, pk: int) -> None:
    await ctx.step(mark, pk, "packed")
    await ctx.sleep(timedelta(days=2))
    await ctx.step(mark_async, pk, "shipped")


@workflow
async def pack(ctx: Context, pk: int) -> None:
    await ctx.step(mark, pk, "packed")


@workflow
async def refund(ctx: Context, pk: int) -> None:
    await ctx.wait_for_approval("Refund?")
    await ctx.step(mark, pk, "refunded")


@workflow
async def booking(ctx: Context, name: str) -> str:
    return await ctx.step(book, name)


@workflow
async def counting(ctx: Context, pks: list[int]) -> int:
    return sum(await ctx.map(count_others, pks))


@workflow
async def misbehaving(ctx: Context, name: str, how: str) -> None:
    await ctx.step(misbehave, name, how)
