"""Large databases in seconds: real runs, copied in SQL with their journals and requests."""

from collections.abc import Callable
from contextlib import closing

import apsw
import psycopg


def multiply(url: str, times: int) -> None:
    """Make `times` as many runs. The copies' journals have wrong checksums: they only wait, behind the originals."""
    if times == 1:
        return
    if not url.startswith("postgresql:"):
        with closing(apsw.Connection(url)) as file, file:
            _copy(lambda sql: file.execute(sql).fetchall(), "SELECT name FROM pragma_table_info('{}')", times)
        return
    server, _, schema = url.partition("?schema=")
    with psycopg.connect(server, autocommit=True, options=f"-csearch_path={schema}") as connection:
        columns = "SELECT attname FROM pg_attribute WHERE attrelid = '{}'::regclass AND attnum > 0 AND NOT attisdropped"
        _copy(lambda sql: list(found) if (found := connection.execute(sql)).description else [], columns, times)
        connection.execute("SELECT setval('journal_ids', max(id)) FROM journal")
        connection.execute("VACUUM ANALYZE runs, requests, journal, inboxes")


def _copy(execute: Callable[[str], list[tuple]], columns: str, times: int) -> None:
    numbers = f"WITH RECURSIVE c (n) AS (SELECT 1 UNION ALL SELECT n + 1 FROM c WHERE n < {times - 1}) SELECT n FROM c"

    def offset(table: str, column: str) -> str:
        [(span,)] = execute(f"SELECT coalesce(max({column}) - min({column}) + 1, 0) FROM {table}")
        return f"n * CAST({span} AS bigint)"

    runs, requests, events = offset("runs", "key"), offset("requests", "key"), offset("journal", "id")
    changes = {
        "runs": {"key": f"key + {runs}", "id": "id || 'x' || n", "ready_at": "ready_at + 1000000"},
        "requests": {"key": f"key + {requests}", "id": "id || 'x' || n", "run": f"run + {runs}"},
        "journal": {"id": f"id + {events}", "run": f"run + {runs}"},
    }
    for table, changed in changes.items():
        names = [name for (name,) in execute(columns.format(table))]
        values = ", ".join(changed.get(name, name) for name in names)
        execute(f"INSERT INTO {table} ({', '.join(names)}) SELECT {values} FROM {table}, ({numbers}) copies")
