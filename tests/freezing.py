"""Freezing a process between its commits: one that is stopped inside a commit holds SQLite's lock against everybody."""

import os
import signal
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

import apsw

from osprotocol._sqlite.locks import FileLocks, hold_file
from tests.patience import PATIENCE_S


def freeze(pid: int, database: Path) -> None:
    """Stop a process, at an instruction at which it does not hold the database's write lock."""
    until = time.monotonic() + PATIENCE_S
    with _opened(database) as (connection, locks):
        while time.monotonic() < until:
            os.kill(pid, signal.SIGSTOP)
            _wait_stopped(pid, until)
            # Our lock is tested first. SQLite would wait ten seconds for a process that was stopped while it updated
            # the index of the log, and the commits of all other processes would fail meanwhile.
            if not (locks.is_anyone_writing() or _is_sqlite_locked(connection)):
                return
            os.kill(pid, signal.SIGCONT)
    raise AssertionError(f"process {pid} is never outside of a commit")


@contextmanager
def _opened(database: Path) -> Iterator[tuple[apsw.Connection, FileLocks]]:
    with closing(apsw.Connection(str(database))) as connection:
        connection.set_busy_timeout(int(PATIENCE_S * 1_000))
        connection.execute("SELECT count(*) FROM sqlite_schema").get  # noqa: B018 - so that there is shared memory
        connection.set_busy_timeout(0)
        locks = hold_file(database)
        try:
            yield connection, locks
        finally:
            with locks.released():
                pass


def _wait_stopped(pid: int, until: float) -> None:
    status = Path(f"/proc/{pid}/stat")
    while status.exists() and time.monotonic() < until:
        if status.read_text().rpartition(") ")[2].startswith(("T", "t")):
            return


def _is_sqlite_locked(connection: apsw.Connection) -> bool:
    try:
        connection.execute("BEGIN IMMEDIATE")
        connection.execute("ROLLBACK")
    except apsw.BusyError, apsw.ProtocolError:  # the latter: it holds a lock of the log
        return True
    return False
