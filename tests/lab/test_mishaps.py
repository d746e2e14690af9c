"""Small worlds with one mishap each. They keep every rule, and reach the situations that the mishap is drawn for."""

import random

import pytest

from tests.lab.harness import Tally
from tests.lab.sim.crossings.features import MISHAPS, with_needs
from tests.lab.sim.crossings.story import Crossing
from tests.lab.simulation import play

_MARKS_BY_MISHAP = {
    "code.approval_uses": ("a denial cancelled its run", "careful code went on after a denial"),
    "event.outage": ("a retry tried the work whose failure it had replayed",),
    "event.slow_work": ("undo running: closed by itself",),
    "event.fix": ("a rollback finished after its bug was fixed",),
    "event.cancel_at_end": ("rollback: cancel",),
}
_WORLDS = 12


@pytest.mark.parametrize("mishap", MISHAPS)
def test_the_rules_hold_in_a_mishap(mishap: str) -> None:
    tally = Tally()
    features = with_needs(["client.start", "ctx.step", mishap], random.Random(0))
    for number in range(_WORLDS):
        play(Crossing(f"{mishap} {number}", features), tally)
    assert [mark for mark in _MARKS_BY_MISHAP[mishap] if not tally.marks[mark]] == []
