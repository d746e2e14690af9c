"""What a server on SQLite shows of checkpoints."""

import pytest

from tests.server import checkpoints
from tests.server.security.world import world

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("fact", checkpoints.FACTS)
async def test_on_sqlite(fact):
    async with world() as made:
        await fact(made)


async def test_only_the_page_of_a_run_with_checkpoints_reads_them(monkeypatch):
    async with world() as made:
        await checkpoints.only_the_page_of_a_run_with_checkpoints_reads_them(made, monkeypatch)
