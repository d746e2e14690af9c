"""The scheduler counts what can run."""

import asyncio
from functools import partial
from unittest.mock import Mock

from tests.runtime.rig import Rig


async def test_it_pumps_once_the_last_branch_is_suspended():
    rig = Rig()
    await asyncio.gather(rig.start(), rig.start())
    assert (rig.scheduler.runnable, rig.pump.call_count) == (0, 1)


async def test_a_branch_is_resumed_once():
    branch = await (rig := Rig()).start()
    rig.scheduler.resolve(branch.wait, "first")
    rig.scheduler.throw(branch.wait, ValueError())
    assert (rig.scheduler.runnable, await branch.task) == (1, "first")


async def test_expected_work_counts_until_just_before_its_callback():
    scheduler, counts = Rig().scheduler, []

    def note():
        counts.append((scheduler.busy, scheduler.pending_lookups))

    end = scheduler.track_work(note, is_busy=True, for_outcome=True)
    note()
    end()
    assert counts == [(1, 1), (0, 0)]


async def test_a_cancelled_wait_leaves_nothing_behind():
    scheduler = (rig := Rig()).scheduler
    scheduler.listen("1", Mock())
    branch = await rig.start(lambda one: scheduler.wait_for_outcome(one, "1", is_request=True))
    scheduler.cancel_branch(branch)
    await branch.task
    assert (scheduler.waits, scheduler.answer_handlers, scheduler.awaited_requests) == ({}, {}, 0)


async def test_nothing_is_delivered_until_all_paced_actions_have_run():
    rig, order, done = Rig(), [], asyncio.Event()
    rig.pump.side_effect = done.set
    rig.scheduler.pace(partial(order.append, number) for number in range(100))
    await done.wait()
    assert (order, rig.scheduler.runnable) == (list(range(100)), 0)


async def test_an_attempt_whose_code_never_began_is_let_go_when_it_unwinds():
    (rig := Rig()).eviction.fence()
    assert rig.scheduler.pump is not rig.pump
