"""Workflows whose runs have the newest format once today's worker has begun them."""

import asyncio
from dataclasses import dataclass
from datetime import timedelta

import osprotocol
from osprotocol import ApprovalConfig, Context, Retry, step, workflow

BROKEN = set()
REFUND_MAY_END: dict[str, asyncio.Event] = {}
LABEL_MAY_END: dict[str, asyncio.Event] = {}
DAY = timedelta(days=1)
_HAS_STEP_LIMITS = hasattr(getattr(osprotocol, "RetryLater", None), "pause_limit")
_HAS_CHECKPOINTS = hasattr(getattr(osprotocol, "CurrentStep", None), "save_checkpoint")


def store_something_new(ctx):
    from osprotocol._lifecycle.formats import NEWEST_FORMAT

    ctx._attempt.write_buffer.require_format(NEWEST_FORMAT)


@step
async def release() -> str:
    if "step" in BROKEN:
        raise ConnectionError("down")
    return osprotocol.__version__


@workflow(name="rolling.plain")
async def plain(ctx: Context, asks: bool) -> str:
    if asks:
        await ctx.wait_for_approval("Continue?")
    return await ctx.step(release)


@workflow(name="rolling.modern")
async def modern(ctx: Context, wait: str) -> str:
    store_something_new(ctx)
    if wait == "approval":
        await ctx.wait_for_approval("Continue?", config=ApprovalConfig(timeout_ms=DAY))
    elif wait == "message":
        await ctx.wait_for_message("go")
    elif wait == "child":
        await ctx.run(plain, True)
    return await ctx.step(release)


@workflow(name="rolling.drawing")
async def drawing(ctx: Context) -> str:
    drawn = ctx.uuid()
    await ctx.wait_for_approval(str(drawn))
    return str(drawn)


@workflow(name="rolling.parent", retry=Retry(attempts=1, delay_ms=1))
async def parent(ctx: Context) -> list[str]:
    try:
        result = await ctx.run(modern, "nothing")
    finally:
        await ctx.wait_for_message("go")
    return [result, await ctx.step(release)]


@workflow(name="rolling.edited", version=osprotocol.__version__)
async def edited(ctx: Context, is_modern: bool) -> str:
    if is_modern:
        store_something_new(ctx)
    await (ctx.sleep(DAY) if "code" in BROKEN else ctx.step(release))
    await ctx.wait_for_message("go")
    return await ctx.step(release)


async def refund(run_id: str) -> None:
    if "refund" in BROKEN:
        raise ConnectionError("down")
    await REFUND_MAY_END.setdefault(run_id, asyncio.Event()).wait()


@workflow(name="rolling.order")
async def order(ctx: Context) -> None:
    async with ctx.saga() as saga:
        saga.undo(refund, ctx.id)
        raise ValueError("out of stock")


async def print_label(run_id: str, is_slow: bool) -> str:
    if is_slow and _HAS_STEP_LIMITS:
        await LABEL_MAY_END.setdefault(run_id, asyncio.Event()).wait()
    return osprotocol.__version__


@workflow(name="rolling.shipping")
async def shipping(ctx: Context, carrier: str, is_slow: bool) -> str:
    """The deploy of today's worker has given its step a limit."""
    options = {"limit": osprotocol.Limit(1, name=carrier)} if _HAS_STEP_LIMITS else {}
    return await ctx.step(step(**options)(print_label), ctx.id, is_slow)


async def load_orders() -> list[str | None]:
    """Return who has finished, and from which checkpoint. The deploy of today's worker has added the checkpoint."""
    if not _HAS_CHECKPOINTS:
        return [osprotocol.__version__, None]
    current = osprotocol.current_step()
    if "load hangs" in BROKEN:
        current.save_checkpoint("half")
        await asyncio.Event().wait()
    if "load" in BROKEN:
        current.save_checkpoint("half")
        raise ConnectionError("down")
    return [osprotocol.__version__, current.checkpoint]


@workflow(name="rolling.loading")
async def loading(ctx: Context) -> list[str | None]:
    return await ctx.step(load_orders)


@workflow(name="rolling.loading-twice", retry=Retry(1, delay_ms=DAY, max_delay_ms=None))
async def loading_twice(ctx: Context, cleans_up: bool) -> list[str | None]:
    """After a failure, it waits for a message, so that another worker can execute the cleanup."""
    try:
        return await ctx.step(load_orders)
    except Exception:
        await ctx.wait_for_message("go")
        if cleans_up:
            await ctx.step(release)
        raise


@dataclass
class Deposit:
    amount: int


@dataclass
class Withdraw:
    amount: int


@workflow(name="rolling.booking")
async def booking(ctx: Context, command: Deposit | Withdraw) -> str:
    return type(command).__name__


if hasattr(osprotocol, "task"):

    @osprotocol.task(name="rolling.importing")
    async def importing(rows: list[dict]) -> str:
        rows.clear()
        return await release()
