"""Approvals whose verdict the code does not read, or reads late. 0.5.0 continues after each of them."""

from osprotocol import Context, step, workflow

from ..fourth_release.stops import ALL_STOPS, LAST, asking, charge, continued, stop_here, stopped, to_the_end
from ..scenario import asked, outcome, scenario, until
from .ledger import HOUR_S, at_rest, attention_of

QUESTION = "Send it?"
SOON_S = 0.05
REASONS_OF_THE_RELEASE = ("damaged", "interrupted", "limit", "mismatch", "poison", "restored", "uncertain", "undo")
SENT = set()


@workflow
async def bare_approval(ctx: Context, name: str, timeout_s: float | None):
    await ctx.wait_for_approval(QUESTION, timeout=timeout_s)
    return [await ctx.step(charge, f"{name} deposit"), await stop_here(ctx, name)]


@workflow
async def tested_approval(ctx: Context, name: str, timeout_s: float | None):
    if await ctx.wait_for_approval(QUESTION, timeout=timeout_s):
        return [await ctx.step(charge, f"{name} deposit"), await stop_here(ctx, name)]
    return "declined"


@workflow
async def kept_approval(ctx: Context, name: str, timeout_s: float | None):
    approval = await ctx.wait_for_approval(QUESTION, timeout=timeout_s)
    done = [await ctx.step(charge, f"{name} audit"), await stop_here(ctx, name)]
    return [*done, approval.approved]


@workflow
async def tested_and_read_approval(ctx: Context, name: str, timeout_s: float | None):
    approval = await ctx.wait_for_approval(QUESTION, timeout=timeout_s)
    if approval and not approval.approved:
        return [await ctx.step(charge, f"{name} apology"), await stop_here(ctx, name)]
    return "approved"


async def reject(run):
    await (await asking(run, QUESTION)).reject("wrong account", by="ann")


async def approve(run):
    await (await asking(run, QUESTION)).approve(by="ann")


def _register_past(flow, verdict, stop):
    """Register a run that has executed a step since the verdict. It replays as recorded, and nobody is asked."""
    name = f"{flow.name} past its {verdict}: {stop}"

    @scenario(to_the_end, name)
    async def prepare(client):
        run = await flow.start(name, SOON_S if verdict == "expiry" else None)
        if verdict == "rejection":
            await reject(run)
        return await stopped(run, name)


for _flow in (bare_approval, tested_approval):
    for _stop in ALL_STOPS:
        _register_past(_flow, "rejection", _stop)
    _register_past(_flow, "expiry", "waiting")
for _flow in (kept_approval, tested_and_read_approval):
    _register_past(_flow, "rejection", "waiting")
_register_past(kept_approval, "rejection", "failed")
_register_past(kept_approval, "expiry", "waiting")


def _register_ahead(flow, verdict, decide):
    """Register a run that gets its verdict after the upgrade, and has no reason to stop."""
    name = f"{flow.name} before its {verdict}: undecided"

    async def finish(client, run):
        if decide:
            await decide(run)
        return await outcome(client, run)

    @scenario(finish, name)
    async def prepare(client):
        return await asked(await flow.start(name, None if decide else HOUR_S))


_register_ahead(bare_approval, "approval", approve)
_register_ahead(bare_approval, "expiry", None)
_register_ahead(tested_approval, "approval", approve)
_register_ahead(kept_approval, "rejection", reject)
_register_ahead(tested_and_read_approval, "rejection", reject)


@step
async def send(name: str) -> str:
    """Send money without logging an effect: 0.5.0 does it after an unread rejection, and a later release need not."""
    SENT.add(name)
    return "sent"


@workflow
async def bare_payout(ctx: Context, name: str, timeout_s: float | None):
    await ctx.wait_for_approval(QUESTION, timeout=timeout_s)
    return await ctx.step(send, name)


@workflow
async def tested_payout(ctx: Context, name: str, timeout_s: float | None):
    if await ctx.wait_for_approval(QUESTION, timeout=timeout_s):
        return await ctx.step(send, name)
    return "declined"


@workflow
async def delayed_payout(ctx: Context, name: str):
    await ctx.wait_for_approval(QUESTION)
    await ctx.wait_for_approval(LAST)
    return await ctx.step(send, name)


async def sent_or_stopped(client, run, name):
    """Accept a run that sends as 0.5.0 does, and one that asks for attention first, with a reason that 0.5.0 lacks."""
    request = attention_of(await at_rest(run))
    if request is None:
        is_accepted = await outcome(client, run) == "sent"
    else:
        is_accepted = name not in SENT and request.payload["reason"] not in REASONS_OF_THE_RELEASE
    return "sent or stopped" if is_accepted else await outcome(client, run)


def _register_unread(name, flow, *arguments, before=asked, after=None):
    """Register a run whose first step behind an unread verdict is still to come."""

    async def finish(client, run):
        if after:
            await after(run)
        return await sent_or_stopped(client, run, name)

    @scenario(finish, name)
    async def prepare(client):
        run = await flow.start(name, *arguments)
        await before(run)
        return run


async def reject_in_a_pause(run):
    await (await asked(run)).pause(by="ann")
    await reject(run)
    await until(run, lambda run: not run.requests)


async def resume(run):
    await run.resume(by="ann")


async def reject_and_reach_the_next_wait(run):
    await reject(run)
    await asking(run, LAST)


for _flow in (bare_payout, tested_payout):
    _register_unread(f"{_flow.name} before its rejection: undecided", _flow, None, after=reject)
    _register_unread(f"{_flow.name} rejected in a pause: paused", _flow, None, before=reject_in_a_pause, after=resume)
_register_unread("tested_payout before its expiry: undecided", tested_payout, HOUR_S)
_register_unread(
    "delayed_payout with no step since its rejection: waiting",
    delayed_payout,
    before=reject_and_reach_the_next_wait,
    after=continued,
)
