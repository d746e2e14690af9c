"""A chain of retries costs in proportion to its length, in calls and in the statements of transactions."""

import asyncio
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any
from unittest.mock import patch

import pytest

from osprotocol._postgres.commits.transaction import PostgresTransaction
from osprotocol._postgres.connections.connection import Connection
from tests.engine.runs.chains import CHAINS, Costs, costs_of_chain, counting_calls
from tests.postgres.harness import connect_shared, new_schema
from tests.postgres.server import Server
from tests.real_time import real_time_stopped

pytestmark = pytest.mark.postgres


@contextmanager
def counting_round_trips() -> Iterator[Callable[[], int]]:
    """Count those of the connections that commit."""
    writers: set[Connection] = set()
    begin, exchange = PostgresTransaction.__init__, Connection._exchange
    count = 0

    def note_writer(self: PostgresTransaction, connection: Connection, *arguments: Any, **options: Any) -> None:
        writers.add(connection)
        begin(self, connection, *arguments, **options)

    def note_trip(self: Connection, *arguments: Any, **options: Any) -> Any:
        nonlocal count
        count += self in writers
        return exchange(self, *arguments, **options)

    with patch.object(PostgresTransaction, "__init__", note_writer), patch.object(Connection, "_exchange", note_trip):
        yield lambda: count


@pytest.fixture(scope="module", params=CHAINS)
def chain(request: pytest.FixtureRequest) -> tuple[Any, int]:
    return CHAINS[request.param]


@pytest.fixture(scope="module", params=[counting_calls, counting_round_trips], ids=["calls", "round trips"])
def costs(request: pytest.FixtureRequest, server: Server, chain: tuple[Any, int]) -> Costs:
    async def measure() -> Costs:
        with real_time_stopped(), request.param() as counted:
            async with connect_shared(f"{server.url}?schema={new_schema()}") as client:
                return await costs_of_chain(client, *chain, counted)

    return asyncio.run(measure())


def test_the_last_retry_costs_at_most_three_times_as_much_as_the_first(costs: Costs) -> None:
    assert costs.last_retry <= 3 * costs.first_retry


def test_pruning_a_chain_costs_at_most_three_times_as_much_as_unrelated_runs(costs: Costs) -> None:
    assert costs.prune_of_chain <= 3 * costs.prune_of_unrelated
