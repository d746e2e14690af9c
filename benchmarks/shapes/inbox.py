"""An empty inbox among 100,000 open requests for others vs. 10,000."""

import asyncio
import statistics
import time

from osprotocol import Client, Context, connect, workflow
from shapes.copies import multiply
from shapes.shape import Row, Setting

ORIGINALS, READS = 200, 100


@workflow
async def pay(ctx: Context, number: int) -> None:
    await ctx.wait_for_approval("Pay?", approvers=[f"@team{number % 20}", f"person{number % 50}"])


async def measure(setting: Setting) -> list[Row]:
    many, few = setting.size(100_000), setting.size(10_000)
    urls = [await _with_requests(setting, size) for size in (many, few)]
    of_many, of_few = [], []
    async with connect(urls[0], worker=False) as large, connect(urls[1], worker=False) as small:
        for _ in range(setting.rounds):
            pairs = [(await _read_ms(large), await _read_ms(small)) for _ in range(READS)]
            of_many.append(statistics.median(first for first, _ in pairs))
            of_few.append(statistics.median(second for _, second in pairs))
    what = f"an empty inbox among {many:,} requests vs. {few:,}, on {setting.engine}"
    return [Row(what, "ms", 1.5, of_many, of_few)]


async def _with_requests(setting: Setting, requests: int) -> str:
    url = setting.new_database()
    async with connect(url) as client:
        await client.start_many(pay, range(ORIGINALS))
        while (await client.statistics()).open_requests < ORIGINALS:  # noqa: ASYNC110
            await asyncio.sleep(0.05)
    multiply(url, requests // ORIGINALS)
    return url


async def _read_ms(client: Client) -> float:
    began = time.perf_counter()
    page = await client.requests(person="outsider")
    assert not page.items
    return (time.perf_counter() - began) * 1_000
