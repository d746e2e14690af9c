"""The gauges for scaling, on PostgreSQL."""

import pytest

from tests.postgres.harness import connect_shared, new_schema
from tests.server.backlog import FACTS, the_last_worker_dies


@pytest.mark.parametrize("fact", FACTS)
async def test_without_a_worker(server, fact):
    async with connect_shared(f"{server.url}?schema={new_schema()}", worker=False) as client:
        await fact(client)


async def test_a_dead_worker_does_not_count_and_its_run_is_ready(server):
    url = f"{server.url}?schema={new_schema()}"
    async with connect_shared(url, worker=False) as client:
        await the_last_worker_dies(client, connect_shared(url))
