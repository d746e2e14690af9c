"""The console's figures and offers on PostgreSQL."""

import pytest

from tests.postgres.harness import connect_shared, new_schema
from tests.runtime.sagas.effects import forget
from tests.server.console.run_states import STATES
from tests.server.console.truths import FACTS, check_offers_are_accepted
from tests.server.security.world import world

__all__ = ["forget"]


@pytest.mark.parametrize("fact", FACTS)
async def test_on_postgres(server, fact):
    async with world(given=connect_shared(f"{server.url}?schema={new_schema()}")) as made:
        await fact(made)


@pytest.mark.parametrize("state", STATES)
async def test_every_offered_action_is_accepted(server, state):
    async with world(given=connect_shared(f"{server.url}?schema={new_schema()}")) as made:
        await check_offers_are_accepted(made, state)
