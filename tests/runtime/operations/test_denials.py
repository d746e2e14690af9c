"""Testing or discarding a denied approval acts as `.require()`, and code that may read the verdict is never stopped."""

import asyncio
import inspect
import logging
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass

import pytest

from osprotocol import Approval, Context, Retry, current_step, step, testing, workflow
from osprotocol.errors import ApprovalRejectedError, RunCancelledError
from tests.runtime.connected import connected
from tests.runtime.sagas.effects import deploy, done, forget, gate, note, outage, question, start, wait

__all__ = ["forget"]

logger = logging.getLogger(__name__)


def pay(ctx):
    return ctx.step(note, "paid")


def asking(ctx, text="Pay?"):
    return ctx.wait_for_approval(text, timeout=60)


async def ask(ctx):
    return await asking(ctx)


async def ask_and_log(ctx):
    approval = await asking(ctx)
    ctx.log("decided", by=approval.approved_by)
    return approval


async def ask_and_read(ctx):
    approval = await asking(ctx)
    if not approval.approved:
        ctx.log("denied")
    return approval


@step
async def audit(approval: object) -> None:
    pass


@workflow(name="denials.review")
async def review(ctx: Context, _: int = 0) -> Approval:
    return await ask_and_log(ctx)


@workflow(name="denials.outer_review")
async def outer_review(ctx: Context) -> tuple[str, Approval]:
    return "checked", await ctx.run(review)


@workflow(name="denials.reading_review")
async def reading_review(ctx: Context) -> Approval:
    return await ask_and_read(ctx)


async def decide(client, run, how):
    """Decide every approval that opens, and return the run at rest."""
    await client.clock.settle()
    while approvals := [request async for request in client.requests(kind="approval")]:
        await (client.clock.advance(60) if how == "expire" else getattr(approvals[0], how)("checked", by="ann"))
        await client.clock.settle()
    return await run.refresh()


async def decided(client, use, how="reject", **options):
    async def code(ctx):
        if await use(ctx) != "declined":
            await pay(ctx)

    return await decide(client, await start(client, code, **options), how)


CARELESS, CAREFUL = [], []


def among(uses):
    return lambda use: uses.append(use) or use


# ---------------------------------------------------------------------- tested


@among(CARELESS)
async def if_await(ctx):
    return "paying" if await asking(ctx) else "declined"


@among(CARELESS)
async def if_not(ctx):
    approval = await asking(ctx)
    ctx.log(f"decided by {approval.approved_by}: {approval.reason}")
    if not approval:
        return "declined"


@among(CARELESS)
async def optional(ctx):
    approval = await asking(ctx) if ctx.attempt else None
    if approval and not approval.approved:
        return "declined"


@among(CARELESS)
async def all_of(ctx):
    return all(await ctx.gather(asking(ctx, "A?"), asking(ctx, "B?")))


@among(CARELESS)
async def true_from_a_child_that_has_read_it(ctx):
    return bool(await ctx.run(reading_review))


@among(CARELESS)
async def true_in_hosted_code(ctx):
    return await ctx.host(if_await(ctx))


# ------------------------------------------------------------------- discarded


@among(CARELESS)
async def statement(ctx):
    await asking(ctx)


@among(CARELESS)
async def never_read(ctx):
    _approval = await asking(ctx)


@among(CARELESS)
async def overwritten(ctx):
    approval = await asking(ctx)
    approval = await ctx.wait_for_approval("Sure?", timeout=1, config={"auto_approve_on_timeout": True})
    return approval.approved


@among(CARELESS)
async def only_who(ctx):
    approval = await asking(ctx)
    return "paying" if approval.approved_by else "paying anyway"


@among(CARELESS)
async def only_who_in_a_closure(ctx):
    approval = await asking(ctx)
    await ctx.step(lambda: approval.approved_by)


@among(CARELESS)
async def only_to_exclude_its_voters(ctx):
    first = await asking(ctx)
    await ctx.step(audit, first.people)


@among(CARELESS)
async def only_logged(ctx):
    approval = await asking(ctx)
    ctx.log(f"decided by {approval.approved_by}: {approval.reason}")
    logger.info("why: %s", approval.reason)


@among(CARELESS)
async def awaited_later(ctx):
    operation = asking(ctx)
    await operation


@among(CARELESS)
async def in_a_comprehension(ctx):
    [await asking(ctx, text) for text in ("A?", "B?")]


@among(CARELESS)
async def from_a_helper(ctx):
    await ask(ctx)


@among(CARELESS)
async def from_a_helper_that_logs(ctx):
    await ask_and_log(ctx)


@among(CARELESS)
async def from_a_helper_in_a_saga(ctx):
    async def in_saga():
        async with ctx.saga():
            return {"approval": await asking(ctx), "amount": 5}

    await in_saga()


@among(CARELESS)
async def from_a_gather(ctx):
    await ctx.gather(ctx.sleep(0), asking(ctx))


@among(CARELESS)
async def from_a_gather_that_collects_errors(ctx):
    await ctx.gather(ask(ctx), ctx.sleep(0), return_exceptions=True)


@among(CARELESS)
async def from_a_gather_that_is_tested(ctx):
    if not await ctx.gather(asking(ctx)):
        return "declined"


@among(CARELESS)
async def from_a_gather_whose_other_result_is_used(ctx):
    _, other = await ctx.gather(asking(ctx), ctx.sleep(0))
    return other


@among(CARELESS)
async def from_a_loop_over_a_gather(ctx):
    for approval in await ctx.gather(asking(ctx, "A?"), asking(ctx, "B?")):
        ctx.log("decided", by=approval.approved_by)


@among(CARELESS)
async def from_a_list_of_its_voters(ctx):
    return [approval.approved_by for approval in await ctx.gather(asking(ctx, "A?"), asking(ctx, "B?"))]


@among(CARELESS)
async def from_a_generator_of_its_voters(ctx):
    approvals = await ctx.gather(asking(ctx, "A?"), asking(ctx, "B?"))
    ctx.log(f"{len(approvals)} votes: {', '.join(str(approval.approved_by) for approval in approvals)}")


@among(CARELESS)
async def from_a_numbered_loop(ctx):
    approvals = await ctx.gather(asking(ctx, "A?"), asking(ctx, "B?"))
    for number, (text, approval) in enumerate(zip("AB", approvals, strict=True), start=1):
        ctx.log(f"{number}. {text}", by=approval.approved_by)


@among(CARELESS)
async def compared_with_a_text(ctx):
    if await asking(ctx) == "rejected":
        return "declined"


class Gate:
    def __init__(self, ctx):
        self.ctx = ctx

    async def __aenter__(self):
        return await asking(self.ctx)

    async def __aexit__(self, *error):
        pass


@among(CARELESS)
async def from_a_with_statement(ctx):
    async with Gate(ctx):
        pass


@among(CARELESS)
async def from_a_race_by_index(ctx):
    index, _ = await ctx.first(asking(ctx), wait(ctx))
    return "paying" if index == 0 else "declined"


@among(CARELESS)
async def from_a_race_by_subscript(ctx):
    return (await ctx.first(wait(ctx), ask(ctx)))[0]


@among(CARELESS)
async def from_a_race_by_none(ctx):
    _, approval = await ctx.first(asking(ctx), ctx.sleep(3600))
    return "declined" if approval is None else "paying"


@among(CARELESS)
async def from_a_race_in_a_gather(ctx):
    await ctx.gather(ctx.first(asking(ctx), wait(ctx)))


@among(CARELESS)
async def from_hosted_code(ctx):
    await ctx.host(ask(ctx))


@among(CARELESS)
async def in_hosted_code(ctx):
    await ctx.host(statement(ctx))


@among(CARELESS)
async def from_a_child(ctx):
    await ctx.run(review)


@among(CARELESS)
async def from_a_grandchild(ctx):
    text, _ = await ctx.run(outer_review)
    return text


@among(CARELESS)
async def from_a_map(ctx):
    await ctx.map(review, [1, 2])


@among(CARELESS)
async def from_a_map_that_finishes(ctx):
    await ctx.map(review, [1, 2], finish=True)


@pytest.mark.parametrize("how", ["reject", "expire"])
@pytest.mark.parametrize("use", CARELESS)
@connected
async def test_a_denial_cancels_the_run(client, use, how):
    run = await decided(client, use, how)
    assert (run.status, done) == ("cancelled", [])


@pytest.mark.parametrize("use", CARELESS)
@connected
async def test_a_granted_approval_pays(client, use):
    run = await decided(client, use, "approve")
    assert (run.status, done) == ("completed", ["paid"])


@pytest.mark.parametrize(
    ("use", "text"),
    [
        (statement, "await"),
        (if_not, "if not"),
        (from_a_helper, "await"),
        (from_a_gather, "await"),
        (from_a_child, "await"),
    ],
)
@connected
async def test_the_reason_names_the_line_and_the_fix(client, use, text):
    lines, first = inspect.getsourcelines(use)
    line = first + next(number for number, line in enumerate(lines) if text in line)
    reason = (await decided(client, use)).snapshot.cancel_reason
    assert reason.startswith(f"approval rejected: checked; the code at {__file__}:{line} ")
    assert ".approved" in reason


# ------------------------------------------------------------------ left alone


@among(CAREFUL)
async def after_an_audit(ctx):
    approval = await asking(ctx)
    await ctx.step(audit, approval.approved_by)
    await ctx.sleep(0)
    return approval.outcome


@among(CAREFUL)
async def optional_by_none(ctx):
    approval = await asking(ctx) if ctx.attempt else None
    return approval is not None and not approval.approved


@among(CAREFUL)
async def on_purpose(ctx):
    _ = await asking(ctx)


@among(CAREFUL)
async def on_purpose_if_asked(ctx):
    _ = await ctx.gather(ask(ctx)) if ctx.attempt else None


@among(CAREFUL)
async def on_purpose_from_a_child(ctx):
    _ = await ctx.run(review)


@among(CAREFUL)
async def by_its_reason(ctx):
    approval = await asking(ctx)
    await ctx.step(audit, approval.reason)


@among(CAREFUL)
async def in_a_log_line(ctx):
    approval = await asking(ctx)
    ctx.log("decided", outcome=approval.outcome)


@among(CAREFUL)
async def in_a_finally_block(ctx):
    approval = await asking(ctx)
    try:
        raise KeyError
    except KeyError:
        pass
    finally:
        ctx.log(approval.outcome)


@among(CAREFUL)
async def after_the_finally_block_that_asks(ctx):
    with suppress(ValueError):
        try:
            int("x")
        finally:
            approval = await asking(ctx)
        return approval.approved


@among(CAREFUL)
async def beside_an_asynchronous_loop(ctx):
    async def texts():
        yield "Pay?"

    [approval] = [await asking(ctx, text) async for text in texts()]
    return approval.approved


@among(CAREFUL)
async def only_in_a_handler(ctx):
    approval = await asking(ctx)
    try:
        int("x")
    except ValueError:
        return approval.approved


@among(CAREFUL)
async def in_the_next_iteration(ctx):
    approval = None
    while approval is None or approval.approved:
        approval = await asking(ctx)


@among(CAREFUL)
async def in_a_closure(ctx):
    def verdict():
        return approval.approved

    approval = await asking(ctx)
    return verdict()


@among(CAREFUL)
async def in_an_outer_function(ctx):
    approval = None

    async def fill():
        nonlocal approval
        approval = await asking(ctx)

    await fill()
    return approval.approved


@among(CAREFUL)
async def by_a_pattern(ctx):
    match await ctx.first(asking(ctx), wait(ctx)):
        case 0, Approval(approved=False):
            return "denied"


@among(CAREFUL)
async def by_a_template(ctx):
    approval = await asking(ctx)
    return "{approval.outcome}".format(**locals())


@among(CAREFUL)
async def by_an_alias(ctx):
    kept = (approval := await asking(ctx))
    ctx.log("decided", by=approval.approved_by)
    return kept.approved


@among(CAREFUL)
async def in_a_list(ctx):
    approvals = []
    approvals.append(await asking(ctx))
    return approvals[0].approved


@among(CAREFUL)
async def counted(ctx):
    return sum(approval.approved for approval in await ctx.gather(asking(ctx, "A?"), asking(ctx, "B?")))


@among(CAREFUL)
async def listed(ctx):
    return [approval.approved for approval in await ctx.gather(asking(ctx, "A?"), asking(ctx, "B?"))]


@among(CAREFUL)
async def in_a_numbered_loop(ctx):
    approvals = await ctx.gather(asking(ctx, "A?"), asking(ctx, "B?"))
    for number, (text, approval) in enumerate(zip("AB", approvals, strict=True), start=1):
        ctx.log(f"{number}. {text}: {approval.outcome}")


@among(CAREFUL)
async def out_of_a_generator(ctx):
    return next(approval for approval in await ctx.gather(asking(ctx))).approved


@among(CAREFUL)
async def among_the_rest(ctx):
    _, *rest = await ctx.gather(ctx.sleep(0), ctx.sleep(0), asking(ctx))
    return rest[1].approved


@among(CAREFUL)
async def by_a_computed_index(ctx):
    results = await ctx.gather(asking(ctx), ctx.sleep(0))
    return results[0 if ctx.attempt else 1].approved


@among(CAREFUL)
async def in_a_slice(ctx):
    results = await ctx.gather(ctx.sleep(0), ctx.first(asking(ctx), wait(ctx)))
    return results[1:][0][1].approved


@among(CAREFUL)
async def from_a_context_manager(ctx):
    @asynccontextmanager
    async def asked():
        yield await asking(ctx)

    async with asked() as approval:
        return approval.approved


@among(CAREFUL)
async def by_a_helper(ctx):
    await ask_and_read(ctx)


@among(CAREFUL)
async def by_a_branch(ctx):
    await ctx.gather(ask_and_read(ctx))


@among(CAREFUL)
async def by_a_child(ctx):
    await ctx.run(reading_review)


@among(CAREFUL)
async def by_the_grandparent(ctx):
    return (await ctx.run(outer_review))[1].approved


@among(CAREFUL)
async def from_a_task_of_hosted_code(ctx):
    async def hosted():
        [approval] = await asyncio.gather(ask(ctx))
        return approval.approved

    await ctx.host(hosted())


@dataclass
class Holder:
    approval: Approval


@among(CAREFUL)
async def handed_to_the_product(ctx):
    approval = await asking(ctx)
    ctx.log("decided", approval=approval, nested=[approval])
    ctx.publish(approval=approval)
    await ctx.step(audit, approval)
    await ctx.step(audit, Holder(approval))
    await ctx.step(lambda: approval.approved)
    await ctx.map(audit, [approval])
    _ = await ctx.wait_for_approval("Noted?", payload=approval, timeout=60)


@pytest.mark.parametrize("how", ["reject", "expire"])
@pytest.mark.parametrize("use", CAREFUL)
@connected
async def test_code_that_may_read_the_verdict_goes_on(client, use, how):
    run = await decided(client, use, how)
    assert (run.status, done) == ("completed", ["paid"])


@connected
async def test_an_expiry_that_approves_is_no_denial(client):
    async def use(ctx):
        await ctx.wait_for_approval("Pay?", timeout=60, config={"auto_approve_on_timeout": True})

    assert (await decided(client, use, "expire")).status == "completed"


@connected
async def test_a_run_may_return_its_denial(client):
    run = await decide(client, await review.start(), "reject")
    assert (await run.result).outcome == "rejected"


# ------------------------------------------------------------ outside workflows


@connected
async def test_a_truth_test_of_a_result_raises_what_require_raises(client):
    approval = await (await decide(client, await review.start(), "reject")).result
    with pytest.raises(ApprovalRejectedError, match="approval rejected: checked"):
        bool(approval)


@connected
async def test_a_truth_test_of_a_gate_raises(client):
    run = await start(client, wait)
    gate = asyncio.create_task(run.wait_for_approval("Ship?", on_reject="continue"))
    await (await question(client, run)).reject()
    approval = await gate
    with pytest.raises(ApprovalRejectedError):
        bool(approval)


@connected
async def test_a_truth_test_in_a_step_fails_that_step(client):
    async def use(ctx):
        await ctx.step(bool, await asking(ctx))

    run = await decided(client, use)
    assert (run.status, "ApprovalRejectedError" in run.snapshot.error.message, done) == ("failed", True, [])


# ------------------------------------------ cleanup, retries, crashes and deploys


@pytest.mark.parametrize("use", [statement, if_await, from_a_gather_that_collects_errors, from_a_child])
@connected
async def test_a_saga_rolls_back_and_a_finally_block_runs(client, use):
    async def in_saga(ctx):
        async with ctx.saga() as saga:
            saga.undo(note, "undo")
            try:
                await use(ctx)
            finally:
                await ctx.step(note, "unlock")

    assert ((await decided(client, in_saga)).status, done) == ("cancelled", ["unlock", "undo"])


@connected
async def test_a_denial_withdraws_the_other_requests_of_a_gather(client):
    async def code(ctx):
        await ctx.gather(asking(ctx, "A?"), asking(ctx, "B?"))

    run = await start(client, code)
    await (await run.refresh()).requests[0].reject()
    assert await run.wait() == "cancelled"


def caught(use):
    async def code(ctx):
        try:
            await use(ctx)
        except ApprovalRejectedError as error:
            await ctx.step(note, error.outcome)
        else:
            await pay(ctx)
        await wait(ctx)
        await ctx.step(note, "close")

    return code


@pytest.mark.parametrize("use", [statement, if_await, in_hosted_code, true_in_hosted_code, from_a_child])
@connected
async def test_a_caught_error_is_raised_again_in_a_replay_and_in_a_retry(client, use):
    outage.add("close")
    run = await decide(client, await start(client, caught(use)), "reject")
    await run.send("go")
    assert await run.wait() == "failed"
    outage.clear()
    assert (await (await run.retry()).wait(), done) == ("completed", ["rejected", "close"])


@connected
async def test_no_automatic_retry_follows(client):
    run = await decided(client, statement, retry=Retry(3, delay_ms=0))
    assert (run.status, run.snapshot.attempt) == ("cancelled", 1)


@pytest.mark.parametrize(
    "use", [statement, if_await, from_a_gather, from_a_race_by_index, from_a_child, from_a_grandchild]
)
@connected
async def test_a_retry_by_hand_asks_again(client, use):
    retry = await (await decided(client, use)).retry()
    assert ((await decide(client, retry, "approve")).status, done) == ("completed", ["paid"])


@connected
async def test_a_retry_keeps_the_checkpoint_of_a_step_that_failed_beside_the_denial(client):
    async def load():
        done.append(current_step().checkpoint)
        if len(done) == 1:
            current_step().save_checkpoint(5)
            await gate("load").wait()
            raise ConnectionError

    run = await start(client, lambda ctx: ctx.gather(statement(ctx), ctx.step(load)))
    await decide(client, run, "reject")
    gate("load").set()
    assert await run.wait() == "cancelled"
    await decide(client, await run.retry(), "approve")
    assert done == [None, 5]


@connected
async def test_a_deploy_that_adds_a_test_behind_recorded_work_stops_the_run(client):
    async def before(ctx):
        approval = await asking(ctx)
        await ctx.step(note, "audit")
        await wait(ctx)
        if approval.approved:
            await pay(ctx)

    async def after(ctx):
        if await asking(ctx):
            await ctx.step(note, "audit")
            await wait(ctx)
            await pay(ctx)

    run = await decide(client, await start(client, before), "reject")
    await client.crash()
    deploy(after)
    async with testing.connect(beside=client) as heir:
        again = await heir.get(run.id)
        await again.send("go")
        assert ((await question(heir, again)).payload["reason"], done) == ("mismatch", ["audit"])


async def test_verify_names_the_line_that_discards_a_denial():
    verifier = testing.Verifier(people=testing.People(testing.Person("mia").reject()))
    with pytest.raises(RunCancelledError, match=r"discards it.*\.approved"):
        await verifier.verify(deploy(statement))
