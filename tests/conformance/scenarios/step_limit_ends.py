"""Limits on steps: no slot leaks and none is exceeded when work is stopped, and whose time a wait uses."""

import asyncio

from osprotocol.protocol.cancel import Cancel
from osprotocol.protocol.limit import Limit
from osprotocol.protocol.retry import Retry, RetryLater
from osprotocol.protocol.run import RunOptions
from osprotocol.protocol.timeout import Timeout
from osprotocol.workflow import step
from tests.conformance.scenarios.harness import CLOCK, CRASH, Latch
from tests.conformance.scenarios.scenario import scenario
from tests.conformance.scenarios.step_limits import ONE_A_MINUTE, Api, caller_of, holding, start_each
from tests.conformance.scenarios.stopping import slow_thread

_ONE_AN_HOUR = Limit(starts=1, per=3_600)


async def _three_at_a_rate(h):
    """Start three runs, of which the second and the third wait for one start a minute."""
    api = Api(h)
    return api, await start_each(h, caller_of(h, step(limit=ONE_A_MINUTE)(api.call)), *"abc")


@scenario(5, CLOCK)
async def a_cancelled_step_leaves_the_queue(h):
    """The next step gets its start, while the cancelled run is still cleaning up."""
    api = Api(h)
    limited = step(limit=ONE_A_MINUTE)(api.call)

    async def flow(ctx, what: str):
        try:
            await ctx.step(limited, what)
        except asyncio.CancelledError:
            await ctx.sleep(100)
            raise

    patient = h.define(flow, options=RunOptions(cancel=Cancel(graceful_timeout_ms=200_000)))
    _, second, _ = await start_each(h, patient, *"abc")
    await second.cancel()
    await h.advance(61)
    assert api.calls == [("a", 0), ("c", 60)]


@scenario(5, CLOCK)
async def a_forced_cancel_leaves_the_queue(h):
    """The next step gets its start."""
    api, (_, second, _) = await _three_at_a_rate(h)
    await second.cancel(graceful=False)
    await h.advance(61)
    assert api.calls == [("a", 0), ("c", 60)]


@scenario(5)
async def a_cancel_frees_the_slot_of_its_step(h):
    """The next step begins once the cancelled one has ended."""
    latch = Latch()
    first, _ = await start_each(h, caller_of(h, holding(h, latch, Limit(1))), "a", "b")
    await first.cancel()
    await h.until(lambda: h.ledger == ["a", "b"])
    latch.opened.set()


@scenario(4, CLOCK)
async def a_paused_run_lets_the_others_pass(h):
    """It uses no start while it is paused, and is next after its resume."""
    api = Api(h)
    caller = caller_of(h, step(limit=ONE_A_MINUTE)(api.call))
    _, second, _ = await start_each(h, caller, *"abc")
    await second.pause()
    await h.advance(61)
    await h.start(caller, "d")
    await second.resume()
    await h.advance(120)
    assert api.calls == [("a", 0), ("c", 60), ("b", 120), ("d", 180)]


@scenario(4, CLOCK)
async def a_paused_workflow_lets_the_others_pass(h):
    """Its steps use no start of a limit that they share with another workflow."""
    api = Api(h)
    limited = step(limit=ONE_A_MINUTE)(api.call)
    held, other = caller_of(h, limited, name="held-caller"), caller_of(h, limited, name="other-caller")
    await start_each(h, held, "a", "b")
    await h.start(other, "c")
    await h.client.pause_workflow(held.name)
    await h.advance(61)
    await h.client.resume_workflow(held.name)
    await h.advance(60)
    assert api.calls == [("a", 0), ("c", 60), ("b", 120)]


@scenario(1, CLOCK, CRASH)
async def runs_without_a_worker_let_the_others_pass(h):
    """No slot is kept for them, however many come first."""
    api, latch = Api(h), Latch()
    shared = Limit(1, name="briefly kept")
    await h.start(caller_of(h, holding(h, latch, shared), name="holder"), "a")
    lost = caller_of(h, step(name="lost", limit=shared)(api.call), name="lost-caller")
    await start_each(h, lost, *"bbb")
    await h.start(caller_of(h, step(name="next", limit=shared)(api.call)), "c")
    await h.crash(h.client)
    h.forget(lost)
    latch.opened.set()
    h.client = await h.connect()
    await h.settle()
    assert api.calls == [("c", 0)]


@scenario(1, CRASH)
async def a_crash_frees_the_slots_of_its_worker(h):
    """Both the interrupted step and the waiting one execute afterward."""
    latch = Latch()
    runs = await start_each(h, caller_of(h, holding(h, latch, Limit(1))), "a", "b")
    await h.restart()
    assert len(h.ledger) == 2
    latch.opened.set()
    assert [await h.result(await h.again(run)) for run in runs] == ["a", "b"]


@scenario(2, CLOCK)
async def the_loser_of_a_race_leaves_the_queue(h):
    """Its step never executes, and the next step gets its start."""
    api = Api(h)
    limited = step(limit=ONE_A_MINUTE)(api.call)

    @h.workflow
    async def impatient(ctx):
        await ctx.first(ctx.step(limited, "b"), ctx.sleep(10))
        await ctx.sleep(600)

    caller = caller_of(h, limited)
    await h.start(caller, "a")
    await h.start(impatient)
    await h.start(caller, "c")
    await h.advance(200)
    assert api.calls == [("a", 0), ("c", 60)]


# -------------------------------------------------------------------------- timeouts


@scenario(6, CLOCK)
async def a_wait_for_a_limit_is_not_part_of_the_steps_timeout(h):
    """A step with a timeout of one second succeeds after a minute's wait."""
    api = Api(h)
    _, second = await start_each(h, caller_of(h, step(limit=ONE_A_MINUTE, timeout=1)(api.call)), "a", "b")
    await h.advance(61)
    assert await h.result(second) == "b"


@scenario(6, CLOCK)
async def a_wait_for_a_limit_is_part_of_the_runs_timeout(h):
    """The run fails on time, and the next step gets its start."""
    api = Api(h)
    caller = caller_of(h, step(limit=ONE_A_MINUTE)(api.call))
    await h.start(caller, "a")
    hurried = await h.start(caller.with_options(timeout=30), "b")
    await h.start(caller, "c")
    await h.advance(31)
    assert await h.status(hurried) == "failed"
    await h.advance(30)
    assert api.calls == [("a", 0), ("c", 60)]


@scenario(1, CLOCK)
async def a_task_expires_while_it_waits_for_its_step_limit(h):
    """It is cancelled on time, and its function is never called."""
    api = Api(h)
    send = h.task(api.call, step_limit=ONE_A_MINUTE, expires=30)
    _, second = await start_each(h, send, "a", "b")
    await h.advance(31)
    assert (await h.status(second), second.snapshot.cancel_reason) == ("cancelled", "expired")
    await h.advance(60)
    assert api.order == ["a"]


@scenario(6, CLOCK)
async def a_thread_keeps_the_slot_of_its_step_after_its_run_has_ended(h):
    """The next step begins only when the thread that timed out has ended."""
    with slow_thread(h) as reserve:
        shared = Limit(1, name="kept by a thread")
        first = await h.start(h.task(reserve, timeout=5, step_limit=shared))
        await h.until(lambda: h.ledger)
        second = await h.start(caller_of(h, step(limit=shared)(h.note)), "second")
        await h.advance(60)
        assert (await h.status(first), h.ledger) == ("failed", ["begin"])
    await h.result(second)
    assert h.ledger == ["begin", "end", "second"]


@scenario(6, CLOCK)
async def a_retry_waits_for_the_slot_of_its_own_thread(h):
    """Under a limit of one, the next try begins when the thread of the first has ended."""
    with slow_thread(h) as reserve:
        run = await h.start(h.task(reserve, timeout=5, retry=Retry(1, delay_ms=0), step_limit=Limit(1)))
        await h.until(lambda: h.ledger)
        await h.advance(60)
        assert h.ledger == ["begin"]
    await h.until(lambda: len(h.ledger) == 4)
    await h.result(run)
    assert h.ledger == ["begin", "end", "begin", "end"]


# --------------------------------------------------------------- cleanups and undos


def _assert_cleaned_up(run):
    assert (run.status, run.snapshot.error) == ("cancelled", None)


async def _cancel_for_an_hour(h, run):
    await run.cancel()
    await h.advance(3_601)
    await h.status(run)


@scenario(5, CLOCK)
async def a_cleanup_waits_for_its_limit(h):
    """The run is parked for a wait of an hour, and claimed once at its end."""
    api = Api(h)
    limited = step(limit=_ONE_AN_HOUR)(api.call)

    @h.workflow
    async def flow(ctx):
        await ctx.step(limited, "book")
        try:
            await ctx.wait_for_message("paid")
        finally:
            await ctx.step(limited, "free")

    run = await h.start(flow)
    await _cancel_for_an_hour(h, run)
    _assert_cleaned_up(run)
    assert api.calls == [("book", 0), ("free", 3_600)]
    assert (await h.types(run)).count("run.claimed") <= 3


@scenario(5, CLOCK)
async def a_cancel_waits_for_a_cleanup_that_is_queued(h):
    """A step in a ``finally`` block that waits for its limit still executes."""
    api = Api(h)
    limited = step(limit=_ONE_AN_HOUR)(api.call)

    @h.workflow
    async def flow(ctx):
        try:
            await ctx.step(limited, "book")
        finally:
            await ctx.step(limited, "free")

    run = await h.start(flow)
    await _cancel_for_an_hour(h, run)
    _assert_cleaned_up(run)
    assert api.order == ["book", "free"]


@scenario(5, CLOCK)
async def parallel_cleanups_wait_for_their_limit(h):
    """All of them execute, also those that wait in memory."""
    api = Api(h)
    limited = step(limit=ONE_A_MINUTE)(api.call)

    @h.workflow
    async def flow(ctx):
        try:
            await ctx.wait_for_message("paid")
        finally:
            await ctx.gather(*(ctx.step(limited, number) for number in range(40)))

    run = await h.start(flow)
    await _cancel_for_an_hour(h, run)
    _assert_cleaned_up(run)
    assert sorted(api.order) == list(range(40))


@scenario(5, CLOCK)
async def cleanups_that_wait_for_each_other_keep_their_time(h):
    """Under a limit of two, they take longer than ten seconds in all, and some step is always executing."""
    latches = [Latch() for _ in range(5)]

    @step(limit=Limit(2))
    async def free(number):
        await latches[number].step()

    @h.workflow
    async def flow(ctx):
        try:
            await ctx.wait_for_message("paid")
        finally:
            await ctx.gather(*(ctx.step(free, number) for number in range(5)))

    run = await h.start(flow)
    await run.cancel()
    for latch in latches:
        await h.advance(3)
        latch.opened.set()
        await h.settle()
    await h.status(run)
    _assert_cleaned_up(run)


@scenario(5, CLOCK)
async def an_undo_waits_for_its_limit(h):
    """A wait of an hour does not use up the five seconds that the program has given it."""
    api = Api(h)
    limited = step(limit=_ONE_AN_HOUR)(api.call)

    async def flow(ctx):
        async with ctx.saga() as saga:
            saga.undo(limited, "free")
            await ctx.step(limited, "book")
            await ctx.wait_for_message("paid")

    run = await h.start(h.define(flow, options=RunOptions(cancel=Cancel(graceful_timeout_ms=5_000))))
    await _cancel_for_an_hour(h, run)
    _assert_cleaned_up(run)
    assert api.calls == [("book", 0), ("free", 3_600)]


@scenario(6, CLOCK)
async def an_undo_passes_the_queued_steps_of_halted_code(h):
    """After a timeout, none of 50 waiting steps executes, and the undo gets the next start."""
    api = Api(h)
    limited = step(limit=ONE_A_MINUTE)(api.call)

    async def flow(ctx):
        async with ctx.saga() as saga:
            saga.undo(limited, "free")
            await ctx.gather(*(ctx.step(limited, "book") for _ in range(51)))

    run = await h.start(h.define(flow, options=RunOptions(timeout=Timeout(ms=30_000))))
    await h.advance(61)
    assert (await h.status(run), api.calls) == ("failed", [("book", 0), ("free", 60)])


# --------------------------------------------------------------------------- deploys


async def _deploy(h, api, limit):
    await h.crash(h.client)
    caller_of(h, step(limit=limit)(api.call))
    h.client = await h.connect()
    await h.settle()


@scenario(2, CLOCK, CRASH)
async def a_deploy_without_the_limit_frees_the_queue(h):
    """The waiting steps execute at once."""
    api, _ = await _three_at_a_rate(h)
    await _deploy(h, api, None)
    assert sorted(api.calls) == [("a", 0), ("b", 0), ("c", 0)]


@scenario(2, CLOCK, CRASH)
async def a_deploy_with_a_higher_limit_applies_to_the_queue(h):
    """As many waiting steps execute at once as the new rate allows."""
    api, _ = await _three_at_a_rate(h)
    await _deploy(h, api, Limit(starts=2, per=60))
    assert api.calls == [("a", 0), ("b", 0)]


@scenario(2, CLOCK, CRASH)
async def a_deploy_with_a_lower_limit_applies_to_the_queue(h):
    """The waiting steps keep the new rate, which counts the start before the deploy."""
    api, _ = await _three_at_a_rate(h)
    await _deploy(h, api, Limit(starts=1, per=100))
    await h.advance(201)
    assert api.calls == [("a", 0), ("b", 100), ("c", 200)]


@scenario(2, CLOCK, CRASH)
async def a_deploy_with_a_key_moves_the_queue(h):
    """The waiting steps get the limits of their keys at once."""
    api, _ = await _three_at_a_rate(h)
    await _deploy(h, api, Limit(starts=1, per=60, key=lambda what: what))
    assert sorted(api.calls) == [("a", 0), ("b", 0), ("c", 0)]


@scenario(2, CLOCK, CRASH)
async def a_pause_outlasts_its_worker(h):
    """After a restart, the steps wait for the rest of it."""
    api = Api(h, RetryLater(30, pause_limit=True))
    await start_each(h, caller_of(h, step(limit=Limit(5))(api.call)), "a", "b")
    await h.restart()
    await h.advance(31)
    assert api.calls == [("a", 0), ("b", 30)]
