"""What a server on SQLite shows of steps that wait for a limit."""

import pytest

from tests.server.security.world import world
from tests.server.step_limits import FACTS

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("fact", FACTS)
async def test_on_sqlite(fact):
    async with world(linger_ms=0) as made:
        await fact(made)
