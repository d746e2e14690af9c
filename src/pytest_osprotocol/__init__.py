"""The pytest plugin of osprotocol. It imports osprotocol only when a test asks for the fixture."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

import pytest

if TYPE_CHECKING:
    from osprotocol.testing import BlockingVirtualClient

_DATABASE_FIXTURES = ("db", "transactional_db")
"""Of pytest-django."""


@pytest.fixture
def osp(request: pytest.FixtureRequest) -> Iterator[BlockingVirtualClient]:
    """A blocking client of osprotocol with a temporary database, a worker, virtual time and scripted people."""
    from osprotocol.testing.blocking import connect_blocking

    for name in _DATABASE_FIXTURES:
        if name in request.fixturenames:
            request.getfixturevalue(name)  # first, so that it outlasts the worker
    with connect_blocking() as client:
        yield client
