"""Worker processes behind a relay that counts what they send: python -m shapes.workers URL WORKFLOWS."""

import asyncio
import os
import sys
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from subprocess import PIPE
from urllib.parse import urlsplit

from suite.relay import Relay
from workload.workflows import define_unused, sequence

from osprotocol import Context, connect, step, workflow
from osprotocol.connect import connect_hooked

SLOW_S = 1.5


@step
async def render() -> int:
    await asyncio.sleep(SLOW_S)
    return os.getpid()


@workflow(name="slow")
async def slow(ctx: Context, number: int) -> int:
    """Returns the id of the process that executed it."""
    return await ctx.step(render)


@workflow(name="slow_children")
async def slow_children(ctx: Context, count: int) -> list[int]:
    return await ctx.map(slow, range(count), max_concurrency=count)


@asynccontextmanager
async def started(url: str, count: int, workflows: int) -> AsyncIterator[Relay]:
    """That many workers, ready for runs. Each executes `sequence` and further workflows up to that number."""
    port, workers = urlsplit(url).port, []
    with Relay(port, round_trip_ms=2, is_postgres=True) as relay:
        relayed = url.replace(f":{port}/", f":{relay.port}/") + "&sslmode=disable&gssencmode=disable"
        try:
            for _ in range(count):
                command = [sys.executable, "-m", __spec__.name, relayed, str(workflows)]
                workers.append(await asyncio.create_subprocess_exec(*command, stdout=PIPE))
            for worker in workers:
                if not await worker.stdout.readline():
                    raise RuntimeError("a worker ended before it was ready")
            yield relay
        finally:
            for worker in workers:
                if worker.returncode is None:
                    worker.kill()
                await worker.wait()


async def _work(url: str, workflows: int) -> None:
    define_unused(workflows - len([sequence, slow, slow_children]))
    async with connect(url) if workflows > 1 else connect_hooked(url, selected=frozenset({sequence.name})):
        print("ready", flush=True)
        await asyncio.Future()


if __name__ == "__main__":
    asyncio.run(_work(sys.argv[1], int(sys.argv[2])))
