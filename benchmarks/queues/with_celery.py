"""Celery with Redis as its broker and for results. A run is a chain of tasks, each acknowledged after it has run."""

import asyncio
import os
from concurrent.futures import ThreadPoolExecutor

from celery import Celery, chain

from queues.harness import CONCURRENCY, RESULT, ROLE, URL, play

PROCESSES = os.cpu_count() or 1

app = Celery("benchmark", broker=URL, backend=URL)
app.conf.task_acks_late = True
app.conf.worker_prefetch_multiplier = max(1, CONCURRENCY // PROCESSES)
callers = ThreadPoolExecutor(CONCURRENCY)  # Its client blocks.


@app.task(name="noop")
def noop() -> str:
    return RESULT


def run_blocking(steps: int) -> str:
    work = noop.si() if steps == 1 else chain([noop.si() for _ in range(steps)])
    return work.apply_async().get()


async def run(steps: int) -> str:
    return await asyncio.wrap_future(callers.submit(run_blocking, steps))


if ROLE == "worker":
    quiet = ["--loglevel=ERROR", "--without-gossip", "--without-mingle", "--without-heartbeat"]
    app.worker_main(["--quiet", "worker", f"--concurrency={PROCESSES}", *quiet])
else:
    asyncio.run(play(run, "celery", warm_up_at_once=CONCURRENCY))  # Each thread connects on its first run.
