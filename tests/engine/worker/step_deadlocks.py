"""Steps that wait for other runs under a full limit. Each fact gets a function that connects another worker."""

import asyncio
import threading
from contextlib import asynccontextmanager, suppress

import pytest

from osprotocol import Context, Limit, step, task, workflow
from osprotocol._client.engine_access import engine_of
from osprotocol._engine.views.holds import runs_named_in
from osprotocol._engine.worker import membership, starvation
from osprotocol._services.incidents.health_snapshot import take_health_snapshot
from osprotocol._services.incidents.rules import find_incidents
from osprotocol.connect import connect_hooked
from osprotocol.errors import InvalidTransitionError
from tests.processes.waiting import until, until_it

FACTS = []
X, Y, PAIR = Limit(1, name="x"), Limit(1, name="y"), Limit(2, name="pair")
go, thread_may_end = threading.Event(), threading.Event()


def fact(function):
    FACTS.append(function)
    return function


async def check(fact, url, monkeypatch: pytest.MonkeyPatch) -> None:
    """Check a fact with workers that look for jams at once."""
    monkeypatch.setattr(starvation, "_REPORT_AFTER_S", 0)
    monkeypatch.setattr(membership, "_ALONE_CHECK_INTERVAL_S", 0.01)
    monkeypatch.setattr(membership, "_CHECK_INTERVAL_S", 0.01)
    go.set()
    thread_may_end.clear()

    @asynccontextmanager
    async def worker(**settings):
        async with connect_hooked(url, durability="off", linger_ms=0, **settings) as client:
            try:
                yield client
            finally:
                thread_may_end.set()
                for run in [run async for run in client.runs() if not run.status.is_final]:
                    with suppress(InvalidTransitionError):  # it has ended meanwhile
                        await (await client.get(run.id)).cancel(graceful=False)

    await fact(worker)


async def nothing() -> None:
    pass


async def wait_for(names: list[str]) -> None:
    """Start the first of some tasks with the other names, and wait for it."""
    await until(go.is_set)
    awaited = BY_NAME[names[0]]
    await (await (awaited.start(names[1:]) if names[1:] else awaited.start())).result


@workflow(name="nested-flow")
async def flow(ctx: Context) -> None:
    await ctx.run(BY_NAME["x"])


@workflow(name="nested-racing")
async def racing(ctx: Context) -> None:
    await ctx.first(ctx.step(step(limit=X)(nothing)), ctx.sleep(3_600))


@workflow(name="nested-timed", timeout=3_600)
async def timed(ctx: Context) -> None:
    await ctx.step(step(limit=X)(nothing))


@workflow(name="nested-sleeping")
async def sleeping(ctx: Context) -> None:
    await ctx.sleep(3_600)


@task(name="nested-either", step_limit=X)
async def either() -> None:
    started = [await BY_NAME["x"].start(), await sleeping.start()]
    waits = [asyncio.ensure_future(execution.wait()) for execution in started]
    try:
        await asyncio.wait(waits, return_when=asyncio.FIRST_COMPLETED)
    finally:
        for wait in waits:
            wait.cancel()


@step(limit=X, timeout=0.01)
def outlasts() -> None:
    thread_may_end.wait()


@workflow(name="nested-outlasting")
async def outlasting(ctx: Context) -> None:
    await ctx.step(outlasts)


@workflow(name="nested-impatient")
async def impatient(ctx: Context) -> None:
    await ctx.step(step(limit=X, timeout=3_600)(wait_for), ["x"])


@workflow(name="nested-fan-out")
async def fan_out(ctx: Context) -> None:
    await ctx.gather(*(ctx.step(step(limit=PAIR)(wait_for), ["pair"]) for _ in range(3)))


@task(name="nested-continuing", step_limit=X)
async def continuing() -> None:
    await (await sleeping.start()).wait()
    await until(thread_may_end.is_set)


BY_NAME = {
    "x": task(name="nested-x", step_limit=X)(nothing),
    "y": task(name="nested-y", step_limit=Y)(nothing),
    "pair": task(name="nested-pair", step_limit=PAIR)(nothing),
    "timed": timed,
    "in x": task(name="nested-in-x", step_limit=X)(wait_for),
    "in y": task(name="nested-in-y", step_limit=Y)(wait_for),
    "in pair": task(name="nested-in-pair", step_limit=PAIR)(wait_for),
    "in other pair": task(name="nested-in-other-pair", step_limit=PAIR, queue="other")(wait_for),
    "unlimited": task(name="nested-unlimited")(wait_for),
    "one run": task(name="nested-one-run", limit=Limit(1), step_limit=X)(nothing),
    "flow": flow,
    "racing": racing,
    "sleeping": sleeping,
}


async def stuck_by_workflow(client) -> dict[str, str]:
    return {run.workflow.removeprefix("nested-"): run.stuck async for run in client.runs() if run.stuck}


async def until_stuck(client, *workflows: str) -> dict[str, str]:
    async def are_stuck():
        return set(workflows) <= (await stuck_by_workflow(client)).keys()

    await until_it(are_stuck)
    return await stuck_by_workflow(client)


async def rows(client, query: str, *arguments) -> list:
    return await engine_of(client).readers.read(lambda reader: reader.rows(query, arguments))


async def stored_waits(client) -> list:
    return await rows(client, "awaiting_slots_of_worker", engine_of(client).worker.key)


async def until_queued(client, count: int = 1) -> None:
    async def is_queued():
        return len([run async for run in client.runs() if run.waiting_on and run.worker is None]) >= count

    await until_it(is_queued)


async def assert_never_stuck(client) -> None:
    """Let the worker check twice after a step was queued: the first check may have begun before."""
    await until_queued(client)
    checker, checks = engine_of(client)._membership._starvation_detector, []
    own_check = checker.check

    async def counted():
        checks.append(await own_check())
        return checks[-1]

    checker.check = counted
    await until(lambda: len(checks) >= 2)
    assert await stuck_by_workflow(client) == {}


@fact
async def a_task_that_waits_for_one_under_its_own_limit_is_stuck_with_it(worker):
    async with worker() as client:
        outer = await BY_NAME["in x"].start(["x"])
        stuck = await until_stuck(client, "in-x", "x")
        assert all(text.startswith("deadlock on limit 'x'") and "ctx.run" in text for text in stuck.values())
        assert runs_named_in(stuck["x"])[0] == [outer.id]  # so it is hidden from those who may not see that run


@fact
async def the_deadlock_is_an_incident(worker):
    async with worker() as client:
        await BY_NAME["in x"].start(["x"])
        await until_stuck(client, "in-x")
        incidents = find_incidents(await take_health_snapshot(engine_of(client).database))
        assert ["limit 'x'" in incident.detail for incident in incidents if incident.kind == "jammed"] == [True]


@fact
async def cancelling_the_holder_ends_the_deadlock(worker):
    async with worker() as client:
        outer = await BY_NAME["in x"].start(["x"])
        await until_stuck(client, "in-x")
        await outer.cancel()

        async def have_ended():
            return all([run.status.is_final async for run in client.runs()])

        await until_it(have_ended)


@fact
async def the_queued_step_may_be_in_a_descendant(worker):
    async with worker() as client:
        await BY_NAME["in x"].start(["flow"])
        await until_stuck(client, "in-x", "flow", "x")


@fact
async def the_wait_may_pass_through_a_task_without_a_limit(worker):
    async with worker() as client:
        await BY_NAME["in x"].start(["unlimited", "x"])
        await until_stuck(client, "in-x", "x")


@fact
async def the_wait_may_pass_through_a_step_under_another_limit(worker):
    async with worker() as client:
        await BY_NAME["in x"].start(["in y", "x"])
        await until_stuck(client, "in-x", "x")


@fact
async def the_wait_may_pass_through_the_limit_of_runs(worker):
    async with worker() as client:
        go.clear()
        await BY_NAME["in x"].start(["one run"])
        await until(lambda: engine_of(client).worker.running.steps)
        await BY_NAME["one run"].start()
        await until_queued(client)
        go.set()
        await until_stuck(client, "in-x", "one-run")


@fact
async def two_limits_can_block_each_other(worker):
    async with worker() as client:
        go.clear()
        await BY_NAME["in x"].start(["y"])
        await BY_NAME["in y"].start(["x"])
        await until(lambda: len(engine_of(client).worker.running.steps) == 2)
        go.set()
        stuck = await until_stuck(client, "in-x", "in-y", "x", "y")
        assert stuck["x"].startswith("deadlock on limits 'x', 'y'")


@fact
async def the_slots_may_be_in_several_workers(worker):
    async with worker(queues="default") as first, worker(queues="other") as second:
        go.clear()
        await first.start(BY_NAME["in pair"], ["pair"])
        await second.start(BY_NAME["in other pair"], ["pair"])
        await until(lambda: all(engine_of(client).worker.running.steps for client in (first, second)))
        go.set()
        await until_stuck(first, "in-pair", "in-other-pair", "pair")


@fact
async def the_holders_may_be_steps_of_a_run_whose_other_steps_are_queued(worker):
    async with worker() as client:
        await fan_out.start()
        await until_stuck(client, "fan-out", "pair")


@fact
async def a_wait_is_cleared_when_its_step_continues(worker):
    async with worker() as client:
        await continuing.start()
        await until_it(lambda: stored_waits(client))
        [(*_, awaited_id)] = await stored_waits(client)
        await (await client.get(awaited_id)).cancel(graceful=False)

        async def is_cleared():
            return not await stored_waits(client)

        await until_it(is_cleared)


@fact
async def a_wait_is_stored_again_after_the_slots_were_restated(worker):
    async with worker() as client:
        await BY_NAME["in x"].start(["x"])
        await until_stuck(client, "x")
        engine = engine_of(client)
        engine.worker.step_limits.resync_slots(engine.worker.key)
        await engine.worker.writer.drain()
        await until_it(lambda: stored_waits(client))


@fact
async def a_holder_that_waits_for_a_sleeping_run_blocks_nobody_for_good(worker):
    async with worker() as client:
        await BY_NAME["in x"].start(["sleeping"])
        await until_it(lambda: stored_waits(client))
        await BY_NAME["x"].start()
        await assert_never_stuck(client)
        [wait] = [wait async for run in client.runs() for wait in run.waiting_on]
        assert (wait.limit, wait.reason) == ("x", "concurrency")


@fact
async def a_step_with_a_timeout_is_not_stuck(worker):
    async with worker() as client:
        await impatient.start()
        await assert_never_stuck(client)


@fact
async def an_awaited_run_with_a_timeout_is_not_stuck(worker):
    async with worker() as client:
        await BY_NAME["in x"].start(["timed"])
        await assert_never_stuck(client)


@fact
async def a_queued_step_that_races_a_sleep_is_not_stuck(worker):
    async with worker() as client:
        await BY_NAME["in x"].start(["racing"])
        await assert_never_stuck(client)


@fact
async def a_step_that_also_waits_for_a_run_that_can_end_is_not_stuck(worker):
    async with worker() as client:
        await either.start()
        await until_it(lambda: stored_waits(client))
        await assert_never_stuck(client)


@fact
async def a_run_says_that_abandoned_threads_hold_all_slots(worker):
    async with worker() as client:
        await (await outlasting.start()).wait()
        waiter = await BY_NAME["x"].start()
        assert "their threads still execute" in (await until_stuck(client, "x"))["x"]
        thread_may_end.set()
        await waiter.result
