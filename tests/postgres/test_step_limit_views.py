"""What is shown of steps that wait for a limit, and of their deadlocks, on PostgreSQL."""

import pytest

from tests.engine.worker import step_deadlocks
from tests.postgres.harness import connect_shared, new_schema
from tests.server import step_limits
from tests.server.security.world import world


@pytest.mark.parametrize("fact", step_limits.FACTS)
async def test_waits(server, fact):
    async with world(given=connect_shared(f"{server.url}?schema={new_schema()}", linger_ms=0)) as made:
        await fact(made)


@pytest.mark.parametrize("fact", step_deadlocks.FACTS)
async def test_deadlocks(server, monkeypatch, fact):
    await step_deadlocks.check(fact, f"{server.url}?schema={new_schema()}", monkeypatch)
