"""Simulated sagas whose timing a plain test cannot set."""

import pytest

from tests.lab.harness import Tally
from tests.lab.sim.crossings.rollbacks import Rollbacks
from tests.lab.simulation import play


def _check(number: int) -> None:
    # Each of these would change the timing.
    play(Rollbacks(number, mishap_share=0, limit_share=0, checkpoint_share=0, cleanup_share=0), Tally())


@pytest.mark.parametrize("number", [319, 380, 785, 1043, 1228])
def test_a_replay_does_not_overtake_the_end_of_hosted_code(number: int) -> None:
    _check(number)


def test_a_stopped_branch_waits_for_its_child_until_the_cancel_in_a_replay_too() -> None:
    _check(1403)


def test_halted_code_registers_no_undo_after_its_rollback() -> None:
    _check(1362)


@pytest.mark.parametrize("number", [1083, 1999])
def test_a_crash_does_not_end_a_stopped_inner_group_early(number: int) -> None:
    _check(number)
