"""Finds the name of a function in the worker, and imports the function's module in a step process.

A step process is a new interpreter, so it must import the user's code itself. The worker calls `locate` and `source_of`
while it pickles a call, and the process calls `load_module` while it unpickles the call. The main script is imported
under another name, as in `multiprocessing`, so that the code under its ``if __name__ == "__main__"`` guard does not run
again.
"""

import importlib
import importlib.util
import os
import sys
from collections.abc import Iterator
from contextlib import suppress
from functools import cache
from importlib.machinery import SourceFileLoader
from pathlib import Path
from types import FunctionType, ModuleType
from typing import Any, NamedTuple

from osprotocol._definition.callables import decorator_layers_at
from osprotocol._introspection.bytecode import has_string
from osprotocol._runtime.processes.messages import ModuleSource

MAIN = "__main__"
MAIN_ALIAS = "__mp_main__"
"""The name of the main script while a step process imports it, as in `multiprocessing`."""
MAIN_GUARD_ADVICE = "put the code that starts the program below 'if __name__ == \"__main__\":'"


class Location(NamedTuple):
    """Where a function can be found, even below decorators.

    Attributes:
        module: the name of the module.
        name: the qualified name under which the module has the function's outermost wrapper.
        depth: the number of wrappers to remove from that, as an index into the result of `decorator_layers_at`.
    """

    module: str
    name: str
    depth: int


def locate(function: Any) -> Location | None:
    """Return where another process can find a function, or None if it cannot be reached from its module."""
    module = str(getattr(function, "__module__", None))
    for name in _candidate_names(module, str(getattr(function, "__qualname__", ""))):
        # The layers are the object with this name, and all that it wraps, from the outside in.
        for depth, layer in enumerate(decorator_layers_at(module, name)):
            # A step that is defined in a class is a wrapper that compares equal to its function, so identity is not
            # enough.
            if layer is function or (isinstance(layer, FunctionType) and layer == function):
                return Location(module, name, depth)
    return None


def _candidate_names(module: str, qualified_name: str) -> Iterator[str]:
    """Yield the names under which a module may have a function: its own name, then those of all top-level functions."""
    yield qualified_name
    members = list(getattr(sys.modules.get(module), "__dict__", {}).items())
    # A wrapper may have another name, as in `fast = step(...)(cached(slow))`.
    yield from (name for name, member in members if type(member) is FunctionType)


def source_of(name: str) -> ModuleSource | None:
    """Return a loaded module's import name and file, or None if it has no file.

    The import name differs from `name` for a main script: it is None, or the name that was given to ``python -m``.
    """
    module = sys.modules.get(name)
    file = getattr(module, "__file__", None)
    return None if file is None else ModuleSource(getattr(getattr(module, "__spec__", None), "name", None), file)


@cache
def lacks_main_guard(script: str) -> bool:
    """Return whether a script never mentions ``"__main__"``, so that importing it would certainly run its program.

    A script may mention the string and still lack a guard. The step process then aborts the import if it connects a
    client.
    """
    try:
        code = compile(Path(script).read_bytes(), script, "exec", dont_inherit=True)
    except OSError, SyntaxError, ValueError:
        return False  # the import will report the problem
    return not has_string(code, MAIN)


def load_module(name: str, source: ModuleSource | None) -> None:
    """Import a module from the same file as the worker did, even if that file is not on the path.

    `source` is None for a module without a file, or one that the worker has not listed. A loaded module is left alone.
    """
    if name == MAIN:
        # A step process starts with `python -c`, so its `__main__` has no file until the script is loaded.
        if source is not None and getattr(sys.modules[MAIN], "__file__", None) is None:
            _load_main(source)
    elif name not in sys.modules:
        if source is None or _is_importable(name, source.file):
            importlib.import_module(name)
        else:
            spec = importlib.util.spec_from_file_location(name, source.file)
            if spec is None or spec.loader is None:
                raise ImportError(f"cannot import {name} from {source.file}")
            module = sys.modules[name] = importlib.util.module_from_spec(spec)
            spec.loader.exec_module(module)


def _is_importable(name: str, file: str) -> bool:
    """Return whether a module should be imported by its name instead of from `file`.

    That is so if the name is found and leads to the same file or to a module without a file, or if `file` does not
    exist.
    """
    with suppress(ImportError, ValueError):
        spec = importlib.util.find_spec(name)
        return spec is not None and (spec.origin == file or not spec.has_location or not os.path.isfile(file))
    return False


class _ScriptLoader(SourceFileLoader):
    def set_data(self, path: str, data: Any, *, _mode: int = 0) -> None:
        """Write no cached bytecode, as Python writes none for a script."""


def _load_main(source: ModuleSource) -> None:
    """Execute the worker's main script under the name `MAIN_ALIAS`, and make it this process's ``__main__``."""
    module = ModuleType(MAIN_ALIAS)
    module.__file__ = source.file
    # The worker was started with `python -m`, so the script may use relative imports.
    if source.import_name not in (None, MAIN):
        module.__spec__ = importlib.util.find_spec(str(source.import_name))
        module.__package__ = str(source.import_name).rpartition(".")[0]
    sys.modules[MAIN] = sys.modules[MAIN_ALIAS] = module
    _ScriptLoader(MAIN_ALIAS, source.file).exec_module(module)
    module.__name__ = MAIN
    _rename_classes(module)


def _rename_classes(owner: object) -> None:
    """Change the module of the main script's classes, including nested ones, from `MAIN_ALIAS` to ``__main__``.

    Tracebacks and stored values name the module of a class, and that name must be the one that the worker knows.
    """
    for member in list(vars(owner).values()):
        if issubclass(type(member), type) and member.__module__ == MAIN_ALIAS:
            member.__module__ = MAIN
            _rename_classes(member)
