"""Measures how much of SQLite's write-ahead log is held back by a long read.

A checkpoint copies the log's pages into the database, after which the log can be reused. It cannot get past the
snapshot of an open read, so a forgotten read transaction makes the log grow without bound. The server's incident checks
call `held_log_bytes` to report that.
"""

import asyncio
import contextlib
import logging
import os
from pathlib import Path

import apsw

from osprotocol._foundation.clock import blocking_sleep
from osprotocol._sqlite.database import close_quietly, closed_on_error, open_connection, translate_errors
from osprotocol._sqlite.locks import FileLocks, hold_file

_MAX_TRIES = 3
_RETRY_DELAY_S = 0.1
"""The delay between checkpoints, so that ordinary reads can end."""
_WRITER_TIMEOUT_S = 1.0

_log = logging.getLogger("osprotocol")


async def held_log_bytes(path: Path, at_least: int) -> int:
    """Return how many bytes of the log cannot be copied into the database; 0 if that is less than `at_least`.

    The log's size alone proves nothing: after one large commit or a long read, it stays large until later commits. So
    this first runs a checkpoint, as the next commit would.
    """
    if _log_size(path) < at_least:
        return 0
    return await asyncio.to_thread(_measure, path, at_least)


def _measure(path: Path, at_least: int) -> int:
    """Checkpoint up to `_MAX_TRIES` times, and return the bytes left in the log; 0 once they are below `at_least`."""
    # This thread needs a connection of its own. "full" is the durability.
    connection = open_connection(path, "full")
    with closed_on_error(connection):
        # Share this process's locks on the file (`locks.py`), until the `released` below.
        locks = hold_file(path)
    try:
        with translate_errors(path):
            held_bytes = 0
            for try_number in range(_MAX_TRIES):
                if try_number:
                    # This is `time.sleep`.
                    blocking_sleep(_RETRY_DELAY_S)
                _checkpoint(connection, locks)
                # NOOP only reports the progress of checkpoints.
                [(_, log_pages, copied_pages)] = connection.execute("PRAGMA wal_checkpoint(NOOP)")
                held_bytes = int((log_pages - copied_pages) * connection.pragma("page_size"))
                if held_bytes < at_least:
                    return 0
            return held_bytes
    finally:
        with locks.released():
            close_quietly(connection)


def _log_size(path: Path) -> int:
    """Return the size of the log's file in bytes; 0 if there is none."""
    with contextlib.suppress(FileNotFoundError):
        return os.stat(f"{os.path.realpath(path)}-wal").st_size
    return 0


def _checkpoint(connection: apsw.Connection, locks: FileLocks) -> None:
    """Copy as much of the log as possible without waiting for readers. Do nothing if the write lock stays taken.

    The write lock is that of `FileLocks`, because the process can lose SQLite's own locks without noticing.
    """
    if not locks.begin_writing(_WRITER_TIMEOUT_S):
        return
    try:
        connection.execute("PRAGMA wal_checkpoint(PASSIVE)").fetchall()
    except (apsw.FullError, apsw.IOError) as error:  # the log may have filled the disk, and must still be reported
        _log.warning("%s: cannot copy the write-ahead log into the database: %s", locks.path, error)
    finally:
        locks.end_writing()
