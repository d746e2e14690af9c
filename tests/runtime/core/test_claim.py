"""A claim and its phases."""

from typing import get_args

import pytest

from osprotocol._runtime.core.phases import TRANSITIONS, Phase, Trigger
from tests.runtime.rig import Rig

PATHS = {
    "executing": (),
    "loading": ("load",),
    "awaiting": ("yield",),
    "warm": ("park",),
    "unwinding": ("leave",),
    "fenced": ("fence",),
    "evicted": ("park", "leave"),
    "ended": ("end",),
}
FINAL = ("unwinding", "fenced", "evicted", "ended")


def claim_in(phase):
    claim = Rig().claim
    for trigger in PATHS[phase]:
        claim.move(trigger)
    return claim


@pytest.mark.parametrize("phase", Phase)
async def test_every_phase_can_be_reached(phase):
    claim = claim_in(phase)
    assert (claim.phase, claim.is_over) == (phase, phase in FINAL)


@pytest.mark.parametrize("trigger", ["leave", "fence"])
@pytest.mark.parametrize("phase", TRANSITIONS)
async def test_an_attempt_can_be_stopped_in_any_phase(phase, trigger):
    (claim := claim_in(phase)).move(trigger)
    assert claim.is_over


@pytest.mark.parametrize("phase", FINAL)
async def test_nothing_leaves_a_final_phase(phase):
    claim = claim_in(phase)
    for trigger in get_args(Trigger):
        claim.move(trigger)
        assert claim.phase == phase


async def test_a_transition_outside_the_table_is_an_error():
    with pytest.raises(RuntimeError, match="is loading, which has no 'park'"):
        claim_in("loading").move("park")


@pytest.mark.parametrize("change", [{"epoch": 2}, {"owner": None}, {"ended_at": 1}])
async def test_a_claim_ends_when_its_run_moves_on(change):
    claim = Rig().claim
    assert not claim.update(claim.state.replace(**change))


@pytest.mark.parametrize(("phase", "seen"), [("executing", 9), ("loading", 2)])
async def test_events_are_not_seen_while_the_journal_loads(phase, seen):
    claim = claim_in(phase)
    claim.update(claim.state.replace(event=9))
    assert claim.last_seen_event == seen


async def test_a_warm_copy_continues_with_the_new_epoch():
    claim = claim_in("warm")
    claim.renew(claim.state.replace(epoch=2))
    assert (claim.phase, claim.epoch) == ("executing", 2)


async def test_the_code_of_a_warm_copy_may_end_while_it_catches_up():
    (claim := claim_in("loading")).move("end")
    assert claim.phase == "ended"
