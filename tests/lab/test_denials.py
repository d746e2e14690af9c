"""Simulated worlds that are full of approvals. They keep every rule, and deny each use of an approval."""

import random

from tests.lab.sim.crossings.features import features_of, with_needs
from tests.lab.sim.crossings.story import Crossing
from tests.lab.sim.crossings.uses import APPROVAL_USES, USES
from tests.lab.simulation import play_worlds

_ALWAYS = ("client.start", "ctx.step", APPROVAL_USES, "ctx.wait_for_approval.timeout")
_EVENTS = (("event.deploy",), ("event.kill", "run.fork"), ("ctx.saga", "ctx.gather"), ("ctx.host", "event.restore"))
_MARKS = (
    *(f"a denial cancelled {run}" for run in ("its run", "a recovered run", "a retry", "a fork")),
    *(f"a retry {how} kept a vote" for how in ("by itself", "by hand")),
    *("a denial rolled a saga back", "careful code went on after a denial", "an order shipped after its approval"),
    *("denial: rejected", "denial: expired"),
)


def _orders(number: int) -> Crossing:
    return Crossing(f"orders {number}", with_needs([*_ALWAYS, *_EVENTS[number % len(_EVENTS)]], random.Random(0)))


def _crossing(number: int) -> Crossing:
    return Crossing(f"denials {number}", features_of(number) | with_needs([*_ALWAYS], random.Random(0)))


def test_the_rules_hold_for_every_use_of_an_approval() -> None:
    marks = play_worlds(_orders, 60).marks
    never_denied = [use for use in USES if not marks[f"{use}: rejected"] + marks[f"{use}: expired"]]
    assert never_denied + [mark for mark in _MARKS if not marks[mark]] == []


def test_the_rules_hold_when_denials_meet_other_features() -> None:
    assert play_worlds(_crossing, 12).marks["a denial cancelled its run"]
