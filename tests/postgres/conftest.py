"""One server for all tests of a process, started with the first that needs it, and empty databases on it.

Other folders import `server` from here, also without psycopg, and while the last release's scenarios stand in for
today's. So the fixtures import the driver and the harness themselves.
"""

import os
from collections import defaultdict
from collections.abc import Iterator

import pytest

from tests.postgres.server import Server, find_binaries

# Read before the tests' own environment, which has no variables of ours.
BINARIES, IS_REQUIRED = find_binaries(), os.environ.get("OSP_REQUIRE_POSTGRES") == "1"


@pytest.fixture(scope="session")
def server() -> Iterator[Server]:
    """A server that runs."""
    if BINARIES is None:
        reason = "there is no PostgreSQL here; install the system's, or run make setup-postgres"
        if IS_REQUIRED:
            pytest.fail(reason)
        pytest.skip(reason)
    with Server(BINARIES) as running:
        yield running


@pytest.fixture
def primary(server: Server) -> Iterator[Server]:
    """A server of the test's own; `server` is there to say where there is none."""
    assert BINARIES is not None
    with Server(BINARIES) as primary:
        yield primary


@pytest.fixture
def standby(primary: Server) -> Iterator[Server]:
    """It has every commit before that is acknowledged."""
    assert BINARIES is not None
    with Server(BINARIES, of=primary) as standby:
        yield standby


@pytest.fixture(scope="module")
def database(server):
    from tests.postgres.harness import empty_databases

    return empty_databases(server.url)


@pytest.fixture
def url(database):
    with database() as made:
        yield made


@pytest.fixture
def trips(monkeypatch, only_when_told):
    """For each application name, the statements of each round trip."""
    from osprotocol._postgres.connections.pipeline import Pipeline

    sent, exchange = defaultdict(list), Pipeline.exchange

    def noted(self, statements):
        name = self._pgconn.parameter_status(b"application_name").decode()
        sent[name].append([form[0] for form, _, _ in statements])
        return exchange(self, statements)

    monkeypatch.setattr(Pipeline, "exchange", noted)
    return sent
