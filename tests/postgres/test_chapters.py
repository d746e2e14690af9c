"""What a run of many chapters leaves behind on PostgreSQL."""

import pytest

from tests.engine.runs.chapters import CHECKS, Check
from tests.postgres.harness import PostgresHarness, SharedClient
from tests.postgres.server import Server

pytestmark = pytest.mark.postgres


@pytest.mark.parametrize("check", CHECKS, ids=["past", "values", "log"])
async def test_a_run_of_years_stays_small(server: Server, check: Check, monkeypatch: pytest.MonkeyPatch) -> None:
    """As in a file."""
    async with PostgresHarness(server.url) as harness:
        assert isinstance(harness.client, SharedClient)
        await check(harness.client, monkeypatch)
