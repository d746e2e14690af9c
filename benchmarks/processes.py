"""Steps with ``process=True`` beside steps in threads: `make bench-processes`.

The database is below .bench/, on a real disk. What is compared is measured in turn, in one worker. Prints Markdown.
"""

import asyncio
import statistics
import sys
import tempfile
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent))

from suite.places import DATA

from osprotocol import Context, Workflow, connect, step, workflow
from osprotocol._runtime.core.pools.process_pool import count_cores

ROUNDS = 5
ITEMS = 16
SQUARES = 5_000_000
CALLS = 500


@step
def sum_of_squares(count: int) -> int:
    return sum(number * number for number in range(count)) % 1_000_003


@workflow
async def cpu_bound_map(ctx: Context, process: bool, items: int) -> None:
    await ctx.map(sum_of_squares.with_options(process=process), [SQUARES] * items)


@workflow
async def empty_calls(ctx: Context, process: bool, calls: int) -> None:
    call = sum_of_squares.with_options(process=process)
    for _ in range(calls):
        await ctx.step(call, 0)


async def seconds(work: Workflow[[bool, int], None], process: bool, size: int) -> float:
    """From the start of a run to its result."""
    began = time.perf_counter()
    await (await work.start(process, size)).result
    return time.perf_counter() - began


async def medians(work: Workflow[[bool, int], None], size: int) -> tuple[float, float]:
    """Seconds in threads, and in processes."""
    rounds = [(await seconds(work, False, size), await seconds(work, True, size)) for _ in range(ROUNDS)]
    return statistics.median(one[0] for one in rounds), statistics.median(one[1] for one in rounds)


async def measure(folder: Path) -> dict[str, float]:
    """All figures."""
    async with connect(folder / "runs.db"):
        await seconds(empty_calls, False, 1)
        cold = await seconds(empty_calls, True, 1)
        await seconds(cpu_bound_map, True, count_cores())  # starts the other processes
        map_threads, map_processes = await medians(cpu_bound_map, ITEMS)
        call_thread, call_process = (1_000 * one / CALLS for one in await medians(empty_calls, CALLS))
    return {
        "cores": count_cores(),
        f"CPU-bound map of {ITEMS} items in threads, s": map_threads,
        "the same in processes, s": map_processes,
        "times as fast": map_threads / map_processes,
        "empty step in a thread, with its commit, ms": call_thread,
        "the same in a warm process, ms": call_process,
        "a warm call adds, ms": call_process - call_thread,
        "first call, with the start of its process, ms": 1_000 * cold,
    }


def main() -> None:
    """Measure, and print the figures."""
    DATA.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=DATA) as folder:
        figures = asyncio.run(measure(Path(folder)))
    print("| | |\n|---|---|")
    for figure, value in figures.items():
        print(f"| {figure} | {value:,.3g} |")


if __name__ == "__main__":
    main()
