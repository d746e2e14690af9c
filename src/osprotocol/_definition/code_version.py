"""The code version of a function: a digest of its module and of the project modules that it imports."""

from __future__ import annotations

import hashlib
import inspect
import os
import re
import sys
from collections.abc import Callable
from functools import lru_cache
from pathlib import Path
from types import FunctionType, ModuleType
from typing import Any

from osprotocol._foundation.packages import PYTHON, installed_root

_DIGEST_CHARACTERS = 12
_OSPROTOCOL = f"{Path(__file__).parents[1]}{os.sep}"


def digest_of_source(function: Callable[..., Any], *kinds: type, with_installed: bool = False) -> str:
    """Return a digest of the function's module and of the modules that it imports from its package or folder.

    Call it when the function is defined: later, the files may belong to the next deployment.

    Args:
        function: two functions in the same file have different digests.
        *kinds: the types of objects that decorators turn functions into.
        with_installed: also count the packages that are installed under that folder, as releases up to 0.4.0 did.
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
            if with_installed or not _is_dependency(file, str(module.__file__)):
                hasher.update(_file_digest(file))
    return hasher.hexdigest()[:_DIGEST_CHARACTERS]


def editions_of(function: Callable[..., Any], version: str | None, *kinds: type) -> tuple[str, dict[str | None, str]]:
    """Return a workflow's edition, and a mapping to it from the one that releases up to 0.4.0 give the same files.

    The mapping is empty if both are equal: then the workflow imports no package that is installed under its folder.
    """
    prefix = f"{version}/" if version else ""  # an edit may keep the version
    edition = prefix + digest_of_source(function, *kinds)
    former = prefix + digest_of_source(function, *kinds, with_installed=True)
    return edition, {} if former == edition else {former: edition}


def key_code_of(function: Callable[..., Any], key_of: Callable[..., Any] | None, *kinds: type) -> str:
    """Return a digest of the files that the key function of a workflow's limit may depend on; "" without one."""
    if key_of is None:
        return ""
    functions = (function, key_of) if inspect.isfunction(key_of) else (function,)
    # Installed packages count: a new digest only makes workers compute the keys again, and an upgrade may change them.
    digests = (digest_of_source(source, *kinds, with_installed=True) for source in functions)
    # With the prefix, workers move the runs whose key a release up to 0.3.0 has spelled with an unsorted set.
    return "sorted " + "".join(digests)


def version_in(edition: str) -> str | None:
    """Return the workflow's version in a recorded edition; None if that is only a digest."""
    version, _, digest = edition.rpartition("/")
    if not re.fullmatch(f"[0-9a-f]{{{_DIGEST_CHARACTERS}}}", digest):
        return edition  # up to 0.3.0, a version was recorded without a digest
    return version or None


def _is_dependency(file: str, own: str) -> bool:
    """Return whether a file is installed, and no part of the application that has the file `own`."""
    if installed_root(file) != installed_root(own):
        return True
    # The environment also holds pip's editable checkouts, and may hold Python itself.
    folders = (f"{sys.prefix}{os.sep}", PYTHON, _OSPROTOCOL)
    return any(file.startswith(folder) and not own.startswith(folder) for folder in folders)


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
