"""The blocking client keeps the contract."""

import pytest

from tests.conformance.scenarios import SCENARIOS, Scenario
from tests.conformance.scenarios.blocking import BlockingHarness

POSSIBLE = SCENARIOS


@pytest.mark.slow
@pytest.mark.parametrize("scenario", POSSIBLE, ids=[scenario.name for scenario in POSSIBLE])
async def test_the_blocking_client_keeps_the_sentence(scenario: Scenario) -> None:
    """What the scenario's sentence says is true through the blocking client."""
    async with BlockingHarness() as harness:
        await scenario.check(harness)
