"""One server for all tests of a process, started with the first that needs it."""

import os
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
