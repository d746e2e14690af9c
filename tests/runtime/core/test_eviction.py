"""What an attempt tells the store when it lingers, parks or leaves."""

import pytest

from osprotocol._lifecycle import commands as c
from osprotocol._runtime.core.eviction import Eviction
from osprotocol._runtime.signals import Unwind
from tests.runtime.rig import Rig


@pytest.mark.parametrize(("requests", "phase", "sent"), [(0, "executing", []), (1, "awaiting", ["Yield"])])
async def test_a_lingering_run_yields_only_for_people(requests, phase, sent):
    (rig := Rig(open_requests=requests)).eviction.linger_or_park()
    assert (rig.claim.phase, rig.sent) == (phase, sent)


async def test_a_run_that_continues_is_activated_once():
    (rig := Rig(open_requests=1)).eviction.linger_or_park()
    rig.eviction.activate()
    rig.eviction.activate()
    assert (rig.sent, rig.owner.on_attempt_active.call_count) == (["Yield", "Activate"], 1)


@pytest.mark.parametrize("reason", ["shutdown", "queue"])
async def test_a_run_that_its_worker_holds_does_not_linger(reason):
    branch = await (rig := Rig()).start()
    rig.barrier.hold(reason)
    rig.eviction.linger_or_park()
    assert (type(await branch.task), rig.writes[0].command.release) == (Unwind, True)


@pytest.mark.parametrize(("is_judging", "phase"), [(False, "warm"), (True, "unwinding")])
async def test_no_copy_is_kept_during_a_verdict(is_judging, phase):
    rig = Rig()
    rig.owner.keep_warm.return_value = True
    rig.eviction.set_verdict_pending("timeout", is_judging)
    rig.eviction.park()
    assert rig.claim.phase == phase


async def test_a_busy_run_is_not_parked():
    (rig := Rig()).scheduler.track_work(is_busy=True, for_outcome=False)
    rig.eviction.park()
    assert (rig.claim.phase, rig.sent) == ("executing", [])


@pytest.mark.parametrize(("way", "sent"), [(Eviction.park_now, ["Record", "Yield"]), (Eviction.fence, [])])
async def test_an_unbegun_step_is_withdrawn_unless_the_run_is_lost(way, sent):
    branch = await (rig := Rig()).start()
    rig.write_buffer.set_starting(branch, c.Entry("step.started", "1"))
    way(rig.eviction)
    assert rig.sent == sent
