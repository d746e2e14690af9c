"""Copies of a database that others work on."""

from __future__ import annotations

import contextlib
from collections.abc import Callable
from contextlib import AbstractContextManager
from pathlib import Path

import apsw

from osprotocol._foundation.platform import system
from osprotocol._sqlite.database import BUSY_MS, retry_while_busy, set_busy_timeout, translated
from osprotocol._sqlite.queries import QUERIES
from osprotocol._store.restore import mark_as_backup
from osprotocol.errors import ReadOnlyError

Using = Callable[[], AbstractContextManager[None]]


def partial_file_for(target: Path) -> Path:
    """Create the private file that becomes a backup once it is complete."""
    if target.exists():
        raise ReadOnlyError(str(target), "it already exists")
    partial = target.with_name(target.name + ".part")
    partial.unlink(missing_ok=True)
    try:
        system.create_private_file(partial)
    except OSError as error:
        raise ReadOnlyError(str(target), error.strerror or str(error)) from None
    return partial


def backup(source: Path, target: Path, now: int, reader: Using = contextlib.nullcontext) -> None:
    """Copy a database with SQLite's online backup; the copy is complete and consistent, and knows that it is one.

    Args:
        source: the file.
        target: the new file.
        now: the instant that it says it was made at.
        reader: around each part of it.

    Raises:
        ReadOnlyError: the target exists already or cannot be written.
    """
    partial = partial_file_for(target)
    with translated(source), contextlib.closing(apsw.Connection(str(partial))) as writing:
        copy_into(writing, source, reader)
        mark_as_backup(lambda name, *values: writing.execute(QUERIES[name], values).fetchall(), source, now)
        writing.execute("PRAGMA journal_mode = DELETE")
    retry_while_busy(lambda: partial.rename(target))
    system.sync_folder(target.parent)


def copy_into(copy: apsw.Connection, path: Path, reader: Using = contextlib.nullcontext) -> None:
    """Fill a new database with everything that one has, as of one commit, while others work on it."""
    with contextlib.closing(apsw.Connection(str(path), flags=apsw.SQLITE_OPEN_READWRITE)) as source:
        set_busy_timeout(source, BUSY_MS)
        copying = copy.backup("main", source, "main")
        try:
            while not copying.done:
                with reader():
                    copying.step(1_000)
        finally:
            with contextlib.suppress(apsw.Error):  # it tells once more what a step told
                copying.finish()
