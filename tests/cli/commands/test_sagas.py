"""Rollbacks in the terminal, and in scripts."""

import runpy
from contextlib import closing

import apsw
import pytest

import osprotocol
from osprotocol.errors import RunCancelledError

SHOP = """
from pathlib import Path
from osprotocol import Context, RetryLater, TerminalError, connect, current_step, step, workflow

@step(retry=1)
async def refund() -> None:
    if Path("outage").exists():
        raise TerminalError("the bank is down")
    if current_step().attempt == 1:
        raise RetryLater(0.2)
    Path("refunded").touch()

@workflow
async def order(ctx: Context) -> None:
    async with ctx.saga() as saga:
        saga.undo(refund)
        raise ValueError("out of stock")

async def end_parent(run_id: str) -> None:
    async with connect(worker=False) as client:
        await (await client.get(run_id)).cancel(graceful=False)

@workflow
async def item(ctx: Context, parent_id: str) -> None:
    async with ctx.saga() as saga:
        saga.undo(refund)
        await ctx.step(end_parent, parent_id)
        await ctx.sleep(3600)

@workflow
async def basket(ctx: Context) -> None:
    await ctx.run(item, ctx.id)
"""


@pytest.fixture(autouse=True)
def shop(folder):
    (folder / "shop.py").write_text(SHOP)


@pytest.fixture
def outage(folder):
    (folder / "outage").touch()


@pytest.fixture
def asking(osp, outage):
    return osp("run", "shop.py:order", "--no-wait", "--json", "--key", "a").json["id"]


def test_show_and_list_say_that_a_run_is_rolling_back(osp, asking):
    assert ["rolling back" in said.out for said in (osp("show", asking), osp("list"))] == [True, True]


def test_show_marks_an_undo_that_was_skipped(osp, asking):
    osp("respond", asking, "skip")
    osp("run", "shop.py:order", "--key", "a")
    assert "1.1.1\tundo\trefund\tskipped" in osp("show", asking).out


def test_force_without_a_worker_logs_the_skipped_undos(osp, asking):
    osp("cancel", asking, "--force")
    assert "skipped or cut off: refund (1.1.1)" in osp("logs", asking).out


@pytest.mark.parametrize(("answers", "status"), [('["skip"]', "awaiting"), ('{"The undo": "skip"}', "failed")])
def test_a_file_answers_a_rollback_only_by_its_prompt(osp, folder, outage, answers, status):
    (folder / "answers.json").write_text(answers)
    assert osp("run", "shop.py:order", "--answers", "answers.json", "--no-wait", "--json").json["status"] == status


def test_run_stays_for_the_rollback_of_a_child(osp, folder):
    osp("run", "shop.py:basket")
    assert (folder / "refunded").exists()


def test_a_script_stays_for_the_rollback_of_a_child(folder):
    with pytest.raises(RunCancelledError):
        osprotocol.run(runpy.run_path("shop.py")["basket"])
    assert (folder / "refunded").exists()


def test_a_script_names_a_child_whose_rollback_needs_a_person(outage, caplog):
    with pytest.raises(RunCancelledError):
        osprotocol.run(runpy.run_path("shop.py")["basket"])
    assert "needs a person or another worker; see: osp show" in caplog.text


def test_a_restored_saga_says_what_a_cancel_would_undo(osp, asking):
    osp("backup", "copy.db")
    osp("--db", "copy.db", "run", "shop.py:order", "--no-wait", "--key", "a")
    assert "A cancel runs the undos" in osp("--db", "copy.db", "inbox", "--kind", "attention", "--json").out


def test_force_ends_a_saga_whose_journal_is_damaged(osp, asking):
    with closing(apsw.Connection(".osp/runs.db")) as file:
        file.execute("UPDATE journal SET value = 'x' WHERE type = 'saga.undo-registered'")
    osp("cancel", asking, "--force")
    assert "too damaged to list the skipped undos" in osp("logs", asking).out
