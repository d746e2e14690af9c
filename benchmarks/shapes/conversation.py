"""Turn 500 of a conversation against turn 50 in a warm worker, and how long a cold replay holds the event loop."""

import asyncio
import statistics
import time

from pydantic import BaseModel

from osprotocol import Context, step, workflow
from shapes.shape import Row, Setting
from shapes.wakes import WAKES, impatient_client, until_parked, wake_ms

SAID = {"role": "user", "text": "x" * 200}


class Message(BaseModel):
    role: str
    text: str


@step
async def reply(history: list[Message]) -> Message:
    return Message(role="assistant", text="y" * 200)


@workflow
async def chat(ctx: Context, with_history: bool) -> None:
    history = []
    while True:
        history.append(await ctx.wait_for_message("said", Message))
        history.append(await ctx.step(reply, history if with_history else history[-1:]))


async def measure(setting: Setting) -> list[Row]:
    long, short = setting.size(500), setting.size(50)
    turn = f"turn {long} of a conversation vs. turn {short}"
    passed = Row(f"{turn}, with the history as an argument", "ms", 10, [], [])
    kept = Row(f"{turn}, without that argument", "ms", 2, [], [])
    held = Row(f"longest event loop stall in a cold replay of {long} turns, ms", "", 50, [])
    for _ in range(setting.rounds):
        for row in (passed, kept):
            row.against.append((await _turn(setting, short, with_history=row is passed))[0])
            turn_ms, held_ms = await _turn(setting, long, with_history=row is passed)
            row.values.append(turn_ms)
            if row is passed:
                held.values.append(held_ms)
    return [passed, kept, held]


async def _turn(setting: Setting, turns: int, *, with_history: bool) -> tuple[float, float]:
    """The time of a warm turn, and the longest pass of the event loop in a cold one."""
    async with impatient_client(setting) as client:
        execution = await chat.start(with_history)
        await asyncio.gather(*(execution.send("said", SAID) for _ in range(turns)))
        await until_parked(client, execution)
        times_ms = [await wake_ms(client, execution, execution.send("said", SAID)) for _ in range(WAKES)]
        client._engine.worker.warm.clear()
        await until_parked(client, execution)
        cold, held_s = asyncio.create_task(wake_ms(client, execution, execution.send("said", SAID))), 0.0
        while not cold.done():
            began = time.thread_time()
            await asyncio.sleep(0)
            held_s = max(held_s, time.thread_time() - began)
        await cold
    return statistics.median(times_ms), held_s * 1_000
