"""Keeping Python's `sqlite3` away from databases that this process works on.

It is a second SQLite in the same process. To the system the locks of both are one process's, so neither keeps the other
out: both would write at once, and what one reads the other overwrites. apsw, whose SQLite is ours, is no problem.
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
def refuse_second_library() -> None:
    """From now on `sqlite3.connect` refuses the databases that this process has open."""
    sys.addaudithook(_on_event)  # for ever: such a hook cannot be taken back


def _on_event(event: str, arguments: tuple[Any, ...]) -> None:
    if event == "sqlite3.connect":
        name = os.fsdecode(arguments[0])
        if name.startswith("file:"):
            name = unquote(name.removeprefix("file:").partition("?")[0])
        with contextlib.suppress(ValueError):  # a name that is none
            if is_held(name):
                raise SecondLibraryError(name)
