"""Calls beside one-step runs, and calls to runs that keep ending: `make bench-calls`. Prints Markdown."""

import asyncio
import statistics
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1]))

from suite.places import DATA
from suite.servers import POSTGRES, Servers

from osprotocol import Context, Limit, connect, workflow
from osprotocol.errors import CallError, InputExpiredError

ROUNDS = 9
PER_ROUND = 100
NOTES = 10_000
CALLERS = 20


async def echo(number: int) -> int:
    return number


@workflow(name="one-step")
async def one_step(ctx: Context, number: int) -> int:
    return await ctx.step(echo, number)


@workflow(name="serve")
async def serve(ctx: Context) -> None:
    while True:
        call = await ctx.wait_for_call("echo", int)
        call.reply(call.value)


@workflow(name="collect", limit=Limit(1, key=lambda user: user, when_full="join"))
async def collect(ctx: Context, user: int) -> list[int]:
    """Ends after five notes, or after 50 ms without one."""
    notes: list[int] = []
    with suppress(InputExpiredError):
        while len(notes) < 5:
            call = await ctx.wait_for_call("note", int, timeout=0.05)
            notes.append(call.value)
            call.reply()
    return notes


async def latency() -> str:
    """Median times, one at a time. The two kinds take turns."""
    server = await serve.start()
    times: tuple[list[float], list[float]] = [], []

    async def run() -> None:
        await (await one_step.start(1)).result

    for _ in range(ROUNDS):
        for found, action in zip(times, (lambda: server.call("echo", 1), run), strict=True):
            for _ in range(PER_ROUND):
                began = time.perf_counter()
                await action()
                found.append(1_000 * (time.perf_counter() - began))
    call_ms, run_ms = map(statistics.median, times)
    return f"a call {call_ms:.2f} ms, a one-step run {run_ms:.2f} ms, ratio {call_ms / run_ms:.2f}"


async def losses() -> str:
    notes, runs, restarts = iter(range(NOTES)), {}, 0

    async def deliver() -> None:
        nonlocal restarts
        for note in notes:
            while True:
                execution = await collect.start(note % 7)
                runs[execution.id] = execution
                try:
                    await execution.call("note", note, timeout=60)
                    break
                except CallError as error:
                    if error.was_read or error.outcome != "ended":
                        raise
                    restarts += 1

    await asyncio.gather(*(deliver() for _ in range(CALLERS)))
    read = Counter([note for run in runs.values() for note in await run.result])
    lost, repeated = NOTES - len(read), read.total() - len(read)
    return f"of {NOTES:,} calls to {len(runs):,} runs, {lost} lost and {repeated} read twice; {restarts:,} came late"


@contextmanager
def worker(url: str) -> Iterator[None]:
    command = [sys.executable, "-m", "osprotocol", "--db", url, "worker", "calls"]
    with subprocess.Popen(command, cwd=Path(__file__).parent, stderr=subprocess.DEVNULL) as process:
        try:
            yield
        finally:
            process.terminate()


async def measure(name: str, url: str) -> None:
    async with connect(url):
        print(f"- {name}, one process: {await latency()}", flush=True)
    with worker(url):
        async with connect(url, worker=False):
            print(f"- {name}, separate worker: {await latency()}", flush=True)
            print(f"- {name}, separate worker: {await losses()}", flush=True)


if __name__ == "__main__":
    DATA.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=DATA) as folder:
        asyncio.run(measure("SQLite", f"{folder}/runs.db"))
    with Servers() as servers, servers.empty(POSTGRES) as address:
        asyncio.run(measure("PostgreSQL", address.template.format(address.port)))
