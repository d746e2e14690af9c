"""Section 7: what the context supplies is the same in a retry, or the retry asks before it repeats a call."""

from osprotocol.errors import RunFailedError, StepFailedError
from tests.conformance.scenarios.harness import CLOCK, CRASH, Latch, Shaky
from tests.conformance.scenarios.scenario import scenario


async def _retried(h, flow, *messages):
    execution = await h.start(h.define(flow))
    for message in messages:
        await execution.send("account", message)
    await h.error(execution, RunFailedError)
    await h.advance(60)
    execution = await execution.retry()
    await h.status(execution)
    return execution


def _payroll(h, handle):
    """A loop over three people in which the first one's check fails once."""
    check = Shaky(h, 1)

    async def flow(ctx):
        errors = []
        for name in ("ann", "bo", "cy"):
            try:
                await handle(ctx, name, lambda name=name: ctx.step(check.step, name))
            except StepFailedError as error:
                errors.append(error)
        if errors:
            raise ExceptionGroup("not paid", errors)

    return flow


def _paid(h):
    return sorted(line.split()[1] for line in h.ledger if line.startswith("pay "))


@scenario(7, CLOCK)
async def draws_and_times_stay_when_a_retry_moves_them(h):
    """Completed calls that got a UUID, a random number and the time are reused at other positions."""

    async def handle(ctx, name, check):
        reference = f"{ctx.uuid()} {ctx.random()} {ctx.now()}"
        await check()
        await ctx.step(h.note, f"pay {name} {reference}")

    execution = await _retried(h, _payroll(h, handle))
    assert (execution.status, _paid(h)) == ("completed", ["ann", "bo", "cy"])


@scenario(7, CLOCK)
async def draws_in_groups_stay_when_a_retry_moves_them(h):
    """Draws in hosted code are the same in a retry, although the repaired path has added a group before it."""

    async def pay(ctx, name, check):
        reference = ctx.uuid()
        await check()
        await ctx.step(h.note, f"pay {name} {reference}")

    async def handle(ctx, name, check):
        await ctx.host(pay(ctx, name, check))
        await ctx.gather(ctx.step(h.note, f"tell {name}"))

    execution = await _retried(h, _payroll(h, handle))
    assert (execution.status, _paid(h)) == ("completed", ["ann", "bo", "cy"])


async def _answer_in_turn(h, execution, *answers):
    for answer in answers:
        await h.restart()
        execution = await h.again(execution)
        assert [request.payload["reason"] for request in execution.requests] == ["uncertain"]
        await execution.respond(answer)
        await h.settle()
    await h.result(execution)


@scenario(7, CLOCK, CRASH)
async def a_retry_asks_about_a_step_whose_draws_have_shifted(h):
    """If the repaired path draws, a person decides for each step that may have run with another value."""

    async def handle(ctx, name, check):
        await check()
        await ctx.step(h.note, f"pay {name} {ctx.uuid()}")

    await _answer_in_turn(h, await _retried(h, _payroll(h, handle)), "retry", "accept", "accept")
    assert _paid(h) == ["ann", "bo", "cy"]


@scenario(7, CLOCK, CRASH)
async def a_retry_asks_about_runs_whose_draws_have_shifted(h):
    """If the repaired path draws, a person decides for each run that may have been started with another value."""

    @h.task
    async def pay(name: str, reference: str) -> None:
        h.ledger.append(f"pay {name}")

    for start in ("run", "start"):

        async def handle(ctx, name, check, start=start):
            await check()
            await getattr(ctx, start)(pay, name, str(ctx.uuid()))

        h.ledger.clear()
        await _answer_in_turn(h, await _retried(h, _payroll(h, handle)), "retry", "accept", "accept")
        assert _paid(h) == ["ann", "bo", "cy"]


@scenario(7, CLOCK)
async def messages_stay_when_a_retry_moves_their_waits(h):
    """A wait that the repaired path has moved gets the message that it got before."""

    async def handle(ctx, name, check):
        account = await ctx.wait_for_message("account", int)
        await check()
        await ctx.step(h.note, f"pay {name}:{account}")

    execution = await _retried(h, _payroll(h, handle), 1, 2, 3)
    assert (execution.status, _paid(h)) == ("completed", ["ann:1", "bo:2", "cy:3"])


@scenario(7, CLOCK)
async def the_root_id_is_that_of_the_first_run(h):
    """A retry has the root id of the run that it continues."""
    shaky = Shaky(h, 1)

    async def flow(ctx):
        await ctx.step(h.note, ctx.root_id)
        await ctx.step(shaky.step)
        return ctx.root_id

    execution = await _retried(h, flow)
    assert await h.result(execution) == execution.snapshot.origin.run_id


@scenario(7, CLOCK)
async def a_retry_that_its_id_would_change_recommends_the_root_id(h):
    """A retry stops if a completed step got ctx.id: as an argument, in a closure, or after the failure."""

    async def as_argument(ctx, name, check):
        await ctx.step(h.note, ctx.id)
        await check()

    async def in_closure(ctx, name, check):
        folder = f"out/{ctx.id}"
        await ctx.step(lambda: len(folder))
        await check()

    async def after_failure(ctx, name, check):
        await check()
        await ctx.step(h.note, f"{name} {ctx.id}")

    for handle in (as_argument, in_closure, after_failure):
        [request] = (await _retried(h, _payroll(h, handle))).requests
        assert "ctx.root_id" in request.prompt


@scenario(7, CLOCK)
async def a_retry_warns_of_a_closure_that_may_have_read_its_id(h):
    """A retry that reads ctx.id warns if it has inherited the result of a closure."""
    shaky = Shaky(h, 1)

    async def flow(ctx):
        await ctx.step(lambda: len(ctx.id))
        await ctx.step(shaky.step)
        return ctx.id

    assert any("ctx.root_id" in line for line in await h.log(await _retried(h, flow)))


@scenario(7, CLOCK)
async def an_answer_stays_with_its_item_when_a_retry_moves_it(h):
    """In a loop that asks the same question for each item, a retry asks only for the item that had failed."""

    async def handle(ctx, name, check):
        await check()
        await ctx.step(h.note, f"pay {name}:{await ctx.wait_for_input('How much?', int)}")

    execution = await h.start(h.define(_payroll(h, handle)))
    for amount in (2, 3):
        await execution.respond(amount)
        await h.status(execution)
    execution = await execution.retry()
    await h.status(execution)
    await execution.respond(1)
    assert (await h.status(execution), _paid(h)) == ("completed", ["ann:1", "bo:2", "cy:3"])


@scenario(7, CLOCK)
async def what_lost_a_race_loses_it_again_in_a_retry(h):
    """A step and a child run that lost against a sleep after the failure neither win nor run again in the retry."""
    shaky, latch = Shaky(h, 1), Latch()

    async def slow():
        return await latch.step()

    @h.workflow
    async def child(ctx):
        await ctx.step(h.note, "child")
        await ctx.sleep(600)

    @h.workflow
    async def flow(ctx):
        try:
            await ctx.step(shaky.step)
        finally:
            winner, _ = await ctx.first(ctx.step(slow), ctx.run(child), ctx.sleep(60))
        return winner

    execution = await h.start(flow)
    await h.advance(61)
    latch.opened.set()
    await h.error(execution, RunFailedError)
    execution = await execution.retry()
    await h.advance(61)
    assert (await h.result(execution), h.ledger.count("child"), latch.passes) == (2, 1, 1)


@scenario(7, CRASH)
async def a_retry_does_not_take_a_patch_for_what_it_has_done(h):
    """A patch that replaces a step is false in the retry of a run that completed this step after its failure."""
    shaky = Shaky(h, 1)

    async def before(ctx):
        try:
            await ctx.step(shaky.step)
        finally:
            await ctx.step(h.note, "pay old")

    async def after(ctx):
        try:
            await ctx.step(shaky.step)
        finally:
            await ctx.step(h.note, "pay new" if ctx.patched("new") else "pay old")

    execution = await h.redeploy(await h.start(h.define(before)), after)
    await h.result(await execution.retry())
    assert _paid(h) == ["old"]


@scenario(7)
async def a_retry_reuses_results_in_their_order(h):
    """The branches of a gather after the failure get their results in the same order in a retry."""
    shaky, latch = Shaky(h, 1), Latch()

    async def slow(name):
        return await latch.step(name)

    @h.workflow
    async def flow(ctx):
        names = []

        async def collect(function, name):
            names.append(await ctx.step(function, name))

        try:
            await ctx.step(shaky.step)
        finally:
            await ctx.gather(collect(slow, "slow"), collect(h.note, "quick"))
        return names

    execution = await h.start(flow)
    latch.opened.set()
    await h.error(execution, RunFailedError)
    assert await h.result(await execution.retry()) == ["quick", "slow"]
