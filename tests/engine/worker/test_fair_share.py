"""Idle workers share the runs that become ready together."""

import pytest

from osprotocol._engine.worker import fair_share
from tests.engine.worker.fair_shares import BATCHES, RUNS, check_shares, children, gate, page, pages, workers
from tests.processes.waiting import until


@pytest.mark.slow
@pytest.mark.parametrize("batch", BATCHES)
async def test_each_worker_takes_about_its_share(tmp_path, batch, monkeypatch):
    await check_shares(tmp_path / "runs.db", batch, monkeypatch)


@pytest.mark.slow
async def test_workers_that_selected_a_workflow_share_its_children(tmp_path, monkeypatch):
    await check_shares(tmp_path / "runs.db", children, monkeypatch, frozenset({"shared-book"}))


@pytest.mark.slow
@pytest.mark.parametrize("batch", BATCHES)
async def test_a_worker_takes_what_the_others_have_no_room_for(tmp_path, batch, monkeypatch):
    monkeypatch.setattr(fair_share, "_FIRST_WAIT_S", 0.01)
    async with workers(tmp_path / "runs.db", [100, 1, 1]) as (clients, found):
        await batch(tmp_path / "runs.db", clients)
        await until(lambda: sum(pages(found)) == RUNS)


async def test_quick_runs_do_not_wait_for_workers_that_take_none(tmp_path, monkeypatch):
    monkeypatch.setattr(fair_share, "_FIRST_WAIT_S", 3_600.0)
    async with workers(tmp_path / "runs.db", [100, 1]) as (clients, found):
        found[1].accepts = False
        gate[0].set()
        for run_id in await clients[0].start_many(page, range(RUNS)):
            await (await clients[0].get(run_id)).result
