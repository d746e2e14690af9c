"""The embedded engine keeps the contract, sentence by sentence, lingering in memory and parked at every wait."""

import pytest

from osprotocol._sqlite.store import SqliteStore
from tests.conformance.scenarios import SCENARIOS, EmbeddedHarness, Scenario
from tests.warm import keep_all_warm


@pytest.mark.parametrize(
    "always_park", [pytest.param(False, marks=pytest.mark.slow), True], ids=["lingering", "parking"]
)
@pytest.mark.parametrize("scenario", SCENARIOS, ids=[scenario.name for scenario in SCENARIOS])
async def test_the_embedded_engine_keeps_the_sentence(scenario: Scenario, always_park: bool) -> None:
    """What the scenario's sentence says is true on the embedded engine."""
    async with EmbeddedHarness(always_park=always_park) as harness:
        assert scenario.needs <= harness.capabilities
        await scenario.check(harness)


@pytest.mark.slow
@pytest.mark.parametrize("scenario", SCENARIOS, ids=[scenario.name for scenario in SCENARIOS])
async def test_a_store_that_answers_late_keeps_the_sentence(
    scenario: Scenario, monkeypatch: pytest.MonkeyPatch
) -> None:
    """No answer is there at once, as from a database on another machine."""
    monkeypatch.setattr(SqliteStore, "is_local", False)
    async with EmbeddedHarness(always_park=True) as harness:
        await scenario.check(harness)


@pytest.mark.slow
@pytest.mark.parametrize("scenario", SCENARIOS[::6], ids=[scenario.name for scenario in SCENARIOS[::6]])
async def test_a_worker_with_warm_runs_keeps_the_sentence(scenario: Scenario, monkeypatch: pytest.MonkeyPatch) -> None:
    """Runs are parked at every wait, and go on from their copies."""
    keep_all_warm(monkeypatch)
    async with EmbeddedHarness(always_park=True) as harness:
        await scenario.check(harness)
