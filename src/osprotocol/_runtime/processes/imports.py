"""Finds a function by its name in the worker, and imports the same function in a step process."""

from __future__ import annotations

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

from osprotocol._definition.callables import layers_at
from osprotocol._introspection.bytecode import has_string
from osprotocol._runtime.processes.messages import Module

MAIN = "__main__"
MAIN_ALIAS = "__mp_main__"
"""The name of the main script while a step process imports it, as in `multiprocessing`."""
GUARD_ADVICE = "put the code that starts the program below 'if __name__ == \"__main__\":'"


class Location(NamedTuple):
    """A function, by the name of what wraps it and the number of decorators in between."""

    module: str
    name: str
    depth: int


def locate(function: Any) -> Location | None:
    """Where another process finds a function; None if its module does not have it."""
    module = str(getattr(function, "__module__", None))
    for name in _candidates(module, str(getattr(function, "__qualname__", ""))):
        for depth, layer in enumerate(layers_at(module, name)):
            # A step in a class stands for its function.
            if layer is function or (isinstance(layer, FunctionType) and layer == function):
                return Location(module, name, depth)
    return None


def _candidates(module: str, qualified_name: str) -> Iterator[str]:
    yield qualified_name
    members = list(getattr(sys.modules.get(module), "__dict__", {}).items())
    yield from (name for name, member in members if type(member) is FunctionType)  # fast = step(...)(cached(slow))


def source_of(name: str) -> Module | None:
    """The file of a loaded module; None if it has none."""
    module = sys.modules.get(name)
    file = getattr(module, "__file__", None)
    return None if file is None else Module(getattr(getattr(module, "__spec__", None), "name", None), file)


@cache
def lacks_main_guard(script: str) -> bool:
    """Whether importing a script would certainly run its program: its code never mentions ``"__main__"``."""
    try:
        code = compile(Path(script).read_bytes(), script, "exec", dont_inherit=True)
    except (OSError, SyntaxError, ValueError):
        return False  # the import says what is wrong
    return not has_string(code, MAIN)


def load_module(name: str, source: Module | None) -> None:
    """Import a module as the worker has it, also if the worker loaded it from a file that is not on the path."""
    if name == MAIN:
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
    with suppress(ImportError, ValueError):
        spec = importlib.util.find_spec(name)
        return spec is not None and (spec.origin == file or not spec.has_location or not os.path.isfile(file))
    return False


class _ScriptLoader(SourceFileLoader):
    def set_data(self, path: str, data: Any, *, _mode: int = 0) -> None:
        """Python caches no bytecode of a script."""


def _load_main(source: Module) -> None:
    module = ModuleType(MAIN_ALIAS)
    module.__file__ = source.file
    if source.import_name not in (None, MAIN):
        module.__spec__ = importlib.util.find_spec(str(source.import_name))
        module.__package__ = str(source.import_name).rpartition(".")[0]
    sys.modules[MAIN] = sys.modules[MAIN_ALIAS] = module
    _ScriptLoader(MAIN_ALIAS, source.file).exec_module(module)
    module.__name__ = MAIN
    _rename_classes(module)


def _rename_classes(owner: object) -> None:
    """Tracebacks and stored values name the module of a class, which must be the one that the worker knows."""
    for member in list(vars(owner).values()):
        if issubclass(type(member), type) and member.__module__ == MAIN_ALIAS:
            member.__module__ = MAIN
            _rename_classes(member)
