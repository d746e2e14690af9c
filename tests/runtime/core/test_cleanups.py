"""The cleanup of a cancelled run finishes, or is an incident."""

import asyncio
import contextlib
import logging
import re

import pytest

from osprotocol import Cancel, Context, Retry, RetryLater, current_step, step, task, testing, workflow
from osprotocol._runtime.core import groups
from osprotocol.errors import InvalidTransitionError, StepFailedError
from tests.runtime.connected import connected

TEN_SECONDS = Cancel(graceful_timeout_ms=10_000)

done = []
gates = {}


@pytest.fixture(autouse=True)
def forget():
    done.clear()
    gates.clear()


def gate(name):
    return gates.setdefault(name, asyncio.Event())


@step
async def note(what: str) -> None:  # `settle` would not wait for a thread on a busy machine
    done.append(what)


@task(name="cleanups.note")
async def note_task(what: str) -> None:
    done.append(what)


@step
async def held(what: str) -> None:
    try:
        await gate(what).wait()
    except asyncio.CancelledError:
        done.append(f"{what} stopped")
        raise
    done.append(what)


@step
async def broken() -> None:
    raise ConnectionError("the bank is down")


@step(retry=100)
async def later(what: str, seconds: int, times: int = 1) -> None:
    if current_step().attempt <= times:
        raise RetryLater(seconds)
    done.append(what)


async def start(client, code, **options):
    @workflow(name="cleanups.cancelled", **options)
    async def cancelled(ctx: Context) -> None:
        await code(ctx)

    run = await cancelled.start()
    await client.clock.settle()
    return run


async def cancel(client, run, then_s=0):
    await run.cancel()
    await client.clock.settle()
    await client.clock.advance(then_s)
    return await run.refresh()


async def problem_of(run):
    assert await run.wait() == "cancelled"
    return run.snapshot.error and run.snapshot.error.message


def finishing_with(block):
    async def code(ctx):
        try:
            try:
                await ctx.step(held, "work")
            finally:
                await block(ctx)
            await ctx.step(note, "next")
        except asyncio.CancelledError:
            await ctx.step(note, "handler")
            raise

    return code


def undoing_with(block):
    async def code(ctx):
        try:
            await ctx.wait_for_message("never")
        except asyncio.CancelledError:
            await block(ctx)
            raise

    return code


async def paused_after_work(client, code, **options):
    run = await start(client, code, **options)
    await run.pause()
    gate("work").set()
    await client.clock.settle()
    return run


async def two_steps(ctx):
    await ctx.step(note, "flush")
    await ctx.step(note, "unlock")


async def polling(ctx):
    await ctx.step(note, "flush")
    await ctx.sleep(2)
    await ctx.step(note, "unlock")


async def with_child(ctx):
    await ctx.run(note_task, "flush")
    await ctx.step(note, "unlock")


async def with_retries(ctx):
    await ctx.step(later, "flush", 15, 3)
    await ctx.step(note, "unlock")


BLOCKS = {
    "steps": two_steps,
    "sleep": polling,
    "child": with_child,
    "retries": with_retries,
    "gather": lambda ctx: ctx.gather(two_steps(ctx)),
    "map": lambda ctx: ctx.map(note, ["flush", "unlock"], max_concurrency=1),
    "host": lambda ctx: ctx.host(two_steps(ctx)),
}


@pytest.mark.parametrize("block", BLOCKS)
@connected
async def test_a_finally_block_that_was_reached_finishes_before_the_cancel(client, block):
    run = await cancel(client, await paused_after_work(client, finishing_with(BLOCKS[block])), 60)
    assert (await problem_of(run), done) == (None, ["work", "flush", "unlock", "handler"])


@pytest.mark.parametrize("around", ["gather", "first", "host"])
@connected
async def test_it_also_finishes_in_a_branch(client, around):
    run = await paused_after_work(client, lambda ctx: getattr(ctx, around)(finishing_with(two_steps)(ctx)))
    assert (await problem_of(await cancel(client, run)), done) == (None, ["work", "flush", "unlock", "handler"])


@connected
async def test_the_exit_of_a_context_manager_finishes(client):
    async def code(ctx):
        async with contextlib.AsyncExitStack() as stack:
            stack.push_async_callback(two_steps, ctx)
            await ctx.step(held, "work")

    run = await cancel(client, await paused_after_work(client, code))
    assert (await problem_of(run), done) == (None, ["work", "flush", "unlock"])


@connected
async def test_in_a_paused_workflow_it_finishes_after_the_resume(client):
    run = await start(client, finishing_with(two_steps))
    await client.pause_workflow("cleanups.cancelled")
    gate("work").set()
    await client.clock.settle()
    await cancel(client, run, 60)
    await client.resume_workflow("cleanups.cancelled")
    assert (await problem_of(run), done) == (None, ["work", "flush", "unlock", "handler"])


@connected
async def test_a_retry_delay_in_which_the_cancel_finds_it_does_not_count(client):
    gate("work").set()
    run = await cancel(client, await start(client, finishing_with(with_retries)), 60)
    assert (await problem_of(run), done) == (None, ["work", "flush", "unlock", "handler"])


@connected
async def test_it_continues_after_a_crash(client):
    run = await cancel(client, await paused_after_work(client, finishing_with(with_retries)), 20)
    await client.crash()
    async with testing.connect(beside=client) as heir:
        await heir.clock.advance(60)
        assert (await problem_of(await heir.get(run.id)), done) == (None, ["work", "flush", "unlock", "handler"])


@connected
async def test_under_a_limit_the_handlers_after_it_get_the_whole_time_again(client):
    async def code(ctx):
        try:
            await finishing_with(lambda ctx: ctx.sleep(9))(ctx)
        finally:
            await ctx.sleep(9)
            await ctx.step(note, "last")

    run = await cancel(client, await paused_after_work(client, code, cancel=TEN_SECONDS), 18)
    assert (await problem_of(run), done) == (None, ["work", "handler", "last"])


@connected
async def test_a_sleep_in_it_is_waited_for(client):
    gate("work").set()
    run = await cancel(client, await start(client, finishing_with(sleep_and_refund)), 3_600)
    assert (await problem_of(run), done) == (None, ["work", "refund", "handler"])


async def ask_to_unlock(ctx):
    await asyncio.gather(ctx.wait_for_approval("Unlock?"))


async def ask_in_a_host(ctx):
    await ctx.host(ask_to_unlock(ctx))


WAITS = {
    "sleep": lambda ctx: ctx.sleep(60),
    "approval": lambda ctx: ctx.wait_for_approval("Unlock?"),
    "hosted approval": lambda ctx: ctx.host(ask_to_unlock(ctx)),
    "hosted twice": lambda ctx: ctx.host(ask_in_a_host(ctx)),
}


@pytest.mark.parametrize("wait", WAITS)
@connected
async def test_a_wait_in_it_that_cannot_end_in_time_is_interrupted_at_once(client, wait):
    gate("work").set()
    options = {"cancel": TEN_SECONDS} if wait == "sleep" else {}
    run = await cancel(client, await start(client, finishing_with(WAITS[wait]), **options))
    assert (run.status, done) == ("cancelled", ["work", "handler"])
    assert "interrupted a `finally`" in await problem_of(run)


@connected
async def test_steps_beside_it_stop_at_once_and_their_handlers_run_after_it(client):
    async def shipping(ctx):
        try:
            await ctx.step(held, "ship")
        except asyncio.CancelledError:
            await ctx.step(note, "recall")
            raise

    gate("work").set()
    unlocking = finishing_with(lambda ctx: ctx.step(held, "unlock"))
    run = await cancel(client, await start(client, lambda ctx: ctx.gather(unlocking(ctx), shipping(ctx))))
    assert done == ["work", "ship stopped"]
    gate("unlock").set()
    assert (await problem_of(run), done[2], sorted(done[3:])) == (None, "unlock", ["handler", "recall"])


@connected
async def test_an_error_that_passes_through_it_still_reaches_the_handler_of_the_cancel(client):
    async def code(ctx):
        try:
            try:
                await ctx.step(broken)
            finally:
                await ctx.step(held, "unlock")
        except Exception, asyncio.CancelledError:
            await ctx.step(note, "refund")
            raise

    run = await cancel(client, await start(client, code))
    gate("unlock").set()
    assert (await problem_of(run), done) == (None, ["unlock", "refund"])


@connected
async def test_that_handler_also_finishes_if_the_run_is_parked_in_it(client):
    async def code(ctx):
        try:
            try:
                await ctx.step(broken)
            finally:
                await ctx.step(held, "unlock")
        except Exception, asyncio.CancelledError:
            await ctx.step(later, "refund", 600)
            raise

    run = await cancel(client, await start(client, code))
    gate("unlock").set()
    await client.clock.settle()
    await client.clock.advance(600)
    assert (await problem_of(run), done) == (None, ["unlock", "refund"])


@connected
async def test_an_error_in_it_is_reported(client):
    run = await cancel(client, await paused_after_work(client, finishing_with(lambda ctx: ctx.step(broken))))
    assert "the bank is down" in await problem_of(run)


def after_failure(block):
    async def code(ctx):
        try:
            await ctx.step(broken)
        except StepFailedError, asyncio.CancelledError:
            await block(ctx)
            raise

    return code


@pytest.mark.parametrize("call", [(held, "refund"), (later, "refund", 5)], ids=["running", "retrying"])
@connected
async def test_a_step_in_an_except_block_is_interrupted_and_reported(client, call):
    run = await cancel(client, await start(client, after_failure(lambda ctx: ctx.step(*call))))
    assert re.search("interrupted (ctx.step|step 'held') in an `except` block", await problem_of(run))


@connected
async def test_that_report_survives_a_crash_in_the_outer_handler(client):
    async def code(ctx):
        try:
            await after_failure(lambda ctx: ctx.step(held, "refund"))(ctx)
        finally:
            await ctx.sleep(5)

    run = await cancel(client, await start(client, code))
    await client.crash()
    async with testing.connect(beside=client) as heir:
        await heir.clock.advance(60)
        assert "`except` block" in await problem_of(await heir.get(run.id))


@connected
async def test_a_wait_in_an_except_block_is_no_cleanup(client):
    run = await cancel(client, await start(client, after_failure(WAITS["approval"])))
    assert await problem_of(run) is None


def handling(handler):
    """Return code whose `except` block is one of the following, and which then waits."""

    async def code(ctx):
        await handler(ctx)
        await ctx.wait_for_message("never")

    return code


async def refunds_after_a_sleep(ctx):
    try:
        await ctx.step(broken)
    except StepFailedError:
        await ctx.sleep(3600)
        await ctx.step(note, "refund")


async def refunds_on_the_same_line(ctx):
    try:
        await ctx.step(broken)
    except StepFailedError:
        return await ctx.sleep(3600), await ctx.step(note, "refund")


async def refunds_if_approved(ctx):
    try:
        await ctx.step(broken)
    except StepFailedError:
        if (await ctx.wait_for_approval("Refund?")).approved:
            await ctx.step(note, "refund")


async def polls(ctx):
    try:
        await ctx.step(broken)
    except StepFailedError:
        while not await ctx.step(note, "is it settled?"):
            await ctx.sleep(3600)


async def backs_off(ctx):
    while True:
        try:
            return await ctx.step(broken)
        except StepFailedError:
            await ctx.sleep(3600)
        except ValueError:
            await ctx.step(note, "another clause")


async def backs_off_or_gives_up(ctx):
    for tries in range(3):
        try:
            await ctx.step(broken)
        except StepFailedError:
            if tries < 2:
                await ctx.sleep(3600)
            else:
                await ctx.step(note, "give up")


async def backs_off_under_a_lock(ctx):
    try:
        await ctx.step(broken)
    except StepFailedError:
        async with asyncio.Lock():
            await ctx.sleep(3600)


async def refunds_in_any_case(ctx):
    try:
        await ctx.step(broken)
    except StepFailedError:
        try:
            await ctx.sleep(3600)
        finally:
            await ctx.step(note, "refund")


async def sleep_and_refund(ctx):
    await ctx.sleep(3600)
    await ctx.step(note, "refund")


async def only_sleep(ctx):
    await ctx.sleep(3600)


DROPPED = {
    "sleep": refunds_after_a_sleep,
    "one line": refunds_on_the_same_line,
    "approval": refunds_if_approved,
    "loop": polls,
    "helper": after_failure(sleep_and_refund),
    "branch": after_failure(lambda ctx: ctx.gather(sleep_and_refund(ctx))),
    "hosted": lambda ctx: ctx.host(refunds_after_a_sleep(ctx)),
}
NOTHING_DROPPED = {
    "backoff": backs_off,
    "other path": backs_off_or_gives_up,
    "exit": backs_off_under_a_lock,
    "finally": refunds_in_any_case,
    "helper": after_failure(only_sleep),
}


@pytest.mark.parametrize("handler", DROPPED)
@connected
async def test_a_cancel_that_drops_the_rest_of_an_except_block_is_reported(client, handler):
    run = await cancel(client, await start(client, handling(DROPPED[handler])))
    assert "the rest of that block was skipped" in await problem_of(run)


@pytest.mark.parametrize("handler", NOTHING_DROPPED)
@connected
async def test_a_cancel_at_the_last_wait_of_an_except_block_is_not(client, handler):
    run = await cancel(client, await start(client, handling(NOTHING_DROPPED[handler])))
    assert await problem_of(run) is None


@connected
async def test_a_cleanup_takes_as_long_as_it_needs(client):
    async def block(ctx):
        await ctx.sleep(86_400)
        await ctx.step(later, "refund", 3_600, 7)

    run = await cancel(client, await start(client, undoing_with(block)), 200_000)
    assert (await problem_of(run), done) == (None, ["refund"])


@pytest.mark.parametrize("around", [undoing_with, finishing_with])
async def test_a_cancelled_run_is_parked_while_it_sleeps(around):
    async with testing.connect(autojump=False, always_park=True) as client:
        gate("work").set()
        run = await cancel(client, await start(client, around(sleep_and_refund)), 60)
        assert (run.cancelling, client._engine.worker.attempts) == (True, {})


@pytest.mark.parametrize("wait", ["approval", "hosted approval"])
@connected
async def test_a_cleanup_continues_after_a_refused_request_also_in_a_replay(client, wait):
    async def block(ctx):
        with pytest.raises(InvalidTransitionError, match="it is ending"):
            await WAITS[wait](ctx)
        await ctx.step(note, "refused")
        await sleep_and_refund(ctx)

    run = await cancel(client, await start(client, undoing_with(block)), 3_600)
    assert (await problem_of(run), done) == (None, ["refused", "refund"])


@connected
async def test_a_cleanup_that_only_asks_again_is_ended(client):
    async def block(ctx):
        while True:
            with contextlib.suppress(InvalidTransitionError):
                await ctx.wait_for_message("never")

    assert "it is ending" in await problem_of(await cancel(client, await start(client, undoing_with(block))))


@connected
async def test_a_limit_counts_all_sleeps_together(client):
    async def block(ctx):
        for _ in range(3):
            await ctx.sleep(4)

    run = await cancel(client, await start(client, undoing_with(block), cancel=TEN_SECONDS), 10)
    assert "cut off after 10 s" in await problem_of(run)


@connected
async def test_retry_delays_count_under_a_limit(client):
    code = undoing_with(lambda ctx: ctx.step(later, "refund", 30))
    run = await cancel(client, await start(client, code, cancel=Cancel(graceful_timeout_ms=20_000)), 60)
    assert ("cut off after 20 s" in await problem_of(run), done) == (True, [])


@pytest.mark.parametrize("has_saga", [False, True], ids=["plain", "saga"])
@connected
async def test_a_cleanup_without_any_time_is_recorded_as_interrupted(client, has_saga):
    cleaning = undoing_with(lambda ctx: ctx.step(held, "refund"))

    async def in_saga(ctx):
        async with ctx.saga() as saga:
            saga.undo(note, "undone")
            await cleaning(ctx)

    run = await start(client, in_saga if has_saga else cleaning, cancel=Cancel(graceful_timeout_ms=0))
    await cancel(client, run, 1)
    [ending] = [event.data async for event in run.events() if event.type == "run.cancelled"]
    assert ending["cleanupInterrupted"] is True


@connected
async def test_a_cleanup_that_fails_in_one_branch_is_reported_and_lets_the_others_finish(client):
    async def branch(ctx, block):
        try:
            await ctx.sleep(600)
        except asyncio.CancelledError:
            await block(ctx)
            raise

    run = await start(client, lambda ctx: ctx.gather(branch(ctx, lambda ctx: ctx.step(broken)), branch(ctx, polling)))
    await cancel(client, run, 5)
    assert ("the bank is down" in await problem_of(run), done) == (True, ["flush", "unlock"])


def hosting(block):
    async def framework(ctx):
        await asyncio.gather(ctx.sleep(600), undoing_with(block)(ctx))

    async def code(ctx):
        try:
            await ctx.host(framework(ctx))
        finally:
            await ctx.sleep(3)
            await ctx.step(note, "last")

    return code


@pytest.mark.parametrize("crash_after_s", [1, 3])
@connected
async def test_hosted_tasks_finish_their_cleanups_after_the_first_has_ended(client, crash_after_s):
    run = await cancel(client, await start(client, hosting(polling)), crash_after_s)
    await client.crash()
    async with testing.connect(beside=client) as heir:
        await heir.clock.advance(9)
        assert (await problem_of(await heir.get(run.id)), done) == (None, ["flush", "unlock", "last"])


@connected
async def test_an_error_in_the_cleanup_of_such_a_task_is_reported(client):
    run = await cancel(client, await start(client, hosting(lambda ctx: ctx.step(broken))), 5)
    assert "the bank is down" in await problem_of(run)


UNFINISHED = {"raises": lambda ctx: ctx.step(broken), "is cut off": lambda ctx: ctx.sleep(60)}


@pytest.mark.parametrize("how", UNFINISHED)
@connected
async def test_run_and_worker_log_an_unfinished_cleanup_as_an_error(client, caplog, how):
    run = await cancel(client, await start(client, undoing_with(UNFINISHED[how]), cancel=TEN_SECONDS), 10)
    of_run = [line.message for line in await run.read_logs() if line.level == "error"]
    [of_worker] = [record.getMessage() for record in caplog.records if record.levelno == logging.ERROR]
    assert "the cleanup did not finish" in of_run[-1]
    assert f"run {run.id} of workflow 'cleanups.cancelled' was cancelled, but the cleanup" in of_worker


@connected
async def test_a_forced_cancel_reports_nothing(client):
    run = await cancel(client, await start(client, undoing_with(UNFINISHED["is cut off"])))
    await run.cancel(graceful=False)
    assert (await problem_of(run), list(await run.read_logs())) == (None, [])


@connected
async def test_the_retry_of_such_a_run_warns(client):
    run = await cancel(client, await start(client, after_failure(lambda ctx: ctx.step(held, "refund"))))
    gate("refund").set()
    line, *_ = await (await run.retry()).read_logs()
    assert (line.level, "may have undone" in line.message) == ("warning", True)


@pytest.mark.parametrize("call", [(held, "refund"), (later, "refund", 9_000)], ids=["running", "retrying"])
@connected
async def test_a_run_whose_refund_was_cut_off_cannot_be_retried(client, call):
    run = await cancel(client, await start(client, undoing_with(lambda ctx: ctx.step(*call)), cancel=TEN_SECONDS), 1)
    client._engine.worker.running._record_long_steps()  # as the worker does twice in a second of real time
    await client.clock.advance(5_000)
    with pytest.raises(InvalidTransitionError, match="cleanup steps"):
        await run.retry()


@workflow(name="cleanups.nested")
async def nested(ctx: Context, depth: int) -> None:
    try:
        await (ctx.run(nested, depth - 1) if depth else ctx.sleep(600))
    finally:
        await ctx.step(later, f"unlock {depth}", 7, 0 if depth else 5)


@connected
async def test_a_parent_waits_for_the_retries_in_the_cleanups_below_it(client):
    run = await nested.start(2)
    await client.clock.settle()
    assert (await problem_of(await cancel(client, run, 100)), done) == (None, ["unlock 0", "unlock 1", "unlock 2"])


def failing_then(block):
    async def code(ctx):
        try:
            await ctx.step(broken)
        except (StepFailedError, asyncio.CancelledError) as error:
            await block(ctx, type(error).__name__)
            raise

    return code


@connected
async def test_a_cancel_between_attempts_warns_if_the_handler_repeats_a_step(client):
    run = await start(client, failing_then(lambda ctx, reason: ctx.step(note, reason)), retry=Retry(3, delay_ms=60_000))
    await cancel(client, run)
    assert any("step note ran in the failed attempt" in line.message for line in await run.read_logs())


async def stopped_in_a_try_block(client):
    async def loser(ctx):
        try:
            await ctx.step(held, "work")
            await ctx.step(note, "more work")
        finally:
            await ctx.step(note, "unlock")

    async def code(ctx):
        await ctx.first(loser(ctx), ctx.sleep(1))
        await ctx.wait_for_approval("Done?")

    run = await start(client, code)
    await client.clock.advance(1)
    gate("work").set()
    await client.clock.settle()
    await client.crash()
    return run


async def status_after_replay(client, run):
    async with testing.connect(beside=client) as heir:
        again = await heir.get(run.id)
        await again.approve()
        return await again.wait()


@connected
async def test_a_stopped_branch_begins_no_step_before_its_finally_block(client):
    run = await stopped_in_a_try_block(client)
    assert (await status_after_replay(client, run), done) == ("completed", ["work", "unlock"])


@connected
async def test_such_a_step_is_replayed_if_an_earlier_release_began_it(client, monkeypatch):
    with monkeypatch.context() as earlier:
        earlier.setattr(groups, "may_begin_cleanup", lambda attempt, branch, guess: True)
        run = await stopped_in_a_try_block(client)
    assert (await status_after_replay(client, run), done) == ("completed", ["work", "more work", "unlock"])


@connected
async def test_a_stopped_branch_still_compensates_before_its_finally_block(client):
    async def loser(ctx):
        try:
            await ctx.step(held.with_options(timeout=2), "work")
        except Exception, asyncio.CancelledError:
            await ctx.step(note, "refund")
            raise
        finally:
            await ctx.step(note, "unlock")

    run = await start(client, lambda ctx: ctx.first(loser(ctx), ctx.sleep(1)))
    await client.clock.advance(2)
    assert (await run.wait(), done) == ("completed", ["work stopped", "refund", "unlock"])


@pytest.mark.parametrize("guess", ["_guess_for_current", "_may_begin"])
@connected
async def test_a_replay_reads_how_a_branch_was_stopped(client, monkeypatch, guess):
    run = await stopped_in_a_try_block(client)
    guesses = []
    monkeypatch.setattr(groups, guess, lambda attempt, branch: guesses.append(branch))
    assert (await status_after_replay(client, run), done, guesses) == ("completed", ["work", "unlock"], [])
