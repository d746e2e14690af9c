"""A task of 50 ms and a chat. Only the measured option is declared, because a callback affects its whole process."""

import asyncio
import os
import sys
import time
from pathlib import Path

from osprotocol import Context, current_step, step, task, workflow
from tasks.body import body

SUBJECT = os.environ["BENCH_SUBJECT"]
WORKER = [Path(sys.executable).with_name("osp"), "worker", __name__]
CALLBACKS = {SUBJECT: lambda _: body(0)} if SUBJECT.startswith("on_") else {}


@task(**CALLBACKS)
def job(number: int) -> str:
    body(number)
    time.sleep(0.05)
    return os.urandom(35_000).hex() if SUBJECT == "large" else str(number)


@step
async def answer(tokens: int, pause_s: float) -> None:
    current_step().send(0)
    while not os.stat(os.environ["BENCH_MARKS"]).st_size:  # noqa: ASYNC110 - until every reader has had that greeting
        await asyncio.sleep(0.1)
    for _ in range(tokens):
        current_step().send(time.monotonic())
        await asyncio.sleep(pause_s)


@workflow(keep_stream=SUBJECT == "kept")
async def chat(ctx: Context, tokens: int, pause_s: float) -> None:
    await ctx.step(answer, tokens, pause_s)
