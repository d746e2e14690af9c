"""Upgrades a user's database file to the current schema, and keeps a copy so that the upgrade can be undone.

Migrations only go forward, and an older release cannot open an upgraded file. So before `migrate` changes anything,
this module checks that no older worker is running, and writes a copy such as ``runs.db.v24.bak`` beside the file. The
environment variable ``OSP_UPGRADE_WITHOUT_COPY=1`` skips the copy. The store calls `upgrade` whenever it opens a file.

`migrate` is in `database.py`. It changes the schema in one transaction, and first calls back `prepare`, under SQLite's
write lock, if the file needs an upgrade. So of several processes that open an old file, only one makes a copy.
"""

import contextlib
import filecmp
import logging
import os
import shutil
from pathlib import Path

import apsw

from osprotocol._foundation.platform import system
from osprotocol._sqlite.backup import copy_into
from osprotocol._sqlite.database import IN_USE_MESSAGE, SCHEMA_VERSION, migrate, retry_while_busy, schema_version_of
from osprotocol._sqlite.locks import FileLocks
from osprotocol.errors import EngineError, StorageFullError, StoreError

_WITHOUT_COPY_VARIABLE = "OSP_UPGRADE_WITHOUT_COPY"
_WITHOUT_COPY_HINT = f"or set {_WITHOUT_COPY_VARIABLE}=1 to upgrade without a copy, which cannot be undone"

_log = logging.getLogger("osprotocol")


class NoRoomForCopyError(StorageFullError):
    """The disk has no room for the copy of a file that needs an upgrade."""

    _text = f"{{where}}: not upgraded, because {{detail}}; free some space, {_WITHOUT_COPY_HINT}"


def upgrade(connection: apsw.Connection, path: Path, locks: FileLocks) -> None:
    """Bring a file to the current schema. An older file is copied first, and a warning says how to undo the upgrade.

    `path` is the file as the user named it, for messages. The copy goes beside the real file, `locks.path`.

    Survives a crash: the file has either version, and it has the new one only if its complete copy is on disk.

    Raises:
        StoreError: the copy cannot be written. The file is not upgraded.
        EngineError: a worker of an older osprotocol is using the file.
    """
    file = Path(locks.path)
    # `prepare` sets these, and is called only if this process upgrades the file.
    old_version = 0
    copy: Path | None = None

    def prepare(version: int) -> None:
        nonlocal old_version, copy
        workers = connection.execute("SELECT key, name FROM workers").fetchall()
        # A live worker must be of an older release, because a current one would have upgraded the file.
        if names := [str(name) for key, name in workers if isinstance(key, int) and locks.is_alive(key)]:
            raise EngineError(str(path), f"{IN_USE_MESSAGE} (HOST:PID): {', '.join(names)}")
        old_version = version
        if os.environ.get(_WITHOUT_COPY_VARIABLE) != "1":
            copy = _keep_copy(connection, file, version)

    try:
        migrate(connection, path, prepare)
    # If the copy was written and the migration then ran out of space, give the copy's space back.
    except StorageFullError as error:
        if copy is None:
            raise
        _discard_copy(connection, copy, old_version)
        raise NoRoomForCopyError(str(path), "the disk has no room for both a copy and the upgrade") from error
    if old_version:
        _log.warning(
            "%s: upgraded from schema version %d to %d. %s",
            path,
            old_version,
            SCHEMA_VERSION,
            _undo_instructions(file, copy),
        )


def _undo_instructions(file: Path, copy: Path | None) -> str:
    """Return the instructions for undoing the upgrade, or a note that there is no copy if `copy` is None."""
    if copy is None:
        return f"No copy was kept, because {_WITHOUT_COPY_VARIABLE} is set."
    return (
        f"A copy of the old file is {system.quote(str(copy))}; delete it once you are sure to stay on this version. "
        f"To go back, stop all processes, remove {file.name}-wal and {file.name}-shm, and rename the copy to "
        f"{file.name}; all changes since the upgrade are then lost."
    )


def _keep_copy(connection: apsw.Connection, file: Path, version: int) -> Path:
    """Write a durable copy beside the file, and return the copy's path.

    `connection` holds the write lock, so no other process commits or makes a copy meanwhile.
    """
    size_bytes = connection.pragma("page_count") * connection.pragma("page_size")
    partial = file.with_name(f"{file.name}.bak.part")
    try:
        partial.unlink(missing_ok=True)
        free_bytes = shutil.disk_usage(file.parent).free
        if free_bytes < size_bytes:
            raise NoRoomForCopyError(str(file), f"its copy needs {size_bytes} bytes, and {free_bytes} are free")
        _write_copy(file, partial)
        copy = _choose_copy_path(partial, f"{file.name}.v{version}")
        retry_while_busy(lambda: partial.replace(copy))
    except apsw.FullError as error:
        raise NoRoomForCopyError(str(file), f"the disk has no room for its copy of {size_bytes} bytes") from error
    except (OSError, apsw.Error) as error:
        problem = f"not upgraded: cannot write its copy of {size_bytes} bytes ({error})"
        advice = f"check the free space and permissions of {file.parent}"
        raise StoreError(str(file), f"{problem}; {advice}, {_WITHOUT_COPY_HINT}") from error
    finally:
        with contextlib.suppress(OSError):
            partial.unlink()
    system.sync_folder(file.parent)
    return copy


def _write_copy(file: Path, partial: Path) -> None:
    """Copy the database to `partial`, synced to disk, and give the copy the permissions of the original."""
    system.create_private_file(partial)
    with contextlib.closing(apsw.Connection(str(partial))) as destination:
        # An incomplete copy is never used, so it needs no rollback journal.
        destination.execute("PRAGMA journal_mode = OFF; PRAGMA synchronous = FULL; PRAGMA fullfsync = 1").fetchall()
        copy_into(destination, file)
    system.share_like(file, partial)


def _choose_copy_path(partial: Path, stem: str) -> Path:
    """Return the path for the finished copy: the first free one of ``STEM.bak``, ``STEM.2.bak`` and so on.

    An existing file with the same content as `partial` counts as free, because an interrupted upgrade has left it.
    """
    copy, number = partial.with_name(f"{stem}.bak"), 1
    while os.path.lexists(copy) and (copy.is_symlink() or not filecmp.cmp(copy, partial, shallow=False)):
        number += 1
        copy = partial.with_name(f"{stem}.{number}.bak")
    return copy


def _discard_copy(connection: apsw.Connection, copy: Path, version: int) -> None:
    """Delete the copy after a failed upgrade, unless another process has upgraded the file since and relies on it.

    `version` is the file's old version. The transaction only holds the write lock, so that no upgrade comes in between.
    """
    with contextlib.suppress(apsw.Error, OSError):
        connection.execute("BEGIN IMMEDIATE")
        try:
            if schema_version_of(connection) == version:
                copy.unlink()
        finally:
            connection.execute("ROLLBACK")


def warn_of_restate_copy(connection: apsw.Connection, path: Path) -> None:
    """Warn if the file is a replica that the Restate engine of 0.1 left behind.

    Each member of such a cluster kept a complete copy of all runs, so using several copies would execute steps twice.
    """
    if not connection.table_exists("main", "replica"):
        return
    for source, version in connection.execute("SELECT source, version FROM replica").fetchall():
        _log.warning(
            "%s: this is one member's copy of the Restate ledger %s, at version %s. Use only one copy, the one with "
            "the highest version, and stop all members first: every copy in use executes the same steps again. "
            "See docs/old-data.md#leave-restate.",
            path, source, version,
        )  # fmt: skip
