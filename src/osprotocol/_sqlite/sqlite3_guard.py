"""Keeps Python's `sqlite3` module from opening a database that a store of this process has open.

The store uses apsw, which brings its own copy of SQLite, so `sqlite3` is a second SQLite library in the same process.
File locks belong to the process, so neither library excludes the other: both would write at once, and one would
overwrite what the other reads. A program can safely open the file with apsw instead.
"""

import contextlib
import os
import sys
from functools import cache
from typing import Any
from urllib.parse import unquote

from osprotocol._sqlite.locks import is_held
from osprotocol.errors import SecondLibraryError


@cache
def install_sqlite3_guard() -> None:
    """Make `sqlite3.connect` raise `SecondLibraryError` for any database that a store of this process has open.

    `backend.py` calls this. Repeated calls do nothing, because of `cache`.
    """
    sys.addaudithook(_on_audit_event)  # permanent: an audit hook cannot be removed


def _on_audit_event(event: str, arguments: tuple[Any, ...]) -> None:
    """Reject a `sqlite3.connect` to an open database. Python calls this for every audit event, so it must be fast."""
    if event == "sqlite3.connect":
        # The event's first argument is the database: a path, or a URI such as "file:runs.db?mode=ro".
        name = os.fsdecode(arguments[0])
        if name.startswith("file:"):
            name = unquote(name.removeprefix("file:").partition("?")[0])
        with contextlib.suppress(ValueError):  # not a valid path
            # Does this process hold locks on the file, as each open store does?
            if is_held(name):
                raise SecondLibraryError(name)
