"""The delivery of a cancel, and the wait for stopped work."""

import asyncio

import pytest

from osprotocol._runtime.core.branches import Branch
from osprotocol._runtime.core.scopes import Reason
from tests.runtime.rig import Rig


async def test_a_cancel_holds_the_attempt_until_it_is_delivered():
    await (rig := Rig(cancel="cancelling")).start()
    before = rig.barrier.holds
    rig.scope.deliver(live=True)
    assert (before, rig.barrier.holds) == ({"cancel"}, set())


@pytest.mark.parametrize(("live", "sent"), [(True, ["cancel.delivered"]), (False, [])])
async def test_a_replayed_cancel_is_not_recorded_again(live, sent):
    branch = await (rig := Rig(cancel="cancelling")).start()
    rig.scope.deliver(live=live)
    assert (type(await branch.task), rig.sent) == (asyncio.CancelledError, sent)


@pytest.mark.parametrize(("prefix", "waits"), [("", True), ("1.1.", True), ("1.2.", False)])
async def test_only_the_successors_of_stopped_work_wait_for_it(prefix, waits):
    scope = Rig().scope
    straggler = scope.add_hosted("1.1.1")
    assert (scope.predecessor_of(Branch(prefix, None, None, count=2)) is straggler) == waits


async def test_a_stopped_thread_keeps_the_attempt_busy_until_it_ends():
    rig, ended = Rig(), asyncio.Future()
    rig.scope.add_thread("1", "pay", ended)
    before = rig.scheduler.busy
    rig.owner.loop.call_soon(ended.set_result, None)
    await ended
    assert (before, rig.scheduler.busy) == (1, 0)


def stage_of(rig):
    return rig.barrier.is_cancel_pending, rig.barrier.is_cancel_held_back


@pytest.mark.parametrize(("cancel", "is_pending"), [("none", False), ("asked", False), ("cancelling", True)])
async def test_a_cancel_is_pending_once_it_is_decided(cancel, is_pending):
    assert stage_of(Rig(cancel=cancel)) == (is_pending, False)


async def test_a_cancel_is_not_held_back_for_code_outside_of_a_cleanup():
    await (rig := Rig(cancel="cancelling")).start()
    assert (rig.scope.hold_back_for_cleanup(), stage_of(rig)) == (False, (True, False))


async def with_cancel_held_back(monkeypatch):
    """Return a rig whose cancel is held back, because all of its code counts as cleanup."""
    monkeypatch.setattr("osprotocol._runtime.core.shield.is_in_cleanup", lambda frames: True)
    await (rig := Rig(cancel="cancelling")).start()
    assert rig.scope.hold_back_for_cleanup()
    return rig


async def test_a_cancel_that_is_held_back_is_still_pending(monkeypatch):
    rig = await with_cancel_held_back(monkeypatch)
    assert stage_of(rig) == (True, True)


async def test_code_cleans_up_while_its_cancel_is_held_back(monkeypatch):
    rig = await with_cancel_held_back(monkeypatch)
    assert (rig.scope.is_cleaning_up, rig.scope.is_cancelled) == (True, False)


async def test_a_delivered_cancel_is_neither_pending_nor_held_back(monkeypatch):
    rig = await with_cancel_held_back(monkeypatch)
    rig.scope.deliver(live=True)
    assert stage_of(rig) == (False, False)


@pytest.mark.parametrize(("policy", "phase"), [("{}", "unwinding"), ('{"graceful_timeout_ms":5000}', "executing")])
async def test_only_a_time_limit_keeps_a_cancelled_run_in_memory(policy, phase):
    await (rig := Rig(cancel="cancelling", policy=policy)).start()
    rig.eviction.park()
    assert rig.claim.phase == phase


async def test_a_run_that_leaves_before_its_cancel_is_delivered_is_claimed_again():
    await (rig := Rig(cancel="cancelling")).start()
    assert rig.pending_work.can_continue


async def test_a_cancel_does_not_hold_back_the_undos_of_a_halted_run():
    rig = Rig(cancel="cancelling")
    rig.scope.halt(Reason.TIMEOUT)
    rig.scope.update()
    assert rig.barrier.holds == {"halt"}


async def test_no_child_run_is_awaited_once_the_run_has_none():
    rig = Rig(children_moving=1)
    rig.scope.add_child("1")
    rig.claim.update(rig.claim.state.replace(children_moving=0))
    rig.scope.remove_ended_children()
    assert not rig.scope.stragglers


@pytest.mark.parametrize(
    ("event", "is_awaited"),
    [
        (("request.closed", "1", "attention", None, '{"outcome":"answered"}'), True),
        (("child.ended", None, "1", None, "{}"), False),
    ],
)
async def test_only_its_own_end_ends_the_wait_for_a_child_run(event, is_awaited):
    rig = Rig(event, children_moving=1)
    rig.scope.add_child("1")
    assert bool(rig.scope.stragglers) is is_awaited
