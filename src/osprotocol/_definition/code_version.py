"""The code version of a function: a digest of its module and of the project modules that it imports."""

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

from osprotocol._foundation.packages import installed_root

_DIGEST_CHARACTERS = 12


def digest_of_source(function: Callable[..., Any], *kinds: type) -> str:
    """Return a digest of the function's module and of the modules that it imports from its package or folder.

    Call it when the function is defined: later, the files may belong to the next deployment.

    Args:
        function: two functions in the same file have different digests.
        *kinds: the types of objects that decorators turn functions into.
    """
    hasher = hashlib.sha256()
    try:
        lines, number = inspect.findsource(inspect.unwrap(function))
        hasher.update(f"{number}\n{''.join(lines)}".encode("utf-8", "surrogatepass"))
    except (OSError, TypeError, IndexError):  # its source is not available
        hasher.update(getattr(getattr(function, "__code__", None), "co_code", b""))
    module = sys.modules.get(function.__module__)
    if module is not None:
        for file in sorted(_imported_files(module, (FunctionType, *kinds))):
            hasher.update(_file_digest(file))
    return hasher.hexdigest()[:_DIGEST_CHARACTERS]


def _imported_files(module: ModuleType, kinds: tuple[type, ...]) -> set[str]:
    """Return the other files in a module's package or folder that define one of its globals."""
    own = getattr(module, "__file__", None)
    if own is None:
        return set()
    depth = (module.__spec__.name if module.__spec__ is not None else module.__name__).count(".")
    is_package = Path(own).name == "__init__.py"
    folder = Path(own).parents[max(0, depth - (not is_package))]
    if installed_root(own) == own:
        return set()  # that folder holds unrelated projects
    # Inspect known types only: attribute access on other objects may run arbitrary code.
    values = [value for value in vars(module).values() if type(value) in kinds or issubclass(type(value), type)]
    modules = [value for value in vars(module).values() if type(value) is ModuleType]
    modules += [sys.modules[value.__module__] for value in values if value.__module__ in sys.modules]
    files = {str(getattr(one, "__file__", "")) for one in modules} - {own}
    return {file for file in files if file.startswith(f"{folder}{os.sep}")}


def _file_digest(file: str) -> bytes:
    try:
        stat = os.stat(file)
        return _cached_file_digest(file, stat.st_mtime_ns, stat.st_size)
    except OSError:
        return b""


@lru_cache(maxsize=1_024)
def _cached_file_digest(file: str, changed_ns: int, size: int) -> bytes:
    return hashlib.sha256(Path(file).read_bytes()).digest()
