"""Denials and `four_eyes` in the terminal."""

import sqlite3
from contextlib import closing

import pytest

SHOP = """
from osprotocol import Context, workflow

@workflow
async def payout(ctx: Context) -> None:
    await ctx.wait_for_approval("Pay?")
    await ctx.step(str.upper, "paid")

@workflow
async def guarded(ctx: Context, amount: int) -> None:
    (await ctx.wait_for_approval("Pay?", four_eyes=True)).require()
"""


@pytest.fixture(autouse=True)
def shop(folder):
    (folder / "shop.py").write_text(SHOP)


def test_run_names_the_line_that_discards_a_rejection(osp, folder):
    (folder / "answers.json").write_text('["reject"]')
    said = osp("run", "shop.py:payout", "--answers", "answers.json")
    assert "shop.py:6 discards it" in " ".join(said.err.split())


def test_run_has_its_person(osp):
    assert osp("run", "shop.py:guarded", "5", "--no-wait", "--json").json["status"] == "awaiting"


def test_each_has_its_person(osp, folder):
    (folder / "amounts.jsonl").write_text("5\n")
    [run_id] = osp("run", "shop.py:guarded", "--no-wait", "--each", "amounts.jsonl").out.split()
    with closing(sqlite3.connect(next(folder.rglob("runs.db")))) as database:
        assert database.execute("SELECT has_unnamed_starter FROM runs WHERE id = ?", (run_id,)).fetchall() == [(None,)]
