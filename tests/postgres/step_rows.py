"""What the tables of step limits hold, on either engine."""

from contextlib import closing

import apsw
import psycopg

from tests.patience import PATIENCE_S


def count(url, rows: str) -> int:
    """Return how many rows a table has. A condition may follow its name."""
    query = f"SELECT count(*) FROM {rows}"
    address, _, schema = str(url).partition("?schema=")
    if address.startswith("postgresql:"):
        with psycopg.connect(address, options=f"-c search_path={schema or 'osp'}") as connection:
            return connection.execute(query).fetchall()[0][0]
    with closing(apsw.Connection(address, flags=apsw.SQLITE_OPEN_READONLY)) as file:
        file.set_busy_timeout(int(PATIENCE_S * 1_000))
        return file.execute(query).get


def is_empty(url) -> bool:
    """Return whether no step waits, holds a slot or is paused."""
    return not any(count(url, table) for table in ("step_waits", "step_slots", "step_limits"))
