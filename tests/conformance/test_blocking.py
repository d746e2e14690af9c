"""The blocking client keeps the contract."""

from zlib import crc32

import pytest

from tests.conformance.scenarios import SCENARIOS, Scenario
from tests.conformance.scenarios.blocking import BlockingHarness
from tests.conformance.subsets import fits


def chosen(scenario: Scenario) -> object:
    """An eighth of them are among the slow tests, and the others among the long ones."""
    mark = pytest.mark.long if crc32(scenario.name.encode()) % 8 else pytest.mark.slow
    return pytest.param(scenario, marks=mark, id=scenario.name)


@pytest.mark.parametrize("scenario", [chosen(scenario) for scenario in SCENARIOS if fits(scenario)])
async def test_the_blocking_client_keeps_the_sentence(scenario: Scenario) -> None:
    """What the scenario's sentence says is true through the blocking client."""
    async with BlockingHarness() as harness:
        await scenario.check(harness)
