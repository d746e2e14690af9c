"""Opening the database file: location, checks, settings, schema, and the translation of SQLite's errors."""

from __future__ import annotations

import contextlib
import logging
import os
import shutil
from collections.abc import Callable, Iterator
from functools import cache
from pathlib import Path

import apsw

from osprotocol._foundation.clock import monotonic_s, stand_still
from osprotocol._foundation.platform import check_sqlite, system
from osprotocol._store.queries import read_sql
from osprotocol.errors import (
    CorruptDatabaseError,
    EngineError,
    OSProtocolError,
    ReadOnlyError,
    SchemaTooNewError,
    StorageFullError,
    StoreError,
    UnsupportedFilesystemError,
    UntrustedDatabaseError,
)

SCHEMA_VERSION = 25
SCHEMA = read_sql("_sqlite", "runs.sql") + read_sql("_sqlite", "books.sql")
"""The tables of a new file."""
MIGRATIONS = {number: read_sql("_sqlite", f"version_{number}.sql") for number in range(2, SCHEMA_VERSION + 1)}
"""SQL that takes a database from the version before to the version that is the key."""

MOVED = 2**31 - 1
"""The version of a file whose runs are elsewhere now: the setting ``moved-to`` says where."""
_LOCKS_IN_THE_FILE = 3
"""The first version whose workers lock a byte of the database; see `locks`."""
IN_USE = "a process with an older osprotocol is using it; stop that process first"
_APPLICATION_ID = 0x4F535052
_LEAST_SQLITE = (3, 51, 3)
BUSY_MS = 10_000
"""How long another process that writes is waited for."""
IMPATIENT_MS = 10
"""The same on the event loop, where everybody else would wait too."""
_PAUSE_S = 0.001
_BUSY_FILE_RETRIES, _BUSY_FILE_PAUSE_S = 40, 0.05
_LEAST_FREE_BYTES = 65_536
_REMOTE = (
    *("nfs", "nfs4", "cifs", "smb3", "smbfs", "9p", "afs", "afpfs", "webdav", "ceph", "glusterfs", "lustre"),
    "a network drive",  # Windows does not name the protocol
)
_IN_USER_SPACE = ("fuse", "macfuse", "osxfuse")
_SHARED_WITH_HOST = ("virtiofs", "fakeowner", "vboxsf", "prl_fs", "vmhgfs", "drvfs")
"""Folders that a virtual machine has from its host, as with Docker Desktop."""
_DURABILITIES = {"full": "FULL", "normal": "NORMAL", "off": "OFF"}


def find_database(start: Path) -> Path:
    """The nearest ``.osp/runs.db`` upward from a folder, else where a new one goes.

    Raises:
        UntrustedDatabaseError: who else may write the one that was found could have runs executed as us.
    """
    check_sqlite()
    for folder in (start, *start.parents):
        found = folder / ".osp" / "runs.db"
        if found.exists():
            _check_trust(found)
            return found
    new = start / ".osp" / "runs.db"
    if new.parent.exists() and (reason := system.why_untrusted(new.parent)):
        _warn_of_later_rejection(new, reason)
    return new


@cache  # one start looks for its database several times
def _warn_of_later_rejection(path: Path, reason: str) -> None:
    """Warn, and do not raise: a job that starts only once works in such a folder."""
    logging.getLogger("osprotocol").warning(
        "%s, so a database there is rejected once it exists; to keep using it, set OSP_URL=%s", reason, path
    )


def _check_trust(path: Path) -> None:
    for place in (path.parent, path):
        if reason := system.why_untrusted(place):
            raise UntrustedDatabaseError(str(path), reason)


@contextlib.contextmanager
def translated(path: Path | str) -> Iterator[None]:
    """SQLite's errors inside as errors of ours."""
    try:
        yield
    except apsw.Error as error:
        raise translate(error, path) from error
    except UnicodeDecodeError as error:
        raise CorruptDatabaseError(str(path), f"invalid text: {error}") from error


def translate(error: apsw.Error, path: Path | str) -> StoreError:
    """The error of ours that an error of SQLite is."""
    detail = str(error)
    if isinstance(error, apsw.FullError) or (isinstance(error, apsw.IOError) and _is_full(Path(path))):
        return StorageFullError(str(path), detail)
    if isinstance(error, apsw.ReadOnlyError | apsw.PermissionsError | apsw.AuthError):
        return ReadOnlyError(str(path), detail)
    if isinstance(error, apsw.CantOpenError):
        return ReadOnlyError(str(path), "unable to open the file")
    if isinstance(error, apsw.CorruptError | apsw.NotADBError):
        return CorruptDatabaseError(str(path), detail)
    if isinstance(error, apsw.BusyError | apsw.ProtocolError):  # the latter is about a lock of the log
        return locked_error(str(path))
    return StoreError(str(path), detail)


def locked_error(path: str) -> StoreError:
    """The error after `BUSY_MS` without a lock. It begins with SQLite's words, which people search for."""
    advice = f"find that process with {system.OPEN_FILES_TOOL}, and let it commit, or close it"
    return StoreError(path, f"database is locked: another process has locked it for {BUSY_MS} ms; {advice}")


def failure_of(error: Exception, path: Path) -> OSProtocolError:
    """The error of ours that a commit fails with."""
    if isinstance(error, apsw.Error):
        return translate(error, path)
    if isinstance(error, OSProtocolError):
        return error
    return StoreError(str(path), f"{type(error).__name__}: {error}")


def _is_full(path: Path) -> bool:
    """Whether the disk has no room: SQLite tells it as an I/O error where its shared memory does not fit."""
    try:
        return shutil.disk_usage(path.parent).free < _LEAST_FREE_BYTES
    except OSError:
        return False


def check_platform() -> None:
    """Refuse where the locks that ownership stands on do not exist."""
    check_sqlite()
    version = tuple(int(part) for part in apsw.sqlite_lib_version().split("."))
    if version < _LEAST_SQLITE:
        needed = ".".join(map(str, _LEAST_SQLITE))
        raise EngineError(
            f"SQLite {apsw.sqlite_lib_version()}",
            f"this version can lose commits when several processes write; install apsw with SQLite {needed} or newer",
        )


def identity_of(path: Path | str) -> tuple[int, int] | None:
    """Which file a path leads to; None if there is none."""
    try:
        found = os.stat(path)
    except OSError:
        return None
    return found.st_dev, found.st_ino


def check_filesystem(path: Path) -> str | None:
    """Refuse network and user-space file systems, and return a warning about a folder that a virtual machine shares.

    ``OSP_UNSAFE_FILESYSTEM=1`` allows all. ``fuseblk`` is a disk of this machine that a program reads (NTFS, exFAT).
    """
    if os.environ.get("OSP_UNSAFE_FILESYSTEM") == "1":
        return None
    kind = system.filesystem_of(path) or ""
    if kind in _REMOTE or kind.partition(".")[0] in _IN_USER_SPACE:
        raise UnsupportedFilesystemError(str(path), kind)
    if kind not in _SHARED_WITH_HOST:
        return None
    return (
        f"{path} is in a folder that a virtual machine shares with its host ({kind}), where unreliable file locks can "
        f"damage it; move it to a named volume or the machine's own disk, or use PostgreSQL"
    )


def prepare_folder(path: Path) -> None:
    """Create the folders and the file that are missing, all private. The others keep their permissions."""
    try:
        made = [folder for folder in (path.parent, *path.parent.parents) if not folder.exists()]
        for folder in reversed(made):
            with contextlib.suppress(FileExistsError):  # another process may be as quick
                system.create_private_folder(folder)
            system.sync_folder(folder.parent)
        if made and path.parent.name == ".osp":
            (path.parent / ".gitignore").write_text("*\n", encoding="utf-8")
        if not path.exists():
            with contextlib.suppress(FileExistsError):
                system.create_private_file(Path(os.path.realpath(path)))  # its name lasts with SQLite's first sync
            path.stat()  # what took the name may be a loop of links
    except OSError as error:
        raise ReadOnlyError(str(path), error.strerror or str(error)) from None


def retry_while_busy(operation: Callable[[], object]) -> None:
    """Do something to a file, with two seconds of retries on a system where other programs can be in the way."""
    for _ in range(_BUSY_FILE_RETRIES if system.FILES_MAY_BE_BUSY else 0):
        with contextlib.suppress(OSError):
            operation()
            return
        stand_still(_BUSY_FILE_PAUSE_S)
    operation()


def check_one_file(path: Path) -> None:
    """Refuse a folder, and a file with several names: through each of them SQLite would keep a log of its own."""
    if path.is_dir():
        raise StoreError(str(path), f"is a folder; name the file in it, for example {path / 'runs.db'}")
    names = path.stat().st_nlink
    if names > 1:
        raise StoreError(
            str(path),
            f"the file has {names} hard links, and using two of them damages it; remove the other links, or copy the "
            f"file with cp and open the copy",
        )


@contextlib.contextmanager
def closed_on_error(connection: apsw.Connection) -> Iterator[None]:
    """Leave no connection behind, with its locks, for as long as somebody holds the error."""
    try:
        yield
    except BaseException:
        give_up(connection)
        raise


def give_up(connection: apsw.Connection) -> None:
    """Close a connection that nothing is expected of any more, whatever the disk says to it."""
    with contextlib.suppress(apsw.Error):
        connection.close()


def open_connection(path: Path, durability: str, *, vfs: str | None = None) -> apsw.Connection:
    """A connection for writing, with the settings that the promises stand on."""
    with translated(path):
        connection = apsw.Connection(str(path), flags=apsw.SQLITE_OPEN_READWRITE, vfs=vfs)
        with closed_on_error(connection):
            set_busy_timeout(connection, BUSY_MS)
            if connection.readonly("main"):
                # SQLite falls back to reading without a word; the first run would find out.
                raise ReadOnlyError(str(path), "the file is read-only")
            mode = _begin_log(connection)
            if mode != "wal":
                raise EngineError(str(path), f"cannot use a write-ahead log on this disk (journal mode {mode})")
            set_durability(connection, durability)
            connection.execute("PRAGMA fullfsync = 1; PRAGMA checkpoint_fullfsync = 1; PRAGMA trusted_schema = 0")
            connection.execute("PRAGMA cache_size = -4000; PRAGMA temp_store = MEMORY")
            # Plans ignore the bound values. Otherwise many statements are compiled anew for each execution.
            connection.config(apsw.SQLITE_DBCONFIG_ENABLE_QPSG, 1)
            # A long read makes the log grow. This shrinks it afterwards, to four times its usual size.
            connection.pragma("journal_size_limit", 16 << 20)
            return connection


def open_alone(path: Path) -> apsw.Connection:
    """A connection beside which there is no other one, and none comes.

    Raises:
        StoreError: there is one.
    """
    connection = apsw.Connection(str(path), flags=apsw.SQLITE_OPEN_READWRITE)
    with closed_on_error(connection):
        try:
            connection.execute("PRAGMA locking_mode = EXCLUSIVE")
            connection.execute("PRAGMA journal_mode = DELETE")
            connection.execute("BEGIN EXCLUSIVE; COMMIT")
        except apsw.BusyError:
            problem = "another process has it open; stop all workers, servers and other programs that use it"
            raise StoreError(str(path), problem) from None
    return connection


def tables_of(connection: apsw.Connection) -> list[tuple[str, list[str]]]:
    """The tables with their columns: users first, which others refer to; last those that need the runs."""
    names = connection.execute(
        "SELECT name FROM sqlite_schema WHERE type = 'table' "
        "ORDER BY name <> 'users', name IN ('requests', 'kept_parts')"
    ).fetchall()
    return [
        (str(name), [str(column) for _, column, *_ in connection.execute(f"PRAGMA table_info({name})")])
        for (name,) in names
    ]


def _begin_log(connection: apsw.Connection) -> str:
    """Use a write-ahead log; gives the mode that it is now.

    Processes that open a new file at the same moment are in each other's way here, and SQLite, which cannot know who
    would give way, does not wait. On Windows, neither does the first read while another process builds the log's index.
    """
    until = monotonic_s() + BUSY_MS / 1_000
    while True:
        try:
            _make_shrinkable(connection)
            mode = str(connection.execute("PRAGMA journal_mode = WAL").get)
            version_of(connection)  # the first read creates the shared memory file, which `hold_file` locks
            return mode
        except apsw.BusyError:
            if monotonic_s() >= until:
                raise
            stand_still(_PAUSE_S)


def _make_shrinkable(connection: apsw.Connection) -> None:
    """Let a new file give pages back later, which can only be set before it has any. The caller does the waiting."""
    if not connection.pragma("page_count"):
        set_busy_timeout(connection, 0)
        try:
            connection.execute("PRAGMA auto_vacuum = INCREMENTAL")
        finally:
            set_busy_timeout(connection, BUSY_MS)


def open_reader(path: Path, *, vfs: str | None = None) -> apsw.Connection:
    """A connection that cannot write."""
    with translated(path):
        connection = apsw.Connection(str(path), flags=apsw.SQLITE_OPEN_READWRITE, vfs=vfs)
        with closed_on_error(connection):
            set_busy_timeout(connection, BUSY_MS)
            connection.execute("PRAGMA query_only = 1; PRAGMA trusted_schema = 0")
        return connection


def set_busy_timeout(connection: apsw.Connection, timeout_ms: int) -> None:
    """Set how long a connection waits for the lock of another one."""
    connection.set_busy_timeout(timeout_ms)
    if not system.CAN_WAIT_FOR_LOCKS:
        connection.setlk_timeout(0, 0)  # the call above has set this timeout too


def set_durability(connection: apsw.Connection, durability: str) -> None:
    """What a commit waits for: ``full`` for the disk, ``normal`` for the operating system, ``off`` for nothing."""
    if durability not in _DURABILITIES:
        raise EngineError("durability", f"must be one of {', '.join(_DURABILITIES)}, not {durability!r}")
    connection.execute(f"PRAGMA synchronous = {_DURABILITIES[durability]}")


def migrate(connection: apsw.Connection, path: Path, prepare: Callable[[int], None] | None = None) -> None:
    """Bring the schema to `SCHEMA_VERSION`, in one transaction that one process wins.

    That process calls `prepare` with the version of an older file, under the write lock and before any change.

    Raises:
        SchemaTooNewError: a newer osprotocol wrote the file.
        CorruptDatabaseError: the file is some other program's database.
        EngineError: an older osprotocol works on it at this moment.
    """
    with translated(path):
        if version_of(connection) == SCHEMA_VERSION and _application(connection) == _APPLICATION_ID:
            return
        connection.execute("BEGIN IMMEDIATE")
        try:
            version = version_of(connection)
            if version == MOVED:
                where = connection.execute("SELECT value FROM settings WHERE name = 'moved-to'").get
                raise EngineError(str(path), f"its runs were moved to {where}; connect to that database")
            if version > SCHEMA_VERSION:
                raise SchemaTooNewError(str(path), version, SCHEMA_VERSION)
            tables = connection.execute("SELECT count(*) FROM sqlite_schema").get
            if _application(connection) != _APPLICATION_ID and tables:
                raise CorruptDatabaseError(str(path), "it belongs to another program")
            if 0 < version < _LOCKS_IN_THE_FILE:
                _check_older_workers(path)
            if prepare is not None and 0 < version < SCHEMA_VERSION:
                prepare(version)
            for number in range(version + 1, SCHEMA_VERSION + 1) if version else ():
                connection.execute(MIGRATIONS[number])
            if version == 0:
                connection.execute(SCHEMA)
            connection.execute(f"PRAGMA application_id = {_APPLICATION_ID}; PRAGMA user_version = {SCHEMA_VERSION}")
            connection.execute("COMMIT")
        finally:
            if connection.in_transaction:
                connection.execute("ROLLBACK")


def _check_older_workers(path: Path) -> None:
    """Workers of older versions have lock files of their own: they would take ours for dead, and ours them."""
    folder = Path(f"{os.path.realpath(path)}-workers")
    if any(map(system.has_record_lock, folder.glob("*.lock"))):
        raise EngineError(str(path), IN_USE)
    shutil.rmtree(folder, ignore_errors=True)


def version_of(connection: apsw.Connection) -> int:
    """The schema version of a file; 0 for a new one."""
    return int(connection.execute("PRAGMA user_version").get)


def _application(connection: apsw.Connection) -> int:
    return int(connection.execute("PRAGMA application_id").get)
