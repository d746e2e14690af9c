"""Starts runs, or continues and retries them, with the package `shop` in a folder and as a version of pandas."""

import asyncio
import ipaddress
import json
import logging
import sys
import warnings
from importlib import import_module
from pathlib import Path

import pandas as pd

from osprotocol import Context, connect, workflow

SHOP = """
class Account:
    def __init__(self, name):
        self.name, self._limits = name, [1]

    def pay(self, effect):
        effect(self.name)
"""
stage, folder, pandas_version = sys.argv[1:]
Path(folder).mkdir(exist_ok=True)
Path(folder, "shop.py").write_text(SHOP)
sys.path.append(str(Path(folder).resolve()))
shop = import_module("shop")
with warnings.catch_warnings(action="ignore"):  # pandas 3 deprecates it
    pd.set_option("future.infer_string", pandas_version == "3")
logging.disable()
effects = []


def pay(what) -> None:
    effects.append("paid")


def connect_to_bank() -> None:
    if stage == "start":
        raise ConnectionError


def frame():
    return pd.DataFrame({"name": ["ann", None], "at": pd.to_datetime(["2026-01-01", None]), "amount": [1, 2]})


@workflow
async def child(ctx: Context, rows: pd.DataFrame) -> None:
    await ctx.step(pay, 1)


def paying(rows):
    def pay_rows():
        pay(rows)

    return pay_rows


async def hosted(ctx):
    await asyncio.gather(ctx.step(pay, frame()), ctx.step(pay, frame()))


CALLS = {
    "lambda": lambda ctx: ctx.step(*[lambda: pay([f"{n * 2:>{n}}" for n in (1, 2)]) for _ in "a"]),
    "frame": lambda ctx: ctx.step(pay, frame()),
    "frame in a closure": lambda ctx: ctx.step(paying(frame())),
    "hosted frame": lambda ctx: ctx.host(hosted(ctx)),
    "child": lambda ctx: ctx.run(child, frame()),
    "address": lambda ctx: ctx.step(pay, ipaddress.ip_address("::ffff:1.2.3.4")),
    "path": lambda ctx: ctx.step(pay, Path("a").read_text),
    "method": lambda ctx: ctx.step(shop.Account("ann").pay, pay),
    "object": lambda ctx: ctx.step(pay, shop.Account("ann")),
}


@workflow
async def waits(ctx: Context, call: str) -> None:
    await CALLS[call](ctx)
    await ctx.wait_for_approval("Continue?", payload={"rows": frame()} if call == "frame" else None)


@workflow
async def fails(ctx: Context, call: str) -> None:
    try:
        await ctx.step(connect_to_bank)
        await ctx.step(lambda: "a new call, which moves the next one")
    finally:
        await CALLS[call](ctx)


async def settled(run):
    while not ((await run.refresh()).status.is_final or run.requests):  # noqa: ASYNC110
        await asyncio.sleep(0.005)
    return "asks" if run.requests else run.status.value


async def main():
    seen = {}
    async with connect("runs.db"):
        for flow in (waits, fails):
            for call in CALLS:
                effects.clear()
                run = await flow.with_options(key=call).start(call)
                if stage != "start" and flow is waits:
                    await run.approve()
                elif stage != "start":
                    run = await run.retry()
                seen[f"{flow.name}: {call}"] = [await settled(run), *effects]
    json.dump(seen, sys.stdout)


asyncio.run(main())
