"""Requests with an empty list of approvers, `four_eyes` in runs that name no starter, and votes before a retry."""

import asyncio
from contextlib import suppress

from osprotocol import Context, workflow
from osprotocol.errors import OSProtocolError

from ..fifth_release.watching import journaled
from ..fourth_release.stops import LAST, asking, continued
from ..scenario import PHASE, ended, scenario, until
from .verdicts import DELAYED, DONE, FAILED, ONE_RETRY, WAITING, act, close, register, stored, verdict

QUESTION = "Refund it?"
NOBODY = {"approvers": []} if PHASE == "before" else {}
"""The list is empty, until the upgrade step leaves it out. Both mean that anyone may answer, with the same digest."""
PAID = "completed after pay"
GATES = []


@workflow
async def empty_approvers(ctx: Context, name: str):
    (await ctx.wait_for_approval(QUESTION, required=2, **NOBODY)).require()
    await ctx.step(act, name, "pay")
    await close(ctx, name)


@workflow
async def empty_approvers_that_stay(ctx: Context, name: str):
    (await ctx.wait_for_approval(QUESTION, required=2, approvers=[])).require()
    await ctx.step(act, name, "pay")
    await close(ctx, name)


def _register_empty(flow, state, *right):
    name = f"{flow.name}: {state}"

    async def finish(client, run):
        if state != "one vote short":
            return await verdict(await continued(run), name, *right)
        with suppress(OSProtocolError):  # the verdict shows a stopped run
            await run.approve(by="a stranger")
        return await verdict(run, name, *right)

    @scenario(finish, name)
    async def prepare(client):
        run = await asking(await flow.start(name), QUESTION)
        await run.approve(by="ann")
        if state == "one vote short":
            return run
        await run.approve(by="bob")
        return await (asking(run, LAST) if state == WAITING else ended(run))


_REFUSED = ("failed after nothing", "asks after nothing")
_register_empty(empty_approvers, "one vote short", "completed after pay, close")
_register_empty(empty_approvers, WAITING, "completed after close")
_register_empty(empty_approvers, FAILED, "completed after close")
_register_empty(empty_approvers_that_stay, "one vote short", "completed after pay, close", *_REFUSED)
_register_empty(empty_approvers_that_stay, WAITING, "completed after close", *_REFUSED)


@workflow
async def input_from_nobody(ctx: Context, name: str):
    await ctx.step(act, name, await ctx.wait_for_input(QUESTION, **NOBODY))


async def answer_as_a_stranger(client, run):
    await run.respond("pay", by="a stranger")
    return await verdict(run, "input", PAID)


@scenario(answer_as_a_stranger, "input with empty approvers: waiting")
async def empty_input(client):
    return await asking(await input_from_nobody.start("input"), QUESTION)


@workflow
async def gated_payment(ctx: Context, name: str):
    await ctx.wait_for_message("go")
    await ctx.step(act, name, "pay")


async def pass_as_a_stranger(client, run):
    await run.approve(by="a stranger")
    await run.send("go")
    return await verdict(run, "gate", PAID)


@scenario(pass_as_a_stranger, "gate with empty approvers: waiting")
async def empty_gate(client):
    run = await journaled(await gated_payment.start("gate"), "run.parked")
    GATES.append(asyncio.create_task(run.wait_for_approval(QUESTION, approvers=[])))
    return await asking(run, QUESTION)


@workflow
async def four_eyes_without_a_starter(ctx: Context, name: str):
    (await ctx.wait_for_approval(LAST, four_eyes=True)).require()
    await ctx.step(act, name, "pay")


register(four_eyes_without_a_starter, [WAITING], PAID)


@workflow
async def four_eyes_still_to_come(ctx: Context, name: str):
    await close(ctx, name)
    (await ctx.wait_for_approval(QUESTION, four_eyes=True)).require()
    await ctx.step(act, name, "pay")


def _register_four_eyes(state, *right):
    name = f"{four_eyes_still_to_come.name}: {state}"

    async def finish(client, run):
        run = await continued(run)
        await until(run, lambda run: run.status.is_final or any(one.prompt != LAST for one in run.requests))
        if any(one.prompt == QUESTION for one in run.requests):
            await run.approve(by="bob")
        return await verdict(run, name, *right)

    scenario(finish, name)(lambda client: stored(four_eyes_still_to_come, name))


_register_four_eyes(WAITING, "completed after close, pay")
_register_four_eyes(FAILED, "completed after close, pay", "failed after close", "asks after close")  # a new run


@workflow
async def vote_and_a_reminder(ctx: Context, name: str):
    async def remind():
        await ctx.wait_for_message("remind")
        await ctx.step(act, name, "remind", "failed")
        await ctx.wait_for_message("never")

    _, approval = await ctx.first(ctx.wait_for_approval(QUESTION, approvers=["ann", "bob"], required=2), remind())
    approval.require()
    await ctx.step(act, name, "pay")


def _register_vote(state):
    """Register a run that failed after Ann's vote. A release may keep that vote, or ask her again."""
    name = f"{vote_and_a_reminder.name}: {state}"

    async def finish(client, run):
        run = await asking(await until(await continued(run), lambda _: DONE[name]), QUESTION)
        request = await run.approve(by="bob")
        if [one.by for one in request.responses] == ["bob"]:
            request = await run.approve(by="ann")
        return [sorted(one.by for one in request.responses), await verdict(run, name, "completed after remind, pay")]

    @scenario(finish, name)
    async def prepare(client):
        flow = vote_and_a_reminder.with_options(retry=ONE_RETRY) if state == DELAYED else vote_and_a_reminder
        run = await asking(await flow.start(name), QUESTION)
        await run.approve(by="ann")
        await run.send("remind")
        return await (journaled(run, "run.retrying") if state == DELAYED else ended(run))


_register_vote(FAILED)
_register_vote(DELAYED)


async def vote_afresh(client, run):
    run = await asking(await run.retry(), QUESTION)
    voters = [[one.by for one in (await run.approve(by=person)).responses] for person in ("bob", "ann")]
    return [voters, await verdict(run, "afresh", "completed after pay, close")]


@scenario(vote_afresh, "vote before a rejection: cancelled")
async def rejected_after_a_vote(client):
    run = await asking(await empty_approvers.start("afresh"), QUESTION)
    await run.approve(by="ann")
    await run.reject("wrong account", by="bob")
    return await ended(run)
