"""The one file of the simulated worlds of this process: wiped between worlds, its connections are kept.

What a connection costs most is to prepare its statements, and worlds follow each other by the thousand. A connection
that is closed is rolled back and kept for the next who opens one.
"""

import atexit
import os
import shutil
import tempfile
from collections.abc import Callable
from contextlib import ExitStack, closing
from pathlib import Path
from unittest import mock

import apsw

from osprotocol._foundation.clock import SystemClock
from osprotocol._sqlite import database
from osprotocol._sqlite.store import SqliteStore

_VFS = "unix-excl"
"""To the operating system all processes of a world are one, so SQLite need not ask it for locks."""
_PATCHED = "osprotocol._sqlite.store"


class _Kept(apsw.Connection):
    """A connection that its user closes and the disk keeps."""

    kept_in: list[_Kept]

    def close(self, force: bool = False) -> None:
        if self not in self.kept_in:
            if self.in_transaction:
                self.execute("ROLLBACK")
            self.set_commit_hook(None)
            self.wal_autocheckpoint(1_000)  # which also takes a hook back that was set on the log
            self.set_busy_timeout(database.BUSY_TIMEOUT_MS)
            self.kept_in.append(self)


class Disk:
    """A database file and connections to it."""

    def __init__(self) -> None:
        place = "/dev/shm" if os.access("/dev/shm", os.W_OK) else None
        self.folder = Path(tempfile.mkdtemp(prefix="osp-sim-", dir=place))
        atexit.register(shutil.rmtree, self.folder, ignore_errors=True)
        self.path = self.folder / "runs.db"
        self.backup_path = self.folder / "backup.db"
        self.on_copy: Callable[[], None] = lambda: None
        self._pid = os.getpid()
        SqliteStore(self.path, SystemClock(), "off").close()
        self._writers: list[_Kept] = []
        self._readers: list[_Kept] = []
        self._patches = ExitStack()
        self._cleaner = self._new(self._writers)
        self._cleaner.config(apsw.SQLITE_DBCONFIG_ENABLE_TRIGGER, 0)  # they keep the audit log from being emptied
        tables = self._cleaner.execute("SELECT name FROM sqlite_schema WHERE type = 'table'").fetchall()
        self._tables = [name for (name,) in tables]
        self._wipe = "BEGIN IMMEDIATE;" + ";".join(f"DELETE FROM {name}" for (name,) in tables) + "; COMMIT"

    def mount(self) -> None:
        """From now on stores open their connections here."""
        self._patches.enter_context(mock.patch(f"{_PATCHED}.open_connection", self._open_connection))
        self._patches.enter_context(mock.patch(f"{_PATCHED}.open_reader", self.open_reader))
        self._patches.enter_context(mock.patch(f"{_PATCHED}.check_filesystem", return_value=None))
        self._patches.enter_context(mock.patch("osprotocol._sqlite.backup.copy_into", self._copy_into))

    def _copy_into(self, copy: apsw.Connection, *_: object) -> None:
        """A backup reads through one of these connections, because no other can see their log."""
        with copy.backup("main", self._cleaner, "main") as copying:
            copying.step()
        self.on_copy()

    def restore(self) -> None:
        """Replace the contents of the file with those of the backup."""
        self._cleaner.execute(self._wipe)
        with closing(apsw.Connection(str(self.backup_path))) as backup, self._cleaner:
            for table in self._tables:
                columns = [str(column[1]) for column in backup.execute(f"PRAGMA table_info({table})")]
                names, marks = ", ".join(f'"{one}"' for one in columns), ", ".join("?" * len(columns))
                rows = backup.execute(f"SELECT {names} FROM {table}").fetchall()
                self._cleaner.executemany(f"INSERT INTO {table} ({names}) VALUES ({marks})", rows)

    def unmount(self) -> None:
        """The world is over: empty the file for the next."""
        self._patches.close()
        self._cleaner.execute(self._wipe)
        # Or a prune in the next world would free these pages, in a commit that the first world lacks.
        self._cleaner.execute("PRAGMA incremental_vacuum").fetchall()

    @property
    def is_ours(self) -> bool:
        """Whether this process made it: connections do not outlive a fork."""
        return self._pid == os.getpid()

    def _new(self, kept_in: list[_Kept]) -> _Kept:
        connection = _Kept(str(self.path), flags=apsw.SQLITE_OPEN_READWRITE, vfs=_VFS, statementcachesize=512)
        connection.kept_in = kept_in
        connection.set_busy_timeout(database.BUSY_TIMEOUT_MS)
        connection.execute("PRAGMA synchronous = OFF; PRAGMA trusted_schema = 0; PRAGMA cache_size = -4000")
        connection.execute("PRAGMA temp_store = MEMORY")
        connection.config(apsw.SQLITE_DBCONFIG_ENABLE_QPSG, 1)  # as in `open_connection`
        return connection

    def _open_connection(self, path: Path, durability: str, *, vfs: str | None = None) -> apsw.Connection:
        return self._writers.pop() if self._writers else self._new(self._writers)

    def open_reader(self, path: Path | None = None, *, vfs: str | None = None) -> apsw.Connection:
        """A connection that cannot write."""
        if self._readers:
            return self._readers.pop()
        connection = self._new(self._readers)
        connection.execute("PRAGMA query_only = 1")
        return connection


_disks: list[Disk] = []


def the_disk() -> Disk:
    """The disk of this process."""
    if not _disks or not _disks[0].is_ours:
        _disks[:] = [Disk()]
    return _disks[0]
