"""The gauges for scaling, on PostgreSQL."""

import pytest

from tests.postgres.harness import connect_shared, new_schema
from tests.server.backlog import FACTS


@pytest.mark.parametrize("fact", FACTS)
async def test_without_a_worker(server, fact):
    async with connect_shared(f"{server.url}?schema={new_schema()}", worker=False) as client:
        await fact(client)
