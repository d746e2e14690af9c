"""How a timeline shows the steps that wait for a limit."""

from datetime import timedelta

from osprotocol.server.console.timelines.waterfall import waterfall
from tests.server.console.histories import BEGUN, START, at, event, timeline

QUEUED = event(3, "step.queued", 2, key="1", name="buy", limit="carrier", reason="rate")
WOKEN = event(4, "step.woken", 5, key="1", name="buy")


def styles(made):
    [row] = waterfall(made, START + timedelta(seconds=10)).rows
    return [piece.style for piece in row.pieces]


def test_a_queued_step_is_drawn_without_work():
    made = timeline(*BEGUN, QUEUED)
    assert ([bar.activity for bar in made.bars], styles(made)) == (["queued"], ["delay"])


def test_the_work_of_a_step_begins_after_its_wait():
    made = timeline(*BEGUN, QUEUED, WOKEN, event(5, "step.completed", 7, key="1", name="buy", startedAt=at(6)))
    assert (made.bars[0].work_started_at, styles(made)) == (START + timedelta(seconds=6), ["delay", "work"])


def test_a_woken_step_that_is_queued_again_has_both_reasons():
    again = event(5, "step.queued", 6, key="1", name="buy", limit="carrier", reason="pause")
    [bar] = timeline(*BEGUN, QUEUED, WOKEN, again).bars
    assert ([wait.reason for wait in bar.limit_waits], bar.is_queued) == (["rate", "pause"], True)


def test_a_step_is_no_longer_queued_when_its_attempt_has_failed():
    [bar] = timeline(*BEGUN, QUEUED, event(4, "run.retrying", 5, attempt=1)).bars
    assert (bar.is_queued, bar.outcome) == (False, "abandoned")


def test_a_group_of_queued_steps_is_drawn_without_work():
    queued = [QUEUED.model_copy(update={"number": 3 + item, "key": f"1.{item}.1"}) for item in range(10)]
    assert styles(timeline(*BEGUN, *queued)) == ["delay"]
