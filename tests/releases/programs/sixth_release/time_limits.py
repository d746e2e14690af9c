"""Runs with a time for cleanup or a timeout, and the columns in which 0.5.0 stores where their options came from."""

from osprotocol import Cancel, Context, Retry, step, workflow

from ..fifth_release.watching import has_event, journaled
from ..fourth_release.stops import LAST, asking, charge, stop_here, stopped, to_the_end
from ..scenario import PHASE, effect, ended, outcome, scenario, until
from .ledger import HOUR_MS, HOUR_S, final_status

TRIED = set()


@step(retry=Retry(1, delay_ms=HOUR_MS // 2, max_delay_ms=None))
async def free_seat(name: str) -> str:
    is_first_try = name not in TRIED
    TRIED.add(name)
    if is_first_try:
        raise ConnectionError("the airline is down")
    return effect(name)


async def book_seat(ctx: Context, name: str):
    await ctx.step(charge, f"{name} seat", "failed" if name.endswith(": failed") else None)
    try:
        await ctx.wait_for_approval(LAST)
    finally:
        await ctx.step(free_seat, f"{name} free")


async def cancel_and_skip_the_delay(client, run):
    """Return whether the cleanup got more time for a retry delay, as under the default limit, and how it ended."""
    if run.status == "failed":
        run = await asking(await run.retry(), LAST)
    await run.cancel(by="ann")
    await (await journaled(run, "step.retrying")).retry_now(by="ann")
    return [await final_status(client, run), await has_event(run, "run.draining"), run.snapshot.error is None]


def _register_limit(limit, flow):
    name = f"cancelled after the upgrade, with {limit}"  # `__main__` finishes these last

    @scenario(cancel_and_skip_the_delay, name)
    async def prepare(client):
        run = await flow.start(name)
        return await ended(run) if name.endswith(": failed") else await asking(run, LAST)


plain_seat = workflow(name="plain_seat")(book_seat)
ten_second_seat = workflow(name="ten_second_seat", cancel=Cancel(graceful_timeout_ms=10_000))(book_seat)
one_day_seat = workflow(name="one_day_seat", cancel=Cancel(graceful_timeout_ms=24 * HOUR_MS))(book_seat)
ten_seconds_from_the_start = plain_seat.with_options(cancel=Cancel(graceful_timeout_ms=10_000))

# 0.5.0 stores an explicit 10,000 like the default, so these runs keep the default's rules.
_register_limit("default time for cleanup: waiting", plain_seat)
_register_limit("declared ten seconds for cleanup: waiting", ten_second_seat)
_register_limit("ten seconds for cleanup from the start: waiting", ten_seconds_from_the_start)
_register_limit("ten seconds for cleanup from the start: failed", ten_seconds_from_the_start)
_register_limit("one day for cleanup: waiting", one_day_seat)


@workflow(timeout=HOUR_S if PHASE == "before" else 5 * HOUR_S)
async def with_a_raised_timeout(ctx: Context, name: str):
    await ctx.step(charge, name, "failed")
    await ctx.wait_for_approval(LAST)


async def timeout_of_the_retry(client, run):
    """Return the hours that the retry has left when its clock stops for a person."""
    retry = await asking(await run.retry(), LAST)
    await until(retry, lambda retry: retry.snapshot.timeout_left_ms)
    return round(retry.snapshot.timeout_left_ms / HOUR_MS)


@scenario(timeout_of_the_retry, "declared timeout that a deploy raises: failed")
async def declared(client):
    return await ended(await with_a_raised_timeout.start("declared timeout"))


@scenario(timeout_of_the_retry, "timeout from the start, which a deploy does not raise: failed")
async def from_the_start(client):
    return await ended(await with_a_raised_timeout.with_options(timeout=2 * HOUR_S).start("given timeout"))


@workflow
async def child_of_a_timed_parent(ctx: Context, name: str):
    return await ctx.step(charge, name)


@workflow(timeout=HOUR_S)
async def timed_parent(ctx: Context, name: str):
    return await ctx.run(child_of_a_timed_parent, name)


async def resume_the_child(client, run):
    """The pause has lasted for years, none of which counts toward the parent's timeout."""
    await client.resume_workflow(child_of_a_timed_parent.name, by="ann")
    return await outcome(client, run)


@scenario(resume_the_child, "timed parent of a child whose workflow is paused: waiting")
async def with_a_paused_child(client):
    await client.pause_workflow(child_of_a_timed_parent.name, by="ann")
    run = await journaled(await timed_parent.start("paused child"), "child.started")
    return await until(run, lambda run: run.snapshot.timeout_left_ms)


@workflow
async def started_with_a_function(ctx: Context, name: str):
    return await stop_here(ctx, name)


@scenario(to_the_end, "start that gave a function: waiting")
async def with_a_function(client):
    name = "start that gave a function: waiting"
    flow = started_with_a_function.with_options(cancel=Cancel(before_cancel=lambda: True))
    return await stopped(await flow.start(name), name)
