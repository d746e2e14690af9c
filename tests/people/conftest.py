"""What approvers rely on, across the layers and on both stores."""

import asyncio

import pytest

from osprotocol import testing
from tests.postgres.conftest import server  # noqa: F401 - a fixture
from tests.postgres.harness import PostgresHarness, connect_shared


@pytest.fixture(params=["sqlite", pytest.param("postgres", marks=pytest.mark.postgres)])
def client(request):
    """A client that is not open yet, with a clock that only the test moves."""
    if request.param == "sqlite":
        yield testing.connect(autojump=False)
        return
    harness = PostgresHarness(request.getfixturevalue("server").url)
    yield connect_shared(harness.url)
    asyncio.run(harness.end())
