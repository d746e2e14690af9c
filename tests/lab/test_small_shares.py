"""What the suite runs of each harness: its first cases, those that mutants name, and others in each slice."""

import re

import pytest

from osprotocol.workflow import known_workflows
from tests.gate.rotation import SLICES, current_slice
from tests.lab.__main__ import NAMES, load
from tests.lab.bugs import BUGS, Cases, pinned_beyond_the_share
from tests.lab.harness import check_cases, check_small
from tests.lab.soak import SECONDS
from tests.releases.catalog import require_recordings

SEEDED = (
    "bit_rot", "deliveries", "deploys", "histories", "oracle", "permutations", "power_loss", "real_histories",
    "sagas", "simulation", "votes",
)  # fmt: skip
"""Harnesses that draw their cases at random, and whose later cases are no larger than the first."""
_PART_OF_A_SIMULATED_BLOCK = slice(250, 350)
"""Fifty stories and fifty crossings: the whole block takes as long as all other harnesses together."""


@pytest.fixture(autouse=True)
def _small(monkeypatch):
    monkeypatch.setenv(SECONDS, "3")  # a soak of an hour is `make lab`'s
    # A worker looks for the runs of every workflow that it has, and other tests have left hundreds.
    for known in list(known_workflows().values()):
        if re.search(r"\.(test_|conformance\.)", known.function.__module__):
            monkeypatch.delitem(known_workflows(), known.name)


def cases_of_slice(harness, number):
    """Slice by slice, shares of the small size go through the remaining cases of `make lab`."""
    starts = range(harness.small, harness.full - harness.small + 1, harness.small)
    first = starts[number % len(starts)]
    share = range(first, first + harness.small)
    return share[_PART_OF_A_SIMULATED_BLOCK] if harness.name == "simulation" else share


@pytest.mark.parametrize("name", NAMES)
def test_a_small_share_of_a_harness_holds(name):
    if name == "golden":
        require_recordings()
    check_small(load(name))


def test_the_later_cases_that_mutants_name_hold():
    """With its small share, those of the simulation would exceed the time limit of a test on a busy machine."""
    names = {bug.caught_by.harness for bug in BUGS if isinstance(bug.caught_by, Cases)}
    for harness in map(load, sorted(names)):
        for numbers in pinned_beyond_the_share(harness):
            check_cases(harness, numbers)


@pytest.mark.parametrize(
    "name", [pytest.param(name, marks=pytest.mark.postgres if name == "oracle" else ()) for name in SEEDED]
)
def test_the_cases_of_this_slice_hold(name):
    """Some cases of the oracle run on PostgreSQL."""
    harness = load(name)
    check_cases(harness, cases_of_slice(harness, current_slice().number))


@pytest.mark.parametrize("name", SEEDED)
def test_each_slice_has_new_cases(name):
    harness = load(name)
    shares = [range(harness.small), *(cases_of_slice(harness, number) for number in range(SLICES))]
    assert all(shares)
    assert len(set().union(*shares)) == sum(map(len, shares))
