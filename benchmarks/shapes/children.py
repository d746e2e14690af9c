"""A vote on one of 3,000 children of a parked run vs. one of 300."""

import statistics

from osprotocol import Context, workflow
from shapes.shape import Row, Setting
from shapes.wakes import WAKES, impatient_client, until_parked, wake_ms


@workflow
async def invoice(ctx: Context, number: int) -> int:
    await ctx.wait_for_approval(f"Pay invoice {number}?")
    return number


@workflow
async def invoices(ctx: Context, count: int) -> int:
    return sum(await ctx.map(invoice, range(count)))


async def measure(setting: Setting) -> list[Row]:
    many, few = setting.size(3_000), setting.size(300)
    row = Row(f"a vote on one of {many:,} children vs. {few:,}", "ms", 1.5, [], [])
    for _ in range(setting.rounds):
        row.against.append(await _vote_ms(setting, few))
        row.values.append(await _vote_ms(setting, many))
    return [row]


async def _vote_ms(setting: Setting, children: int) -> float:
    async with impatient_client(setting) as client:
        execution = await invoices.start(children)
        await until_parked(client, execution)
        requests = (await client.requests(limit=WAKES)).items
        return statistics.median([await wake_ms(client, execution, one.approve(by="ann")) for one in requests])
