"""Gives the free pages of a file back to the file system, while other processes work on it."""

from __future__ import annotations

import contextlib
import logging
from collections.abc import Callable
from pathlib import Path

import apsw

from osprotocol._sqlite.database import BUSY_MS, set_busy_timeout

_PAGES_AT_ONCE = 2_000
_INCREMENTAL = 2
_REWRITTEN_BESIDE_WORKERS_BYTES = 64 * 2**20
"""Rewriting a file blocks all commits. This much takes about a second, and they wait for `BUSY_MS`."""
_CHECKPOINT_PATIENCE_MS = 100

_log = logging.getLogger("osprotocol")


def free_some(connection: apsw.Connection, path: Path, has_workers: Callable[[], bool]) -> bool:
    """Take some free pages out of the file, in a commit of their own. Returns whether more are left."""
    if not connection.pragma("freelist_count"):
        return False
    if connection.pragma("auto_vacuum") != _INCREMENTAL:
        _rewrite(connection, path, has_workers)
    else:
        connection.execute(f"PRAGMA incremental_vacuum({_PAGES_AT_ONCE})").fetchall()
        if connection.pragma("freelist_count"):
            return True
    _truncate(connection)
    return False


def _rewrite(connection: apsw.Connection, path: Path, has_workers: Callable[[], bool]) -> None:
    """A file of an earlier release cannot move its pages. If a quarter of it is free, make it one that can."""
    pages, free = connection.pragma("page_count"), connection.pragma("freelist_count")
    if 4 * free < pages:
        return
    if (pages - free) * connection.pragma("page_size") > _REWRITTEN_BESIDE_WORKERS_BYTES and has_workers():
        _log.warning("%s: keeps its size, and new runs reuse the space; to shrink it, prune once without workers", path)
        return
    connection.execute("PRAGMA temp_store = FILE; PRAGMA auto_vacuum = INCREMENTAL")
    try:
        connection.execute("VACUUM")
    finally:
        connection.execute("PRAGMA temp_store = MEMORY")


def _truncate(connection: apsw.Connection) -> None:
    """The file shrinks at a checkpoint. If a long read is in the way of this one, a later one does it."""
    set_busy_timeout(connection, _CHECKPOINT_PATIENCE_MS)
    try:
        with contextlib.suppress(apsw.BusyError):
            connection.wal_checkpoint(mode=apsw.SQLITE_CHECKPOINT_TRUNCATE)
    finally:
        set_busy_timeout(connection, BUSY_MS)
