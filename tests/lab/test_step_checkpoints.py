"""Simulated worlds whose steps all save checkpoints. They keep every rule, and reach the situations that matter."""

import random

import pytest

from tests.lab.sim.crossings.features import CHECKPOINTS, features_of, with_needs
from tests.lab.sim.crossings.rollbacks import Rollbacks
from tests.lab.sim.crossings.story import Crossing
from tests.lab.simulation import play_worlds

_ALL = with_needs([*CHECKPOINTS], random.Random(0))
_EVENTS = (("event.deploy",), ("event.restore",), (), ("client.evict",))
_CONTINUED_AFTER = (
    *("an error", "a hang", "a deploy", "the loss of its run"),
    *("the retry of a cancelled run", "the retry of a failed run"),
)
_MARKS = (
    *(f"an import continued after {cause}" for cause in _CONTINUED_AFTER),
    *("an import started over after other work", "an import started over after work of a parent"),
    "an import was idle for too long",
)


def _long_imports(number: int) -> Crossing:
    features = with_needs(["client.start", "ctx.step", *_EVENTS[number % len(_EVENTS)]], random.Random(0))
    return Crossing(f"imports {number}", _ALL | features)


def _crossing(number: int) -> Crossing:
    return Crossing(f"checkpoints {number}", features_of(number) | _ALL)


def _rollbacks(number: int) -> Crossing:
    return Rollbacks(number, checkpoint_share=1)


def test_the_rules_hold_for_long_imports() -> None:
    tally = play_worlds(_long_imports, 60)
    assert [mark for mark in _MARKS if not tally.marks[mark]] == []


@pytest.mark.parametrize("world_of", [_crossing, _rollbacks], ids=["crossings", "sagas"])
def test_the_rules_hold_when_checkpoints_meet_other_features(world_of) -> None:
    assert play_worlds(world_of, 12).marks["an import continued after an error"]
