"""Real workers under a step limit are killed, stopped, evicted and replaced by a deploy, on both engines."""

import asyncio
import signal

import pytest

from tests.patience import PATIENCE_S
from tests.postgres.conftest import server  # noqa: F401 - a fixture
from tests.postgres.step_rows import count, is_empty
from tests.processes.site import ENGINES, exit_code, named, site_on
from tests.processes.waiting import until, worker_of

pytestmark = pytest.mark.slow

_CODE = """
from osprotocol import Limit, RetryLater

def note(what):
    with open("calls", "a") as calls:
        print(what, os.getpid(), file=calls)

@step(name="label", retry=0, limit={limit})
async def label():
    note("begin")
    try:
        if {refuses}:
            raise RetryLater(86_400, pause_limit=True)
        while not Path("go").exists():
            await asyncio.sleep(0.01)
    finally:
        note("end")

@workflow(name="buy")
async def buy(ctx):
    await ctx.step(label)
"""
_ONE_A_DAY = "Limit(3, starts=1, per=86_400)"


@pytest.fixture(params=ENGINES)
def site(request, tmp_path):
    made = site_on(request, tmp_path)
    made.touch("calls")
    yield made
    made.close()


def calls(site):
    return [line.split() for line in (site.folder / "calls").read_text(encoding="utf-8").splitlines()]


def begun(site, process):
    return calls(site).count(["begin", str(process.pid)])


def peak(site):
    """Return the most calls that were executing at once."""
    executing, most = [], 0
    for what, pid in calls(site):
        if what == "begin":
            executing.append(pid)
        elif what == "end" and pid in executing:
            executing.remove(pid)
        elif what == "killed":
            executing = [other for other in executing if other != pid]
        most = max(most, len(executing))
    return most


async def deploy(site, client, limit, *, refuses=False):
    return await site.worker(client, site.write(_CODE.format(limit=limit, refuses=refuses)), "--grace", "0.1")


async def start(client, number):
    return [await client.start(named("buy")) for _ in range(number)]


async def stop(process):
    process.terminate()
    await exit_code(process)


async def finish(site, runs):
    """Let the calls return, and wait until the runs have completed and have left no row."""
    site.touch("go")
    async with asyncio.timeout(PATIENCE_S):
        for run in runs:
            await run.result
        await until(lambda: is_empty(site.url))


async def two_of_four_executing(site, client):
    holder = await deploy(site, client, "Limit(2)")
    runs = await start(client, 4)
    await until(lambda: begun(site, holder) == count(site.url, "step_waits") == 2)
    return holder, runs


@pytest.mark.parametrize("ending", ["SIGKILL", "SIGTERM"])
async def test_the_slots_of_a_worker_pass_on_when_it_ends(site, ending):
    async with site.client() as client:
        holder, runs = await two_of_four_executing(site, client)
        heir = await deploy(site, client, "Limit(2)")
        assert begun(site, heir) == 0
        if ending == "SIGKILL":
            with (site.folder / "calls").open("a") as file:
                print("killed", holder.pid, file=file)
        holder.send_signal(getattr(signal, ending))
        await until(lambda: begun(site, heir) >= 2)
        await finish(site, runs)
    assert peak(site) == 2


async def test_the_next_worker_frees_the_slots_of_the_only_one(site):
    async with site.client() as client:
        holder, runs = await two_of_four_executing(site, client)
        holder.kill()
        heir = await deploy(site, client, "Limit(2)")
        await until(lambda: begun(site, heir) >= 2)
        await finish(site, runs)


async def test_an_evicted_worker_keeps_no_slot(site):
    async with site.client() as client:
        holder, runs = await two_of_four_executing(site, client)
        await client.evict((await worker_of(client, holder.pid)).id)
        await until(lambda: begun(site, holder) >= 4)
        await finish(site, runs)
    assert peak(site) == 2


async def three_parked(site, client, *, refuses=False):
    """Return a worker, and the runs that it has parked for a day: behind a rate, or behind a pause."""
    old = await deploy(site, client, "Limit(3)" if refuses else _ONE_A_DAY, refuses=refuses)
    site.touch("go")
    [first] = await start(client, 1)
    await first.wait()
    (site.folder / "go").unlink()
    runs = await start(client, 3)
    await until(lambda: count(site.url, "step_waits JOIN runs ON key = run WHERE owner IS NULL") == 3)
    return old, runs


async def replace(site, client, old, limit, *, overlaps):
    if not overlaps:
        await stop(old)
    new = await deploy(site, client, limit)
    await stop(old)
    return new


@pytest.mark.parametrize("overlaps", [False, True], ids=["restart", "rolling"])
@pytest.mark.parametrize(
    ("limit", "at_once"),
    [("Limit(3, starts=9, per=86_400)", 3), ("Limit(1)", 1), ("Limit(2, name='carrier')", 2), ("None", 3)],
    ids=["raised", "lowered", "renamed", "removed"],
)
async def test_a_deploy_reaches_the_runs_that_are_parked_behind_a_rate(site, limit, at_once, overlaps):
    async with site.client() as client:
        old, runs = await three_parked(site, client)
        new = await replace(site, client, old, limit, overlaps=overlaps)
        await until(lambda: begun(site, new) >= at_once)
        await finish(site, runs)
    assert peak(site) == at_once


@pytest.mark.parametrize("limit", ["Limit(3, name='carrier')", "None"], ids=["renamed", "removed"])
async def test_a_deploy_without_the_paused_limit_frees_its_runs(site, limit):
    async with site.client() as client:
        old, runs = await three_parked(site, client, refuses=True)
        await replace(site, client, old, limit, overlaps=True)
        site.touch("go")
        assert [await run.wait(PATIENCE_S) for run in runs] == ["completed"] * 3


async def test_a_deploy_with_other_numbers_keeps_a_pause(site):
    async with site.client() as client:
        old, _ = await three_parked(site, client, refuses=True)
        new = await replace(site, client, old, "Limit(9)", overlaps=False)
        await until(lambda: count(site.url, "step_limits WHERE runs = 9 AND paused_until IS NOT NULL") == 1)
        assert (begun(site, new), count(site.url, "step_waits")) == (0, 3)
