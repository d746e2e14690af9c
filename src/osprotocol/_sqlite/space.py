"""Shrinks a SQLite file after a prune, while other processes continue to use it.

Deleting rows only puts their pages on SQLite's free list, and the file keeps its size. A full ``VACUUM`` would block
all commits until it ends. So the store's `shrink` calls `release_free_pages`, which releases a limited number of pages
with incremental vacuum, and is repeated until none are left.

A *checkpoint* here is SQLite's: it copies the write-ahead log into the database file.
"""

import contextlib
import logging
from collections.abc import Callable
from pathlib import Path

import apsw

from osprotocol._sqlite.database import BUSY_TIMEOUT_MS, set_busy_timeout

_PAGES_PER_COMMIT = 2_000
_AUTO_VACUUM_INCREMENTAL = 2
"""The value of ``PRAGMA auto_vacuum`` in a file that supports incremental vacuum."""
_MAX_ONLINE_REWRITE_BYTES = 64 * 2**20
"""The most data that is rewritten while workers are alive.

A rewrite blocks all commits. This much takes about a second, well within the `BUSY_TIMEOUT_MS` that they wait.
"""
_CHECKPOINT_TIMEOUT_MS = 100

_log = logging.getLogger("osprotocol")


def release_free_pages(connection: apsw.Connection, path: Path, has_workers: Callable[[], bool]) -> bool:
    """Release one batch of free pages, in a commit of its own. Return whether more are left.

    The caller holds the write lock. `has_workers` returns whether any worker of the database is alive, and `path` is
    for a warning.
    """
    if not connection.pragma("freelist_count"):
        return False
    if connection.pragma("auto_vacuum") != _AUTO_VACUUM_INCREMENTAL:
        _rewrite(connection, path, has_workers)
    else:
        connection.execute(f"PRAGMA incremental_vacuum({_PAGES_PER_COMMIT})").fetchall()
        if connection.pragma("freelist_count"):
            return True
    _truncate(connection)
    return False


def _rewrite(connection: apsw.Connection, path: Path, has_workers: Callable[[], bool]) -> None:
    """Rewrite a file that lacks incremental vacuum, to shrink it and turn that mode on.

    Do nothing if less than a quarter of the file is free, and only warn if the rewrite would block workers too long.
    """
    pages, free_pages = connection.pragma("page_count"), connection.pragma("freelist_count")
    if 4 * free_pages < pages:
        return
    if (pages - free_pages) * connection.pragma("page_size") > _MAX_ONLINE_REWRITE_BYTES and has_workers():
        _log.warning("%s: keeps its size, and new runs reuse the space; to shrink it, prune once without workers", path)
        return
    # VACUUM builds a temporary copy of the whole database, which must not be kept in memory.
    connection.execute("PRAGMA temp_store = FILE; PRAGMA auto_vacuum = INCREMENTAL")
    try:
        connection.execute("VACUUM")
    finally:
        connection.execute("PRAGMA temp_store = MEMORY")


def _truncate(connection: apsw.Connection) -> None:
    """Try a checkpoint, because only then does the file shrink. If a long read prevents it, a later one will do."""
    set_busy_timeout(connection, _CHECKPOINT_TIMEOUT_MS)
    try:
        with contextlib.suppress(apsw.BusyError):
            connection.wal_checkpoint(mode=apsw.SQLITE_CHECKPOINT_TRUNCATE)
    finally:
        set_busy_timeout(connection, BUSY_TIMEOUT_MS)
