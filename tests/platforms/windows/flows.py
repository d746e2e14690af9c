"""The workflows in the project folder of each test."""

import os
import subprocess
import sys
import time
from pathlib import Path

from osprotocol import Context, current_step, step, task, workflow

VERSION = "first"
WAITING = """
import os, time
print("waiting for the test", flush=True)
while not os.path.exists("go"):
    time.sleep(0.02)
"""


def say(text):
    os.write(1, f"{text}\n".encode())


@task
def echo(text: str) -> str:
    return text


@workflow
async def ask(ctx: Context) -> str:
    return await ctx.wait_for_input("Your name?", str)


def wait_in_thread() -> str:
    say("waiting for the test")
    while not Path("go").exists():
        time.sleep(0.02)
    return VERSION


def wait_in_program() -> str:
    subprocess.run([sys.executable, "-c", WAITING], check=True)
    return VERSION


def version() -> str:
    return VERSION


@workflow
async def held(ctx: Context, in_program: bool = False) -> list[str]:
    return [await ctx.step(wait_in_program if in_program else wait_in_thread), await ctx.step(version)]


def effect(name: str, number: int) -> int:
    say(f"effect {name}/{number} {current_step().idempotency_key}")
    return number


@workflow
async def chain(ctx: Context, name: str, length: int) -> int:
    numbers = [await ctx.step(effect, name, number) for number in range(length)]
    await ctx.step(wait_in_thread)  # however late a kill comes, it finds the run unfinished
    return sum(numbers)


@step(process=True, retry=5)
def crunch() -> None:
    say("crunching")


@workflow
async def heavy(ctx: Context) -> None:
    await ctx.step(crunch)
