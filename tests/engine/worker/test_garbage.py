"""The threshold of the garbage collector is raised only while a backlog drains."""

import gc

import pytest

from osprotocol._engine.worker.garbage import GcThresholdTuner


@pytest.fixture(autouse=True)
def _restored():
    before = gc.get_threshold()
    yield
    gc.set_threshold(*before)


@pytest.mark.parametrize(("own", "raised"), [(700, 20_000), (50_000, 50_000), (0, 0)])
def test_the_threshold_returns_with_a_small_commit(own, raised):
    gc.set_threshold(own)
    collections, seen = GcThresholdTuner(), []
    for claimed in (1, 50, 50, 1):
        collections.on_commit(claimed)
        seen.append(gc.get_threshold()[0])
    assert seen == [own, raised, raised, own]


def test_a_threshold_that_a_step_sets_meanwhile_stays():
    collections = GcThresholdTuner()
    collections.on_commit(50)
    gc.set_threshold(123)
    collections.on_commit(1)
    assert gc.get_threshold()[0] == 123
