"""Processor time that 10 KB of plain dicts add to a task that returns its argument, in `osprotocol` or `pydantic`."""

import asyncio
import time

from pydantic import TypeAdapter
from workload.turns import Samples, during_turn, serve_async, version_of

import osprotocol
from tasks.harness import SUBJECT, URL

ROWS = [{"id": n, "name": f"item {n}", "price": n / 7, "tags": ["a", "b"]} for n in range(150)]
ADAPTER = TypeAdapter(list[dict])


@osprotocol.task
def echo(rows: list[dict]) -> list[dict]:
    return rows


async def cpu_ms(rows: list[dict]) -> float:
    began = time.process_time()
    if SUBJECT == "pydantic":
        ADAPTER.validate_json(ADAPTER.dump_json(ADAPTER.validate_json(ADAPTER.dump_json(rows))))
    else:
        await (await echo.start(rows)).result
    return (time.process_time() - began) * 1_000


async def echoes() -> Samples:
    await cpu_ms(ROWS)
    return {"cpu": [await cpu_ms(ROWS) - await cpu_ms([]) for _ in during_turn(at_least=3)]}


async def main() -> None:
    async with osprotocol.connect(URL):
        await serve_async([echoes], version_of(SUBJECT))


asyncio.run(main())
