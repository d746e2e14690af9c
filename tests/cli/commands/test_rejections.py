"""An unread rejection in the terminal."""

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
    [('["reject", "retry"]', "awaiting"), ('{"Pay?": "reject", "was stopped before": "retry"}', "completed")],
)
def test_a_file_overrides_a_rejection_only_by_its_prompt(osp, folder, answers, status):
    (folder / "answers.json").write_text(answers)
    assert osp("run", "shop.py:payout", "--answers", "answers.json", "--no-wait", "--json").json["status"] == status


def test_run_advises_a_cancel_before_it_says_how_to_continue(osp, folder):
    (folder / "answers.json").write_text('["reject"]')
    said = osp("run", "shop.py:payout", "--answers", "answers.json", "--no-wait")
    assert said.err.index(" cancel ") < said.err.index("to continue anyway: respond")
