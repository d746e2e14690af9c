"""Finds the workflows of an entry module, which defines none itself but imports the modules that do.

An example is ``osp worker main.py``, where `main.py` only has ``import shop.orders``. A workflow registers itself when
its module is first executed, so `target.py` imports each target (a module or file on the command line) through
`import_and_record`. It calls `imported_workflows` if the module has no workflow among its own names.
"""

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
"""The workflows that the import of each target has registered, by module name.

They are remembered because Python executes a module only once, while a command may load a target several times.
"""


def import_and_record(load: Callable[[], ModuleType]) -> ModuleType:
    """Import a target by calling `load`, remember the workflows that the import registers, and return the module."""
    workflows_before = dict(known_workflows())
    module = load()
    if registered := [
        workflow for name, workflow in known_workflows().items() if workflows_before.get(name) is not workflow
    ]:
        _registered_by_module[module.__name__] = registered
    return module


def imported_workflows(module: ModuleType) -> list[Workflow[..., Any]]:
    """Return the workflows that the import of a target has registered, or would have registered as the first import.

    An earlier target, or Django's setup, may already have imported the same modules, and importing them again registers
    nothing. So the result also has the workflows of all modules that the target's import statements lead to.
    """
    registered = _registered_by_module.get(module.__name__, [])
    imported_modules = _modules_imported_by(module)
    return [
        workflow
        for workflow in known_workflows().values()
        if workflow.function.__module__ in imported_modules or workflow in registered
    ]


def _modules_imported_by(entry: ModuleType) -> set[str]:
    """Return the names of a module and of all application modules that it imports, directly or indirectly.

    The search does not enter installed libraries. An installed package counts as part of the application if it contains
    the entry module, a workflow or a step.
    """
    app_packages = {package_of(entry.__name__), *application_packages}
    visited: set[str] = set()
    pending = [entry.__name__]
    while pending:
        name = pending.pop()
        # A name that is not in `sys.modules` is not a module, or was never imported.
        if name in visited or name not in sys.modules:
            continue
        if package_of(name) in app_packages or not is_installed(name):
            visited.add(name)
            parent = name.rpartition(".")[0]  # Python imports a package before its modules
            pending += [parent, *_names_imported_in(sys.modules[name])]
    return visited


def _names_imported_in(module: ModuleType) -> Iterator[str]:
    """Yield the absolute names in a module's import statements; nothing if its source cannot be read.

    ``from a import b`` yields ``a`` and ``a.b``, although ``a.b`` may not be a module.
    """
    try:
        tree = ast.parse(inspect.getsource(module))
    except OSError, TypeError, SyntaxError:  # The module is empty, is compiled, or was edited after its import.
        return
    for statement in _import_statements(tree):
        names = [alias.name for alias in statement.names]
        if isinstance(statement, ast.Import):
            yield from names
            continue
        try:
            source = resolve_name("." * statement.level + (statement.module or ""), module.__package__)
        # This is a relative import outside a package. The module was imported nevertheless, so it has a fallback.
        except ImportError:
            continue
        if names == ["*"]:
            names = list(getattr(sys.modules.get(source), "__all__", ()))
        yield from (source, *(f"{source}.{name}" for name in names))


def _import_statements(node: ast.AST) -> Iterator[ast.Import | ast.ImportFrom]:
    """Yield the import statements that run when a module is imported.

    Imports inside functions and under ``if TYPE_CHECKING`` are left out.
    """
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
