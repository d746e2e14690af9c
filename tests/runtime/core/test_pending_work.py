"""Which kinds of work count for each question about whether an attempt is still moving."""

from types import SimpleNamespace

import pytest

from osprotocol._runtime.core.branches import Branch
from osprotocol._runtime.core.outcome_queue import Moment, OutcomeQueue
from osprotocol._runtime.core.waits import Wait
from tests.runtime.rig import Rig, completed

BRANCH = Branch("", None, None)


def await_something_foreign(rig, branch):
    rig.scheduler.resolve(branch.wait)
    rig.scheduler.set_awaits_foreign(branch, True)


def queue_outcome_and_pause(rig, branch):
    rig.scheduler.queue(branch.wait, None)
    rig.barrier.hold("pause")


# Each gives one kind of work to an attempt whose only branch is suspended.
WORK = {
    "nothing": lambda rig, branch: None,
    "runnable code": lambda rig, branch: rig.scheduler.resolve(branch.wait),
    "spreading cancel": lambda rig, branch: rig.barrier.hold("spreading"),
    "busy work": lambda rig, branch: rig.scheduler.track_work(is_busy=True, for_outcome=False),
    "foreign await": await_something_foreign,
    "lookup": lambda rig, branch: rig.scheduler.track_work(is_busy=False, for_outcome=True),
    "queued outcome": lambda rig, branch: rig.scheduler.queue(branch.wait, None),
    "paused outcome": queue_outcome_and_pause,
    "branch at the barrier": lambda rig, branch: rig.barrier.enqueue(branch),
    "arrived outcome": lambda rig, branch: OutcomeQueue(rig.journal, rig.barrier).add(
        Moment(1), branch, Wait(), None, None
    ),
    "timer": lambda rig, branch: OutcomeQueue(rig.journal, rig.barrier).add_timer(1, 0, 0, branch, Wait()),
    "moving host": lambda rig, branch: branch.set_hosted(SimpleNamespace(may_continue=True)),
    "waiting host": lambda rig, branch: branch.set_hosted(SimpleNamespace(may_continue=False)),
    "halt": lambda rig, branch: rig.barrier.halt(),
}
IN_FLIGHT = {"busy work", "foreign await"}
QUEUED = {"queued outcome", "paused outcome"}
READY = {*QUEUED, "branch at the barrier", "arrived outcome"}
TRUE_FOR = {
    "is_code_running": {"runnable code", "spreading cancel"},
    "has_work_in_flight": IN_FLIGHT,
    "is_active": {"runnable code", *IN_FLIGHT},
    "is_idle": WORK.keys() - {"runnable code", "busy work", "queued outcome"},
    "has_ready_work": READY,
    "has_seen_outcomes": WORK.keys() - {"runnable code", *QUEUED},
    "can_continue": {"runnable code", "halt", *IN_FLIGHT, *READY},
    "may_resume_by_itself": {"foreign await", "lookup"},
    "has_work_besides_slots": {"runnable code", "foreign await", "lookup", "moving host", "waiting host"},
    "may_call_unprompted": {"foreign await", "moving host"},
}


@pytest.mark.parametrize("question", TRUE_FOR)
async def test_each_question_counts_its_own_kinds_of_work(question):
    true_for = set()
    for kind, add_work in WORK.items():
        branch = await (rig := Rig()).start()
        add_work(rig, branch)
        if getattr(rig.pending_work, question):
            true_for.add(kind)
    assert true_for == TRUE_FOR[question]


async def test_a_run_that_is_released_during_its_replay_can_continue():
    pending_work = Rig(completed("1")).pending_work
    assert (pending_work.has_seen_outcomes, pending_work.can_continue) == (False, True)


async def test_a_halted_run_cannot_continue_while_its_rollback_waits():
    branch = await (rig := Rig()).start()
    branch.group = SimpleNamespace(is_rollback=True)
    rig.barrier.halt()
    assert not rig.pending_work.can_continue


async def test_an_awaited_outcome_is_work_besides_slots():
    rig = Rig()
    await rig.start(lambda branch: rig.scheduler.wait_for_outcome(branch, "1"))
    assert rig.pending_work.has_work_besides_slots


async def test_timers_no_longer_count_once_they_are_not_watched():
    rig = Rig()
    OutcomeQueue(rig.journal, rig.barrier).add_timer(20, 0, 0, BRANCH, Wait())
    before = rig.pending_work.wake_at
    rig.pending_work.watch(None)
    assert (before, rig.pending_work.wake_at) == (20, None)
