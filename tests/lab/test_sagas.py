"""Simulated sagas whose timing a plain test cannot set."""

import pytest

from tests.lab import sagas
from tests.lab.harness import check_cases


@pytest.mark.parametrize("number", [319, 380, 785, 1043, 1228])
def test_a_replay_does_not_overtake_the_end_of_hosted_code(number: int) -> None:
    check_cases(sagas.HARNESS, range(number, number + 1))


def test_a_stopped_branch_waits_for_its_child_until_the_cancel_in_a_replay_too() -> None:
    check_cases(sagas.HARNESS, range(1403, 1404))


def test_halted_code_registers_no_undo_after_its_rollback() -> None:
    check_cases(sagas.HARNESS, range(1362, 1363))


@pytest.mark.parametrize("number", [1083, 1999])
def test_a_crash_does_not_end_a_stopped_inner_group_early(number: int) -> None:
    check_cases(sagas.HARNESS, range(number, number + 1))
