"""Python calls on all threads, and cyclic garbage, of a run, a further step and a parked vote, 100 at once."""

import asyncio
import gc
import sys
import threading
from collections.abc import Coroutine

from workload.workflows import noop, sequence

from osprotocol import Context, Execution, connect, workflow
from osprotocol._foundation.limits import LINGER_MS
from osprotocol._store import writer
from shapes.shape import Row, Setting

RUNS = 100
calls = 0


@workflow
async def ask(ctx: Context) -> str:
    await ctx.wait_for_approval("Go on?")
    return await ctx.step(noop)


async def measure(setting: Setting) -> list[Row]:
    writer._MAX_BLOCKING_S = 1e6  # Or the size of a commit would depend on how much counting slows it.
    threading.setprofile(_count)
    async with connect(setting.new_database()):
        _, *rounds = [await _round() for _ in range(setting.rounds + 1)]  # The first fills caches.
    run, further_step, vote, garbage = map(list, zip(*rounds, strict=True))
    return [
        Row("Python calls for a run of one step", "", None, run),
        Row("Python calls for each additional step", "", None, further_step),
        Row("Python calls for a vote on a parked run", "", None, vote),
        Row("objects left in reference cycles by a run, a step and a vote", "", 0, garbage),
    ]


async def _round() -> tuple[float, float, float, float]:
    one, garbage_of_one = await _cost([_run(1) for _ in range(RUNS)])
    ten, garbage_of_ten = await _cost([_run(10) for _ in range(RUNS)])
    waiting = await asyncio.gather(*(ask.start() for _ in range(RUNS)))
    await asyncio.sleep(LINGER_MS / 1_000 + 0.5)
    vote, garbage_of_vote = await _cost([_vote(execution) for execution in waiting])
    return one, (ten - one) / 9, vote, garbage_of_one + garbage_of_ten + garbage_of_vote


async def _run(steps: int) -> None:
    await (await sequence.start(steps)).result


async def _vote(execution: Execution[str]) -> None:
    await execution.approve(by="ann")
    await execution.result


async def _cost(work: list[Coroutine]) -> tuple[float, float]:
    gc.collect()
    gc.disable()
    before = calls
    sys.setprofile(_count)
    await asyncio.gather(*work)
    sys.setprofile(None)
    made = calls - before
    gc.enable()
    return made / RUNS, gc.collect() / RUNS


def _count(frame: object, event: str, argument: object) -> None:
    global calls
    if event == "call":
        calls += 1
