"""On SQLite, a deploy or a retry repeats no effect and drops no answer, or the run asks."""

import pytest

from tests.oracle.deploys.edits import Edit
from tests.oracle.deploys.search import check, judged
from tests.oracle.deploys.stories import Story
from tests.oracle.deploys.trees import Node

pytestmark = pytest.mark.slow

STEP, SLEEP, MESSAGE, REJECTED = Node("step", 1), Node("sleep", 2), Node("message", 3), Node("approval", 7)
SLOW = Node("slow", 4)
COLLECTED = Node("collect", 20, ((Node("outage", 21), STEP),))
HOLDERS = tuple((Node("with", number, ((Node("sleep", number + 1),),)),) for number in (30, 40))
IN_A_RACE = 9
"""A seed with which the edit `wrap` chooses `ctx.first`."""
A_STEP, A_MESSAGE = 2, 0
"""Seeds with which an edit inserts these."""
STORIES = {
    "an open wait is wrapped in a race": Story((MESSAGE,), Edit("wrap", 3, seed=IN_A_RACE)),
    "a child is wrapped in a race": Story((Node("child", 20, ((STEP, SLEEP),)),), Edit("wrap", 20, seed=IN_A_RACE)),
    "hosted code passes a rejection": Story((Node("host", 20, ((REJECTED, STEP),)),), Edit("delete", REJECTED.number)),
    "a retry shifts a draw": Story((COLLECTED, Node("uuid", 22)), Edit("none")),
    "a loser has cleanup": Story((Node("first", 20, HOLDERS),), Edit("none")),
    "a cancel finds a sleep in a finally": Story((Node("finally", 20, ((), (SLEEP, STEP))),), Edit("none"), cancel=0),
    "one patch has two lines": Story((STEP, SLEEP), Edit("patched move", 1, 2)),
    "a patch is added late": Story((STEP, SLEEP), Edit("late patch of a replacement", 1)),
    "a step is inserted before one that was stopped": Story((SLOW,), Edit("insert", 4, seed=A_STEP)),
    "a step is inserted before one that was killed": Story((SLOW,), Edit("insert", 4, seed=A_STEP), kills=True),
    "a patch removes a step that was killed": Story((SLOW, STEP), Edit("patched delete", 4), kills=True),
    "a record is accepted for an inserted step": Story((STEP, SLEEP), Edit("insert", 1, seed=A_STEP)),
    "a union gets a member": Story((Node("union", 1), SLEEP), Edit("add a member")),
    "a field is renamed": Story((Node("profile", 1), SLEEP), Edit("rename a field")),
    "a set changes its order": Story((Node("set task", 1), SLEEP), Edit("none")),
    "a retry moves a task whose union has changed": Story((COLLECTED, Node("union task", 5)), Edit("reorder a union")),
    "a message is accepted for another wait": Story((MESSAGE, SLOW), Edit("insert", 3, seed=A_MESSAGE), deploy=1),
    "a hosted step was killed": Story((Node("host", 20, ((SLOW,),)),), Edit("add a parameter"), kills=True),
    "a retry meets a late patch": Story(
        (COLLECTED, Node("step", 5)), Edit("late patch of a replacement", 5, seed=A_STEP)
    ),
}


@pytest.mark.parametrize("name", STORIES)
def test_nothing_is_repeated_or_dropped_when(name: str) -> None:
    _, fault = judged(STORIES[name])
    assert fault is None, str(STORIES[name])


@pytest.mark.parametrize("first", range(0, 300, 50))
def test_edited_programs_repeat_and_drop_nothing(first: int) -> None:
    reached = [check(seed) for seed in range(first, first + 50)]
    assert sum(one["attention"] for one in reached) < len(reached) / 2
