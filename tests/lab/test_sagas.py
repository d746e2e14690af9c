"""Simulated sagas whose timing a plain test cannot set."""

import pytest

from tests.lab import sagas
from tests.lab.harness import check_cases


@pytest.mark.parametrize("number", [319, 380, 785])
def test_a_replay_does_not_overtake_the_end_of_hosted_code(number: int) -> None:
    check_cases(sagas.HARNESS, range(number, number + 1))
