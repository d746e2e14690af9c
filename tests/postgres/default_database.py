"""A schema that `OSP_URL` names, for tests of the clients that nobody opens or closes."""

from collections.abc import Iterator

import pytest

from osprotocol._blocking.background import close_clients
from tests.postgres.harness import new_schema
from tests.postgres.server import Server


@pytest.fixture
def url(server: Server, monkeypatch: pytest.MonkeyPatch) -> Iterator[str]:
    monkeypatch.setenv("OSP_URL", url := f"{server.url}?schema={new_schema()}")
    yield url
    close_clients()
