"""Finds the workflows of an entry module: one that has none itself, and imports the modules that do."""

from __future__ import annotations

import ast
import inspect
import sys
from collections.abc import Callable, Iterator
from importlib.util import resolve_name
from types import ModuleType
from typing import Any

from osprotocol._foundation.packages import application_packages, is_installed, package_of
from osprotocol.workflow import Workflow, known_workflows

_registered_by_module: dict[str, list[Workflow[..., Any]]] = {}
"""What the import of each target has registered. Python executes a module once, but a command may load it again."""


def import_and_record(load: Callable[[], ModuleType]) -> ModuleType:
    """Import a target with `load`, and remember the workflows that this registers."""
    before = dict(known_workflows())
    module = load()
    if registered := [defined for name, defined in known_workflows().items() if before.get(name) is not defined]:
        _registered_by_module[module.__name__] = registered
    return module


def imported_workflows(module: ModuleType) -> list[Workflow[..., Any]]:
    """Return the workflows that the import of a target has registered, or would have if it had come first.

    An earlier target, or Django's set-up, may have imported the same modules. Importing them again registers nothing,
    so the import statements say which they are.
    """
    registered = _registered_by_module.get(module.__name__, [])
    imported = _modules_imported_by(module)
    return [
        defined
        for defined in known_workflows().values()
        if defined.function.__module__ in imported or defined in registered
    ]


def _modules_imported_by(entry: ModuleType) -> set[str]:
    """Return the names of a module and of the application's modules that it imports, directly or through others."""
    own_packages = {package_of(entry.__name__), *application_packages}
    found: set[str] = set()
    pending = [entry.__name__]
    while pending:
        name = pending.pop()
        if name in found or name not in sys.modules:
            continue
        if package_of(name) in own_packages or not is_installed(name):
            found.add(name)
            parent = name.rpartition(".")[0]  # Python imports a package before its modules
            pending += [parent, *_names_imported_in(sys.modules[name])]
    return found


def _names_imported_in(module: ModuleType) -> Iterator[str]:
    """Yield the absolute names in a module's import statements. Those after ``from X import`` may not be modules."""
    try:
        tree = ast.parse(inspect.getsource(module))
    except (OSError, TypeError, SyntaxError):  # it is empty, compiled, or was edited after its import
        return
    for statement in _import_statements(tree):
        names = [alias.name for alias in statement.names]
        if isinstance(statement, ast.Import):
            yield from names
            continue
        try:
            source = resolve_name("." * statement.level + (statement.module or ""), module.__package__)
        except ImportError:  # a relative import outside a package, for which the module has a fallback
            continue
        if names == ["*"]:
            names = list(getattr(sys.modules.get(source), "__all__", ()))
        yield from (source, *(f"{source}.{name}" for name in names))


def _import_statements(node: ast.AST) -> Iterator[ast.Import | ast.ImportFrom]:
    """Yield the import statements that are executed with a module: not those in functions, or for type checkers."""
    match node:
        case ast.Import() | ast.ImportFrom():
            yield node
        case ast.FunctionDef() | ast.AsyncFunctionDef() | ast.expr():
            return
        case ast.If(test=ast.Name(id="TYPE_CHECKING") | ast.Attribute(attr="TYPE_CHECKING")):
            for statement in node.orelse:
                yield from _import_statements(statement)
        case _:
            for child in ast.iter_child_nodes(node):
                yield from _import_statements(child)
