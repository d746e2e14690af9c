"""What is shown of checkpoints on PostgreSQL."""

import pytest

from tests.postgres.harness import connect_shared, new_schema
from tests.server.checkpoints import FACTS
from tests.server.security.world import world


@pytest.mark.parametrize("fact", FACTS)
async def test_on_postgres(server, fact):
    async with world(given=connect_shared(f"{server.url}?schema={new_schema()}")) as made:
        await fact(made)
