"""Simulated worlds that all have limits on steps. They keep every rule, and reach the situations that matter."""

import random

import pytest

from tests.lab.sim.crossings.features import STEP_LIMITS, features_of, with_needs
from tests.lab.sim.crossings.rollbacks import Rollbacks
from tests.lab.sim.crossings.story import Crossing
from tests.lab.simulation import play_worlds

_WORLDS = 20
_MARKS = (
    *(f"a step waited: {reason}" for reason in ("concurrency", "rate", "pause")),
    *("a step filled its limit", "a step used up its rate", "a step began after a pause"),
    *("a cleanup waited for a limit", "an undo waited for a limit"),
)


def _crossing(number: int) -> Crossing:
    return Crossing(f"limited {number}", features_of(number) | with_needs([*STEP_LIMITS], random.Random(0)))


def _rollbacks(number: int) -> Crossing:
    return Rollbacks(number, limit_share=1)


@pytest.mark.parametrize("world_of", [_crossing, _rollbacks], ids=["crossings", "sagas"])
def test_the_rules_hold_under_step_limits(world_of) -> None:
    tally = play_worlds(world_of, _WORLDS)
    assert [mark for mark in _MARKS if not tally.marks[mark]] == []
