"""Many starts, a long line under a limit, and messages beside votes: `make bench-many`.

Databases are below .bench/, on a real disk. What is compared is measured in turn, in one process. Prints Markdown.
"""

import asyncio
import statistics
import sys
import tempfile
import time
from collections.abc import Awaitable, Callable, Iterable
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent))

from suite.places import DATA

from osprotocol import Client, Context, Limit, step, workflow
from osprotocol.connect import connect_hooked

STARTS = 10_000
IN_LINE = 100_000
ROUNDS = 9
_RUNS = 1_000
_AT_ONCE = 100
_ANSWERS = 300


@step
async def work(number: int) -> int:
    return number


@workflow
async def unlimited(ctx: Context, number: int) -> int:
    return await ctx.step(work, number)


@workflow(limit=Limit(1))
async def in_line(ctx: Context, number: int) -> None:
    await ctx.wait_for_approval("Go?")


@workflow
async def asks(ctx: Context) -> bool:
    return (await ctx.wait_for_approval("Go?")).approved


@workflow
async def listens(ctx: Context) -> bool:
    return await ctx.wait_for_message("go", bool)


async def starts(folder: Path) -> dict[str, float]:
    """How long it takes to store many runs, and to execute them."""
    stored, done = [], []
    for number in range(3):
        path = folder / f"starts-{number}.db"
        async with connect_hooked(path, worker=False) as client:
            began = time.perf_counter()
            await client.start_many(unlimited, range(STARTS))
            stored.append(time.perf_counter() - began)
        async with connect_hooked(path) as client:
            began = time.perf_counter()
            while (await client.statistics()).runs.get("completed", 0) < STARTS:  # noqa: ASYNC110 - the worker counts for itself
                await asyncio.sleep(0.01)
            done.append(time.perf_counter() - began)
    return {
        f"start_many of {STARTS:,} runs, s": statistics.median(stored),
        "a worker executes them, s": statistics.median(done),
    }


async def throughput(client: Client) -> float:
    """Runs a second that have no limit, some at the same time."""
    places = asyncio.Semaphore(_AT_ONCE)

    async def one(number: int) -> None:
        async with places:
            await (await client.start(unlimited, number)).result

    began = time.perf_counter()
    await asyncio.gather(*(one(number) for number in range(_RUNS)))
    return _RUNS / (time.perf_counter() - began)


async def line(folder: Path) -> dict[str, float]:
    """What a long line costs runs that do not stand in it."""
    async with connect_hooked(folder / "empty.db") as empty, connect_hooked(folder / "line.db") as long:
        await long.start(in_line, 0)
        engine = long._engine
        for at in range(0, IN_LINE, STARTS):
            runs = [in_line.create_run(number)._data for number in range(at, at + STARTS)]
            await engine.start_many(in_line, runs, None)
        alone, beside = [], []
        for _ in range(ROUNDS):
            alone.append(await throughput(empty))
            beside.append(await throughput(long))
        return {
            "unlimited runs/s": statistics.median(alone),
            f"unlimited runs/s beside {IN_LINE:,} in line": statistics.median(beside),
            "slower, %": 100 * (1 - statistics.median(two / one for one, two in zip(alone, beside, strict=True))),
        }


async def answers(folder: Path) -> dict[str, float]:
    """How long a parked run takes from a vote, or a message, to its result."""
    found: dict[str, list[float]] = {"vote": [], "message": []}
    async with connect_hooked(folder / "answers.db", linger_ms=0) as client:
        for _ in range(_ANSWERS):
            for kind, waits in (("vote", asks), ("message", listens)):
                execution = await client.start(waits)
                async for event in execution.events():
                    if event.type == "run.parked":
                        break
                began = time.perf_counter()
                await (execution.approve() if kind == "vote" else execution.send("go", True))
                await execution.result
                found[kind].append((time.perf_counter() - began) * 1_000)
    return {f"{kind} → finished, parked, p50, ms": statistics.median(times) for kind, times in found.items()}


def main(parts: Iterable[Callable[[Path], Awaitable[dict[str, float]]]]) -> None:
    """Measure each part and print what it found."""
    DATA.mkdir(parents=True, exist_ok=True)
    print("| | |\n|---|---|")
    for part in parts:
        with tempfile.TemporaryDirectory(dir=DATA) as folder:
            for figure, value in asyncio.run(_measured(part, Path(folder))).items():
                print(f"| {figure} | {value:,.3g} |", flush=True)


async def _measured(part: Callable[[Path], Awaitable[dict[str, float]]], folder: Path) -> dict[str, float]:
    return await part(folder)


if __name__ == "__main__":
    main((starts, line, answers))
