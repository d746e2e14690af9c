"""The state of a scope, its `join`, and the order among stragglers."""

import asyncio
import itertools
import random

import pytest

from osprotocol._lifecycle.positions import HOSTED, are_concurrent, groups_around
from osprotocol._runtime.core.scopes import Reason, Scope, State, Stop, after
from osprotocol._runtime.core.stragglers import Straggler, Stragglers
from osprotocol._runtime.core.waits import Wait
from osprotocol._runtime.signals import BranchStopped
from tests.runtime.rig import Rig

TRIGGERS = ("cancel_due", "hold_back", "cancel", "stop")


@pytest.mark.parametrize("state", State)
def test_a_stop_and_a_cancel_have_the_same_result_in_either_order(state):
    assert after(after(state, "stop"), "cancel") is after(after(state, "cancel"), "stop")


def test_nothing_takes_back_a_stop_a_cancel_or_the_end():
    for triggers in itertools.product(TRIGGERS, repeat=4):
        scope = Scope()
        for trigger in triggers:
            scope.stop(Stop(Reason.FAILURE)) if trigger == "stop" else scope.move(trigger)
        assert (scope.is_stopped, scope.is_cancelled) == ("stop" in triggers, "cancel" in triggers)
    assert {after(State.ENDED, trigger) for trigger in TRIGGERS} == {State.ENDED}


def test_only_a_cancel_that_is_due_is_held_back():
    assert {state for state in State if after(state, "hold_back") is not state} == {State.CANCEL_DUE}


def test_a_scope_keeps_its_first_reason():
    scope = Scope()
    scope.stop(Stop(Reason.TIMEOUT))
    scope.stop(Stop(Reason.CUT_OFF))
    assert scope.stopped_by == Stop(Reason.TIMEOUT)


async def test_join_outlasts_a_cancel_and_a_stop_and_returns_the_cancel():
    rig, scope, cancel = Rig(), Scope(), asyncio.CancelledError()
    waits = [Wait(), Wait(), Wait()]
    waits[0].set_exception(cancel)
    waits[1].set_exception(BranchStopped())
    waits[2].set_result(None)
    scope.next_wait = lambda branch: waits.pop(0) if waits else None
    assert (await scope.join(rig.scheduler, await rig.start()), waits) == (cancel, [])


def drawn_position(draw):
    numbers = [draw.randint(1, 2)]
    for _ in range(draw.randint(0, 2)):
        numbers += [draw.choice([1, 2] if sum(numbers) % 2 else [HOSTED, HOSTED + 1]), draw.randint(1, 2)]
    return ".".join(map(str, numbers))


def searched_predecessor(stragglers, position):
    stopped = {straggler.position for straggler in stragglers}
    prefix = next((f"{group}." for group in groups_around(position) if group in stopped), "")
    earlier = (one for one in stragglers if one.position.startswith(prefix) and (one.step or one.position != position))
    return next((one for one in earlier if not are_concurrent(position, one.position)), None)


def test_the_tree_of_stragglers_finds_what_a_search_of_all_does():
    draw, stragglers = random.Random(1), Stragglers()
    for _ in range(2_000):
        if len(stragglers) > draw.randint(0, 6):
            stragglers.remove(draw.choice(list(stragglers)))
        else:
            stragglers.add(Straggler(drawn_position(draw), draw.choice([None, "pay"])))
        position = drawn_position(draw)
        assert stragglers.predecessor_of(position) is searched_predecessor(stragglers, position)
