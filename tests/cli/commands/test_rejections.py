"""An unread rejection in the terminal."""

import subprocess
import sys

import pytest

SHOP = """
from osprotocol import Context, workflow

@workflow
async def payout(ctx: Context) -> None:
    await ctx.wait_for_approval("Pay?")
    await ctx.step(str.upper, "paid")
"""


@pytest.fixture(autouse=True)
def shop(folder):
    (folder / "shop.py").write_text(SHOP)


@pytest.mark.parametrize(
    ("answers", "status"),
    [
        ('["reject", "retry"]', "awaiting"),
        ('{"Pay?": "reject"}', "awaiting"),
        ('{"Pay?": "reject", "was stopped before": "retry"}', "completed"),
    ],
)
def test_a_file_overrides_a_rejection_only_by_its_prompt(osp, folder, answers, status):
    (folder / "answers.json").write_text(answers)
    assert osp("run", "shop.py:payout", "--answers", "answers.json", "--no-wait", "--json").json["status"] == status


@pytest.mark.slow
def test_check_accepts_the_fix_that_the_request_advises(osp, folder):
    (folder / "answers.json").write_text('["reject"]')
    osp("run", "shop.py:payout", "--answers", "answers.json", "--no-wait")
    approval = 'await ctx.wait_for_approval("Pay?")'
    (folder / "fixed.py").write_text(SHOP.replace(approval, f"({approval}).require()"))
    assert subprocess.run([sys.executable, "-m", "osprotocol", "check", "fixed.py"], check=False).returncode == 0


def test_run_advises_a_cancel_before_it_says_how_to_continue(osp, folder):
    (folder / "answers.json").write_text('["reject"]')
    said = osp("run", "shop.py:payout", "--answers", "answers.json", "--no-wait")
    assert said.err.index(" cancel ") < said.err.index("to continue anyway: respond")
