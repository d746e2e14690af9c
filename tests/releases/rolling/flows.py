"""Workflows that say which release has executed them."""

import asyncio
from datetime import timedelta

import osprotocol
from osprotocol import ApprovalConfig, Context, step, workflow

IS_OLD_WORKER = __package__ == "rolling"
BROKEN = set()
LABEL_MAY_END: dict[str, asyncio.Event] = {}
DAY = timedelta(days=1)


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


@workflow(name="rolling.waiting")
async def waiting(ctx: Context, wait: str) -> str:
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


@workflow(name="rolling.edited", version=osprotocol.__version__)
async def edited(ctx: Context) -> str:
    await (ctx.sleep(DAY) if "code" in BROKEN else ctx.step(release))
    await ctx.wait_for_message("go")
    return await ctx.step(release)


@workflow(name="rolling.booked")
async def booked(ctx: Context) -> None:
    async with ctx.saga() as saga:
        saga.undo(release)
        await ctx.wait_for_message("go")
        raise ValueError("out of stock")


async def print_label(run_id: str, is_slow: bool) -> str:
    if is_slow and not IS_OLD_WORKER:
        await LABEL_MAY_END.setdefault(run_id, asyncio.Event()).wait()
    return osprotocol.__version__


@workflow(name="rolling.shipping")
async def shipping(ctx: Context, carrier: str, is_slow: bool) -> str:
    return await ctx.step(step(limit=osprotocol.Limit(1, name=carrier))(print_label), ctx.id, is_slow)


async def load_orders() -> list[str | None]:
    """Return who has finished, and from which checkpoint."""
    current = osprotocol.current_step()
    if "load" in BROKEN:
        current.save_checkpoint("half")
        await asyncio.Event().wait()
    return [osprotocol.__version__, current.checkpoint]


@workflow(name="rolling.loading")
async def loading(ctx: Context) -> list[str | None]:
    return await ctx.step(load_orders)


@osprotocol.task(name="rolling.importing")
async def importing(rows: list[dict]) -> str:
    rows.clear()
    return await release()
