"""Whose code a file is: the user's, a library's, Python's or ours."""

from __future__ import annotations

import os
import sysconfig
from collections.abc import Callable
from functools import lru_cache
from pathlib import Path
from types import CodeType
from typing import Any, Literal

from osprotocol._foundation.packages import PYTHON, installed_root

OURS = f"{Path(__file__).parent.parent}{os.sep}"
_SCRIPTS = f"{sysconfig.get_path('scripts')}{os.sep}"
_own_packages: set[str] = set()


def count_as_users(function: Callable[..., Any]) -> None:
    """The package of a workflow is the user's code, also if it is installed."""
    if root := installed_root(function.__code__.co_filename):
        _own_packages.add(root)
        owner_of.cache_clear()


@lru_cache(maxsize=4_096)
def owner_of(file: str) -> Literal["user", "library", "python", "ours"]:
    """Whose code it is."""
    if file.startswith(OURS):
        return "ours"
    if (root := installed_root(file)) or file.startswith(_SCRIPTS):
        return "user" if root in _own_packages else "library"
    return "python" if file.startswith((PYTHON, "<frozen ")) else "user"


def is_written_by_user(code: CodeType) -> bool:
    """Whether it is the user's code, and not what `dataclass` or `NamedTuple` has generated."""
    is_generated = code.co_filename == "<string>" and code.co_name.startswith(("__", "<lambda>"))
    return not is_generated and owner_of(code.co_filename) == "user"
