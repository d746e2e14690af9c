"""Processor time that 10 KB of plain dicts add to a task that returns its argument, in `osprotocol` or `pydantic`."""

import asyncio
import statistics
import time

from pydantic import TypeAdapter

import osprotocol
from tasks.harness import SCALE, SUBJECT, URL, finish

REPEATS = {"full": 100, "quick": 10}[SCALE]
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


async def main() -> None:
    async with osprotocol.connect(URL):
        finish({"cpu": statistics.median([await cpu_ms(ROWS) - await cpu_ms([]) for _ in range(REPEATS)])}, SUBJECT)


asyncio.run(main())
