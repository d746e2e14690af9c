"""The pytest plugin of osprotocol. It imports osprotocol only when a test asks for the fixture."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING

import pytest

if TYPE_CHECKING:
    from osprotocol.testing import BlockingVirtualClient
    from osprotocol.testing.blocking import _Fixture

_DATABASE_FIXTURES = ("db", "transactional_db")
"""Of pytest-django."""


@pytest.fixture(autouse=True)
def _osp_first(request: pytest.FixtureRequest) -> None:
    """Precede the other fixtures of a test that has ``osp``: one of them may start the application."""
    if "_osp_fixture" in request.fixturenames:  # a project may have its own fixture named "osp"
        request.getfixturevalue("_osp_fixture").expect_application()


@pytest.fixture
def _osp_fixture() -> Iterator[_Fixture]:
    from osprotocol.testing.blocking import _Fixture

    with _Fixture() as fixture:
        yield fixture


@pytest.fixture
def osp(request: pytest.FixtureRequest, _osp_fixture: _Fixture) -> Iterator[BlockingVirtualClient]:
    """A blocking client of osprotocol with a temporary database, a worker, virtual time and scripted people."""
    for name in _DATABASE_FIXTURES:
        if name in request.fixturenames:
            request.getfixturevalue(name)  # first, so that it outlasts the worker
    with _osp_fixture.in_use() as client:
        yield client
