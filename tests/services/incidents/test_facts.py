"""The facts about incidents, on SQLite."""

import pytest

from osprotocol import testing
from tests.services.incidents import slow_cleanups
from tests.services.incidents.facts import FACTS, on_call

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("fact", [*FACTS, *slow_cleanups.FACTS])
async def test_on_sqlite(fact):
    async with on_call(testing.connect(autojump=False, queues="default")) as it:
        await fact(it)
