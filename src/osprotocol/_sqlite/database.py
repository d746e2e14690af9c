"""Finds, checks, opens and migrates the SQLite database file, and translates SQLite's errors.

Durability and the ownership of runs depend on working file locks, a write-ahead log and certain connection settings. So
the checks here reject systems and locations that cannot provide them, and `open_connection` applies the settings.
`SqliteStore` (`store.py`) opens a file with `check_platform`, `prepare_folder`, `check_filesystem`,
`check_single_file`, `open_connection` and, through `upgrade.py`, `migrate`, in that order. The *log* is SQLite's
write-ahead log (WAL), and `apsw` is the SQLite driver.

To change the schema, edit ``sql/runs.sql`` or ``sql/books.sql`` (the tables of the server's services), add
``sql/version_N.sql`` with the same change for existing files, and raise `SCHEMA_VERSION` to N.
"""

import contextlib
import logging
import os
import shutil
from collections.abc import Callable, Iterator
from functools import cache
from pathlib import Path

import apsw

from osprotocol._foundation.clock import blocking_sleep, monotonic_s
from osprotocol._foundation.platform import check_sqlite, system
from osprotocol._store.old_interrupts import mark_old_interrupts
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

SCHEMA_VERSION = 28
SCHEMA = read_sql("_sqlite", "runs.sql") + read_sql("_sqlite", "books.sql")
"""The SQL that creates the current schema in a new file."""
MIGRATIONS = {number: read_sql("_sqlite", f"version_{number}.sql") for number in range(2, SCHEMA_VERSION + 1)}
"""SQL that takes a database from the version before to the version that is the key."""

MOVED_VERSION = 2**31 - 1
"""The schema version of a file whose runs `osp move` has moved elsewhere. The setting ``moved-to`` says where."""
_FIRST_VERSION_WITH_BYTE_LOCKS = 3
"""Before this schema version, each worker locked a separate file, not a byte of the database."""
_VERSION_WITH_INTERRUPTS = 26
"""The schema version of which `mark_old_interrupts` is a part."""
IN_USE_MESSAGE = "a process with an older osprotocol is using it; stop that process first"
"""The error text for an upgrade that a running worker of an older release prevents."""
_APPLICATION_ID = 0x4F535052
""""OSPR" in ASCII. It is stored in the file's header, and identifies the database as ours."""
_MIN_SQLITE_VERSION = (3, 51, 3)
"""Earlier versions can lose commits when several processes write."""
BUSY_TIMEOUT_MS = 10_000
"""How long to wait for a lock that another process holds."""
LOOP_BUSY_TIMEOUT_MS = 10
"""How long to wait for such a lock on the event loop, where the wait blocks all other tasks."""
_RETRY_DELAY_S = 0.001
"""The pause between two tries of `_enable_wal`."""
_BUSY_FILE_RETRIES, _BUSY_FILE_PAUSE_S = 40, 0.05
"""How often `retry_while_busy` tries again, and how long it pauses in between."""
_MIN_FREE_BYTES = 65_536
"""With less free space than this, an I/O error is reported as a full disk."""
_NETWORK_FILESYSTEMS = (
    *("nfs", "nfs4", "cifs", "smb3", "smbfs", "9p", "afs", "afpfs", "webdav", "ceph", "glusterfs", "lustre"),
    "a network drive",  # Windows does not name the protocol
)
_FUSE_FILESYSTEMS = ("fuse", "macfuse", "osxfuse")
_VM_SHARED_FILESYSTEMS = ("virtiofs", "fakeowner", "vboxsf", "prl_fs", "vmhgfs", "drvfs")
"""The file systems of folders that a host shares with a virtual machine, as Docker Desktop does."""
_SYNCHRONOUS_BY_DURABILITY = {"full": "FULL", "normal": "NORMAL", "off": "OFF"}
"""The value of ``PRAGMA synchronous`` for each durability setting."""


def find_database(start: Path) -> Path:
    """Return the nearest ``.osp/runs.db`` in `start` or a folder above it, or else the path for a new one in `start`.

    Raises:
        UntrustedDatabaseError: other users may write to the database that was found, so they could have runs executed
            with this user's rights.
    """
    check_sqlite()
    for folder in (start, *start.parents):
        candidate = folder / ".osp" / "runs.db"
        if candidate.exists():
            _check_trust(candidate)
            return candidate
    new_path = start / ".osp" / "runs.db"
    # `why_untrusted` returns None for a location that is safe.
    if new_path.parent.exists() and (reason := system.why_untrusted(new_path.parent)):
        _warn_of_later_rejection(new_path, reason)
    return new_path


@cache  # warn only once, although a process looks for its database several times
def _warn_of_later_rejection(path: Path, reason: str) -> None:
    """Warn that a new database in an untrusted folder will be rejected the next time that it is found.

    This is not an error, because a job that starts only once works in such a folder.
    """
    logging.getLogger("osprotocol").warning(
        "%s, so a database there is rejected once it exists; to keep using it, set OSP_URL=%s", reason, path
    )


def _check_trust(path: Path) -> None:
    for location in (path.parent, path):
        if reason := system.why_untrusted(location):
            raise UntrustedDatabaseError(str(path), reason)


@contextlib.contextmanager
def translate_errors(path: Path | str) -> Iterator[None]:
    """Raise SQLite's errors in the block as `StoreError` or a subclass. `path` names the database in the message."""
    try:
        yield
    except apsw.Error as error:
        raise translate(error, path) from error
    except UnicodeDecodeError as error:
        raise CorruptDatabaseError(str(path), f"invalid text: {error}") from error


def translate(error: apsw.Error, path: Path | str) -> StoreError:
    """Return the `StoreError` that corresponds to an apsw error in the database at `path`."""
    detail = str(error)
    if isinstance(error, apsw.FullError) or (isinstance(error, apsw.IOError) and _is_disk_full(Path(path))):
        return StorageFullError(str(path), detail)
    if isinstance(error, apsw.ReadOnlyError | apsw.PermissionsError | apsw.AuthError):
        return ReadOnlyError(str(path), detail)
    if isinstance(error, apsw.CantOpenError):
        return ReadOnlyError(str(path), "unable to open the file")
    if isinstance(error, apsw.CorruptError | apsw.NotADBError):
        return CorruptDatabaseError(str(path), detail)
    if isinstance(error, apsw.BusyError | apsw.ProtocolError):  # the latter means a lost race for a log lock
        return locked_error(str(path))
    return StoreError(str(path), detail)


def locked_error(path: str) -> StoreError:
    """Return the error for a lock that was not free within `BUSY_TIMEOUT_MS`.

    Its message begins with SQLite's own wording, which people search for.
    """
    advice = f"find that process with {system.OPEN_FILES_TOOL}, and let it commit, or close it"
    return StoreError(path, f"database is locked: another process has locked it for {BUSY_TIMEOUT_MS} ms; {advice}")


def commit_error(error: Exception, path: Path) -> OSProtocolError:
    """Return the osprotocol error to report for any exception that has failed a commit."""
    if isinstance(error, apsw.Error):
        return translate(error, path)
    if isinstance(error, OSProtocolError):
        return error
    return StoreError(str(path), f"{type(error).__name__}: {error}")


def _is_disk_full(path: Path) -> bool:
    """Return whether the disk is full. SQLite reports only an I/O error if its shared-memory file does not fit."""
    try:
        return shutil.disk_usage(path.parent).free < _MIN_FREE_BYTES
    except OSError:
        return False


def check_platform() -> None:
    """Check that this system has the file locks that the store needs, and a SQLite version that is safe.

    Raises:
        EngineError: it lacks either.
    """
    check_sqlite()
    version = tuple(int(part) for part in apsw.sqlite_lib_version().split("."))
    if version < _MIN_SQLITE_VERSION:
        needed = ".".join(map(str, _MIN_SQLITE_VERSION))
        raise EngineError(
            f"SQLite {apsw.sqlite_lib_version()}",
            f"this version can lose commits when several processes write; install apsw with SQLite {needed} or newer",
        )


def file_identity(path: Path | str) -> tuple[int, int] | None:
    """Return the device and inode that identify the file at a path, or None if they cannot be read."""
    try:
        stat = os.stat(path)
    except OSError:
        return None
    return stat.st_dev, stat.st_ino


def check_filesystem(path: Path) -> str | None:
    """Reject network and user-space (FUSE) file systems, on which SQLite's locks are unreliable.

    ``OSP_UNSAFE_FILESYSTEM=1`` turns the check off. ``fuseblk`` is allowed, because it is a local disk (NTFS, exFAT).

    Returns:
        A warning if a virtual machine shares the folder with its host; otherwise None.

    Raises:
        UnsupportedFilesystemError: the file system is rejected.
    """
    if os.environ.get("OSP_UNSAFE_FILESYSTEM") == "1":
        return None
    kind = system.filesystem_of(path) or ""
    if kind in _NETWORK_FILESYSTEMS or kind.partition(".")[0] in _FUSE_FILESYSTEMS:
        raise UnsupportedFilesystemError(str(path), kind)
    if kind not in _VM_SHARED_FILESYSTEMS:
        return None
    return (
        f"{path} is in a folder that a virtual machine shares with its host ({kind}), where unreliable file locks can "
        f"damage it; move it to a named volume or the machine's own disk, or use PostgreSQL"
    )


def prepare_folder(path: Path) -> None:
    """Create the database file and its folders if they are missing, accessible only to this user.

    Existing ones keep their permissions. A new ``.osp`` folder also gets a ``.gitignore``.

    Raises:
        ReadOnlyError: they cannot be created.
    """
    try:
        missing_folders = [folder for folder in (path.parent, *path.parent.parents) if not folder.exists()]
        for folder in reversed(missing_folders):
            with contextlib.suppress(FileExistsError):  # another process may create it first
                system.create_private_folder(folder)
            system.sync_folder(folder.parent)
        if missing_folders and path.parent.name == ".osp":
            (path.parent / ".gitignore").write_text("*\n", encoding="utf-8")
        if not path.exists():
            with contextlib.suppress(FileExistsError):
                # The folder needs no sync here: SQLite's first sync makes the new entry durable.
                system.create_private_file(Path(os.path.realpath(path)))
            path.stat()  # raises if the name is taken by a loop of symbolic links
    except OSError as error:
        raise ReadOnlyError(str(path), error.strerror or str(error)) from None


def retry_while_busy(operation: Callable[[], object]) -> None:
    """Call a file operation, and on Windows retry it for two seconds if it raises `OSError`.

    There, an operation can fail only because another program, such as a virus scanner, has the file open.
    """
    # The last try, after the loop, lets the error through. `blocking_sleep` is a blocking sleep.
    for _ in range(_BUSY_FILE_RETRIES if system.FILES_MAY_BE_BUSY else 0):
        with contextlib.suppress(OSError):
            operation()
            return
        blocking_sleep(_BUSY_FILE_PAUSE_S)
    operation()


def check_single_file(path: Path) -> None:
    """Raise `StoreError` if the path is a folder, or a file with several hard links.

    SQLite would keep a separate write-ahead log for each link, which damages the database.
    """
    if path.is_dir():
        raise StoreError(str(path), f"is a folder; name the file in it, for example {path / 'runs.db'}")
    links = path.stat().st_nlink
    if links > 1:
        raise StoreError(
            str(path),
            f"the file has {links} hard links, and using two of them damages it; remove the other links, or copy the "
            f"file with cp and open the copy",
        )


@contextlib.contextmanager
def closed_on_error(connection: apsw.Connection) -> Iterator[None]:
    """Close the connection if the block raises.

    Otherwise the error's traceback would keep the connection and its locks alive.
    """
    try:
        yield
    except BaseException:
        close_quietly(connection)
        raise


def close_quietly(connection: apsw.Connection) -> None:
    """Close a connection that is no longer needed, and ignore any error from SQLite."""
    with contextlib.suppress(apsw.Error):
        connection.close()


def open_connection(path: Path, durability: str, *, vfs: str | None = None) -> apsw.Connection:
    """Open an existing file for writing, in WAL mode and with the settings that the durability guarantees need.

    `vfs` names a SQLite virtual file system, for tests.

    Raises:
        ReadOnlyError: the file cannot be written.
        EngineError: the disk does not support a write-ahead log, or `durability` is invalid.
    """
    with translate_errors(path):
        connection = apsw.Connection(str(path), flags=apsw.SQLITE_OPEN_READWRITE, vfs=vfs)
        with closed_on_error(connection):
            set_busy_timeout(connection, BUSY_TIMEOUT_MS)
            if connection.readonly("main"):
                # SQLite silently falls back to read-only mode, which would only show when the first run starts.
                raise ReadOnlyError(str(path), "the file is read-only")
            mode = _enable_wal(connection)
            if mode != "wal":
                raise EngineError(str(path), f"cannot use a write-ahead log on this disk (journal mode {mode})")
            set_durability(connection, durability)
            # On macOS, only a full sync flushes the drive's cache.
            connection.execute("PRAGMA fullfsync = 1; PRAGMA checkpoint_fullfsync = 1; PRAGMA trusted_schema = 0")
            # A negative cache size is in KiB.
            connection.execute("PRAGMA cache_size = -4000; PRAGMA temp_store = MEMORY")
            # Make query plans ignore bound values. Otherwise many statements are recompiled for each execution.
            connection.config(apsw.SQLITE_DBCONFIG_ENABLE_QPSG, 1)
            # A long read makes the log grow. This shrinks it afterwards, to four times its usual size.
            connection.pragma("journal_size_limit", 16 << 20)
            return connection


def open_exclusive(path: Path) -> apsw.Connection:
    """Open the database exclusively, so that no other connection can use it until this one is closed.

    This also takes the file out of WAL mode.

    Raises:
        StoreError: another connection has the file open.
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
    """Return the name and the column names of each table, in an order in which their rows can be copied.

    ``users`` comes first, because other tables refer to it. The tables that need the rows of ``runs`` come last.
    """
    names = connection.execute(
        "SELECT name FROM sqlite_schema WHERE type = 'table' "
        "ORDER BY name <> 'users', name IN ('requests', 'kept_parts')"
    ).fetchall()
    return [
        (str(name), [str(column) for _, column, *_ in connection.execute(f"PRAGMA table_info({name})")])
        for (name,) in names
    ]


def _enable_wal(connection: apsw.Connection) -> str:
    """Switch to a write-ahead log, and return the resulting journal mode, which is ``wal`` on success.

    This retries by itself, because SQLite's busy timeout does not apply here. Processes that open a new file at the
    same moment block each other, and SQLite fails at once rather than risk a deadlock. On Windows, the first read also
    fails at once while another process builds the log's index.
    """
    deadline = monotonic_s() + BUSY_TIMEOUT_MS / 1_000
    while True:
        try:
            _make_shrinkable(connection)
            mode = str(connection.execute("PRAGMA journal_mode = WAL").get)
            schema_version_of(connection)  # the first read creates the shared memory file, which `hold_file` locks
            return mode
        except apsw.BusyError:
            if monotonic_s() >= deadline:
                raise
            blocking_sleep(_RETRY_DELAY_S)


def _make_shrinkable(connection: apsw.Connection) -> None:
    """Turn on incremental vacuum in an empty file, so that the file can shrink later.

    This can only be set before the file has any pages. If the file is locked, this raises at once, and `_enable_wal`
    retries.
    """
    if not connection.pragma("page_count"):
        set_busy_timeout(connection, 0)
        try:
            connection.execute("PRAGMA auto_vacuum = INCREMENTAL")
        finally:
            set_busy_timeout(connection, BUSY_TIMEOUT_MS)


def open_reader(path: Path, *, vfs: str | None = None) -> apsw.Connection:
    """Open a connection that can only run queries."""
    with translate_errors(path):
        connection = apsw.Connection(str(path), flags=apsw.SQLITE_OPEN_READWRITE, vfs=vfs)
        with closed_on_error(connection):
            set_busy_timeout(connection, BUSY_TIMEOUT_MS)
            connection.execute("PRAGMA query_only = 1; PRAGMA trusted_schema = 0")
        return connection


def set_busy_timeout(connection: apsw.Connection, timeout_ms: int) -> None:
    """Set how long a connection waits for a lock that another connection holds."""
    connection.set_busy_timeout(timeout_ms)
    if not system.CAN_WAIT_FOR_LOCKS:
        # The call above also turns on blocking locks. Turn them off again, so that SQLite polls for the lock.
        connection.setlk_timeout(0, 0)


def set_durability(connection: apsw.Connection, durability: str) -> None:
    """Set what a commit waits for: ``full`` for the disk, ``normal`` for the operating system, ``off`` for nothing."""
    if durability not in _SYNCHRONOUS_BY_DURABILITY:
        raise EngineError("durability", f"must be one of {', '.join(_SYNCHRONOUS_BY_DURABILITY)}, not {durability!r}")
    connection.execute(f"PRAGMA synchronous = {_SYNCHRONOUS_BY_DURABILITY[durability]}")


def migrate(connection: apsw.Connection, path: Path, prepare: Callable[[int], None] | None = None) -> None:
    """Create the schema in a new file, or upgrade an older one to `SCHEMA_VERSION`, in one transaction.

    If several processes try at once, the first does the work and the others find it done. Before an upgrade, that
    process calls `prepare` with the file's old version, under the write lock and before any change.

    Raises:
        SchemaTooNewError: a newer osprotocol wrote the file.
        CorruptDatabaseError: the file is some other program's database.
        EngineError: an older osprotocol is using the file, or its runs were moved to another database.
    """
    with translate_errors(path):
        if schema_version_of(connection) == SCHEMA_VERSION and _application_id(connection) == _APPLICATION_ID:
            return
        connection.execute("BEGIN IMMEDIATE")
        try:
            # Read the version again under the lock, because another process may have migrated the file meanwhile.
            version = schema_version_of(connection)
            if version == MOVED_VERSION:
                destination = connection.execute("SELECT value FROM settings WHERE name = 'moved-to'").get
                raise EngineError(str(path), f"its runs were moved to {destination}; connect to that database")
            if version > SCHEMA_VERSION:
                raise SchemaTooNewError(str(path), version, SCHEMA_VERSION)
            schema_objects = connection.execute("SELECT count(*) FROM sqlite_schema").get
            if _application_id(connection) != _APPLICATION_ID and schema_objects:
                raise CorruptDatabaseError(str(path), "it belongs to another program")
            if 0 < version < _FIRST_VERSION_WITH_BYTE_LOCKS:
                _check_older_workers(path)
            # Version 0 is a new file, which has nothing to preserve.
            if prepare is not None and 0 < version < SCHEMA_VERSION:
                prepare(version)
            if version == 0:  # a new file
                connection.execute(SCHEMA)
            else:
                for number in range(version + 1, SCHEMA_VERSION + 1):
                    connection.execute(MIGRATIONS[number])
                    if number == _VERSION_WITH_INTERRUPTS:
                        mark_old_interrupts(connection.execute)
            connection.execute(f"PRAGMA application_id = {_APPLICATION_ID}; PRAGMA user_version = {SCHEMA_VERSION}")
            connection.execute("COMMIT")
        finally:
            if connection.in_transaction:
                connection.execute("ROLLBACK")


def _check_older_workers(path: Path) -> None:
    """Raise if a worker that uses lock files is alive, and otherwise delete those files.

    Such workers and current ones would take each other for dead.
    """
    folder = Path(f"{os.path.realpath(path)}-workers")
    if any(map(system.has_record_lock, folder.glob("*.lock"))):
        raise EngineError(str(path), IN_USE_MESSAGE)
    shutil.rmtree(folder, ignore_errors=True)


def schema_version_of(connection: apsw.Connection) -> int:
    """Return the schema version of a file, which is 0 for a new one."""
    return int(connection.execute("PRAGMA user_version").get)


def _application_id(connection: apsw.Connection) -> int:
    return int(connection.execute("PRAGMA application_id").get)
