"""Simulated worlds with long cleanups and final timeouts. They keep every rule, and reach what matters."""

import random

from tests.lab.sim.crossings.features import CLEANUPS, with_needs
from tests.lab.sim.crossings.release import WATCHFUL
from tests.lab.sim.crossings.story import Crossing
from tests.lab.simulation import play_worlds

_BESIDE = ((), (WATCHFUL,), ("event.rollback",), (WATCHFUL, "step.limit"), ("workflow.limit",))
_MARKS = (
    *("a cleanup was parked", "a cleanup lost its worker", "a cleanup met other code"),
    *("a cleanup took over ten seconds", "a cancel met a thread at work", "a cancel followed a timeout"),
    *("a run failed for its timeout after its cleanup", "a final timeout rolled a saga back"),
    "a timeout restarted the steps of a child",
)


def _long_cleanups(number: int) -> Crossing:
    features = ["client.start", "ctx.step", *CLEANUPS, *_BESIDE[number % len(_BESIDE)]]
    return Crossing(f"cleanups {number}", with_needs(features, random.Random(0)))


def test_the_rules_hold_for_long_cleanups() -> None:
    tally = play_worlds(_long_cleanups, 40)
    assert [mark for mark in _MARKS if not tally.marks[mark]] == []
