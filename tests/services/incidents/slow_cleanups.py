"""What a slow cleanup says that it waits for, and which incident reports it. The facts run on either engine."""

import asyncio
from functools import wraps

from osprotocol import Cancel, Context, Limit, Retry, RunOptions, step, workflow
from osprotocol._engine.child_rollbacks import wait_for_child_rollbacks
from osprotocol._engine.views.snapshots import read_snapshot
from osprotocol._services.incidents.health_snapshot import take_health_snapshot
from osprotocol._services.incidents.rules import find_incidents
from osprotocol.server.console.summaries.rows import row_detail_of
from tests.server.incidents import diagnosis, samples
from tests.services.incidents.facts import MINUTE, take

FACTS = []
HOUR = 3_600
PATIENT = RunOptions(cancel=Cancel(graceful_timeout_ms=86_400_000))


def fact(function):
    """Register a fact. Its steps end afterwards, so that the worker need not wait for them to stop."""

    @wraps(function)
    async def check(it):
        await function(it)
        await it.client.clock.advance(3 * HOUR)

    FACTS.append(check)
    return check


@step
async def delete_server() -> None:
    await take(HOUR)


@step(limit=Limit(1))
async def call_provider() -> None:
    await take(HOUR)


@step(retry=Retry(attempts=3, delay_ms=HOUR * 1_000, backoff="none", jitter=0))
async def free_address() -> None:
    raise ConnectionError("the provider is down")


@step
async def create_server() -> None:
    try:
        await take(HOUR)
    except asyncio.CancelledError:
        await take(HOUR)
        raise


@workflow(name="asking_for_refund")
async def asking(ctx: Context) -> None:
    await ctx.wait_for_approval("Refund?")


@workflow(name="renting", options=PATIENT)
async def renting(ctx: Context, cleanup: str) -> None:
    try:
        await ctx.step(delete_server)
    finally:
        match cleanup:
            case "sleep":
                await ctx.sleep(HOUR)
            case "child":
                await ctx.run(asking)
            case _:
                await ctx.step({"step": create_server, "limit": call_provider, "retry": free_address}[cleanup])


@workflow(name="renting_slowly", options=PATIENT)
async def renting_slowly(ctx: Context) -> None:
    await ctx.step(create_server)


@workflow(name="hosting_cleanup", options=PATIENT)
async def hosting(ctx: Context) -> None:
    try:
        await ctx.sleep(HOUR)
    finally:
        await ctx.host(take(HOUR))


@workflow(name="renting_in_saga")
async def renting_in_saga(ctx: Context) -> None:
    async with ctx.saga() as saga:
        saga.undo(delete_server)
        await ctx.step(call_provider)


@workflow(name="renting_through_child", options=PATIENT)
async def renting_through_child(ctx: Context) -> None:
    await ctx.run(renting_in_saga)


async def cancelled(it, flow, *arguments):
    """Start a run, and cancel it just over a minute ago."""
    run = await flow.start(*arguments)
    await it.client.clock.settle()
    await it.record_running_steps()
    await run.cancel()
    await it.client.clock.settle()
    await it.record_running_steps()
    await it.client.clock.advance(MINUTE)
    await it.beat()
    return await run.refresh()


def names(awaited, flow, *arguments):
    async def check(it):
        assert f"waits for {awaited};" in (await cancelled(it, flow, *arguments)).snapshot.stuck

    check.__name__ = "_".join((flow.name, *arguments, "says_what_it_waits_for"))
    fact(check)


names("step 'create_server'", renting, "step")
names("step 'create_server' to stop, or for the code after that", renting_slowly)
names("the end of a sleep", renting, "sleep")
names("1 child run, with 1 awaiting an answer or paused", renting, "child")
names("something in its code", hosting)
names("undo 'delete_server'", renting_in_saga)
names("1 child run", renting_through_child.with_options(limit=Limit(1)))


@fact
async def a_cleanup_names_the_limit_that_its_step_waits_for(it):
    await cancelled(it, renting, "limit")
    assert "the turn of step 'call_provider' under limit" in (await cancelled(it, renting, "limit")).snapshot.stuck


@fact
async def a_slow_rollback_says_what_force_skips(it):
    assert "force skips all remaining undos" in (await cancelled(it, renting_in_saga)).snapshot.stuck


async def stuck_with_thread(it, flow, **changes):
    run = await cancelled(it, flow, "sleep")

    def read(reader):
        return read_snapshot(reader, reader.find(run.id).replace(abandoned_step="upload", **changes)).stuck

    return await it.engine.readers.read(read)


@fact
async def a_slow_cleanup_names_the_thread_that_it_waits_for(it):
    assert "waits for the thread of step 'upload'" in await stuck_with_thread(it, renting)


@fact
async def a_thread_makes_a_fresh_cancel_stuck_only_under_a_concurrency_limit(it):
    soon = it.client.clock.now() + 120_000_000
    assert await stuck_with_thread(it, renting, cancel_at=soon) is None
    assert "keeps the run's slot" in await stuck_with_thread(it, renting.with_options(limit=Limit(1)), cancel_at=soon)


@fact
async def the_row_of_a_slow_cleanup_says_what_it_waits_for(it):
    assert "the end of a sleep" in row_detail_of((await cancelled(it, renting, "sleep")).snapshot).text


@fact
async def a_slow_cleanup_shows_everywhere(it):
    await cancelled(it, renting, "sleep")
    summary = "1 run of renting still cleaning up after"
    assert await it.kinds() == [("hung", 1, "info")]
    await it.client.clock.advance(4 * MINUTE)
    assert summary in await it.today()
    assert await samples(it.made, "osp_incidents", kind="hung") == [1]
    assert [text[: len(summary)] for _, text in await it.heard(7)] == [summary]


@fact
async def the_doctor_reports_a_slow_cleanup_once(it):
    run = await cancelled(it, renting, "sleep")
    [finding] = [one for one in await diagnosis(it.made) if run.id in one.message]
    assert ("still cleaning up" in finding.message, "--force" in finding.message) == (True, True)


@fact
async def a_hung_step_of_a_cleanup_is_one_incident(it):
    await cancelled(it, renting, "step")
    await it.client.clock.advance(10 * MINUTE)
    assert [one.key for one in await it.incidents()] == ["hung cleanup of renting"]


@fact
async def a_cleanup_that_retries_is_one_incident(it):
    await cancelled(it, renting, "retry")
    assert [one.kind for one in await it.incidents()] == ["retrying"]


@fact
async def the_slow_cleanup_of_a_child_is_one_incident(it):
    await cancelled(it, renting_through_child.with_options(limit=Limit(1)))
    assert [one.key for one in await it.incidents()] == ["hung cleanup of renting_in_saga"]


@fact
async def a_slow_cleanup_of_a_hidden_workflow_is_no_incident(it):
    await cancelled(it, renting, "sleep")
    health = await take_health_snapshot(it.engine.database)
    assert [len(find_incidents(health, [name])) for name in ("renting", "renting_in_saga")] == [1, 0]


@fact
async def a_script_waits_for_the_slow_rollback_of_a_child(it):
    parent = await cancelled(it, renting_through_child)
    waiting = asyncio.create_task(wait_for_child_rollbacks(it.engine, parent.id))
    await it.client.clock.settle()
    assert not waiting.done()
    await it.client.clock.advance(HOUR)
    await waiting
