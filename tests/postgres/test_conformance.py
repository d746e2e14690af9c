"""The engine on PostgreSQL keeps the contract, sentence by sentence, lingering in memory and parked at every wait."""

import pytest

from tests.conformance.scenarios import SCENARIOS, Scenario
from tests.postgres.conftest import BINARIES
from tests.postgres.harness import ApartHarness, PostgresHarness
from tests.postgres.server import Server

pytestmark = pytest.mark.postgres


@pytest.fixture(scope="module")
def server(server):
    """A server without the schemas of other tests, since each scenario reads the whole catalog several times."""
    with Server(BINARIES) as own:
        yield own


@pytest.mark.parametrize("always_park", [False, True], ids=["lingering", "parking"])
@pytest.mark.parametrize("scenario", SCENARIOS, ids=[scenario.name for scenario in SCENARIOS])
async def test_the_engine_on_postgres_keeps_the_sentence(server: Server, scenario: Scenario, always_park: bool) -> None:
    """What the scenario's sentence says is true on PostgreSQL."""
    async with PostgresHarness(server.url, always_park=always_park) as harness:
        await scenario.check(harness)


APART = [scenario for scenario in SCENARIOS if scenario.needs <= ApartHarness.capabilities]


@pytest.mark.parametrize("scenario", APART, ids=[scenario.name for scenario in APART])
async def test_client_and_worker_apart_keep_the_sentence(server: Server, scenario: Scenario) -> None:
    """What the scenario's sentence says is true where one engine executes and another one asks."""
    async with ApartHarness(server.url) as harness:
        await scenario.check(harness)
