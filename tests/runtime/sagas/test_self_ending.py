"""A rollback needs a person only while something is wrong."""

import asyncio
import contextlib
import inspect
import sys

import pytest

from osprotocol import Retry, step, testing
from osprotocol._lifecycle import decide
from osprotocol._lifecycle.saga_records import THREAD_ABANDONED, THREAD_ENDED
from osprotocol._runtime.operations.sagas.abandoned import AbandonedBlocks
from osprotocol._store.transaction import Transaction
from osprotocol.errors import StepFailedError, StoreError, TerminalError
from tests.runtime.connected import connected
from tests.runtime.sagas.effects import (
    blocking,
    deploy,
    done,
    fail,
    forget,
    gate,
    held,
    note,
    order,
    outage,
    question,
    start,
    thread_has_begun,
    thread_may_end,
    wait,
)

__all__ = ["forget"]


def ship(ctx):
    return ctx.step(blocking, "ship")


# ----------------------------------------------------- when unfinished work ends


async def asking_about_a_thread(client, then=ship, **options):
    run = await deploy(order(then), **options).start()
    await asyncio.to_thread(thread_has_begun.wait)
    await client.clock.advance(30)
    assert (await question(client, run)).payload["problem"] == "running"
    return run


async def assert_ended_by_itself(client, run, effects, status="failed"):
    assert (await run.wait(), done) == (status, effects)
    assert not (await client.requests()).items
    assert any("the rollback continues" in line.message for line in await run.read_logs())


@pytest.mark.parametrize("options", [{}, {"timeout": 2}], ids=["step", "run"])
@connected
async def test_it_continues_when_the_thread_ends(client, options):
    run = await asking_about_a_thread(client, **options)
    thread_may_end.set()
    await assert_ended_by_itself(client, run, ["charge", "ship", "refund"])


def fail_first_commit_of(note_type, monkeypatch):
    apply, failures = Transaction.apply, [StoreError("runs.db", "the disk is full")]

    def failing(self, key, command, **options):
        if failures and isinstance(command, decide.c.Note) and command.type == note_type:
            raise failures.pop()
        return apply(self, key, command, **options)

    monkeypatch.setattr(Transaction, "apply", failing)
    return failures


@pytest.mark.parametrize("note_type", [THREAD_ABANDONED, THREAD_ENDED])
async def test_a_failed_commit_hides_neither_the_thread_nor_its_end(note_type, monkeypatch):
    failures = fail_first_commit_of(note_type, monkeypatch)
    async with testing.connect() as client:
        run = await asking_about_a_thread(client, timeout=2)
        thread_may_end.set()
        await assert_ended_by_itself(client, run, ["charge", "ship", "refund"])
    assert not failures


@connected
async def test_it_continues_after_a_cancel_too(client):
    run = await asking_about_a_thread(client)
    await run.cancel()
    await client.clock.settle()
    thread_may_end.set()
    await assert_ended_by_itself(client, run, ["charge", "ship", "refund"], "cancelled")


@connected
async def test_it_continues_when_the_thread_of_a_child_ends(client):
    child = deploy(ship, "sagas.child")
    run = await asking_about_a_thread(client, lambda ctx: ctx.run(child))
    thread_may_end.set()
    await assert_ended_by_itself(client, run, ["charge", "ship", "refund"])


@connected
async def test_it_continues_when_a_child_ends(client):
    child = deploy(order(wait, (note, "recall")), "sagas.child")
    outage.add("recall")
    run = await start(client, order(lambda ctx: ctx.run(child)))
    await run.cancel()
    await client.clock.advance(30)
    by_problem = {request.payload["problem"]: request for request in (await client.requests()).items}
    assert by_problem.keys() == {"failed", "running"}
    outage.clear()
    await by_problem["failed"].respond("retry")
    await assert_ended_by_itself(client, run, ["charge", "charge", "recall", "refund"], "cancelled")


@connected
async def test_it_continues_when_the_worker_of_the_thread_dies(client):
    run = await asking_about_a_thread(client)
    await client.crash()
    async with testing.connect(beside=client) as heir:
        await assert_ended_by_itself(heir, await heir.get(run.id), ["charge", "refund"])


@connected
async def test_it_does_not_continue_when_another_worker_stops(client):
    run = await asking_about_a_thread(client)
    before = (await run.refresh()).snapshot.event
    async with testing.connect(beside=client):
        await client.clock.settle()
    await client.clock.settle()
    assert ((await run.refresh()).snapshot.event, done) == (before, ["charge"])


@connected
async def test_a_pause_holds_it_after_the_thread_has_ended(client):
    run = await asking_about_a_thread(client)
    await run.pause()
    thread_may_end.set()
    async for event in run.events():
        if event.type == "saga.thread-ended":
            break
    await client.clock.settle()
    assert done == ["charge", "ship"]
    await run.resume()
    await assert_ended_by_itself(client, run, ["charge", "ship", "refund"])


@connected
async def test_the_run_can_be_retried_afterward(client):
    run = await asking_about_a_thread(client)
    thread_may_end.set()
    await run.wait()
    assert await (await run.retry()).wait() == "completed"


@connected
async def test_a_failed_undo_still_waits_for_its_answer(client):
    outage.add("refund")
    run = await start(client, order(fail))
    await client.crash()
    outage.clear()
    async with testing.connect(beside=client) as heir:
        assert ((await question(heir, await heir.get(run.id))).payload["problem"], done) == ("failed", ["charge"])


# -------------------------------------------------------- after a fix is deployed


async def buggy(ctx):
    raise KeyError("reciept")


async def nothing(ctx):
    pass


def deliver(ctx):
    return ctx.step(note, "deliver")


def with_cleanup(work):
    async def code(ctx):
        try:
            await work(ctx)
        finally:
            await ctx.step(note, "close")

    return code


def with_fallback(work):
    async def code(ctx):
        try:
            await work(ctx)
        except StepFailedError:
            await deliver(ctx)

    return code


def in_branches(work):
    async def code(ctx):
        await ctx.gather(with_cleanup(work)(ctx), ctx.sleep(0))

    return code


def with_inner_block(work):
    async def code(ctx):
        async with ctx.saga() as saga:
            saga.undo(note, "release")
            await with_cleanup(work)(ctx)

    return with_cleanup(code)


@contextlib.asynccontextmanager
async def after_deploy(client, old, new, **options):
    """Yield a run whose undo has failed under the old code, and which a person has told to retry under the new."""
    outage.update(("refund", "misspelled"))
    run = await start(client, old, **options)
    await question(client, run)
    await client.crash()
    outage.clear()
    done.clear()
    deploy(new, **options)
    async with testing.connect(beside=client) as heir:
        again = await heir.get(run.id)
        await again.respond("retry")
        await heir.clock.settle()
        yield await again.refresh()


FIXES = {
    "a new step": (buggy, deliver),
    "the end of the block": (buggy, nothing),
    "a wait": (buggy, lambda ctx: ctx.sleep(0)),
    "another argument": (lambda ctx: ctx.step(note, "misspelled"), deliver),
    "a fallback": (fail, with_fallback(fail)),
    "before a cleanup": (with_cleanup(buggy), with_cleanup(deliver)),
    "in a branch": (in_branches(buggy), in_branches(deliver)),
    "in hosted code": (lambda ctx: ctx.host(with_cleanup(buggy)(ctx)), lambda ctx: ctx.host(deliver(ctx))),
    "in an inner block": (with_inner_block(buggy), with_inner_block(deliver)),
}


@pytest.mark.parametrize("fix", FIXES)
@connected
async def test_a_rollback_finishes_after_its_bug_is_fixed_and_the_retry_completes(client, fix):
    async with after_deploy(client, *map(order, FIXES[fix])) as run:
        assert (run.status, done) == ("failed", ["refund"])
        assert "no longer raises" in run.snapshot.error.message
        assert await (await run.retry()).wait() == "completed"
        assert done[:2] == ["refund", "charge"]


@connected
async def test_an_automatic_retry_follows_it(client):
    async with after_deploy(client, order(buggy), order(deliver), retry=Retry(1, delay_ms=0)) as run:
        assert (run.status, done) == ("completed", ["refund", "charge", "deliver"])


@connected
async def test_no_automatic_retry_follows_if_the_block_had_a_terminal_failure(client):
    @step
    async def declined() -> None:
        raise TerminalError("the card was declined")

    def pay(ctx):
        return ctx.step(declined)

    async with after_deploy(client, order(pay), order(with_fallback(pay)), retry=Retry(1, delay_ms=0)) as run:
        assert (run.status, done) == ("failed", ["refund"])


@connected
async def test_the_blocks_around_it_and_beside_it_roll_back_too(client):
    def around(work):
        async def code(ctx):
            async with ctx.saga() as saga:
                saga.undo(note, "outer")
                await ctx.gather(order(wait, (note, "beside"))(ctx), order(work)(ctx))

        return code

    async with after_deploy(client, around(buggy), around(deliver)) as run:
        assert (run.status, sorted(done[:2]), done[2:]) == ("failed", ["beside", "refund"], ["outer"])
        again = await run.retry()
        await again.send("go")
        assert await again.wait() == "completed"


@connected
async def test_it_survives_a_crash_between_two_of_those_rollbacks(client):
    def around(work):
        return order(order(work), (held, "outer"))

    outage.add("refund")
    run = await start(client, around(buggy))
    await client.crash()
    outage.clear()
    deploy(around(deliver))
    async with testing.connect(beside=client) as heir:
        await (await heir.get(run.id)).respond("retry")
        await heir.clock.settle()
        await heir.crash()
    gate("outer").set()
    async with testing.connect(beside=client) as heir:
        assert (await (await heir.get(run.id)).wait(), done[-1], done.count("refund")) == ("failed", "outer", 1)


@pytest.mark.parametrize("around", [lambda code: code, order], ids=["alone", "nested"])
@connected
async def test_it_finishes_if_the_deploy_has_killed_the_undo(client, around):
    run = await start(client, around(order(buggy, (held, "refund"))))
    await client.crash()
    gate("refund").set()
    deploy(around(order(deliver, (held, "refund"))), version="2")
    async with testing.connect(beside=client) as heir:
        again = await heir.get(run.id)
        await heir.clock.settle()
        assert ((await again.refresh()).status, done[-1]) == ("failed", "refund")


@connected
async def test_nobody_is_asked_if_the_old_code_is_gone_just_after_the_run_was_left_to_it(client, monkeypatch):
    is_elsewhere = iter([True])
    monkeypatch.setattr(AbandonedBlocks, "has_original_code_elsewhere", lambda *_: next(is_elsewhere, False))
    async with after_deploy(client, order(buggy), order(deliver)) as run:
        assert (run.status, done, list(is_elsewhere)) == ("failed", ["refund"], [])


@connected
async def test_a_cancel_meanwhile_lets_it_finish(client):
    outage.add("refund")
    run = await start(client, order(buggy))
    await client.crash()
    outage.clear()
    deploy(order(deliver))
    async with testing.connect(beside=client) as heir:
        again = await heir.get(run.id)
        await again.cancel()
        await heir.clock.settle()
        await again.respond("retry")
        assert (await again.wait(), done) == ("cancelled", ["charge", "refund"])


@connected
async def test_a_block_that_rolled_back_beside_it_before_a_cancel_begins_again_in_the_retry(client):
    def both(work):
        return lambda ctx: ctx.gather(order(wait, (note, "beside"))(ctx), order(work, (held, "refund"))(ctx))

    run = await start(client, both(buggy))
    await client.crash()
    deploy(both(deliver))
    async with testing.connect(beside=client) as heir:
        again = await heir.get(run.id)
        await heir.clock.settle()
        assert done[-1] == "beside"
        await again.cancel()
        await heir.clock.settle()
        gate("refund").set()
        await again.wait()
        done.clear()
        retry = await again.retry()
        await retry.send("go")
        assert (await retry.wait(), done) == ("completed", ["charge", "charge", "deliver"])


@connected
async def test_a_retry_keeps_a_later_rollback_of_that_block_whose_error_was_handled(client):
    def then_waiting(work):
        async def code(ctx):
            await with_fallback(order(work))(ctx)
            await wait(ctx)

        return code

    async with after_deploy(client, then_waiting(buggy), then_waiting(fail)) as run:
        second = await run.retry()
        await client.clock.settle()
        await second.cancel()
        await second.wait()
        third = await second.retry()
        await third.send("go")
        assert (await third.wait(), done) == ("completed", ["refund", "charge", "refund", "deliver"])


@connected
async def test_code_that_lacks_a_recorded_undo_is_still_a_mismatch(client):
    async def without_undo(ctx):
        async with ctx.saga():
            await deliver(ctx)

    async with after_deploy(client, order(buggy), without_undo) as run:
        assert ([request.payload["reason"] for request in run.requests], done) == (["mismatch"], [])


@connected
async def test_a_finished_rollback_whose_error_was_handled_is_still_a_mismatch(client):
    def handling(work):
        async def code(ctx):
            await ctx.gather(order(work)(ctx), wait(ctx), return_exceptions=True)

        return code

    run = await start(client, handling(buggy))
    await client.crash()
    deploy(handling(deliver))
    async with testing.connect(beside=client) as heir:
        again = await heir.get(run.id)
        await again.send("go")
        assert (await question(heir, again)).payload["reason"] == "mismatch"


@connected
async def test_code_that_still_raises_gets_its_error_after_the_rollback(client):
    async with after_deploy(client, with_fallback(order(fail)), with_fallback(order(fail))) as run:
        assert (run.status, done) == ("completed", ["refund", "deliver"])


# ------------------------------------------------ a cancel at the end of a block


async def warnings_of(run):
    return [line.message for line in await run.read_logs() if line.level == "warning"]


@connected
async def test_a_cancel_that_is_committed_just_before_the_end_rolls_back(client):
    cancelling = []

    async def cancels_as_it_returns() -> None:
        cancelling.append(asyncio.ensure_future(run.cancel()))
        await asyncio.sleep(0)  # the cancel is queued, and the worker does not know yet

    async def last_step(ctx):
        await wait(ctx)
        await ctx.step(cancels_as_it_returns)

    run = await start(client, order(last_step))
    await run.send("go")
    assert (await run.wait(), done, await warnings_of(run)) == ("cancelled", ["charge", "refund"], [])
    await cancelling[0]


@connected
async def test_a_later_cancel_says_that_nothing_was_undone(client):
    async def code(ctx):
        await order(nothing)(ctx)
        await wait(ctx)

    run = await start(client, code)
    await run.cancel()
    await run.wait()
    [warning] = await warnings_of(run)
    assert ("nothing was undone" in warning, done) == (True, ["charge"])


@connected
async def test_the_log_says_so_too_if_a_handled_error_has_replaced_the_cancel(client):
    outage.add("close")
    run = await start(client, order(with_fallback(with_cleanup(wait))))
    await run.cancel()
    assert (await run.wait(), done) == ("cancelled", ["charge", "deliver"])
    assert any("nothing was undone" in warning for warning in await warnings_of(run))


@connected
async def test_an_inner_block_that_its_outer_one_has_undone_is_not_named(client):
    async def then(ctx):
        await order(nothing, (note, "inner"))(ctx)
        await wait(ctx)

    run = await start(client, order(then))
    await run.cancel()
    assert (await run.wait(), await warnings_of(run)) == ("cancelled", [])


@connected
async def test_no_other_branch_wins_a_race_while_the_end_is_committed(client):
    winners = []

    async def code(ctx):
        winners.append((await ctx.first(order(lambda ctx: ctx.step(held, "a"))(ctx), ctx.step(held, "b")))[0])

    run = await start(client, code)
    gate("a").set()
    gate("b").set()
    assert (await run.wait(), set(winners), "refund" in done) == ("completed", {0}, False)


@connected
async def test_a_block_without_steps_lets_no_branch_get_ahead(client):
    orders = []

    async def branch(ctx, seen, number):
        if number == 0:
            async with ctx.saga() as saga:
                saga.undo(note, "refund")
        seen.append(number)

    async def code(ctx):
        orders.append(seen := [])
        await ctx.gather(branch(ctx, seen, 0), branch(ctx, seen, 1))
        await wait(ctx)

    run = await start(client, code)
    await run.send("go")
    assert (await run.wait(), {tuple(seen) for seen in orders}) == ("completed", {(0, 1)})


# --------------------------------------------------------------------- recursion


@pytest.mark.parametrize("layers", [0, 1, 2, 3, 5, 8])
async def test_runaway_recursion_fails_the_run_and_runs_every_undo(layers):
    entered = []

    async def descend(ctx, depth, left):
        await (descend(ctx, depth, left - 1) if left else copy(ctx, depth))

    async def copy(ctx, depth):
        async with ctx.saga() as saga:
            saga.undo(note, depth)
            entered.append(depth)
            await descend(ctx, depth + 1, layers)

    limit = sys.getrecursionlimit()
    async with testing.connect() as client:
        await (await start(client, order(fail))).wait()  # imports need more of the stack
        done.clear()
        sys.setrecursionlimit(len(inspect.stack(0)) + 150)
        try:
            run = await start(client, lambda ctx: copy(ctx, 0))
            await run.wait()
        finally:
            sys.setrecursionlimit(limit)
        assert (run.snapshot.error.type, done) == ("RecursionError", entered[::-1])
