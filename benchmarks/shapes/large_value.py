"""A model of 1 MB from one step to the next vs. pydantic's own dump and load."""

import time

from pydantic import BaseModel

from osprotocol import Context, connect, step, workflow
from shapes.shape import Row, Setting

REPEATS = 5
"""Enough for both sides to have their share of garbage collections."""


class Item(BaseModel):
    id: int
    name: str
    price: float
    tags: list[str]


class Table(BaseModel):
    items: list[Item]


TABLE = Table(items=[Item(id=n, name=f"item {n}", price=1.5, tags=["a", "b"]) for n in range(16_500)])


@step
async def fetch() -> Table:
    return TABLE


@step
async def store(table: Table) -> int:
    return len(table.items)


@workflow
async def transfer(ctx: Context) -> int:
    return await ctx.step(store, await ctx.step(fetch))


async def measure(setting: Setting) -> list[Row]:
    size = len(TABLE.model_dump_json()) / 1e6
    row = Row(f"a model of {size:.1f} MB passed between steps vs. pydantic's dump and load", "ms", None, [], [])
    async with connect(setting.new_database()):
        for _ in range(setting.rounds):
            began = time.process_time()
            for _ in range(REPEATS):
                assert await (await transfer.start()).result == len(TABLE.items)
            between = time.process_time()
            for _ in range(REPEATS):
                Table.model_validate_json(TABLE.model_dump_json())
            row.values.append((between - began) * 1_000 / REPEATS)
            row.against.append((time.process_time() - between) * 1_000 / REPEATS)
    return [row]
