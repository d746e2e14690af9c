"""Whose code a file is: the user's, a library's, Python's or ours."""

from __future__ import annotations

import os
import sysconfig
from collections.abc import Callable
from functools import lru_cache
from pathlib import Path
from types import CodeType
from typing import Any, Literal

OURS = f"{Path(__file__).parent.parent}{os.sep}"
PYTHON = f"{Path(os.__file__).parent}{os.sep}"
_INSTALLED = ("site-packages", "dist-packages")
_SCRIPTS = f"{sysconfig.get_path('scripts')}{os.sep}"
_own_packages: set[str] = set()


def count_as_users(function: Callable[..., Any]) -> None:
    """The package of a workflow is the user's code, also if it is installed."""
    parts = Path(function.__code__.co_filename).parts
    for number, part in enumerate(parts[:-1]):
        if part in _INSTALLED:
            _own_packages.add(str(Path(*parts[: number + 2])))
            owner_of.cache_clear()


@lru_cache(maxsize=4_096)
def owner_of(file: str) -> Literal["user", "library", "python", "ours"]:
    """Whose code it is."""
    if file.startswith(OURS):
        return "ours"
    if file.startswith(_SCRIPTS) or any(part in _INSTALLED for part in Path(file).parts):
        return (
            "user"
            if file in _own_packages or file.startswith(tuple(one + os.sep for one in _own_packages))
            else "library"
        )
    return "python" if file.startswith((PYTHON, "<frozen ")) else "user"


def is_written_by_user(code: CodeType) -> bool:
    """Whether it is the user's code, and not what `dataclass` or `NamedTuple` has generated."""
    is_generated = code.co_filename == "<string>" and code.co_name.startswith(("__", "<lambda>"))
    return not is_generated and owner_of(code.co_filename) == "user"
