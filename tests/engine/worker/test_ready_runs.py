"""The lanes in which a worker looks for ready runs."""

from math import inf

import pytest

from osprotocol._engine.worker.ready_runs import Lanes

LANES = Lanes(["pack", "ship"], ["default", "mail"], ["pack", "ship", "remind"], "{}")
COSTS = {"pack": 2, "ship": 3, "default": 4, "mail": 4}


def test_a_shared_workflow_is_free_in_a_queue_that_no_other_worker_serves():
    assert LANES.only_free({"pack": 2, "default": 2}) == Lanes(["ship"], ["mail"], ["pack", "ship", "remind"], "{}")


def test_a_workflow_is_left_out_of_every_queue():
    assert LANES.without_workflows({"pack"}) == Lanes(["ship"], ["default", "mail"], ["ship", "remind"], "{}")


@pytest.mark.parametrize(("credit", "runs"), [(1, 1), (5, 3), (inf, 10)])
def test_credit_pays_for_runs_of_the_cheapest_lane(credit, runs):
    assert LANES.affordable_runs(10, credit, COSTS) == runs


def test_a_free_lane_can_fill_every_slot_without_credit():
    assert LANES.affordable_runs(10, 0, {"pack": 2}) == 10
