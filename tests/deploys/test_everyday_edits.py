"""On SQLite, `osp check` predicts what an everyday edit does, and its advice continues every run in one deploy."""

import re
from dataclasses import replace
from pathlib import Path

import pytest

from tests.deploys.edits import EDITS, Edit, decorate
from tests.deploys.rollout import CASES, roll_out
from tests.oracle.search import sqlite


@pytest.mark.slow
@pytest.mark.parametrize(("edit", "is_live_first"), CASES)
def test_one_deploy_continues_every_order(edit: Edit, is_live_first: bool, tmp_path: Path) -> None:
    with sqlite() as database:
        roll_out(edit, is_live_first, database, tmp_path)


@pytest.mark.slow
def test_ignoring_a_changed_amount_makes_refunds_wrong_as_the_check_warns(tmp_path: Path) -> None:
    def ignore(edit: Edit, output: str) -> str:
        assert re.search(r"(old|recorded) result", output)
        return decorate("charge", "ignore_changes")(edit, output)

    with sqlite() as database, pytest.raises(AssertionError, match="2400 cents are left"):
        roll_out(replace(EDITS["tax argument"], remedy=ignore), False, database, tmp_path)
