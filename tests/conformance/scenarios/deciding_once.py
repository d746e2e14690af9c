"""A decision counts once in a family of runs, a rejection outlasts retries, and an unused answer is noted."""

import asyncio
from contextlib import suppress

from osprotocol import ApprovalConfig, Retry, RunOptions
from osprotocol.errors import ChildFailedError, InvalidTransitionError
from tests.conformance.scenarios.harness import CLOCK, CRASH, Shaky, refused
from tests.conformance.scenarios.scenario import scenario

TWICE = RunOptions(retry=Retry(attempts=1, delay_ms=0))
SILENCE_APPROVES = ApprovalConfig(approvers=["ann"], auto_approve_on_timeout=True, timeout_ms=60_000)


async def _open(h):
    await h.settle()
    return [request async for request in h.client.requests()]


async def _answer(h, count=1, *, approves=True):
    requests = await _open(h)
    assert len(requests) == count
    for request in requests:
        if request.kind == "input":
            await request.respond(7, by="ann")
        else:
            await (request.approve(by="ann") if approves else request.reject("in use", by="ann"))
    await h.settle()
    return requests[0]


def _above(h, child):
    async def parent(ctx):
        await ctx.run(child)

    return h.define(parent, name=f"above-{child.name}")


def _sign_off(h, step=None):
    async def sign_off(ctx):
        await ctx.step(h.note, "check")
        (await ctx.wait_for_approval("Pay?", approvers=["ann"])).require()
        await ctx.step(step or h.note, "sign")

    return h.define(sign_off)


async def look_up() -> None:
    pass


async def _paid(h, *children):
    async def pay(ctx):
        with suppress(ChildFailedError):
            await ctx.gather(*(ctx.run(child) for child in children))
        await ctx.step(look_up)
        await ctx.step(h.note, "pay")

    execution = await h.start(h.define(pay))
    request = await _answer(h, len(children))
    await h.result(execution)
    h.ledger.clear()
    return execution, request


def _fork(execution, by="olaf"):
    return execution.fork(after_step="look_up", by=by)


@scenario(8)
async def a_fork_asks_again_in_the_whole_family(h):
    """A fork, and a fork of it, ask again what children and grandchildren asked, and repeat none of their steps."""

    async def amount(ctx):
        await ctx.wait_for_input("How much?", int, approvers=["ann"])

    execution, _ = await _paid(h, _above(h, _sign_off(h)), h.define(amount))
    for _ in range(2):
        execution = await _fork(execution)
        await _answer(h, 2)
        await h.result(execution)
    assert h.ledger == ["pay", "pay"]


@scenario(8)
async def two_forks_ask_twice(h):
    """Each fork of a run needs its own approval in the child run."""
    execution, _ = await _paid(h, _sign_off(h))
    await _fork(execution)
    await _fork(execution)
    assert (len(await _open(h)), h.ledger) == (2, [])


@scenario(8)
async def an_approver_forks_without_asking_in_the_child(h):
    """A fork keeps a child's approval that its creator could have given alone."""
    execution, _ = await _paid(h, _sign_off(h))
    await h.result(await _fork(execution, "ann"))
    assert h.ledger == ["pay"]


@scenario(8)
async def a_fork_asks_again_in_a_failed_child(h):
    """A fork asks again in a child run whose failure the code has handled, and that run keeps its failure."""
    execution, _ = await _paid(h, _sign_off(h, h.fail))
    fork = await _fork(execution)
    await _answer(h)
    await h.result(fork)
    assert h.ledger.count("pay") == 1


@scenario(8)
async def the_retry_of_a_fork_asks_in_its_child(h):
    """The retry of a fork that never reached the child run does not get that run's approval either."""
    execution, _ = await _paid(h, _sign_off(h))
    await h.client.pause_workflow(execution.snapshot.workflow)
    fork = await _fork(execution)
    await fork.cancel()
    await h.client.resume_workflow(execution.snapshot.workflow)
    await fork.retry(by="olaf")
    assert (len(await _open(h)), h.ledger) == (1, [])


@scenario(8)
async def a_repeated_retry_asks_again_in_its_child(h):
    """A second retry does not adopt the approved child run of the first."""
    execution = await h.start(_above(h, _sign_off(h, Shaky(h, 1).step)))
    await _answer(h)
    await h.result(await execution.retry(by="olaf"))
    second = await execution.retry(again=True, by="olaf")
    await _answer(h)
    await h.result(second)


@scenario(8)
async def no_fork_rests_on_a_deleted_approval(h):
    """A fork is rejected if the child run in which people voted was deleted."""
    execution, request = await _paid(h, _sign_off(h))
    await h.client.delete(request.run_id)
    with refused(InvalidTransitionError):
        await _fork(execution)


@scenario(8)
async def no_fork_rests_on_a_deleted_input(h):
    """A fork is rejected if a deleted descendant had an input for named people."""

    async def amount(ctx):
        await ctx.wait_for_input("How much?", int, approvers=["ann"])

    execution, _ = await _paid(h, _above(h, h.define(amount)))
    [child] = (await h.client.runs(parent=execution.id)).items
    await h.client.delete(child.id)
    with refused(InvalidTransitionError):
        await _fork(execution)


@scenario(8)
async def no_fork_rests_on_a_deleted_original(h):
    """A fork of a fork is rejected if the original, whose grandchild had the approval, was deleted."""
    execution, _ = await _paid(h, _above(h, _sign_off(h)))
    fork = await _fork(execution, "ann")
    await h.result(fork)
    await h.client.delete(execution.id)
    with refused(InvalidTransitionError):
        await _fork(fork)


@scenario(8)
async def a_fork_keeps_a_deleted_input_for_anybody(h):
    """A fork keeps the result of a deleted child run whose input anybody could have given."""

    async def amount(ctx):
        await ctx.wait_for_input("How much?", int)

    execution, request = await _paid(h, h.define(amount))
    await h.client.delete(request.run_id)
    await h.result(await _fork(execution))
    assert h.ledger == ["pay"]


@scenario(8)
async def a_fork_warns_of_earlier_chapters(h):
    """A fork, and a fork of it, warn of the approvals in earlier chapters and in their child runs."""
    child = _sign_off(h)

    async def pay(ctx, is_approved: bool = False):
        if not is_approved:
            await ctx.gather(ctx.run(child), ctx.wait_for_approval("Pay?", approvers=["ann"]))
            await ctx.continue_with(True)
        await ctx.step(look_up)

    execution = await h.start(h.define(pay))
    await _answer(h, 2)
    for _ in range(2):
        execution = await _fork(execution)
        [line] = await h.log(execution)
        assert "and 1 before it: earlier chapters do not ask again" in line


@scenario(8)
async def a_fork_asks_again_in_the_last_chapter_of_each_child(h):
    """Equal child runs each ask again in their last chapter, and the fork warns of their earlier ones."""

    async def sign_twice(ctx, is_last: bool = False):
        await ctx.wait_for_approval("Pay?", approvers=["ann"])
        if not is_last:
            await ctx.continue_with(True)

    child = h.define(sign_twice)

    async def pay(ctx):
        await ctx.map(child, [False, False])
        await ctx.step(look_up)

    execution = await h.start(h.define(pay))
    await _answer(h, 2)
    await _answer(h, 2)
    fork = await _fork(execution)
    await _answer(h, 2)
    await h.result(fork)
    assert ["earlier chapters" in line for line in await h.log(fork)] == [True, True]


@scenario(8)
async def the_fork_of_a_retry_has_the_gates_of_the_original(h):
    """A gate that was passed before a retry holds a fork of that retry."""
    shaky = Shaky(h, 1)

    async def pay(ctx):
        await ctx.wait_for_message("go")
        await ctx.step(look_up)
        await ctx.step(shaky.step)

    execution = await h.start(h.define(pay))
    gate = asyncio.ensure_future(execution.wait_for_approval("Pay?", approvers=["ann"]))
    await h.until(lambda: any(one.gate for one in execution.requests))
    await execution.send("go")
    await _answer(h)
    await gate
    retry = await execution.retry()
    await h.result(retry)
    await _fork(retry)
    assert len(await _open(h)) == 1


def _closing(h):
    async def close(ctx):
        (await ctx.wait_for_approval("Close?", config=SILENCE_APPROVES)).require()
        await ctx.step(h.note, "close")

    return h.define(close)


async def _expires_in_vain(h, rejected):
    [request] = await _open(h)
    assert f"ann rejected it in request {rejected.id}: in use" in request.message
    await h.advance(61)
    assert "close" not in h.ledger


@scenario(8, CLOCK)
async def no_timeout_approves_a_retry_after_a_rejection(h):
    """Retries name a rejection and are not approved by their timeout, even after the rejected run was deleted."""
    execution = await h.start(_closing(h))
    rejected = await _answer(h, approves=False)
    for _ in range(2):
        earlier, execution = execution, await execution.retry()
        await _expires_in_vain(h, rejected)
        await h.client.delete(earlier.id)


@scenario(8, CLOCK)
async def a_rejection_in_a_grandchild_outlasts_retry_and_fork(h):
    """A rejection holds for the descendant that continues the rejected run, and for one that begins anew."""
    execution = await h.start(_above(h, _above(h, _closing(h))))
    rejected = await _answer(h, approves=False)
    for repeat in (execution.retry, execution.fork):
        await repeat()
        await _expires_in_vain(h, rejected)


@scenario(8, CLOCK)
async def a_rejection_outlasts_an_automatic_retry(h):
    """An attempt that asks anew what was rejected in the attempt before is not approved by its timeout."""
    shaky = Shaky(h, 1)

    async def close(ctx):
        is_checked = False
        try:
            is_checked = bool(await ctx.step(shaky.step))
        finally:
            if (await ctx.wait_for_approval("Close?", payload=is_checked, config=SILENCE_APPROVES)).approved:
                await ctx.step(h.note, "close")

    await h.start(h.define(close), options=TWICE)
    await _expires_in_vain(h, await _answer(h, approves=False))


@scenario(8, CLOCK)
async def no_timeout_passes_a_rejected_gate(h):
    """The copy of a rejected gate is not approved by its timeout."""

    async def close(ctx):
        await ctx.sleep(10)

    execution = await h.start(h.define(close))
    gate = asyncio.ensure_future(execution.wait_for_approval("Close?", config=SILENCE_APPROVES))
    await h.until(lambda: execution.requests)
    rejected = await _answer(h, approves=False)
    await gate
    retry = await execution.retry()
    await _expires_in_vain(h, rejected)
    assert await h.status(retry) == "cancelled"


async def _is_noted(h, execution, request):
    lines = [line for line in await h.log(execution) if request.id in line and "was not used" in line]
    return len(lines) == 1 and "was not used" in ((await h.client.find_request(request.id))[1].message or "")


@scenario(8, CRASH)
async def an_answer_that_lost_its_race_is_noted(h):
    """An answer that follows the winner of a race while no worker runs is noted once, in the log and on the request."""

    async def tidy(ctx):
        await ctx.first(ctx.wait_for_approval("Purge?"), ctx.wait_for_message("go"))
        await ctx.wait_for_message("end")

    execution = await h.start(h.define(tidy))
    await h.settle()
    await h.crash(h.client)
    h.client = await h.connect(worker=False)
    await (await h.again(execution)).send("go")
    request = await _answer(h, approves=False)
    await h.restart()
    await h.restart()
    execution = await h.again(execution)
    await execution.send("end")
    await h.result(execution)
    assert await _is_noted(h, execution, request)


@scenario(8)
async def an_answer_that_a_cancel_overtakes_is_noted(h):
    """An answer that the run ends without is noted."""
    execution = await h.start(_sign_off(h))
    await h.settle()
    await execution.pause()
    request = await _answer(h)
    await execution.cancel(graceful=False)
    assert await _is_noted(h, execution, request)


@scenario(8)
async def an_answer_for_an_earlier_chapter_is_noted(h):
    """An answer to a request that the next chapter does not repeat is noted when that chapter or the run ends."""

    async def book(ctx, seats: int):
        async def change():
            if more := await ctx.wait_for_message("seats", int):
                await ctx.continue_with(more)

        await ctx.first(ctx.wait_for_input(f"Price for {seats}?", int), change())

    execution = await h.start(h.define(book), 1)
    await h.settle()
    await execution.send("seats", 2)
    for seats in (3, 0):
        old, _ = await _open(h)
        await old.respond(7, by="ann")
        await execution.send("seats", seats)
        assert await _is_noted(h, execution, old)


@scenario(8)
async def an_answer_that_the_next_attempt_reads_is_used(h):
    """An answer whose branch a failure has stopped counts if the next attempt waits for it."""
    failures = [ValueError()]

    async def tidy(ctx):
        async def fail_once():
            await ctx.wait_for_message("go")
            if failures:
                raise failures.pop()

        return (await ctx.gather(ctx.wait_for_approval("Purge?"), fail_once()))[0].approved

    execution = await h.start(h.define(tidy), options=TWICE)
    await h.settle()
    await execution.pause()
    await execution.send("go")
    request = await _answer(h)
    await execution.resume()
    assert await h.result(execution)
    assert (await h.client.find_request(request.id))[1].message is None


@scenario(8, CLOCK, CRASH)
async def a_rejection_outlasts_a_changed_question(h):
    """A rejection that a deploy overtakes is noted, and no timeout approves the question that replaces it."""

    async def close(ctx):
        return (await ctx.wait_for_approval("Close it?", config=SILENCE_APPROVES)).approved

    execution = await h.start(_closing(h))
    await h.settle()
    await execution.pause()
    request = await _answer(h, approves=False)
    execution = await h.redeploy(execution, close)
    await execution.resume()
    await h.settle()
    await h.advance(61)
    assert await h.result(execution) is False
    assert await _is_noted(h, execution, request)
