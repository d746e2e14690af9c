"""The contract holds on Windows: all of it in the embedded engine, and a sample through the other two clients."""

import tempfile

import pytest

from tests.conformance.scenarios import SCENARIOS, EmbeddedHarness
from tests.conformance.scenarios.blocking import BlockingHarness
from tests.conformance.scenarios.http import HttpHarness
from tests.conformance.subsets import POSSIBLE, fits

STRIDE = 23


@pytest.fixture(autouse=True)
def _nothing_left_open(tmp_path, monkeypatch):
    """A temporary database that is still open cannot be deleted."""
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    yield
    assert list(tmp_path.iterdir()) == []


def each(scenarios):
    return pytest.mark.parametrize("scenario", scenarios, ids=lambda scenario: scenario.name)


@each(SCENARIOS)
async def test_embedded(scenario):
    async with EmbeddedHarness(always_park=True) as harness:
        await scenario.check(harness)


@each(list(filter(fits, SCENARIOS))[::STRIDE])
async def test_blocking(scenario):
    async with BlockingHarness() as harness:
        await scenario.check(harness)


@each(POSSIBLE[::STRIDE])
async def test_over_http(scenario):
    async with HttpHarness() as harness:
        await scenario.check(harness)
