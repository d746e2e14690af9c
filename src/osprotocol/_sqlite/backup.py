"""Copies a SQLite database while other processes continue to use it.

A plain file copy would miss the commits in the write-ahead log, or catch one halfway. This module uses SQLite's online
backup instead, which yields the database as of one commit. A backup is written under a temporary name and then renamed,
so the target is either complete or absent. Upgrades and the replay check use `copy_into` for their own copies.
"""

import contextlib
from collections.abc import Callable
from contextlib import AbstractContextManager
from pathlib import Path

import apsw

from osprotocol._foundation.platform import system
from osprotocol._sqlite.database import BUSY_TIMEOUT_MS, retry_while_busy, set_busy_timeout, translate_errors
from osprotocol._sqlite.queries import QUERIES
from osprotocol._store.restore import mark_as_backup
from osprotocol.errors import ReadOnlyError

_PAGES_PER_BATCH = 1_000
ReadLock = Callable[[], AbstractContextManager[None]]
"""Returns a context manager that keeps other processes from overwriting the pages that a read needs.

It is normally `FileLocks.reading` in `locks.py`. SQLite's own locks are not enough, because a process loses them as
soon as any of its code closes the file.
"""


def create_partial_file(target: Path) -> Path:
    """Create the empty ``.part`` file that is renamed to `target` once it is complete, and return its path.

    Only its owner can open the file. A leftover from an interrupted backup is replaced.

    Raises:
        ReadOnlyError: the target exists already, or the file cannot be created.
    """
    if target.exists():
        raise ReadOnlyError(str(target), "it already exists")
    partial = target.with_name(target.name + ".part")
    partial.unlink(missing_ok=True)
    try:
        system.create_private_file(partial)
    except OSError as error:
        raise ReadOnlyError(str(target), error.strerror or str(error)) from None
    return partial


def backup(source: Path, target: Path, now: int, read_lock: ReadLock = contextlib.nullcontext) -> None:
    """Write a consistent backup of a database to a new file.

    The copy is marked as a backup, so that a process that opens it later treats it as a restore.

    Args:
        source: the database file, which may be in use.
        target: the new file.
        now: the time that is recorded as the backup's time.
        read_lock: entered around each batch of pages that is copied.

    Raises:
        ReadOnlyError: the target exists already or cannot be written.
    """
    partial = create_partial_file(target)
    with translate_errors(source), contextlib.closing(apsw.Connection(str(partial))) as destination:
        copy_into(destination, source, read_lock)
        # The lambda runs a query of `QUERIES`, by name, on the copy.
        mark_as_backup(lambda name, *values: destination.execute(QUERIES[name], values).fetchall(), source, now)
        # Leave WAL mode, so that the backup is one self-contained file.
        destination.execute("PRAGMA journal_mode = DELETE")
    retry_while_busy(lambda: partial.rename(target))
    system.sync_folder(target.parent)


def copy_into(destination: apsw.Connection, path: Path, read_lock: ReadLock = contextlib.nullcontext) -> None:
    """Copy the database at `path`, as of one commit, into the empty database `destination`.

    Other processes may write meanwhile. SQLite starts the copy over if one commits between two batches of pages, so a
    large and busy database can take long. `read_lock` is entered around each batch.
    """
    with contextlib.closing(apsw.Connection(str(path), flags=apsw.SQLITE_OPEN_READWRITE)) as source:
        set_busy_timeout(source, BUSY_TIMEOUT_MS)
        copying = destination.backup("main", source, "main")
        try:
            while not copying.done:
                with read_lock():
                    copying.step(_PAGES_PER_BATCH)
        finally:
            with contextlib.suppress(apsw.Error):  # it would repeat the error that a step has raised
                copying.finish()
