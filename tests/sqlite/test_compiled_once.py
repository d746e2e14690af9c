"""SQLite keeps the statements that it has compiled."""

from contextlib import closing

import apsw

from osprotocol._sqlite.queries import QUERIES
from tests.store.stores import open_store


def test_the_search_for_ready_runs_is_compiled_once(tmp_path) -> None:
    compiled, arguments = [], ("[]", 0, 0, "[]", 10, "null", "[]")
    with closing(open_store(tmp_path / "runs.db")) as store:
        connection = store._checked_connection()
        connection.set_authorizer(lambda *action: compiled.append(action) or apsw.SQLITE_OK)
        connection.execute(QUERIES["ready_runs"], arguments).fetchall()
        once = len(compiled)
        connection.execute(QUERIES["ready_runs"], arguments).fetchall()
        assert len(compiled) == once > 0
