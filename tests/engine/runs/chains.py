"""What long chains of retries cost, counted in calls of the code that decides and reads, for both engines."""

import os
import sys
import threading
from collections.abc import Awaitable, Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from datetime import timedelta
from types import FrameType
from typing import Any

import osprotocol
from osprotocol import Context, Execution, task, workflow
from osprotocol.testing.client import VirtualClient

_PACKAGES = (
    "_engine/runs",
    "_lifecycle",
    "_runtime/replay",
    "_store/message",
    "_store/rows",
    "_store/transaction",
    "_store/operations",
    "_store/large_values",
)
"""Without those that also work as time passes."""
_COUNTED = tuple(os.path.join(os.path.dirname(osprotocol.__file__), *name.split("/")) for name in _PACKAGES)


@task(name="chains.push")
async def push() -> None:
    raise ConnectionError("down")


@task(name="chains.prepare")
async def prepare() -> None: ...


@workflow(name="chains.family")
async def family(ctx: Context) -> None:
    await ctx.run(prepare)
    await ctx.run(push)


CHAINS = {"task": (push, 400), "family": (family, 120)}


@contextmanager
def counting_calls() -> Iterator[Callable[[], int]]:
    """Count on this thread, and on those that begin inside."""
    count = 0

    def note(frame: FrameType, event: str, _: Any) -> None:
        nonlocal count
        count += event == "call" and frame.f_code.co_filename.startswith(_COUNTED)

    threading.setprofile(note)
    sys.setprofile(note)
    try:
        yield lambda: count
    finally:
        sys.setprofile(None)
        threading.setprofile(None)


@dataclass
class Costs:
    first_retry: int
    last_retry: int
    prune_of_chain: int
    prune_of_unrelated: int


async def costs_of_chain(client: VirtualClient, flow: Any, retries: int, counted: Callable[[], int]) -> Costs:
    async def cost_of(work: Awaitable[Any]) -> tuple[Any, int]:
        before = counted()
        return await work, counted() - before

    async def ended(starting: Awaitable[Execution[None]]) -> Execution[None]:
        run = await starting
        await run.wait()
        return run

    async def cost_of_prune() -> int:
        await client.clock.advance(timedelta(seconds=1))
        removed, cost = await cost_of(client.prune(older_than=timedelta(0)))
        assert removed > retries
        return cost

    for _ in range(retries + 1):
        await ended(client.start(flow))
    prune_of_unrelated = await cost_of_prune()

    run, costs = await ended(client.start(flow)), []
    for _ in range(retries):
        run, cost = await cost_of(ended(run.retry()))
        costs.append(cost)
    return Costs(costs[0], costs[-1], await cost_of_prune(), prune_of_unrelated)
