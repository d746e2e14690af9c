"""The agenda orders outcomes by when they happened."""

import pytest

from osprotocol._lifecycle import commands as c
from osprotocol._runtime.core.branches import Branch
from osprotocol._runtime.core.outcome_queue import Moment, OutcomeQueue
from osprotocol._runtime.core.waits import Wait
from tests.runtime.rig import Rig


@pytest.mark.parametrize(("pause_at", "sent"), [(None, ["early", "timer", "late"]), (1, [])])
async def test_outcomes_enter_the_journal_by_their_times_unless_the_run_is_paused(pause_at, sent):
    rig = Rig(pause_at=pause_at)
    outcome_queue, branch = OutcomeQueue(rig.journal, rig.barrier), Branch("", None, None)
    outcome_queue.add(Moment(30), branch, Wait(), c.Entry("late"), None)
    outcome_queue.add_timer(20, 0, 0, branch, Wait(), c.Entry("timer"))
    outcome_queue.add(Moment(10), branch, Wait(), c.Entry("early"), None)
    outcome_queue.deliver_next()
    assert rig.sent == sent


async def test_a_parked_run_wakes_for_its_first_timer():
    rig = Rig()
    outcome_queue = OutcomeQueue(rig.journal, rig.barrier)
    for until in (30, 20):
        outcome_queue.add_timer(until, 0, 0, Branch("", None, None), Wait())
    rig.eviction.park()
    assert rig.writes[0].command.wake_at == 20
