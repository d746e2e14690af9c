"""The program of `test_pairs.py`: an order whose first effect lasts until the test lets it end."""

import asyncio
import time
from pathlib import Path

from osprotocol import Cancel, Context, step, task, workflow

SESSIONS = []
"""The factory for the transactions of steps."""
GREETING = ["Thanks for you order"]
"""A deploy changes it."""
EXECUTORS = {"thread": {}, "process": {"process": True}, "transaction": {"transaction": lambda: SESSIONS[-1]()}}
OPTIONS = {"plain": {}, "once": {"at_most_once": True}, "retry and timeout": {"retry": 2, "timeout": 600}}


def act(folder: str, what: str) -> None:
    with Path(folder, "effects").open("a", encoding="utf-8") as file:
        print(what, file=file)
    while not Path(folder, "go").exists():
        time.sleep(0.005)


def effect_of(executor, option):
    return step(**EXECUTORS[executor], **OPTIONS[option])(act)


async def greet(text: str) -> None: ...


@workflow(name="pairs.order", cancel=Cancel(graceful_timeout_ms=600_000))
async def order(ctx: Context, folder: str, executor: str, option: str, place: str) -> None:
    effect = effect_of(executor, option)

    async def buy():
        await ctx.step(greet, GREETING[0])
        try:
            await ctx.step(effect, folder, "reserve")
            await ctx.step(effect, folder, "pay")
        except asyncio.CancelledError:
            await ctx.step(effect, folder, "refund")
            raise

    await (ctx.gather(buy(), ctx.sleep(0)) if place == "branch" else buy())


@workflow(name="pairs.basket", cancel=Cancel(graceful_timeout_ms=600_000))
async def basket(ctx: Context, folder: str, executor: str, option: str, place: str) -> None:
    await ctx.run(order.with_options(labels={"shop": "a"}), folder, executor, option, place)


LATE_TASKS = {name: task(name=f"pairs.late-{name}", expires=0.1, **how)(act) for name, how in EXECUTORS.items()}
