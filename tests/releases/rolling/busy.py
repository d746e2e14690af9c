"""``python busy.py URL`` keeps a worker of any release busy, and answers each line of its input with its longest start.

It answers once every kind of traffic has succeeded again. Any error ends the process, and so does a repeated step.
"""

import asyncio
import os
import random
import sys
import time

import psycopg

from osprotocol import Context, connect, current_step, step, workflow

URL = sys.argv[1]


@step
async def poll() -> None:
    if current_step().attempt > 1:
        os._exit(1)
    if random.random() < 0.2:
        current_step().send("part")
    await asyncio.sleep(random.uniform(0, 0.2))


@workflow
async def busy_polling(ctx: Context, times: int) -> None:
    for _ in range(times):
        await ctx.step(poll)


@workflow
async def busy_listening(ctx: Context) -> None:
    await ctx.wait_for_message("go")


async def main():
    starts_s = []

    async def timed(start):
        began = time.monotonic()
        run = await start
        starts_s.append(time.monotonic() - began)
        return run

    async def start():
        await timed(busy_polling.start(0))

    async def message():
        run = await timed(busy_listening.start())
        await run.send("go")
        await run.result

    async def start_in_a_transaction():
        async with connection.transaction():
            await timed(busy_polling.with_options(connection=connection).start(0))
            await asyncio.sleep(0.02)

    async def repeat(act, succeeded):
        while True:
            await act()
            succeeded.set()
            await asyncio.sleep(random.uniform(0, 0.4))

    connection = await psycopg.AsyncConnection.connect(URL.partition("?")[0], autocommit=True)
    events = {act: asyncio.Event() for act in (start, message, start_in_a_transaction)}
    lines = asyncio.StreamReader()
    await asyncio.get_running_loop().connect_read_pipe(lambda: asyncio.StreamReaderProtocol(lines), sys.stdin)
    async with connect(URL), asyncio.TaskGroup() as tasks:
        for _ in range(10):
            await timed(busy_polling.start(5_000))
        for act, event in events.items():
            tasks.create_task(repeat(act, event))
        while await lines.readline():
            for event in events.values():
                event.clear()
            await asyncio.gather(*(event.wait() for event in events.values()))
            print(max(starts_s, default=0), flush=True)
            starts_s.clear()
        os._exit(0)


asyncio.run(main())
