"""Which code a function is: a digest of its module, and of what that imports of the same project."""

from __future__ import annotations

import hashlib
import inspect
import os
import sys
from collections.abc import Callable
from functools import lru_cache
from pathlib import Path
from types import FunctionType, ModuleType
from typing import Any

_CHARACTERS = 12
_INSTALLED = ("site-packages", "dist-packages")


def digest_of_source(function: Callable[..., Any], *kinds: type) -> str:
    """A digest that changes with the function's module, and with those that it imports from its package or folder.

    Take it when the function is defined: later the files may be those of the next deployment.

    Args:
        function: another one in the same file has another digest.
        *kinds: types of objects that a decorator makes of functions.
    """
    found = hashlib.sha256()
    try:
        lines, number = inspect.findsource(inspect.unwrap(function))
        found.update(f"{number}\n{''.join(lines)}".encode("utf-8", "surrogatepass"))
    except (OSError, TypeError, IndexError):  # it came without its source
        found.update(getattr(getattr(function, "__code__", None), "co_code", b""))
    module = sys.modules.get(function.__module__)
    if module is not None:
        for file in sorted(_imported(module, (FunctionType, *kinds))):
            found.update(_digest_of(file))
    return found.hexdigest()[:_CHARACTERS]


def _imported(module: ModuleType, kinds: tuple[type, ...]) -> set[str]:
    """The files in a module's package or folder that something in the module is from; not its own."""
    own = getattr(module, "__file__", None)
    if own is None:
        return set()
    depth = (module.__spec__.name if module.__spec__ is not None else module.__name__).count(".")
    is_package = Path(own).name == "__init__.py"
    folder = Path(own).parents[max(0, depth - (not is_package))]
    if folder.name in _INSTALLED:
        return set()  # everybody's modules lie there
    # Only types that are known are looked into: other objects may do anything when they are asked for an attribute.
    values = [value for value in vars(module).values() if type(value) in kinds or issubclass(type(value), type)]
    modules = [value for value in vars(module).values() if type(value) is ModuleType]
    modules += [sys.modules[value.__module__] for value in values if value.__module__ in sys.modules]
    files = {str(getattr(one, "__file__", "")) for one in modules} - {own}
    return {file for file in files if file.startswith(f"{folder}{os.sep}")}


def _digest_of(file: str) -> bytes:
    try:
        told = os.stat(file)
        return _digest_of_state(file, told.st_mtime_ns, told.st_size)
    except OSError:
        return b""


@lru_cache(maxsize=1_024)
def _digest_of_state(file: str, changed_ns: int, size: int) -> bytes:
    return hashlib.sha256(Path(file).read_bytes()).digest()
