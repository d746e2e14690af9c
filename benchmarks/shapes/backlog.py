"""The time of a run while 100,000 wait vs. 1,000, at a concurrency of 10."""

import asyncio
import time

from osprotocol import Context, connect, step, workflow
from shapes.copies import multiply
from shapes.shape import Row, Setting

FEW, ORIGINALS, WARM_UP_RUNS, TIMED_RUNS = 1_000, 2_000, 50, 500
step_times: list[float] = []


@step
async def note_time() -> None:
    step_times.append(time.perf_counter())


@workflow
async def job(ctx: Context, number: int) -> None:
    await ctx.step(note_time)


async def measure(setting: Setting) -> list[Row]:
    many = setting.size(100_000)
    large, of_many, of_few = await _backlog(setting, many), [], []
    for number in range(setting.rounds):
        if number and number % 3 == 0:  # The originals last for three rounds.
            large = await _backlog(setting, many)
        of_few.append(await _run_ms(await _backlog(setting, FEW)))
        of_many.append(await _run_ms(large))
    return [Row(f"a run with {many:,} waiting vs. {FEW:,}, on {setting.engine}", "ms", 1.3, of_many, of_few)]


async def _backlog(setting: Setting, runs: int) -> str:
    url, originals = setting.new_database(), min(runs, ORIGINALS)
    async with connect(url, worker=False) as client:
        await client.start_many(job, range(originals))
    multiply(url, runs // originals)
    return url


async def _run_ms(url: str) -> float:
    step_times.clear()
    async with connect(url, concurrency=10, durability="off"):
        while len(step_times) <= WARM_UP_RUNS + TIMED_RUNS:  # noqa: ASYNC110
            await asyncio.sleep(0.005)
    return (step_times[WARM_UP_RUNS + TIMED_RUNS] - step_times[WARM_UP_RUNS]) * 1_000 / TIMED_RUNS
