"""Latency and throughput of one system, as one JSON object on standard output.

    python -m queues.with_celery ROLE URL SCALE WORKFLOWS

A `client` starts a `worker` of the same module, which ends with their process group. One that is `alone` does both.
"""

from __future__ import annotations

import asyncio
import json
import math
import os
import statistics
import subprocess
import sys
import time
from collections.abc import Awaitable, Callable
from functools import partial
from importlib.metadata import version
from typing import NoReturn

from workload.contender import RESULT_CHARACTERS
from workload.measure import closed_loop

ROLE, URL, SCALE, WORKFLOWS = sys.argv[1:5]
RESULT = "x" * RESULT_CHARACTERS
CONCURRENCY = 100
POLL_S = 0.01
"""For those that poll; their defaults are a second or more."""

AT_ONCE = {1: CONCURRENCY, 10: 25}
"""Runs in flight, by their steps. Each must be waited for, and the slowest peer takes long over 100 of ten steps."""
LEAST_RUNS = {1: 10, 10: 3}
WARM_UP_S, LATENCY_S, THROUGHPUT_S = {
    "full": (0.3, {1: 0.7, 10: 0.3}, {1: 1.5, 10: 0.6}),
    "quick": (0.1, {1: 0.2, 10: 0.1}, {1: 0.3, 10: 0.1}),
}[SCALE]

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

    await checked(2)
    await closed_loop(partial(checked, 1), warm_up_at_once, math.inf, WARM_UP_S)
    figures = {f"latency_{steps}": await _latency_ms(checked, steps) for steps in AT_ONCE}
    for steps, at_once in AT_ONCE.items():
        runs, elapsed_s = await closed_loop(partial(checked, steps), at_once, math.inf, THROUGHPUT_S[steps])
        figures[f"rate_{steps}"] = runs / elapsed_s
    print(json.dumps({"figures": figures, "versions": {package: version(package)}}), flush=True)
    os._exit(0)  # Some keep threads that outlive their closing.


def _start_worker() -> None:
    module = sys.modules["__main__"].__spec__.name
    subprocess.Popen([sys.executable, "-m", module, "worker", *sys.argv[2:]], stdout=sys.stderr)


async def _latency_ms(run: Callable[[int], Awaitable[None]], steps: int) -> float:
    times_ms: list[float] = []
    deadline = time.perf_counter() + LATENCY_S[steps]
    while len(times_ms) < LEAST_RUNS[steps] or time.perf_counter() < deadline:
        began = time.perf_counter()
        await run(steps)
        times_ms.append((time.perf_counter() - began) * 1_000)
    return statistics.median(times_ms)
