"""The gauges for scaling, and for work that does not happen."""

import asyncio
import re
from datetime import timedelta
from pathlib import Path

import pytest

from osprotocol import Context, Limit, connect, step, testing, workflow
from osprotocol.server import metrics
from tests.server.backlog import FACTS, MINUTE, ZEROS, gauges, scaled, the_last_worker_dies

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("fact", FACTS)
async def test_without_a_worker(fact):
    async with testing.connect(autojump=False, worker=False) as client:
        await fact(client)


async def test_a_run_whose_rate_limit_allows_it_is_ready_after_the_last_worker_has_gone(tmp_path):
    clock, limited = testing.VirtualClock(), scaled.with_options(limit=Limit(starts=1, per_ms=60_000))
    async with testing.connect(path=tmp_path / "runs.db", clock=clock, autojump=False):
        await (await limited.start()).result
        await limited.start()
    async with testing.connect(path=tmp_path / "runs.db", clock=clock, autojump=False, worker=False) as client:
        assert (await gauges(client))["runs_ready"] == 0
        await client.clock.advance(2 * MINUTE)
        assert (await gauges(client))["runs_ready"] == 1


async def test_a_dead_worker_does_not_count_and_its_run_is_ready(tmp_path):
    async with testing.connect(path=tmp_path / "runs.db", autojump=False, worker=False) as client:
        await the_last_worker_dies(client, testing.connect(beside=client, autojump=False))


async def test_a_sleeping_run_needs_no_worker():
    async with testing.connect(autojump=False, always_park=True) as client:
        await scaled.start(3_600)
        await client.clock.settle()
        assert await gauges(client) == ZEROS | {"workers": 1, "queue_workers": 1}


async def test_a_full_worker_has_executing_and_ready_runs(tmp_path):
    began, release = asyncio.Event(), asyncio.Event()

    @step
    async def hold() -> None:
        began.set()
        await release.wait()

    @workflow(name="held")
    async def held(ctx: Context) -> None:
        await ctx.step(hold)

    async with connect(tmp_path / "runs.db", concurrency=1) as client:
        await held.start()
        await began.wait()
        await held.start()
        found = await gauges(client, "held")
        release.set()
    assert (found["runs_executing"], found["runs_ready"], found["workers"]) == (1, 1, 1)


async def test_a_schedule_is_overdue_since_its_first_skipped_tick():
    async with testing.connect(autojump=False) as client:
        await client.schedule("scaled", MINUTE, scaled.create_run(3_600))
        await client.clock.advance(timedelta(minutes=5, seconds=30))
        assert (await gauges(client))["schedule_overdue_seconds"] == 210


def test_the_manual_has_every_metric():
    page = (Path(__file__).parents[2] / "docs" / "monitoring.md").read_text()
    names = set(re.findall(r'"(osp_\w+)"', Path(metrics.__file__).read_text()))
    assert {name.removesuffix("_total") for name in re.findall(r"^\| `(osp_\w+)", page, re.MULTILINE)} == names
