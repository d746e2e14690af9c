"""Computes the source version of a workflow, by which a worker can tell that a run was recorded by other code.

The *source version* is ``VERSION/DIGEST`` for a workflow with ``version=``, and otherwise just the digest. The digest
covers the function's module, and the project's modules that this module imports directly. `workflow.py` computes it
when a workflow is defined.

Throughout, `kinds` are the classes into which decorators turn functions, such as `Workflow`. A global of such a class
counts as an import of the module that defines it, as a function or class does.
"""

import hashlib
import inspect
import os
import sys
from collections.abc import Callable
from functools import lru_cache
from pathlib import Path
from types import FunctionType, ModuleType
from typing import Any

from osprotocol._foundation.packages import PYTHON, installed_root

DIGEST_CHARACTERS = 12
_OSPROTOCOL = f"{Path(__file__).parents[1]}{os.sep}"


def digest_of_source(function: Callable[..., Any], *kinds: type, with_installed: bool = False) -> str:
    """Return a digest of the function's module and of the modules that it imports from its package or folder.

    Call this when the function is defined: later, the files may belong to the next deployment.

    Args:
        function: its line number is included, so two functions in the same file have different digests.
        *kinds: the classes into which decorators turn functions.
        with_installed: also cover third-party packages that lie under the project's folder, as in a ``.venv``.
    """
    hasher = hashlib.sha256()
    try:
        lines, line_number = inspect.findsource(inspect.unwrap(function))
        hasher.update(f"{line_number}\n{''.join(lines)}".encode("utf-8", "surrogatepass"))
    except OSError, TypeError, IndexError:  # its source is not available
        hasher.update(getattr(getattr(function, "__code__", None), "co_code", b""))
    module = sys.modules.get(function.__module__)
    if module is not None:
        for file in sorted(_imported_files(module, (FunctionType, *kinds))):
            if with_installed or not _is_dependency(file, str(module.__file__)):
                hasher.update(_file_digest(file))
    return hasher.hexdigest()[:DIGEST_CHARACTERS]


def source_version_of(
    function: Callable[..., Any], version: str | None, *kinds: type, with_installed: bool = False
) -> str:
    """Return a workflow's source version. The arguments are those of `digest_of_source`, and its ``version=``."""
    prefix = f"{version}/" if version else ""  # the digest is still needed: an edit may keep the version
    return prefix + digest_of_source(function, *kinds, with_installed=with_installed)


def limit_key_digest_of(function: Callable[..., Any], key_of: Callable[..., Any] | None, *kinds: type) -> str:
    """Return a digest of the code on which a limit's key function `key_of` may depend; "" if there is no such function.

    Workers recompute the stored limit keys of a workflow's runs when this digest changes.
    """
    if key_of is None:
        return ""
    functions = (function, key_of) if inspect.isfunction(key_of) else (function,)
    # Installed packages count: a new digest only makes workers compute the keys again, and an upgrade may change them.
    digests = (digest_of_source(source, *kinds, with_installed=True) for source in functions)
    return "sorted " + "".join(digests)  # The prefix names how keys are spelled: with sorted sets.


def _is_dependency(file: str, app_file: str) -> bool:
    """Return whether `file` is third-party code, as opposed to part of the application that contains `app_file`."""
    # `installed_root` is the file's package in site-packages, or None for a file elsewhere.
    if installed_root(file) != installed_root(app_file):
        return True
    # Outside site-packages, these are third-party too: the environment, which holds pip's editable checkouts, the
    # standard library (`PYTHON`) and osprotocol itself. A folder that also holds the application does not count.
    folders = (f"{sys.prefix}{os.sep}", PYTHON, _OSPROTOCOL)
    return any(file.startswith(folder) and not app_file.startswith(folder) for folder in folders)


def _imported_files(module: ModuleType, kinds: tuple[type, ...]) -> set[str]:
    """Return the other files in a module's package or folder that define one of its globals.

    Only the globals that are modules, classes, or instances of exactly one of `kinds` count.
    """
    module_file = getattr(module, "__file__", None)
    if module_file is None:
        return set()
    # Find the folder of the top-level package, or the module's own folder if it is in no package.
    depth = (module.__spec__.name if module.__spec__ is not None else module.__name__).count(".")
    is_package = Path(module_file).name == "__init__.py"
    # For ``shop.orders``, that is 0 folders above the one with ``orders.py``, but 1 above ``orders/__init__.py``.
    levels_up = depth if is_package else max(0, depth - 1)
    folder = Path(module_file).parents[levels_up]
    if installed_root(module_file) == module_file:
        return set()  # a single-file module in site-packages, whose neighbors are unrelated projects
    # Inspect known types only: attribute access on other objects may run arbitrary code.
    values = [value for value in vars(module).values() if type(value) in kinds or issubclass(type(value), type)]
    modules = [value for value in vars(module).values() if type(value) is ModuleType]
    modules += [sys.modules[value.__module__] for value in values if value.__module__ in sys.modules]
    files = {str(getattr(imported, "__file__", "")) for imported in modules} - {module_file}
    return {file for file in files if file.startswith(f"{folder}{os.sep}")}


def _file_digest(file: str) -> bytes:
    try:
        stat = os.stat(file)
        return _cached_file_digest(file, stat.st_mtime_ns, stat.st_size)
    except OSError:
        return b""


@lru_cache(maxsize=1_024)
def _cached_file_digest(file: str, changed_ns: int, size: int) -> bytes:
    """Return the digest of a file. `changed_ns` and `size` serve only as part of the cache key."""
    return hashlib.sha256(Path(file).read_bytes()).digest()
