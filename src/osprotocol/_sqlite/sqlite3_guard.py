"""Keeps Python's `sqlite3` from opening the databases that this process has open.

It is a second SQLite library in the same process. File locks belong to the process, so neither library excludes the
other: both would write at once, and one would overwrite what the other reads. apsw shares our SQLite, and is safe.
"""

from __future__ import annotations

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
    """Make `sqlite3.connect` reject the databases that this process has open, from now on."""
    sys.addaudithook(_on_event)  # permanent: an audit hook cannot be removed


def _on_event(event: str, arguments: tuple[Any, ...]) -> None:
    if event == "sqlite3.connect":
        name = os.fsdecode(arguments[0])
        if name.startswith("file:"):
            name = unquote(name.removeprefix("file:").partition("?")[0])
        with contextlib.suppress(ValueError):  # not a valid path
            if is_held(name):
                raise SecondLibraryError(name)
