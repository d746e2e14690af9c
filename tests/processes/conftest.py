"""A nursery, a database and a ledger for each test."""

from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.processes.nursery import Nursery
from tests.processes.programs import Ledger
from tests.processes.site import Site


@pytest.fixture(scope="session")
def _nursery() -> Iterator[Nursery]:
    """Has imported everything, once for all tests."""
    with Nursery() as nursery:
        yield nursery


@pytest.fixture
def nursery(_nursery: Nursery) -> Iterator[Nursery]:
    """Forks processes; none of them outlives the test."""
    yield _nursery
    _nursery.clear()


@pytest.fixture
def path(tmp_path: Path) -> Path:
    """A database that all processes of a test open."""
    return tmp_path / "runs.db"


@pytest.fixture
def ledger(tmp_path: Path) -> Ledger:
    """What really happened."""
    return Ledger(tmp_path / "ledger")


@pytest.fixture
def site(path: Path, tmp_path: Path) -> Iterator[Site]:
    """Real `osp` processes; none of them outlives the test."""
    made = Site(tmp_path, str(path))
    yield made
    made.close()
