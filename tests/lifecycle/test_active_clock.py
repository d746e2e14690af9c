"""Downtime on the active clock of a parent, and the timeout of a retry."""

import pytest

from osprotocol import Timeout
from osprotocol._lifecycle import commands as c
from osprotocol._lifecycle.policy import policy_text
from osprotocol._lifecycle.transition import timeout_at
from osprotocol._values.json import decode
from tests.lifecycle.situations import MS, T0, WORKER, Story


def _policy(ms, clock="active"):
    return decode(policy_text(Timeout(ms=ms, clock=clock), None, None))


def _parent():
    story = Story(policy=_policy(1_000)).claim()
    story.do(c.ChildChanged("child1", "1", "", "moving"))
    return story.park()


def _down(since_ms, until_ms):
    return c.CorrectClock(False, ((T0 + since_ms * MS, T0 + until_ms * MS),))


def test_downtime_is_given_back_once():
    story = _parent()
    story.do(_down(100, 400), after_us=500 * MS)
    assert story.do(_down(100, 400), after_us=MS).events == []
    assert timeout_at(story.state) == T0 + 1_300 * MS


def test_a_sleep_after_the_children_counts_during_downtime():
    story = _parent()
    story.do(c.ChildChanged("child1", "1", "moving", "ended"), after_us=50 * MS)
    story.claim().park(sleep_ms=900).do(_down(100, 400), after_us=500 * MS)
    assert timeout_at(story.state) == T0 + 1_000 * MS


def test_a_parent_that_is_often_interrupted_keeps_its_longest_periods():
    story = _parent()
    for running_ms in (500, *[1] * 40):
        story.do(c.Pause("ann"), after_us=running_ms * MS)
        story.do(c.Resume("ann"))
    assert len(decode(story.state.active_periods)) == 16
    story.do(_down(100, 400))
    assert timeout_at(story.state) == T0 + 1_300 * MS


@pytest.mark.parametrize(
    ("had", "declared", "expected"),
    [
        ("wall", Timeout(ms=10), _policy(10)),
        ("wall", Timeout(ms=5), _policy(10, "wall")),
        ("wall", Timeout(ms=20, clock="wall"), _policy(20, "wall")),
        ("active", Timeout(ms=20, clock="wall", on_timeout="cancel"), _policy(20)),
    ],
)
def test_a_retry_never_gets_a_stricter_clock(had, declared, expected):
    story = Story(policy=_policy(10, had), origin="{}", has_declared_timeout=True)
    assert decode(story.do(c.Claim(WORKER, timeout=declared)).state.policy) == expected


@pytest.mark.parametrize("start", [{"origin": "{}"}, {"has_declared_timeout": True}], ids=["old run", "no retry"])
def test_other_runs_keep_their_timeout(start):
    story = Story(policy=_policy(10), **start)
    assert decode(story.do(c.Claim(WORKER, timeout=Timeout(ms=20))).state.policy) == _policy(10)
