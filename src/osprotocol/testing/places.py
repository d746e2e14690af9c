"""Classifies source files as the user's code, a library, Python's standard library or osprotocol itself.

`verify` inspects only the user's functions and variables, and its messages point to the user's lines. `stuck.py` uses
the same distinction to recognize the tasks of a test.
"""

import os
import sysconfig
from collections.abc import Callable
from functools import lru_cache
from pathlib import Path
from types import CodeType
from typing import Any, Literal

from osprotocol._foundation.packages import PYTHON, installed_root

OURS = f"{Path(__file__).parent.parent}{os.sep}"
"""The directory of the package `osprotocol`, with a trailing separator."""
_SCRIPTS_DIRECTORY = f"{sysconfig.get_path('scripts')}{os.sep}"
"""The directory of installed commands, such as ``pytest``, which count as library code."""
_user_package_roots: set[str] = set()
"""The roots of the installed packages that count as the user's code."""


def count_as_users(function: Callable[..., Any]) -> None:
    """Treat the package that defines a workflow's function as the user's code, even if that package is installed."""
    if root := installed_root(function.__code__.co_filename):
        _user_package_roots.add(root)
        owner_of.cache_clear()


@lru_cache(maxsize=4_096)
def owner_of(file: str) -> Literal["user", "library", "python", "ours"]:
    """Return whose code a file is. ``ours`` is osprotocol, and any file that is not recognized is the user's."""
    if file.startswith(OURS):
        return "ours"
    if (root := installed_root(file)) or file.startswith(_SCRIPTS_DIRECTORY):
        return "user" if root in _user_package_roots else "library"
    return "python" if file.startswith((PYTHON, "<frozen ")) else "user"


def is_written_by_user(code: CodeType) -> bool:
    """Return whether code is the user's, excluding the methods that `dataclass` or `NamedTuple` generates."""
    is_generated = code.co_filename == "<string>" and code.co_name.startswith(("__", "<lambda>"))
    return not is_generated and owner_of(code.co_filename) == "user"
