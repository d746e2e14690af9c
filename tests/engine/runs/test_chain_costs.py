"""A chain of retries costs in proportion to its length, on SQLite."""

import asyncio

import pytest

from osprotocol import testing
from tests.engine.runs.chains import CHAINS, Costs, costs_of_chain, counting_calls
from tests.real_time import real_time_stopped

pytestmark = pytest.mark.counts


@pytest.fixture(scope="module", params=CHAINS)
def costs(request: pytest.FixtureRequest) -> Costs:
    async def measure() -> Costs:
        with real_time_stopped(), counting_calls() as counted:
            async with testing.connect() as client:
                return await costs_of_chain(client, *CHAINS[request.param], counted)

    return asyncio.run(measure())


def test_the_last_retry_costs_about_as_much_as_the_first(costs: Costs) -> None:
    assert costs.last_retry <= 1.5 * costs.first_retry


def test_pruning_a_chain_costs_at_most_three_times_as_much_as_unrelated_runs(costs: Costs) -> None:
    assert costs.prune_of_chain <= 3 * costs.prune_of_unrelated
