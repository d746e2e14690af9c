"""A rejection that the code has not read stops its run, and code that reads it is never stopped."""

import asyncio
import copy
import gc
import inspect
import pickle

import pytest

from osprotocol import Approval, Context, Retry, Timeout, step, task, testing, workflow
from tests.runtime.connected import connected
from tests.runtime.sagas.effects import deploy, done, forget, gate, held, note, outage, question, start, wait

__all__ = ["forget"]


@task(name="rejections.pay")
async def pay_task() -> None:
    done.append("paid")


@step
async def audit(approval: object) -> None:
    done.append("audit")


def pay(ctx):
    return ctx.step(note, "paid")


async def rejected(client, code, **options):
    """Start a run, and reject all approvals that it asks for."""
    run = await start(client, code, **options)
    while approvals := [request for request in (await run.refresh()).requests if request.kind == "approval"]:
        await approvals[0].reject()
        await client.clock.settle()
    return run


async def expired(client, code):
    run = await start(client, code)
    await client.clock.advance(60)
    return await run.refresh()


async def warnings_of(client, run):
    await client.clock.settle()
    return [line.message for line in await run.read_logs() if line.level == "warning"]


def place_of(function, text):
    lines, first = inspect.getsourcelines(function)
    return f"{__file__}:{first + next(number for number, line in enumerate(lines) if text in line)}"


# ------------------------------------------------------------- what stops a run


async def bare(ctx):
    await ctx.wait_for_approval("Pay?", timeout=60)
    await pay(ctx)


async def if_await(ctx):
    if await ctx.wait_for_approval("Pay?", timeout=60):
        await pay(ctx)


async def if_not(ctx):
    approval = await ctx.wait_for_approval("Pay?", timeout=60)
    if not approval:
        return
    await pay(ctx)


async def all_of(ctx):
    answers = await ctx.gather(ctx.wait_for_approval("A?", timeout=60), ctx.wait_for_approval("B?", timeout=60))
    if all(answers):
        await pay(ctx)


async def through_helper(ctx):
    async def ask():
        return await ctx.wait_for_approval("Pay?", timeout=60)

    if await ask():
        await pay(ctx)


async def before_another_that_is_read(ctx):
    approval = await ctx.wait_for_approval("Pay?", timeout=60)
    if approval:
        await pay(ctx)
    approval = await ctx.wait_for_approval("Ship?")
    approval.require()


async def after_a_sleep(ctx):
    await ctx.wait_for_approval("Pay?")
    await ctx.sleep(0)
    await pay(ctx)


async def in_a_branch(ctx):
    async def ask():
        await ctx.wait_for_approval("Pay?")

    await ctx.gather(ask(), ctx.sleep(0))
    await pay(ctx)


async def before_branches(ctx):
    await ctx.wait_for_approval("Pay?")
    await ctx.gather(pay(ctx), ctx.step(audit, None))


async def in_hosted_code(ctx):
    await ctx.host(bare(ctx))


async def before_a_child(ctx):
    await ctx.wait_for_approval("Pay?")
    await ctx.run(pay_task)


async def before_a_start(ctx):
    await ctx.wait_for_approval("Pay?")
    await ctx.start(pay_task)


TESTED = [if_await, if_not, all_of, through_helper, before_another_that_is_read]
DROPPED = [bare, after_a_sleep, in_a_branch, before_branches, in_hosted_code, before_a_child, before_a_start]


@pytest.mark.parametrize("code", DROPPED + TESTED)
@connected
async def test_an_unread_rejection_asks_once_and_continues_after_the_answer(client, code):
    run = await rejected(client, code)
    request = await question(client, run)
    assert (request.kind, request.payload["reason"], run.status, done) == ("attention", "rejection", "awaiting", [])
    await request.respond("retry")
    await client.clock.settle()
    assert done.count("paid") == 1
    assert "attention" not in [request.kind for request in (await run.refresh()).requests]


@pytest.mark.parametrize("code", TESTED)
@connected
async def test_an_expiry_that_is_taken_for_true_asks_too(client, code):
    run = await expired(client, code)
    assert ((await question(client, run)).payload["reason"], done) == ("rejection", [])


@pytest.mark.parametrize(("code", "text"), [(bare, "wait_for_approval"), (if_not, "if not approval")])
@connected
async def test_the_question_and_the_log_name_the_line_and_the_fix(client, code, text):
    run = await rejected(client, code)
    for message in ((await question(client, run)).prompt, *await warnings_of(client, run)):
        assert place_of(code, text) in message
        assert ".approved" in message
    assert len(await warnings_of(client, run)) == 1
    assert "'Pay?'" in (await question(client, run)).prompt


@connected
async def test_a_new_chapter_does_not_forget_the_rejection(client):
    @workflow(name="rejections.chapters")
    async def chapters(ctx: Context, is_asked: bool) -> None:
        if not is_asked:
            await ctx.wait_for_approval("Pay?")
            await ctx.continue_with(True)
        await pay(ctx)

    run = await chapters.start(False)
    await (await question(client, run)).reject()
    assert ((await question(client, run)).payload["reason"], done) == ("rejection", [])


@connected
async def test_each_new_rejection_asks_again(client):
    async def code(ctx):
        await bare(ctx)
        await bare(ctx)

    run = await rejected(client, code)
    await run.respond("retry")
    await (await question(client, run)).reject()
    assert ((await question(client, run)).kind, done) == ("attention", ["paid"])


# ---------------------------------------------------------------- what only warns


async def reads_further_down(ctx):
    approval = await ctx.wait_for_approval("Pay?")
    if approval:
        await ctx.step(note, "answered")
        if approval.approved:
            await pay(ctx)


async def reads_in_a_comprehension(ctx):
    answers = [await ctx.wait_for_approval("Pay?")]
    if [answer for answer in answers if answer]:
        await ctx.step(note, "answered")
    if all(answer.outcome == "approved" for answer in answers):
        await pay(ctx)


async def matches_further_down(ctx):
    approval = await ctx.wait_for_approval("Pay?")
    if approval:
        await ctx.step(note, "answered")
    match approval:
        case Approval(approved=True):
            await pay(ctx)


@pytest.mark.parametrize("code", [reads_further_down, reads_in_a_comprehension, matches_further_down])
@connected
async def test_a_function_that_reads_the_verdict_further_down_is_only_warned(client, code):
    run = await rejected(client, code)
    assert (run.status, done, len(await warnings_of(client, run))) == ("completed", ["answered"], 1)


@connected
async def test_a_dropped_expiry_only_warns(client):
    run = await expired(client, bare)
    [warning] = await warnings_of(client, run)
    assert (run.status, done, "has expired" in warning) == ("completed", ["paid"], True)


async def ask(ctx):
    return await ctx.wait_for_approval("Pay?")


DROPPED_LATER = {
    "helper": ask,
    "gather": lambda ctx: ctx.gather(ctx.wait_for_approval("Pay?")),
    "race": lambda ctx: ctx.first(ask(ctx), wait(ctx)),
    "host": lambda ctx: ctx.host(ask(ctx)),
}


@pytest.mark.parametrize("how", DROPPED_LATER)
@pytest.mark.parametrize("is_dropped", [True, False])
@connected
async def test_a_rejection_that_a_caller_drops_only_warns(client, how, is_dropped):
    async def code(ctx):
        if is_dropped:
            await DROPPED_LATER[how](ctx)
        else:
            _ = await DROPPED_LATER[how](ctx)
        await ctx.step(note, "answered")

    run = await rejected(client, code)
    assert (run.status, len(await warnings_of(client, run))) == ("completed", is_dropped)


async def ends_after_dropping(ctx):
    await ctx.wait_for_approval("Pay?")


async def ends_after_testing(ctx):
    if await ctx.wait_for_approval("Pay?"):
        return


async def fails_after_testing(ctx):
    if await ctx.wait_for_approval("Pay?"):
        raise ValueError("no account")


@pytest.mark.parametrize("code", [ends_after_dropping, ends_after_testing, fails_after_testing])
@connected
async def test_a_run_that_ends_without_another_effect_is_warned(client, code):
    run = await rejected(client, code)
    assert (run.status.is_final, len(await warnings_of(client, run))) == (True, 1)


# ------------------------------------------------------------- what is left alone

READS = {
    "approved": lambda approval: approval.approved,
    "reason": lambda approval: approval.reason,
    "people": lambda approval: approval.people,
    "dump": lambda approval: approval.model_dump(),
    "json": lambda approval: approval.model_dump_json(),
    "text": lambda approval: f"{approval}",
    "pickle": pickle.dumps,
    "copy": copy.copy,
}


@pytest.mark.parametrize("read", READS)
@pytest.mark.parametrize("is_read_first", [False, True])
@connected
async def test_a_tested_approval_that_is_read_or_serialized_is_left_alone(client, read, is_read_first):
    async def code(ctx):
        approval = await ctx.wait_for_approval("Pay?")
        if is_read_first:
            READS[read](approval)
        if approval and not is_read_first:
            READS[read](approval)
        await ctx.step(note, "answered")

    run = await rejected(client, code)
    assert (run.status, await warnings_of(client, run)) == ("completed", [])


async def passes_it_to_a_step(ctx):
    approval = await ctx.wait_for_approval("Pay?")
    if approval:
        await ctx.step(audit, approval)
    await wait(ctx)
    await ctx.step(note, "answered")


async def keeps_it(ctx):
    approval = await ctx.wait_for_approval("Pay?")
    await wait(ctx)
    if approval is not None:
        await ctx.step(note, "answered")


async def lets_it_die(ctx):
    _ = await ctx.wait_for_approval("Pay?")
    del _
    gc.collect()
    await wait(ctx)
    await ctx.step(note, "answered")


async def is_tested_in_a_step(ctx):
    approval = await ctx.wait_for_approval("Pay?")
    await ctx.step(lambda: bool(approval))
    await wait(ctx)
    await ctx.step(note, "answered")


@pytest.mark.parametrize("code", [passes_it_to_a_step, keeps_it, lets_it_die, is_tested_in_a_step])
@connected
async def test_an_approval_that_is_kept_or_handed_on_stops_nothing(client, code):
    run = await rejected(client, code)
    await run.send("go")
    assert (await run.wait(), await warnings_of(client, run)) == ("completed", [])


class Holder:
    def __init__(self, approval):
        self.approval = approval

    async def read(self) -> None:
        assert self.approval.reason is None


async def logged(ctx, *args, **fields):
    ctx.log(*args, **fields)


HANDED_ON = {
    "argument": (lambda ctx, approval: ctx.step(audit, [approval]), "completed"),
    "log": (lambda ctx, approval: logged(ctx, "decided", approval=approval), "completed"),
    "nested in the log": (lambda ctx, approval: logged(ctx, "decided", approvals=[approval]), "awaiting"),
    "closure": (lambda ctx, approval: ctx.step(lambda: approval.reason), "awaiting"),
    "object": (lambda ctx, approval: ctx.step(audit, Holder(approval)), "awaiting"),
    "method": (lambda ctx, approval: ctx.step(Holder(approval).read), "awaiting"),
}


@pytest.mark.parametrize("how", HANDED_ON)
@connected
async def test_a_first_pass_and_a_replay_agree_whether_an_approval_was_read(client, how):
    hand_on, status = HANDED_ON[how]

    async def code(ctx):
        approval = await ctx.wait_for_approval("Pay?")
        await hand_on(ctx, approval)
        await wait(ctx)
        if approval:
            await pay(ctx)

    run = await rejected(client, code)
    await run.send("go")
    await client.clock.settle()
    assert (await run.refresh()).status == status


@pytest.mark.parametrize("code", [bare, if_await])
@connected
async def test_a_granted_approval_says_nothing(client, code):
    run = await start(client, code)
    await run.approve()
    assert (await run.wait(), await warnings_of(client, run)) == ("completed", [])


@connected
async def test_an_expiry_that_approves_says_nothing(client):
    async def code(ctx):
        await ctx.wait_for_approval("Pay?", timeout=60, config={"auto_approve_on_timeout": True})
        await pay(ctx)

    run = await expired(client, code)
    assert (run.status, await warnings_of(client, run)) == ("completed", [])


@connected
async def test_the_step_of_another_branch_asks_nobody(client):
    async def ask(ctx):
        await ctx.wait_for_approval("Pay?")

    async def work(ctx):
        await wait(ctx)
        await ctx.step(note, "other work")

    run = await rejected(client, lambda ctx: ctx.gather(ask(ctx), work(ctx)))
    await run.send("go")
    assert (await run.wait(), done) == ("completed", ["other work"])


@connected
async def test_a_running_step_of_another_branch_is_not_interrupted(client):
    run = await rejected(client, lambda ctx: ctx.gather(bare(ctx), ctx.step(held, "other work")))
    gate("other work").set()
    await (await question(client, run)).respond("retry")
    assert (await run.wait(), done) == ("completed", ["other work", "paid"])


# ------------------------------------------------- cancels, retries and deploys


async def with_cleanup(ctx):
    async with ctx.saga() as saga:
        saga.undo(note, "undo")
        try:
            await bare(ctx)
        finally:
            await ctx.step(note, "unlock")


@connected
async def test_a_cancel_runs_the_cleanup_and_does_not_pay(client):
    run = await rejected(client, with_cleanup)
    await run.cancel()
    assert (await run.wait(), run.snapshot.error, done) == ("cancelled", None, ["unlock", "undo"])


@connected
async def test_a_cancel_does_not_let_a_finally_block_pay(client):
    async def code(ctx):
        try:
            await ctx.step(note, "work")
        finally:
            await bare(ctx)

    run = await rejected(client, code)
    await run.cancel()
    assert (await run.wait(), done) == ("cancelled", ["work"])


@connected
async def test_a_rejection_that_only_the_cleanup_takes_for_true_asks_there(client):
    async def code(ctx):
        approval = await ctx.wait_for_approval("Pay?")
        try:
            await wait(ctx)
        except asyncio.CancelledError:
            if approval:
                await pay(ctx)
            raise

    run = await rejected(client, code)
    await run.cancel()
    await client.clock.advance(3600)
    request = await question(client, run)
    assert done == []
    await request.respond("retry")
    assert (await run.wait(), done) == ("cancelled", ["paid"])


@connected
async def test_the_retry_of_a_run_that_was_cancelled_there_asks_again(client):
    run = await rejected(client, bare)
    await run.cancel()
    await run.wait()
    assert ((await question(client, await run.retry())).payload["reason"], done) == ("rejection", [])


@connected
async def test_a_timeout_and_its_retry_do_not_pay(client):
    run = await rejected(client, bare, timeout=Timeout(ms=10_000, clock="wall"), retry=Retry(1, delay_ms=0))
    await client.clock.advance(3600)
    assert ((await run.refresh()).status, done) in (("awaiting", []), ("failed", []))


@connected
async def test_the_answer_outlasts_a_crash_and_an_automatic_retry(client):
    outage.add("paid")
    run = await rejected(client, bare, retry=Retry(1, delay_ms=1_000))
    await run.respond("retry")
    await client.clock.settle()
    await client.crash()
    outage.clear()
    async with testing.connect(beside=client) as heir:
        await heir.clock.advance(60)
        assert ((await heir.get(run.id)).status, done) == ("completed", ["paid"])


@connected
async def test_after_a_deploy_of_the_fix_the_answer_does_not_pay(client):
    async def fixed(ctx):
        if (await ctx.wait_for_approval("Pay?", timeout=60)).approved:
            await pay(ctx)

    run = await rejected(client, bare)
    await client.crash()
    deploy(fixed)
    async with testing.connect(beside=client) as heir:
        again = await heir.get(run.id)
        await again.respond("retry")
        assert (await again.wait(), done) == ("completed", [])


@connected
async def test_a_run_that_is_past_the_line_replays_as_recorded(client):
    async def as_released(ctx):
        _ = await ctx.wait_for_approval("Pay?", timeout=60)
        await pay(ctx)
        await wait(ctx)
        await ctx.step(note, "shipped")

    async def code(ctx):
        await bare(ctx)
        await wait(ctx)
        await ctx.step(note, "shipped")

    run = await rejected(client, as_released)
    await client.crash()
    deploy(code)
    async with testing.connect(beside=client) as heir:
        again = await heir.get(run.id)
        await again.send("go")
        assert (await again.wait(), done) == ("completed", ["paid", "shipped"])


# ----------------------------------------------------------------------- verify


async def test_verify_reports_an_unread_rejection():
    verifier = testing.Verifier(people=testing.People(testing.Person("mia").reject()))
    with pytest.raises(AssertionError, match=rf"{place_of(if_await, 'if await')} .*\.approved"):
        await verifier.verify(deploy(if_await))


async def test_verify_passes_the_same_code_if_it_is_approved():
    await testing.Verifier(people=testing.People(testing.Person("mia").approve())).verify(deploy(bare))
    assert "paid" in done
