"""The reasons to hold an attempt, alone and together."""

import asyncio
from itertools import permutations
from types import SimpleNamespace

import pytest

from osprotocol._runtime.core.branches import Branch
from tests.runtime.rig import Rig, completed

PAUSES = ("pause", "request", "timeout", "queue", "shutdown")
REASONS = (*PAUSES, "cancel", "spreading", "mismatch", "check")
BRANCH = Branch("", None, None)


async def test_the_gate_opens_only_when_its_last_reason_is_gone():
    barrier = Rig().barrier
    for first, second in permutations(REASONS, 2):
        answers = []
        for reason, applies in ((first, True), (second, True), (first, False), (second, False)):
            barrier.hold(reason, applies)
            answers.append(barrier.is_blocked(BRANCH))
        assert answers == [True, True, True, False], (first, second)


@pytest.mark.parametrize("reason", REASONS)
async def test_only_lasting_reasons_keep_outcomes_back(reason):
    (barrier := Rig().barrier).hold(reason)
    assert barrier.is_paused == (reason in PAUSES)


@pytest.mark.parametrize("reason", REASONS)
async def test_a_run_may_finish_only_in_a_paused_queue_or_a_stopping_worker(reason):
    (barrier := Rig().barrier).hold("queue")
    barrier.hold(reason)
    assert barrier.lets_finish == (reason in ("queue", "shutdown"))


async def test_a_resume_lifts_only_the_hold_of_the_run():
    rig = Rig(pause_at=1)
    rig.barrier.hold("shutdown")
    rig.claim.update(rig.claim.state.replace(pause_at=None))
    rig.barrier.update()
    assert rig.barrier.holds == {"shutdown"}


async def test_nothing_starts_during_a_replay():
    assert Rig(completed("1")).barrier.is_blocked(BRANCH)


async def test_two_spreading_cancels_hold_until_both_are_over():
    rig, held = Rig(), asyncio.Queue()
    rig.pump.side_effect = lambda: held.put_nowait(rig.barrier.is_blocked(BRANCH))
    rig.barrier.let_hosted_tasks_settle()
    rig.barrier.let_hosted_tasks_settle()
    assert [await held.get(), await held.get()] == [True, False]


def holding_back_cancel_for(cleanup):
    """Return a gate whose cancel is held back for the branch `cleanup`."""
    barrier = Rig(cancel="cancelling").barrier
    barrier.hold_back_cancel(SimpleNamespace(covers=lambda branch: branch is cleanup))
    return barrier


async def test_only_the_cleanup_passes_a_cancel_that_is_held_back():
    barrier = holding_back_cancel_for(cleanup := Branch("1.1.", None, None))
    assert (barrier.is_blocked(cleanup), barrier.is_blocked(BRANCH)) == (False, True)


async def test_other_branches_are_waiting_only_once_the_cancel_is_no_longer_held_back():
    barrier = holding_back_cancel_for(cleanup := Branch("1.1.", None, None))
    covered, exposed = barrier.enqueue(cleanup), barrier.enqueue(BRANCH)
    before = list(barrier.waiting)
    barrier.stop_holding_back_cancel()
    assert (before, barrier.waiting) == ([covered], [exposed, covered])
