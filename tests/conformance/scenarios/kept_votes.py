"""Section 8: a retry keeps the votes on a question that is still the same."""

import asyncio
from collections.abc import Awaitable, Callable
from typing import Any

from osprotocol.context import Context
from osprotocol.execution import Execution
from osprotocol.protocol.request import Request
from osprotocol.protocol.retry import Retry
from tests.conformance.scenarios.harness import CLOCK, CRASH, Harness, Shaky
from tests.conformance.scenarios.scenario import scenario

type Ask = Callable[[Context], Awaitable[Any]]


def of_two(prompt: str = "Refund?", **options: Any) -> Ask:
    async def ask(ctx: Context) -> Any:
        return (await ctx.wait_for_approval(prompt, **{"required": 2, **options})).require().value

    return ask


def beside_a_reminder(h: Harness, ask: Ask, failures: int = 1) -> Ask:
    """Return code that asks, and that fails `failures` times after the message ``remind``."""
    mail = Shaky(h, failures)

    async def remind(ctx: Context) -> None:
        for _ in range(failures):
            await ctx.wait_for_message("remind")
            await ctx.step(mail.step)
        await ctx.wait_for_message("never")

    async def flow(ctx: Context) -> Any:
        return (await ctx.first(ask(ctx), remind(ctx)))[1]

    return flow


async def open_request(h: Harness) -> Request:
    await h.settle()
    [request] = (await h.client.requests()).items
    return request


async def voters(h: Harness) -> list[str]:
    return [vote.by for vote in (await open_request(h)).responses]


async def failed_after_a_vote(h: Harness, flow: Any, **vote: Any) -> Execution[Any]:
    run = await h.start(flow)
    await (await open_request(h)).approve(**{"by": "ann", **vote})
    await run.send("remind")
    await h.settle()
    return run


@scenario(8)
async def a_retry_keeps_a_vote(h: Harness) -> None:
    """The kept vote counts toward the quorum."""
    retry = await (await failed_after_a_vote(h, h.workflow(beside_a_reminder(h, of_two())))).retry()
    request = await (await open_request(h)).approve(by="bob")
    assert [vote.by for vote in request.responses] == ["ann", "bob"]
    await h.result(retry)


@scenario(8, CLOCK)
async def automatic_retries_keep_a_vote(h: Harness) -> None:
    """It outlasts each of them."""
    await failed_after_a_vote(
        h, h.workflow(beside_a_reminder(h, of_two(), 2)).with_options(retry=Retry(2, delay_ms=1_000))
    )
    await h.advance(60)
    await h.advance(60)
    assert await voters(h) == ["ann"]


@scenario(8)
async def a_retry_after_a_cancel_keeps_a_vote(h: Harness) -> None:
    """So does the retry of that retry."""
    run = await h.start(h.workflow(of_two()))
    await run.approve(by="ann")
    for _ in range(2):
        await run.cancel()
        await h.settle()
        run = await run.retry()
    assert await voters(h) == ["ann"]


@scenario(8)
async def a_retry_keeps_a_quorum_that_the_code_never_saw(h: Harness) -> None:
    """People approved during a pause, and the run was cancelled before it went on."""
    run = await h.start(h.workflow(of_two()))
    await run.pause()
    await run.approve(by="ann")
    await run.approve(by="bob")
    await run.cancel(graceful=False)
    await h.settle()
    await h.result(await run.retry())


@scenario(8)
async def a_retry_keeps_a_vote_in_a_child_run(h: Harness) -> None:
    """The child was withdrawn by the failure, and a new one asks."""
    child = h.define(of_two(), name="votes-child")
    await (await failed_after_a_vote(h, h.workflow(beside_a_reminder(h, lambda ctx: ctx.run(child))))).retry()
    assert await voters(h) == ["ann"]


@scenario(8)
async def a_retry_keeps_an_edit_with_its_vote(h: Harness) -> None:
    """The vote was for the edited payload, so that is what the next person approves."""
    flow = h.workflow(beside_a_reminder(h, of_two(payload=500, edit=int)))
    retry = await (await failed_after_a_vote(h, flow, value=450)).retry()
    await (await open_request(h)).approve(by="bob")
    assert await h.result(retry) == 450


@scenario(8)
async def a_fork_and_a_second_retry_start_afresh(h: Harness) -> None:
    """One vote never counts for two runs."""
    run = await failed_after_a_vote(h, h.workflow(beside_a_reminder(h, of_two())))
    await run.retry()
    await run.retry(again=True)
    await run.fork()
    await h.settle()
    assert sorted(len(request.responses) for request in (await h.client.requests()).items) == [0, 0, 1]


@scenario(8)
async def a_rejection_starts_afresh(h: Harness) -> None:
    """The approval that preceded the rejection is dropped."""
    run = await h.start(h.workflow(of_two()))
    await run.approve(by="ann")
    await run.reject(by="bob")
    await h.settle()
    await run.retry()
    assert await voters(h) == []


@scenario(8, CLOCK)
async def an_expiry_starts_afresh(h: Harness) -> None:
    """The vote was not enough in its time."""
    run = await h.start(h.workflow(of_two(timeout=60)))
    await run.approve(by="ann")
    await h.advance(60)
    await run.retry()
    assert await voters(h) == []


@scenario(8)
async def a_rollback_starts_afresh(h: Harness) -> None:
    """The question belongs to work that was undone."""
    ask = beside_a_reminder(h, of_two())

    @h.workflow
    async def flow(ctx: Context) -> None:
        async with ctx.saga() as saga:
            saga.undo(h.note, "released")
            await ask(ctx)

    retry = await (await failed_after_a_vote(h, flow)).retry()
    assert (await voters(h), await h.status(retry)) == ([], "awaiting")


@scenario(8, CLOCK)
async def a_vote_on_a_request_that_lost_its_race_goes_to_no_other(h: Harness) -> None:
    """The next round of a loop asks in the same words, but about something else."""
    close = Shaky(h, 1)

    @h.workflow
    async def flow(ctx: Context) -> None:
        for _ in range(2):
            await ctx.first(of_two()(ctx), ctx.sleep(60))
            await ctx.step(close.step)

    run = await h.start(flow)
    await run.approve(by="ann")
    await h.advance(60)
    await run.retry()
    assert await voters(h) == []


@scenario(8, CLOCK)
async def a_vote_does_not_go_to_an_earlier_question_in_the_same_words(h: Harness) -> None:
    """The retry asks the first one again, since it was rejected after the failure."""
    check = Shaky(h, 1)

    @h.workflow
    async def flow(ctx: Context) -> None:
        [checked] = await ctx.gather(ctx.step(check.step), return_exceptions=True)
        for _ in range(2):
            _ = await ctx.first(ctx.wait_for_approval("Refund?", required=2), ctx.sleep(60))
        if isinstance(checked, Exception):
            raise checked

    run = await h.start(flow)
    await run.reject(by="bob")
    await (await open_request(h)).approve(by="ann")
    await h.advance(60)
    await run.retry()
    assert await voters(h) == []


async def _retried_after_deploy(h: Harness, before: Ask, after: Ask) -> Execution[Any]:
    run = await h.start(h.workflow(before))
    await run.approve(by="ann")
    await run.cancel()
    await h.settle()
    return await (await h.redeploy(run, after)).retry()


@scenario(8, CRASH)
async def a_changed_payload_starts_afresh(h: Harness) -> None:
    """The vote was for another amount."""
    await _retried_after_deploy(h, of_two(payload=500), of_two(payload=5_000))
    assert await voters(h) == []


@scenario(8, CRASH)
async def a_question_that_a_deploy_has_moved_keeps_its_vote(h: Harness) -> None:
    """A new step before it does not change the question."""

    async def later(ctx: Context) -> None:
        await ctx.step(h.note, "checked")
        await of_two()(ctx)

    await _retried_after_deploy(h, of_two(), later)
    assert await voters(h) == ["ann"]


@scenario(8, CRASH)
async def a_kept_vote_decides_under_a_lower_quorum(h: Harness) -> None:
    """Nobody is asked again."""
    await h.result(await _retried_after_deploy(h, of_two(), of_two(required=1)))


@scenario(8, CRASH)
async def the_vote_of_a_former_approver_is_dropped(h: Harness) -> None:
    """The new code names other people."""
    await _retried_after_deploy(h, of_two(approvers=["ann", "bob"]), of_two(approvers=["bob", "cy"]))
    assert await voters(h) == []


@scenario(8)
async def the_vote_of_whoever_retries_is_dropped_under_four_eyes(h: Harness) -> None:
    """They are a starter now. An edit of theirs goes with the vote."""
    flow = h.workflow(beside_a_reminder(h, of_two(four_eyes=True, payload=500, edit=int)))
    await h.add_user("ann")
    await h.add_user("bob")
    await (await failed_after_a_vote(h, flow.with_options(by="cy"), value=450)).retry(by="ann")
    request = await open_request(h)
    assert (request.responses, request.payload) == ((), 500)


@scenario(8)
async def the_votes_of_people_who_have_left_are_dropped(h: Harness) -> None:
    """One was disabled, and one has left the group."""
    for name in ("ann", "bob", "cy"):
        await h.add_user(name, "finance")
    run = await h.start(h.workflow(of_two(approvers=["@finance"], required=4)))
    for name in ("ann", "bob", "cy"):
        await run.approve(by=name)
    await run.cancel()
    await h.settle()
    await h.services().users.change("ann", disabled=True, by="tests")
    await h.services().users.change("bob", groups=[], by="tests")
    retry = await run.retry()
    assert await voters(h) == ["cy"]
    assert any("cannot keep the votes of ann, bob" in line for line in await h.log(retry))


@scenario(8)
async def a_retry_keeps_the_vote_of_a_delegate(h: Harness) -> None:
    """It still uses the slot of the person who delegated."""
    await h.add_user("cy")
    run = await h.start(h.workflow(of_two(approvers=["ann", "bob"])))
    await run.delegate("cy", by="ann")
    await run.approve(by="cy")
    await run.cancel()
    await h.settle()
    await run.retry()
    assert [(vote.by, vote.on_behalf_of) for vote in (await open_request(h)).responses] == [("cy", "ann")]


@scenario(8, CLOCK)
async def a_retry_keeps_a_vote_after_an_escalation(h: Harness) -> None:
    """The request stays escalated."""
    run = await h.start(h.workflow(of_two(approvers=["ann", "bob"], escalate=60, escalate_to=["cy"])))
    await h.advance(60)
    await run.approve(by="cy")
    await run.cancel()
    await h.settle()
    await run.retry()
    assert await voters(h) == ["cy"]


@scenario(8)
async def a_retry_keeps_a_vote_on_a_gate(h: Harness) -> None:
    """The gate holds the retry too."""

    @h.workflow
    async def flow(ctx: Context) -> None:
        await ctx.wait_for_message("go")

    run = await h.start(flow)
    gate = asyncio.create_task(run.wait_for_approval("Ship?", required=2))
    await h.until(lambda: run.requests)
    await run.approve(by="ann")
    gate.cancel()
    await run.cancel()
    await h.settle()
    await run.retry()
    assert await voters(h) == ["ann"]
