"""The blocking client in whole processes, on SQLite."""

from pathlib import Path

import pytest

from tests.blocking.programs import check_program

pytestmark = pytest.mark.slow


@pytest.mark.parametrize("gevent", ["never", "first"])
def test_it_works_under_forks_and_greenlets_and_lets_the_process_end(gevent: str, tmp_path: Path) -> None:
    check_program(gevent, str(tmp_path / "runs.db"))
