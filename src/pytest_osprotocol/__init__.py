"""The pytest plugin of osprotocol. It imports osprotocol only if a test of the session asks for the fixture."""

from collections.abc import Generator, Iterator
from functools import cache
from typing import TYPE_CHECKING

import pluggy
import pytest

if TYPE_CHECKING:
    from osprotocol.testing import BlockingVirtualClient
    from osprotocol.testing._seeds import Seeds
    from osprotocol.testing.blocking import _Fixture

_DATABASE_FIXTURES = ("db", "transactional_db")
"""Of pytest-django."""
_hookimpl = pluggy.HookimplMarker("pytest")


@cache
def _seeds_of(session: pytest.Session) -> Seeds | None:
    """Return the seeds of a session; None if none of its tests has the fixture."""
    if not any("_osp_fixture" in getattr(item, "fixturenames", ()) for item in session.items):
        return None
    from osprotocol.testing._seeds import Seeds

    return Seeds()


@_hookimpl(hookwrapper=True)
def pytest_fixture_setup(fixturedef: pytest.FixtureDef[object], request: pytest.FixtureRequest) -> Generator[None]:
    """Note the runs and schedules that a fixture of a wider scope creates."""
    seeds = None if fixturedef.scope == "function" else _seeds_of(request.session)
    if seeds is None:
        yield
        return
    with seeds.recording(fixturedef.argname, fixturedef.argnames) as seed:
        yield
    request.addfinalizer(lambda: seeds.forget(seed))


@pytest.fixture(autouse=True)
def _osp_first(request: pytest.FixtureRequest) -> None:
    """Precede the other fixtures of a test that has ``osp``: one of them may start the application."""
    if "_osp_fixture" in request.fixturenames:  # a project may have its own fixture named "osp"
        request.getfixturevalue("_osp_fixture").expect_application()


@pytest.fixture
def _osp_fixture(request: pytest.FixtureRequest) -> Iterator[_Fixture]:
    from osprotocol.testing.blocking import _Fixture

    seeds = _seeds_of(request.session)
    with _Fixture([] if seeds is None else seeds.rows_for(request.fixturenames)) as fixture:
        yield fixture


@pytest.fixture
def osp(request: pytest.FixtureRequest, _osp_fixture: _Fixture) -> Iterator[BlockingVirtualClient]:
    """A blocking client of osprotocol with a temporary database, a worker, virtual time and scripted people."""
    for name in _DATABASE_FIXTURES:
        if name in request.fixturenames:
            request.getfixturevalue(name)  # first, so that it outlasts the worker
    with _osp_fixture.in_use() as client:
        yield client
