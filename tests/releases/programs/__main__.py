"""``PHASE=before python -m programs URL`` stores runs. ``PHASE=after`` finishes those named on standard input."""

import asyncio
import importlib
import json
import os
import socket
import sys
from datetime import UTC, datetime

import osprotocol
from osprotocol._clock import SystemClock

from .scenario import EFFECTS, PHASE, SCENARIOS

_PATIENCE_S = 90


class PastClock(SystemClock):
    """Starts long ago, so that the timers of a recording are due wherever it is opened."""

    offset_us = int(datetime(2024, 6, 1, tzinfo=UTC).timestamp() * 1_000_000) - SystemClock().now()

    def now(self):
        return super().now() + self.offset_us


def load(modules):
    for module in modules:
        importlib.import_module(f"{__package__}.{module}")


async def store(url):
    is_first = not hasattr(osprotocol.Context, "continue_with")
    modules = ["arguments", "waits", "retries", "outcomes", "first_release" if is_first else "second_release"]
    if osprotocol.__version__ != "0.1.0":
        modules.append("third_release")
    load(modules)
    socket.gethostname = lambda: "somewhere"
    connect = osprotocol.connect if is_first else sys.modules["osprotocol.connect"].connect_hooked
    async with asyncio.timeout(_PATIENCE_S), connect(url, clock=PastClock(), linger_ms=0) as client:
        runs = {name: (await prepare(client)).id for name, (prepare, _) in SCENARIOS.items()}
        print(json.dumps({"modules": modules, "runs": runs}), flush=True)
        os._exit(0)  # a crash, while steps are running


async def finish_one(client, name, run_id):
    return await SCENARIOS[name][1](client, await client.get(run_id))


async def finish(url, stored):
    load(stored["modules"])
    async with osprotocol.connect(url, durability="off") as client:
        finishing = [asyncio.wait_for(finish_one(client, *run), _PATIENCE_S) for run in stored["runs"].items()]
        results = await asyncio.gather(*finishing, return_exceptions=True)
    results = [{"raised": repr(one)} if isinstance(one, Exception) else one for one in results]
    print(json.dumps({"results": dict(zip(stored["runs"], results, strict=True)), "effects": sorted(EFFECTS)}))


if __name__ == "__main__":
    asyncio.run(store(sys.argv[1]) if PHASE == "before" else finish(sys.argv[1], json.load(sys.stdin)))
