"""A new database that several processes open at the same moment."""

from pathlib import Path

import apsw
import pytest

from osprotocol._sqlite import database
from tests.store.stores import open_store


def test_who_opens_a_new_file_waits_for_whoever_is_making_it(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """SQLite does not wait while another process begins to write into a file without a write-ahead log."""
    path = tmp_path / "runs.db"
    path.touch(0o600)
    other = apsw.Connection(str(path))
    other.execute("BEGIN IMMEDIATE")
    waited: list[float] = []

    def the_other_finishes(seconds: float) -> None:
        waited.append(seconds)
        other.execute("ROLLBACK")

    monkeypatch.setattr(database, "blocking_sleep", the_other_finishes)
    open_store(path).close()
    other.close()
    assert len(waited) == 1
