"""Workers in the console: their code, their capacity and the runs that they hold."""

import asyncio
import re
import socket
import threading
from contextlib import asynccontextmanager
from datetime import timedelta

import pytest

from osprotocol import Context, step, testing, workflow
from osprotocol._foundation import limits
from tests.patience import PATIENCE_S
from tests.server.console.visits import HOSTILE, opened, text_of
from tests.server.security.world import ROLES, world

pytestmark = pytest.mark.slow

began, released = threading.Semaphore(0), threading.Event()


@step(timeout=3_600)
def occupy_thread() -> None:
    began.release()
    released.wait(PATIENCE_S)


@workflow(name="page-occupying", version="2027.1")
async def occupying(ctx: Context) -> None:
    await ctx.step(occupy_thread)


@workflow(name="page-idle")
async def idle(ctx: Context) -> None:
    """Never started: a user who may see only this one sees none of the runs."""


@asynccontextmanager
async def busy(made, runs=1):
    """Keeps runs in a step until the block ends, and lets the worker report that."""
    released.clear()
    try:
        executions = [await made.client.start(occupying) for _ in range(runs)]
        for _ in executions:
            assert await asyncio.to_thread(began.acquire, timeout=PATIENCE_S)
        await beat(made)
        yield executions
    finally:
        released.set()
    for execution in executions:
        await execution.wait()


def pass_time(made, **period):
    made.client.clock.set(made.client.clock.moment + timedelta(**period))


async def beat(made):
    """Lets the time between two heartbeats of a busy worker pass, which is too short for those of an idle one."""
    pass_time(made, seconds=3)
    made.client._engine._membership._send_heartbeat()
    await made.client._engine.writer.drain()


async def add_worker_of_earlier_release(made, name="old-host:1"):
    """Adds a row without the later columns. It holds no lock, so it counts as dead."""
    now = made.client.clock.now()
    row = ("old", name, now, now, "{}")
    await made.client._engine.writer.execute(lambda transaction: transaction.rows("add_worker", *row))


def section(page, name):
    found = re.search(rf'<(section|details)[^>]* id="{name}".*?</\1>', page, re.DOTALL)
    return found[0] if found else ""


async def listed(made, person="viewer"):
    """The text of the table of current workers."""
    return text_of(section((await opened(made, person, "/workers"))[1], "current"))


@pytest.mark.parametrize("role", ROLES)
@pytest.mark.parametrize("path", ["/workers", "/schedules"])
async def test_every_role_finds_the_page_in_the_main_navigation(role, path):
    async with world() as made:
        _, page = await opened(made, role, path)
        navigation = re.search(r'<nav class="nav".*?</nav>', page, re.DOTALL)[0]
        assert re.findall(r'href="([^"]+)" aria-current', navigation) == [path]


async def test_a_stranger_is_sent_to_sign_in():
    async with world() as made, made.http() as http:
        (worker,) = await made.client.workers()
        for path in ("/workers", f"/workers/{worker.id}"):
            assert (await http.get(path)).headers["location"].startswith("/sign-in")


async def test_a_row_has_host_queues_code_version_and_age(open_world):
    async with open_world(queues=["default", "mail"]) as made:
        pass_time(made, hours=3)
        await beat(made)
        row = rf"{re.escape(socket.gethostname())}:\d+ alive default(,| and) mail [0-9a-f]{{7}} .* no runs 3 h"
        assert re.search(row, await listed(made))


async def test_a_row_says_how_much_of_the_capacity_is_in_use(open_world):
    async with open_world(concurrency=5) as made, busy(made, runs=2):
        assert re.search(r"2 of 5 slots 2 of \d+ threads 2 runs", await listed(made))


async def test_a_worker_that_has_become_idle_says_so_with_its_next_heartbeat():
    async with world(concurrency=5) as made:
        async with busy(made):
            assert "1 of 5 slots" in await listed(made)
        await made.client.clock.settle()
        await beat(made)
        assert "0 of 5 slots no runs" in await listed(made)


@pytest.mark.parametrize("stored", [None, "{", "[]", '{"slots": {"busy": "many"}}'])
async def test_a_capacity_that_is_missing_or_damaged_is_unknown(stored):
    """Workers up to release 0.5.0 report none."""
    async with world() as made:
        engine, now = made.client._engine, made.client.clock.now()
        engine._membership.stop_checks()
        key = engine._membership._registered_key
        await engine.writer.execute(lambda transaction: transaction.execute("touch_worker", key, now, 0, stored))
        assert "capacity unknown" in await listed(made)


async def test_a_row_leads_to_the_runs_that_the_worker_holds(open_world):
    async with open_world() as made:
        await (await made.client.start(idle)).wait()
        async with busy(made, runs=2) as executions:
            browser, page = await opened(made, "viewer", "/workers")
            page = (await browser.get(re.search(r'href="([^"]+)#runs"', page)[1])).text
            assert re.findall(r'<tr data-id="(\w+)"', page) == [run.id for run in executions]


async def test_a_worker_with_more_runs_than_a_page_says_how_many_it_has(monkeypatch):
    async with world() as made, busy(made, runs=3):
        (worker,) = await made.client.workers()
        monkeypatch.setattr(limits, "PAGE_SIZE", 2)
        assert "These are 2 of its 3 runs." in (await opened(made, "viewer", f"/workers/{worker.id}"))[1]


async def test_the_page_of_a_worker_has_the_version_of_each_workflow():
    async with world() as made:
        (worker,) = await made.client.workers()
        _, page = await opened(made, "viewer", f"/workers/{worker.id}")
        assert "page-occupying default 2027.1 yes" in text_of(page)


async def test_a_stopped_worker_is_folded_away():
    async with world() as made:
        async with testing.connect(beside=made.client):
            assert "2 workers are running on 1 host." in text_of((await opened(made, "viewer", "/workers"))[1])
        _, page = await opened(made, "viewer", "/workers")
        assert section(page, "current").count("<tr data-id") == 1
        assert section(page, "past").startswith('<details class="card fold" id="past"><summary>1 stopped worker<')


async def test_a_dead_worker_comes_first_for_an_hour_and_is_then_folded_away():
    async with world() as made:
        await add_worker_of_earlier_release(made, "zulu:1")
        assert re.search("zulu:1 dead .* alive", await listed(made))
        pass_time(made, minutes=61)
        assert "zulu:1" in section((await opened(made, "viewer", "/workers"))[1], "past")


async def test_a_blocked_worker_says_why():
    async with world() as made, busy(made):
        made.client._engine._membership.stop_checks()
        pass_time(made, seconds=12)
        assert "It has not responded for 12 s" in await listed(made)


async def test_without_workers_the_page_says_how_one_is_started():
    async with world(worker=False) as made:
        assert "osp worker TARGET" in (await opened(made, "viewer", "/workers"))[1]


async def test_an_unknown_worker_is_not_found():
    async with world() as made:
        assert (await (await made.browser("viewer")).get("/workers/nobody")).status_code == 404


@pytest.mark.parametrize("path", ["/workers", "/workers/old"])
async def test_the_name_of_a_worker_stays_text(path):
    async with world() as made:
        await add_worker_of_earlier_release(made, HOSTILE)
        _, page = await opened(made, "viewer", path)
        assert ("&lt;script&gt;" in page, "<script>alert" in page, "\u202e" in page) == (True, False, False)


async def test_a_limited_user_sees_nothing_of_other_workflows():
    """Not their names, versions or runs, nor the capacity that they use."""
    async with world() as made, busy(made) as (execution,):
        await made.services.users.add("lim", ["viewer"], workflows=[idle.name], by="setup")
        (worker,) = await made.client.workers()
        paths = ("/workers", f"/workers/{worker.id}")
        facts = (occupying.name, "2027.1", execution.id, "slots", "1 run")
        for person, expected in (("viewer", facts), ("lim", ())):
            pages = "".join([(await opened(made, person, path))[1] for path in paths])
            assert tuple(fact for fact in facts if fact in pages) == expected


async def test_a_limited_user_does_not_find_a_worker_without_their_workflows():
    async with world() as made:
        await add_worker_of_earlier_release(made)
        await made.services.users.add("lim", ["viewer"], workflows=[idle.name], by="setup")
        browser, page = await opened(made, "lim", "/workers")
        assert ("old-host" in page, (await browser.get("/workers/old")).status_code) == (False, 404)
