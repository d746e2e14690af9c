"""The delivery of a cancel, and the wait for stopped work."""

import asyncio

import pytest

from osprotocol._runtime.core.branches import Branch
from tests.runtime.rig import Rig


async def test_a_cancel_holds_the_attempt_until_it_is_delivered():
    await (rig := Rig(cancel="cancelling")).start()
    before = rig.gate.holds
    rig.cancellation.deliver(live=True)
    assert (before, rig.gate.holds) == ({"cancel"}, set())


@pytest.mark.parametrize(("live", "sent"), [(True, ["cancel.delivered"]), (False, [])])
async def test_a_replayed_cancel_is_not_recorded_again(live, sent):
    branch = await (rig := Rig(cancel="cancelling")).start()
    rig.cancellation.deliver(live=live)
    assert (type(await branch.task), rig.sent) == (asyncio.CancelledError, sent)


@pytest.mark.parametrize(("prefix", "waits"), [("", True), ("1.1.", True), ("1.2.", False)])
async def test_only_the_successors_of_stopped_work_wait_for_it(prefix, waits):
    cancellation = Rig().cancellation
    straggler = cancellation.add_hosted("1.1.1")
    assert (cancellation.predecessor_of(Branch(prefix, None, None, count=2)) is straggler) == waits


async def test_a_stopped_thread_keeps_the_attempt_busy_until_it_ends():
    rig, ended = Rig(), asyncio.Future()
    rig.cancellation.add_thread("1", "pay", ended)
    before = rig.scheduler.busy
    rig.owner.loop.call_soon(ended.set_result, None)
    await ended
    assert (before, rig.scheduler.busy) == (1, 0)
