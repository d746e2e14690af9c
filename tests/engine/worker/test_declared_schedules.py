"""What becomes of the schedules that decorators declare while workers of several versions come and go."""

import asyncio
from contextlib import AsyncExitStack
from datetime import timedelta
from functools import partial
from unittest import mock

import pytest

from osprotocol import Context, run, task, testing, workflow
from osprotocol._engine.worker import membership
from osprotocol._engine.worker.versions import own_definitions
from osprotocol.connect import connect, connect_hooked
from osprotocol.workflow import known_workflows
from tests.postgres.conftest import server  # noqa: F401 - a fixture
from tests.postgres.harness import PostgresHarness
from tests.processes.site import ENGINES

HOUR, DAY = timedelta(hours=1), timedelta(days=1)


@pytest.fixture(autouse=True)
def _own_workflows():
    with mock.patch.dict(known_workflows(), clear=True):
        yield


def clean_up(days: int = 30) -> int:
    return days


class Site:
    """Workers in this process. Each keeps the declarations that it started with."""

    def __init__(self, client, url, stack):
        self.client, self._url, self._stack = client, url, stack
        self._definitions = {}
        self._workers = []

    def definitions_of(self, worker):
        return self._definitions.setdefault(worker, own_definitions(worker))

    async def worker(self, schedule=None, *, has_workflow=True):
        known_workflows().clear()
        if has_workflow:
            task(schedule=schedule)(clean_up)
        client = connect_hooked(self._url, clock=self.client.clock, ids=self.client.ids, durability="off")
        self._workers.append(await self._stack.enter_async_context(client))
        return client

    async def rules(self):
        """The stored rules, once every worker has looked at the others."""
        for client in self._workers:
            if not client._engine._closed:
                client._engine._membership._revision = None
                await client._engine._membership._refresh_workers()
        return [one.info.rule_text for one in await self.client.schedules()]

    async def info(self):
        [schedule] = await self.client.schedules()
        return schedule.info


async def open_on_sqlite(stack):
    client = await stack.enter_async_context(testing.connect(worker=False, autojump=False))
    return client, client.path


async def open_on_postgres(server_url, stack):
    harness = await stack.enter_async_context(PostgresHarness(server_url))
    await harness.client.close()
    return await harness.connect(worker=False), harness.url


@pytest.fixture(params=ENGINES)
def open_site(request):
    if request.param == "sqlite":
        return open_on_sqlite
    return partial(open_on_postgres, request.getfixturevalue("server").url)


def with_site(check):
    async def test(open_site):
        async with AsyncExitStack() as stack:
            patch = stack.enter_context(mock.patch.object(membership, "own_definitions"))
            site = Site(*await open_site(stack), stack)
            patch.side_effect = site.definitions_of
            await check(site)

    return test


@with_site
async def test_a_restart_keeps_the_interval_and_a_tick_starts_one_run(site):
    await (await site.worker(HOUR)).close()
    ticks, clock = (await site.info()).next_ticks, site.client.clock
    await clock.advance(HOUR / 2)
    await (await site.worker(HOUR)).close()
    assert (await site.info()).next_ticks == ticks
    await clock.advance(HOUR / 2)
    for _ in range(2):
        worker = await site.worker(HOUR)
        await worker._engine.writer.execute(lambda transaction: None)  # after its first look at the timers
        assert await (await worker.get((await site.info()).last_run)).result == 30
        await worker.close()
    assert len(await site.client.runs()) == 1


@with_site
async def test_a_paused_schedule_stays_paused_under_a_new_rule(site):
    await (await site.worker(HOUR)).close()
    await (await site.client.schedules())[0].pause()
    await site.worker(DAY)
    info = await site.info()
    assert (info.rule_text, info.next_ticks, info.is_declared) == ("every 1d", (), True)


@with_site
async def test_old_code_that_restarts_does_not_undo_a_rule_but_a_rollback_does(site):
    old = await site.worker(HOUR)
    new = await site.worker(DAY)
    await old.close()
    await site.worker(HOUR)
    assert await site.rules() == ["every 1d"]
    await new.close()
    assert await site.rules() == ["every 1h"]


@with_site
async def test_a_schedule_is_removed_when_the_last_worker_that_declares_it_has_gone(site):
    old = await site.worker(HOUR)
    await site.worker()
    assert await site.rules() == ["every 1h"]
    await old.close()
    assert await site.rules() == []


@with_site
async def test_a_worker_without_the_workflow_removes_nothing(site):
    await (await site.worker(HOUR)).close()
    await site.worker(has_workflow=False)
    assert await site.rules() == ["every 1h"]


@with_site
async def test_a_schedule_that_was_made_by_hand_is_not_touched(site):
    await site.client.schedule("clean_up", DAY, task(clean_up).create_run(7))
    with mock.patch("logging.Logger.warning") as warning:
        await (await site.worker(HOUR)).close()
    await site.worker()
    assert await site.rules() == ["every 1d"]
    assert sum("made by hand" in call.args[0] for call in warning.call_args_list) == 1


async def test_a_test_client_stores_no_schedule():
    task(schedule=HOUR)(clean_up)
    async with testing.connect() as client:
        assert await client.schedules() == []


def test_a_one_off_run_neither_stores_nor_removes_a_schedule(tmp_path, monkeypatch):
    async def names(*, worker):
        async with connect(worker=worker) as client:
            return [one.name for one in await client.schedules()]

    @workflow(schedule="@yearly")
    async def report(ctx: Context) -> None: ...

    monkeypatch.setenv("OSP_URL", str(tmp_path / "runs.db"))
    task(schedule=HOUR)(clean_up)
    assert asyncio.run(names(worker=True)) == ["clean_up", "report"]
    task(name="other", schedule=HOUR)(clean_up)
    run(task(clean_up))
    assert asyncio.run(names(worker=False)) == ["clean_up", "report"]
