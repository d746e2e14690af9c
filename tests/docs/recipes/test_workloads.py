"""Goals that take many runs or days hold through a cancel and a retry, a kill and a deploy."""

from contextlib import ExitStack
from datetime import UTC, datetime, time, timedelta
from types import SimpleNamespace
from zoneinfo import ZoneInfo

import pytest

from osprotocol import current_step, testing
from osprotocol.connect import connect_hooked
from osprotocol.testing.clock import START
from tests.docs.recipes.catalog import BATCHES, FAIRNESS, IMPORT, RATE_LIMIT, TIME_ZONE
from tests.docs.recipes.pages import loaded
from tests.docs.recipes.world import World

pytestmark = pytest.mark.slow
disturbed = pytest.mark.parametrize("disturbance", ["cancel_and_retry", "kill", "deploy"])
_NEW_COMMENT = ("@workflow", "# deployed\n@workflow")


class PatientClock(testing.VirtualClock):
    """Lets no time pass while a step's thread is running, however busy the machine is."""

    async def settle(self):
        await super().settle()
        while any(watched._engine.worker.running.steps for watched in self._watched):
            await super().settle()


class Application:
    """A worker with the code of a recipe, on virtual time. `edit` is what a deploy changes."""

    def __init__(self, recipe, folder, services, edit=_NEW_COMMENT, start=START):
        self.clock = PatientClock(start)
        self._recipe = recipe
        self._folder = folder
        self._services = services
        self._edit = edit
        self._code = ExitStack()
        self._workers = 0

    async def __aenter__(self):
        self._load(("", ""))
        await self._connect()
        return self

    async def __aexit__(self, *_):
        with self._code:
            await self.client.close()

    def _load(self, edit):
        self._code.close()
        recipe = self._recipe
        page = self._code.enter_context(loaded(recipe.example, self._folder, self._services, recipe.addition, edit))
        self.workflow = getattr(page, recipe.workflow)

    async def _connect(self):
        self._workers += 1
        self.client = await testing.connect(path=self._folder / "runs.db", clock=self.clock, seed=self._workers).open()

    async def cancel_and_retry(self):
        await self.client.cancel_many(workflow=self.workflow.name)
        await self.clock.settle()
        for run in [run async for run in self.client.runs(workflow=self.workflow.name, status="cancelled")]:
            await (await self.client.get(run.id)).retry()

    async def kill(self):
        await self.client.crash()
        await self._connect()

    async def deploy(self):
        await self.client.close()
        self._load(self._edit)
        await self._connect()

    async def live_through(self, disturbance, before_s, after_s):
        await self.clock.advance(before_s)
        await getattr(self, disturbance)()
        await self.clock.advance(after_s)


@disturbed
async def test_the_api_gets_calls_within_its_rate_although_most_are_retried(tmp_path, disturbance):
    times_by_order, keys = {order: [] for order in range(30)}, set()

    def buy_label(order, idempotency_key):
        keys.add(idempotency_key)
        times_by_order[order].append(app.clock.moment)
        if len(times_by_order[order]) == 1:
            raise ConnectionError
        if len(times_by_order[order]) == 2:
            return SimpleNamespace(status_code=429, headers={"Retry-After": "3"})
        return SimpleNamespace(status_code=200)

    async with Application(RATE_LIMIT, tmp_path, {"carrier": SimpleNamespace(buy_label=buy_label)}) as app:
        await app.client.start_many(app.workflow, list(times_by_order))
        await app.live_through(disturbance, 20, 250)
    calls = sorted(at for times in times_by_order.values() for at in times)
    assert (len(calls), len(keys)) == (90, 30)
    assert min(later - at for at, later in zip(calls, calls[50:], strict=False)) >= timedelta(minutes=1)
    refusals = [second for _, second, _ in times_by_order.values()]
    assert not [at for at in calls for refused in refusals if refused < at < refused + timedelta(seconds=3)]


@disturbed
async def test_a_small_tenant_does_not_wait_for_the_backlog_of_a_large_one(tmp_path, disturbance):
    world = World(lambda: None)
    async with Application(FAIRNESS, tmp_path, world.services, ("@task", "# deployed\n@task")) as app:
        for record in range(60):
            await app.workflow.start("large", record)
        await app.clock.settle()
        for record in range(5):
            await app.workflow.start("small", record)
        await app.live_through(disturbance, 15, 75)
        assert world.has_once(*(f"pushed small {record}" for record in range(5)))
        await app.clock.advance(400)
        assert world.has_once(*(f"pushed large {record}" for record in range(60)))


@pytest.mark.parametrize("state", ["retrying", "failed"])
async def test_an_import_that_fails_halfway_stores_each_order_once_after_a_deploy(tmp_path, state):
    is_deployed = False

    def break_halfway():
        if current_step().checkpoint == 500 and not is_deployed:
            raise ConnectionError

    world = World(break_halfway)
    world.row_ids = range(1, 1_001)
    async with Application(IMPORT, tmp_path, world.services, ("@task", "# deployed\n@task")) as app:
        started = await app.workflow.start("tea")
        await app.clock.advance(60 if state == "failed" else 0)
        assert len(world.imported) == 500
        is_deployed = True
        await app.deploy()
        if state == "failed":
            await (await app.client.get(started.id)).retry()
        await app.clock.advance(60)
    assert world.imported == list(world.row_ids)


@disturbed
async def test_batches_are_full_or_ten_seconds_old_and_have_each_item_once(tmp_path, disturbance):
    batches = []
    async with Application(BATCHES, tmp_path, {"search": SimpleNamespace(update=batches.append)}) as app:
        await app.workflow.start()
        for product in range(230):
            await app.client.send("changed", product, key="products")
        await app.live_through(disturbance, 5, 10 if disturbance == "cancel_and_retry" else 5)
    assert batches == [list(range(100)), list(range(100, 200)), list(range(200, 230))]


async def test_a_retry_batches_the_items_that_were_sent_while_the_run_was_cancelled(tmp_path):
    indexed = []
    async with Application(BATCHES, tmp_path, {"search": SimpleNamespace(update=indexed.extend)}) as app:
        execution = await app.workflow.start()
        for product in range(10):
            await app.client.send("changed", product, key="products")
            await app.clock.advance(4)
            if product == 3:
                await execution.cancel()
        await execution.retry()
        await app.clock.advance(60)
    assert indexed == list(range(10))


@pytest.mark.parametrize("disturbance", ["kill", "deploy"])
@pytest.mark.parametrize(("month", "day", "on_the_day"), [(4, 5, time(2, 30)), (10, 4, time(3))])
async def test_each_local_day_is_closed_once_when_the_clocks_change(tmp_path, disturbance, month, day, on_the_day):
    zone, one_day, closed = ZoneInfo("Australia/Sydney"), timedelta(days=1), []
    eve = datetime(2026, month, day - 1, 2, 30, tzinfo=zone)
    ticks = [eve, datetime.combine(eve + one_day, on_the_day, zone), eve + 2 * one_day]
    assert ticks[0].utcoffset() != ticks[-1].utcoffset()

    def close(_, date):
        closed.append((app.clock.moment, date))

    async with Application(TIME_ZONE, tmp_path, {"print": close}, start=eve - timedelta(hours=1)) as app:
        async with connect_hooked(app.client.path, clock=app.clock):
            pass  # the worker of a test stores no declared schedule
        await app.kill()
        await app.live_through(disturbance, 25.25 * 3_600, 30 * 3_600)  # in April, between the two 2:30s
    assert closed == [(tick.astimezone(UTC), tick.date() - one_day) for tick in ticks]
