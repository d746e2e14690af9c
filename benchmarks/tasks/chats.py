"""The delay of tokens from a worker to readers in this process, in `kept` or `live` streams."""

import asyncio
import statistics
import time

from workload.turns import Samples, serve_async, version_of

import osprotocol
from tasks.harness import MARKS, SCALE, SUBJECT, prepare, start_worker

CHATS, TOKENS, PAUSE_S = {"kept": (90, 60, 0.05), "live": (200, 10, 0.3)}[SUBJECT]
if SCALE == "quick":
    CHATS, TOKENS = CHATS // 10, TOKENS // 2


async def main() -> None:
    prepare()
    from tasks.with_options import WORKER, chat

    greeted, delays_s = set(), []

    async def read(run) -> None:
        async for item in run.stream():
            if item.kind == "part" and item.data:
                delays_s.append(time.monotonic() - item.data)
            elif item.kind == "part":
                greeted.add(run.id)
                if len(greeted) == CHATS:
                    MARKS.write_bytes(b"go")

    async def chats() -> Samples:
        runs = await asyncio.gather(*(chat.start(TOKENS, PAUSE_S) for _ in range(CHATS)))
        await asyncio.gather(*map(read, runs))
        return {"delay": [statistics.median(delays_s)], "lost": [CHATS * TOKENS - len(delays_s)]}

    start_worker([*WORKER, "--concurrency", str(CHATS)])
    async with osprotocol.connect(worker=False):
        await serve_async([chats], version_of("osprotocol"))


asyncio.run(main())
