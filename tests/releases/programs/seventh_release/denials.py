"""Denied approvals that the code drops or only tests. 0.6.0 asks about some, and pays after the others."""

from osprotocol import Approval, Context, workflow

from ..fifth_release.watching import answer
from ..fourth_release.stops import LAST, asking, continued
from ..scenario import PHASE, ended, scenario
from ..sixth_release.ledger import HOUR_S, at_rest, attention_of
from .verdicts import act, close, verdict

QUESTION = "Send it?"
SOON_S = 0.05
STOPPED = ("cancelled after nothing", "asks after nothing")
PAID = "completed after pay, close"


async def ask(ctx, timeout_s):
    return await ctx.wait_for_approval(QUESTION, timeout=timeout_s)


async def pay(ctx, name):
    await ctx.step(act, name, "pay")
    await close(ctx, name)


@workflow
async def dropped_denial(ctx: Context, name: str, timeout_s: float | None):
    await ctx.step(act, name, "reserve")
    await ctx.wait_for_approval(QUESTION, timeout=timeout_s)
    await pay(ctx, name)


@workflow
async def tested_denial(ctx: Context, name: str, timeout_s: float | None):
    await ctx.step(act, name, "reserve")
    if await ctx.wait_for_approval(QUESTION, timeout=timeout_s):
        await pay(ctx, name)


@workflow
async def logged_denial(ctx: Context, name: str, timeout_s: float | None):
    approval = await ctx.wait_for_approval(QUESTION, timeout=timeout_s)
    ctx.log(f"decided by {approval.approved_by}")
    await pay(ctx, name)


@workflow
async def denial_from_a_helper(ctx: Context, name: str, timeout_s: float | None):
    await ask(ctx, timeout_s)
    await pay(ctx, name)


@workflow
async def denial_from_a_gather(ctx: Context, name: str, timeout_s: float | None):
    await ctx.gather(ctx.wait_for_approval(QUESTION, timeout=timeout_s), ctx.step(act, name, "reserve"))
    await pay(ctx, name)


@workflow
async def review(ctx: Context, timeout_s: float | None) -> Approval:
    return await ask(ctx, timeout_s)


@workflow
async def denial_from_a_child(ctx: Context, name: str, timeout_s: float | None):
    await ctx.run(review, timeout_s)
    await pay(ctx, name)


@workflow
async def denial_in_a_saga(ctx: Context, name: str, timeout_s: float | None):
    async with ctx.saga() as saga:
        saga.undo(act, name, "release")
        await ctx.step(act, name, "reserve")
        await ctx.wait_for_approval(QUESTION, timeout=timeout_s)
        await pay(ctx, name)


@workflow
async def denial_tested_and_read(ctx: Context, name: str, timeout_s: float | None):
    approval = await ctx.wait_for_approval(QUESTION, timeout=timeout_s)
    if approval and not approval.approved:
        await ctx.step(act, name, "apology")
        await close(ctx, name)


@workflow
async def denial_ignored_on_purpose(ctx: Context, name: str, timeout_s: float | None):
    _ = await ctx.wait_for_approval(QUESTION, timeout=timeout_s)
    await pay(ctx, name)


@workflow
async def denial_read_after_an_audit(ctx: Context, name: str, timeout_s: float | None):
    approval = await ctx.wait_for_approval(QUESTION, timeout=timeout_s)
    await ctx.step(act, name, "audit")
    if approval.approved:
        await pay(ctx, name)


async def reject(run):
    await (await asking(run, QUESTION)).reject("wrong account", by="ann")


def _register_ahead(flow, denial, *right, pays=False):
    """Register a run whose request is rejected, or expires, after the upgrade."""
    name = f"{flow.name} before its {denial}: undecided"

    async def finish(client, run):
        if denial == "rejection":
            await reject(run)
        return await verdict(run, name, *right, fault=("a denial pays", PAID) if pays else None)

    @scenario(finish, name)
    async def prepare(client):
        return await asking(await flow.start(name, HOUR_S if denial == "expiry" else None), QUESTION)


_register_ahead(dropped_denial, "rejection", *STOPPED)
_register_ahead(dropped_denial, "expiry", *STOPPED, pays=True)
_register_ahead(tested_denial, "rejection", *STOPPED)
_register_ahead(tested_denial, "expiry", *STOPPED)
for _flow in (logged_denial, denial_from_a_helper, denial_from_a_gather):
    _register_ahead(_flow, "rejection", *STOPPED, pays=True)
_register_ahead(denial_in_a_saga, "rejection", "cancelled after release", "asks after nothing")
_register_ahead(denial_in_a_saga, "expiry", "cancelled after release", "asks after nothing", pays=True)
_register_ahead(denial_tested_and_read, "rejection", "completed after apology, close", "cancelled after nothing")
_register_ahead(denial_ignored_on_purpose, "rejection", PAID)
_register_ahead(denial_read_after_an_audit, "rejection", "completed after audit")

_OF_A_CHILD = "denial_from_a_child before its expiry: undecided"


@scenario(lambda client, run: verdict(run, _OF_A_CHILD, *STOPPED, fault=("a denial pays", PAID)), _OF_A_CHILD)
async def of_a_child(client):
    run = await denial_from_a_child.start(_OF_A_CHILD, HOUR_S)
    while not (children := await client.runs(parent=run.id)):
        await run.refresh()
    await asking(await client.get(children[0].id), QUESTION)
    return run


async def questioned(flow, name):
    """Start a run, and return it once it asks about its rejection."""
    run = await flow.start(name, None)
    await reject(run)
    assert attention_of(await at_rest(run)).payload["reason"] == "rejection"
    return run


def _register_past(flow, denial, state):
    """Register a run that has executed a step since its denial. It continues as recorded."""
    name = f"{flow.name} past its {denial}: {state}"

    async def finish(client, run):
        return await verdict(await continued(run), name, "completed after close")

    @scenario(finish, name)
    async def prepare(client):
        if denial == "answered rejection":
            await answer(run := await questioned(flow, name), "retry")
        else:
            run = await flow.start(name, SOON_S if denial == "expiry" else None)
        if denial == "rejection":
            await reject(run)
        return await (asking(run, LAST) if state == "waiting" else ended(run))


for _state in ("waiting", "failed"):
    _register_past(dropped_denial, "expiry", _state)
    _register_past(tested_denial, "answered rejection", _state)
_register_past(dropped_denial, "answered rejection", "waiting")
for _flow in (logged_denial, denial_from_a_helper, denial_from_a_gather, denial_tested_and_read):
    _register_past(_flow, "rejection", "waiting")
_register_past(denial_from_a_child, "expiry", "waiting")


async def before_the_fix(ctx: Context, name: str, timeout_s: float | None):
    if await ctx.wait_for_approval(QUESTION, timeout=timeout_s):
        await pay(ctx, name)


async def after_the_fix(ctx: Context, name: str, timeout_s: float | None):
    if (await ctx.wait_for_approval(QUESTION, timeout=timeout_s)).approved:
        await pay(ctx, name)


mended_denial = workflow(name="mended_denial")(before_the_fix if PHASE == "before" else after_the_fix)


def _register_questioned(flow, decision, *right):
    """Register a run with an open attention request of the reason ``rejection``."""
    name = f"{flow.name} that asks about its rejection: to be {decision}"
    if decision == "cancelled":
        name = f"cancelled after the upgrade, {name}"

    async def finish(client, run):
        if decision == "answered":
            await answer(run, "retry")
        elif not run.status.is_final:
            await run.cancel(by="ann")
        await run.wait()
        return await verdict(run, name, *right)

    scenario(finish, name)(lambda client: questioned(flow, name))


for _flow in (dropped_denial, tested_denial):
    _register_questioned(_flow, "answered", PAID, "cancelled after nothing")
_register_questioned(mended_denial, "answered", "completed after nothing")
_register_questioned(dropped_denial, "cancelled", "cancelled after nothing")
_register_questioned(denial_in_a_saga, "cancelled", "cancelled after release")
