"""The reasons to hold an attempt, alone and together."""

import asyncio
from itertools import permutations

import pytest

from osprotocol._runtime.core.branches import Branch
from tests.runtime.rig import Rig, completed

PAUSES = ("pause", "request", "timeout", "queue", "shutdown")
REASONS = (*PAUSES, "cancel", "spreading", "mismatch", "check")
BRANCH = Branch("", None, None)


async def test_the_gate_opens_only_when_its_last_reason_is_gone():
    gate = Rig().gate
    for first, second in permutations(REASONS, 2):
        answers = []
        for reason, applies in ((first, True), (second, True), (first, False), (second, False)):
            gate.hold(reason, applies)
            answers.append(gate.is_blocked(BRANCH))
        assert answers == [True, True, True, False], (first, second)


@pytest.mark.parametrize("reason", REASONS)
async def test_only_lasting_reasons_keep_outcomes_back(reason):
    (gate := Rig().gate).hold(reason)
    assert gate.is_paused == (reason in PAUSES)


@pytest.mark.parametrize("reason", REASONS)
async def test_a_run_may_finish_only_in_a_paused_queue_or_a_stopping_worker(reason):
    (gate := Rig().gate).hold("queue")
    gate.hold(reason)
    assert gate.lets_finish == (reason in ("queue", "shutdown"))


async def test_a_resume_lifts_only_the_hold_of_the_run():
    rig = Rig(pause_at=1)
    rig.gate.hold("shutdown")
    rig.claim.update(rig.claim.state.but(pause_at=None))
    rig.gate.update()
    assert rig.gate.holds == {"shutdown"}


async def test_nothing_starts_during_a_replay():
    assert Rig(completed("1")).gate.is_blocked(BRANCH)


async def test_two_spreading_cancels_hold_until_both_are_over():
    rig, held = Rig(), asyncio.Queue()
    rig.pump.side_effect = lambda: held.put_nowait(rig.gate.is_blocked(BRANCH))
    rig.gate.let_cancel_spread()
    rig.gate.let_cancel_spread()
    assert [await held.get(), await held.get()] == [True, False]
