"""A server on each engine, for the pages that have queries of their own."""

import pytest

from tests.postgres.conftest import server  # noqa: F401 - a fixture
from tests.postgres.harness import connect_shared, empty_databases
from tests.server.security.world import world


@pytest.fixture(params=["sqlite", pytest.param("postgres", marks=pytest.mark.postgres)])
def open_world(request):
    """Yields `world` for that engine."""
    if request.param == "sqlite":
        yield world
        return
    with empty_databases(request.getfixturevalue("server").url)() as url:
        yield lambda **settings: world(given=connect_shared(url, **settings))
