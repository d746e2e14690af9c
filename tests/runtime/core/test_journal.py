"""The journal and its write buffer."""

from functools import partial

import pytest

from osprotocol._lifecycle import commands as c
from osprotocol._runtime.signals import Unwind
from osprotocol._runtime.stored.markers import CountedGeneratedValues
from osprotocol.errors import FencedError, StorageFullError
from tests.runtime.rig import Rig, completed

OUTCOME = c.Entry("step.completed", "1")


async def test_outcomes_are_replayed_in_the_order_of_the_journal():
    rig = Rig(completed("2"), completed("1"))

    async def ask(branch):
        return [rig.journal.try_replay(branch, position) for position in "121"]

    assert await (await rig.start(ask)).task == [False, True, True]


async def test_an_effect_waits_for_an_outcome_that_the_code_has_seen():
    rig = Rig()
    await rig.start(lambda branch: rig.journal.record_outcome(branch, OUTCOME))
    assert rig.write_buffer.durable < rig.write_buffer.seen


async def test_an_outcome_that_waits_for_its_turn_counts_once_it_is_delivered():
    rig = Rig(pause_at=1)
    branch = await rig.start(lambda one: rig.journal.record_outcome(one, OUTCOME))
    before = rig.write_buffer.seen
    rig.scheduler.resolve(*rig.scheduler.deliveries.popleft())
    await branch.task
    assert (before, rig.write_buffer.seen) == (0, 1)


async def test_a_sync_ends_with_the_last_write_that_was_seen():
    rig, states = Rig(), []
    rig.journal.record(OUTCOME)
    rig.write_buffer.send(c.TimerDue())
    wait = rig.write_buffer.when_synced()
    while rig.writes:
        rig.commit()
        states.append(wait.done())
    assert states == [False, True]


@pytest.mark.parametrize(("error", "releases"), [(FencedError("run"), 0), (StorageFullError("runs.db", "full"), 1)])
async def test_a_rejected_write_fences_the_attempt(error, releases):
    (rig := Rig()).journal.record(OUTCOME)
    rig.commit(error)
    assert (rig.claim.phase, rig.owner.release_claim.call_count) == ("fenced", releases)


async def test_a_fenced_attempt_records_nothing():
    (rig := Rig()).eviction.fence()
    with pytest.raises(Unwind):
        rig.journal.record(OUTCOME)


async def test_a_marker_is_recorded_once():
    rig = Rig()
    for _ in range(2):
        rig.journal.mark("1", CountedGeneratedValues())
    assert rig.sent == ["patch.taken"]


async def test_the_last_deferred_write_precedes_the_first_new_record():
    rig = Rig(completed("1"))
    for kind in ("older", "newer"):
        rig.journal.after_replay("key", partial(rig.journal.record, c.Entry(kind)))
    rig.cursor.advance()
    rig.journal.record(OUTCOME)
    assert rig.sent == ["newer", "step.completed"]
