"""One system's turns at latency and throughput.

    python -m queues.with_celery ROLE URL SCALE FOLDER WORKFLOWS

A `client` starts a `worker` of the same module, which ends with their process group. One that is `alone` does both.
"""

import asyncio
import math
import subprocess
import sys
from collections.abc import Awaitable, Callable
from functools import partial
from typing import NoReturn

from workload.contender import RESULT_CHARACTERS
from workload.measure import closed_loop
from workload.turns import Samples, during_turn, elapsed_ms, serve_async, version_of

ROLE, URL, SCALE, _, WORKFLOWS = sys.argv[1:6]
RESULT = "x" * RESULT_CHARACTERS
CONCURRENCY = 100
POLL_S = 0.01
"""For those that poll; their defaults are a second or more."""

AT_ONCE = {1: CONCURRENCY, 10: 25}
"""Runs in flight, by their steps. Each must be waited for, and the slowest peer takes long over 100 of ten steps."""
WARM_UP_S = {"full": 0.3, "quick": 0.1}[SCALE]

Run = Callable[[int], Awaitable[str]]
"""Starts a run of that many steps, and returns its result."""


async def play(run: Run, package: str, warm_up_at_once: int = 10) -> NoReturn:
    """Play this process's role, once the system is open. A worker only stays."""
    if ROLE == "worker":
        await asyncio.Future()
    if ROLE == "client":
        _start_worker()

    async def checked(steps: int) -> None:
        if (result := await run(steps)) != RESULT:
            raise ValueError(f"a run of {steps} steps returned {result!r}")

    async def warm_up() -> Samples:
        await closed_loop(partial(checked, 1), warm_up_at_once, math.inf, WARM_UP_S)
        return {}

    async def latency(steps: int) -> Samples:
        await checked(1)
        return {f"latency_{steps}": [await elapsed_ms(checked(steps)) for _ in during_turn()]}

    async def throughput(steps: int, burst_ms: int) -> Samples:
        await checked(1)
        runs, elapsed_s = await closed_loop(partial(checked, steps), AT_ONCE[steps], math.inf, burst_ms / 1_000)
        return {f"rate_{steps}": [runs / elapsed_s]}

    await checked(2)
    await serve_async([warm_up, latency, throughput], version_of(package))


def _start_worker() -> None:
    module = sys.modules["__main__"].__spec__.name
    subprocess.Popen([sys.executable, "-m", module, "worker", *sys.argv[2:]], stdout=sys.stderr)
