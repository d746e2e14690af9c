"""Messages that a run has not read at the upgrade, or has skipped because they do not fit."""

from dataclasses import make_dataclass

from osprotocol import Context, workflow

from ..fifth_release.watching import journaled
from ..scenario import PHASE, scenario, until
from .verdicts import act, verdict

Payment = make_dataclass("Payment", [("cents", int)])
Grown = make_dataclass("Grown", [("cents", int), *([] if PHASE == "before" else [("currency", str)])])
"""The deploy adds a required field."""
LATER = {"cents": 700, "currency": "EUR"}


@workflow
async def paid_order(ctx: Context, name: str):
    if name.endswith(": failed"):
        await ctx.step(act, name, "reserve", "failed")
    else:
        await ctx.wait_for_message("open")
    payment = await ctx.wait_for_message("payment", Payment)
    await ctx.step(act, name, f"ship for {payment.cents}")


@workflow
async def order_with_a_grown_payment(ctx: Context, name: str):
    await ctx.wait_for_message("open")
    payment = await ctx.wait_for_message("payment", Grown)
    await ctx.step(act, name, f"ship for {payment.cents}")


def _register_unread(name, flow, value, *right, fault=None):
    """Register a paused run with an unread message. After the upgrade it gets another, which fits."""

    async def finish(client, run):
        await run.send("payment", LATER)
        await run.send("open")
        await run.resume(by="ann")
        return await verdict(run, name, *right, fault=fault)

    @scenario(finish, name)
    async def prepare(client):
        run = await journaled(await flow.start(name), "run.parked")
        await run.pause(by="ann")
        await run.send("payment", value)
        return run


_register_unread("unread message that fits: paused", paid_order, {"cents": 500}, "completed after ship for 500")
_register_unread(
    "unread message that never fitted: paused",
    paid_order,
    {"cents": "many"},
    "completed after ship for 700",
    "asks after nothing",
)
_register_unread(
    "unread message that no longer fits: paused",
    order_with_a_grown_payment,
    {"cents": 500},
    "asks after nothing",
    fault=("a deploy skips a message", "completed after ship for 700"),
)
_SKIPPED = "message that was skipped: waiting"


async def send_one_that_fits(client, run):
    await run.send("payment", LATER)
    return await verdict(run, _SKIPPED, "completed after ship for 700")


@scenario(send_one_that_fits, _SKIPPED)
async def skipped(client):
    run = await journaled(await paid_order.start(_SKIPPED), "run.parked")
    await run.send("payment", {"cents": "many"})
    await run.send("open")
    while not await run.read_logs():
        await run.refresh()
    return await until(run, lambda run: run.status == "awaiting" and run.snapshot.worker is None)


_UNREAD = "unread message of a run that has ended: failed"


async def retry_and_send(client, run):
    run = await run.retry()
    await run.send("payment", LATER)
    return await verdict(run, _UNREAD, "completed after reserve, ship for 500")


@scenario(retry_and_send, _UNREAD)
async def unread_by_a_failed_run(client):
    await client.pause_workflow(paid_order.name, by="ann")
    run = await paid_order.start(_UNREAD)
    await run.send("payment", {"cents": 500})
    await client.resume_workflow(paid_order.name, by="ann")
    await run.wait()
    return run
