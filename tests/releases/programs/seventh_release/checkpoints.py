"""Steps that saved a checkpoint after two of their four items, and then failed or were interrupted."""

import asyncio

from osprotocol import Context, Retry, current_step, step, task, workflow

from ..fifth_release.watching import journaled
from ..scenario import PHASE, scenario
from ..sixth_release.ledger import HOUR_MS, HOUR_S
from .verdicts import DELAYED, FAILED, act, perform, register, verdict

REST = "completed after item 3, item 4"


async def copy_items(name, stop="failed"):
    for item in range((current_step().checkpoint or {"last": 0})["last"] + 1, 5):
        await perform(name, f"item {item}", stop if item == 3 else None)
        current_step().save_checkpoint({"last": item})


@step
async def copy(name: str, source=None) -> None:
    await copy_items(name)


class Source:
    def __init__(self, name):
        self.name = name

    async def copy(self) -> None:
        await copy_items(self.name)


@workflow
async def checkpoint_of_a_step(ctx: Context, name: str):
    await ctx.step(copy, name)


@workflow
async def checkpoint_of_a_method(ctx: Context, name: str):
    await ctx.step(Source(name).copy)


@workflow
async def checkpoint_of_a_closure(ctx: Context, name: str):
    async def copy_all() -> None:
        await copy_items(name)

    await ctx.step(copy_all)


@workflow
async def checkpoint_with_a_frozendict(ctx: Context, name: str):
    await ctx.step(copy, name, frozendict(shop="acme"))


@workflow
async def checkpoint_before_an_alert(ctx: Context, name: str):
    try:
        await ctx.step(copy, name)
    except Exception:
        await ctx.step(act, name, "alert")
        raise


register(checkpoint_of_a_step, [FAILED, DELAYED], REST)
for _flow in (checkpoint_of_a_method, checkpoint_of_a_closure, checkpoint_with_a_frozendict):
    register(_flow, [FAILED], REST)
# 0.6.0 discards a checkpoint when another step has run since.
register(checkpoint_before_an_alert, [FAILED], REST, "completed after item 1, item 2, item 3, item 4")


@task(idle_timeout=HOUR_S)
async def checkpoint_of_a_task(name: str) -> None:
    await copy_items(name, "in flight")


@workflow
async def checkpoint_of_a_busy_method(ctx: Context, name: str):
    class Busy(Source):
        async def copy(self) -> None:
            await copy_items(self.name, "in flight")

    await ctx.step(Busy(name).copy)


def _register_in_flight(flow):
    name = f"{flow.name}: in flight"

    @scenario(lambda client, run: verdict(run, name, REST), name)
    async def prepare(client):
        run = await journaled(await flow.start(name), "steps.running")
        while [one.checkpoint for one in await run.steps()] != [{"last": 2}]:  # noqa: ASYNC110 - no event tells
            await asyncio.sleep(0.02)
        return run


_register_in_flight(checkpoint_of_a_task)
_register_in_flight(checkpoint_of_a_busy_method)


@step(retry=Retry(1, delay_ms=HOUR_MS if PHASE == "before" else 1, max_delay_ms=None))
async def copy_one_item(name: str) -> None:
    """Fail after each item but the last."""
    item = (current_step().checkpoint or 0) + 1
    await perform(name, f"item {item}")
    current_step().save_checkpoint(item)
    if item < 3:
        raise ConnectionError("too many requests")


@workflow
async def progress_with_one_retry(ctx: Context, name: str):
    await ctx.step(copy_one_item, name)


_PROGRESS = "checkpoint of a step with one retry left: in the step's retry delay"


@scenario(lambda _, run: verdict(run, _PROGRESS, "failed after item 2", "completed after item 2, item 3"), _PROGRESS)
async def with_one_retry(client):
    return await journaled(await progress_with_one_retry.start(_PROGRESS), "step.retrying")
