"""osprotocol on PostgreSQL, with its defaults."""

import asyncio

from workload.workflows import define_unused, sequence

from osprotocol import connect
from queues.harness import CONCURRENCY, ROLE, URL, WORKFLOWS, play


async def run(steps: int) -> str:
    execution = await sequence.start(steps)
    return await execution.result


async def main() -> None:
    define_unused(int(WORKFLOWS) - 1)
    async with connect(URL, worker=ROLE != "client", concurrency=CONCURRENCY):
        await play(run, "osprotocol")


asyncio.run(main())
