"""What the guides warn of is what happens."""

import asyncio
import logging
import threading
from concurrent.futures import ThreadPoolExecutor
from contextvars import copy_context
from datetime import timedelta
from unittest import mock

import pytest

from osprotocol import Context, Limit, current_step, step, task, testing, workflow
from osprotocol.workflow import known_workflows
from tests.patience import PATIENCE_S

log = logging.getLogger("caveats")


@task(name="caveats.report")
def report() -> None: ...


def test_a_declared_schedule_starts_no_runs_in_a_test():
    with mock.patch.dict(known_workflows()):
        task(name="caveats.declared", schedule="@daily")(lambda: None)
        with testing.blocking() as osp:
            osp.clock.advance(timedelta(days=2))
            assert not list(osp.runs())


def test_a_backfill_repeats_the_days_of_an_earlier_rule(osp):
    began = osp.clock.moment
    osp.schedule("daily", "0 9 * * *", osp.create_run(report))
    osp.clock.advance(timedelta(days=2))
    osp.schedule("daily", "0 10 * * *", osp.create_run(report)).backfill(began, osp.clock.moment)
    assert len(list(osp.runs())) == 4


def test_a_backfill_starts_ticks_from_before_the_schedule_existed(osp):
    now = osp.clock.moment
    osp.schedule("daily", "0 9 * * *", osp.create_run(report)).backfill(now - timedelta(days=2), now)
    assert len(list(osp.runs())) == 2


@pytest.mark.parametrize(("overlap", "waiting"), [("skip", 1), ("allow", 3)])
def test_a_paused_workflow_skips_ticks_that_a_backfill_then_starts(osp, overlap, waiting):
    began = osp.clock.moment
    schedule = osp.schedule("daily", "0 9 * * *", osp.create_run(report), overlap=overlap)
    osp.pause_workflow(report.name)
    osp.clock.advance(timedelta(days=3))
    assert len(list(osp.runs())) == waiting
    osp.resume_workflow(report.name)
    schedule.backfill(began, osp.clock.moment)
    assert len(list(osp.runs())) == 3


@pytest.mark.parametrize(("when_full", "built"), [("join", ["tea"]), ("replace", ["tea", "salt"])])
def test_a_start_that_joins_misses_a_change_during_the_run(osp, when_full, built):
    products = ["tea"]

    @workflow(name="caveats.rebuild", limit=Limit(1, when_full=when_full))
    async def rebuild(ctx: Context) -> list[str]:
        found = await ctx.step(products.copy)
        await ctx.sleep(60)
        return found

    osp.start(rebuild)
    osp.clock.advance(1)
    products.append("salt")
    assert osp.start(rebuild).result() == built


def test_the_retry_of_a_debounced_run_announces_its_old_value(osp):
    announced = []

    @workflow(name="caveats.announce", limit=Limit(1, when_full="cancel"))
    async def announce(ctx: Context, price: int) -> None:
        await ctx.sleep(30)
        await ctx.step(announced.append, price)

    old = osp.start(announce, 5)
    osp.start(announce, 4).result()
    old.retry().result()
    assert announced == [4, 5]


async def test_a_step_that_loses_to_a_sleep_still_has_its_effect():
    paid = []

    async def pay() -> None:
        await client.clock.advance(60)
        paid.append(7)

    @workflow(name="caveats.race")
    async def race(ctx: Context) -> int:
        winner, _ = await ctx.first(ctx.step(pay), ctx.sleep(30))
        return winner

    async with testing.connect() as client:
        run = await race.start()
        assert (await run.result, paid) == (1, [7])


@pytest.mark.parametrize("edit", ["amount", "task"])
def test_a_patched_call_gets_a_new_key_in_a_retry(osp, edit):
    keys = []

    @step
    def charge(amount: int) -> None:
        keys.append(current_step().idempotency_key)
        raise ConnectionError

    charge_task = task(name="caveats.charge")(charge)

    @workflow(name="caveats.checkout")
    async def checkout(ctx: Context) -> None:
        if not (is_deployed and ctx.patched("edit")):
            await ctx.step(charge, 5)
        elif edit == "amount":
            await ctx.step(charge, 6)
        else:
            await ctx.run(charge_task, 5)

    is_deployed = False
    run = osp.start(checkout)
    run.wait()
    is_deployed = True
    run.retry().wait()
    assert len(set(keys)) == 2


def test_the_log_has_the_lines_of_a_thread_pool_only_with_a_copied_context(osp):
    @task(name="caveats.pool")
    def in_pool() -> None:
        with ThreadPoolExecutor() as pool:
            pool.submit(log.warning, "plain")
            pool.submit(copy_context().run, log.warning, "copied")

    run = in_pool.delay()
    run.result()
    assert [line.message for line in run.read_logs()] == ["copied"]


async def test_the_log_lacks_the_lines_of_a_thread_that_outlives_its_run():
    began, ended, logged = threading.Event(), threading.Event(), threading.Event()

    @task(name="caveats.outliving", timeout=1)
    def outlive() -> None:
        began.set()
        ended.wait(PATIENCE_S)
        log.warning("late")
        logged.set()

    async with testing.connect() as client:
        run = await outlive.start()
        await asyncio.to_thread(began.wait, PATIENCE_S)
        await client.clock.advance(1)
        await run.wait()
        ended.set()
        await asyncio.to_thread(logged.wait, PATIENCE_S)
        await client.clock.settle()
        assert "late" not in [line.message for line in await run.read_logs()]
