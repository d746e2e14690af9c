"""`@on_start` and `@around_step`: code that runs at every start, and around every try of a step."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Container, Mapping
from traceback import walk_stack
from typing import Any, TypeVar

from osprotocol._definition.callables import qualified_name
from osprotocol.errors import WorkflowDefinitionError

S = TypeVar("S", bound=Callable[[Any], Mapping[str, object] | None])
A = TypeVar("A", bound=Callable[[Any], Any])

start_hooks: dict[object, Callable[[Any], Any]] = {}
step_hooks: dict[object, Callable[[Any], Any]] = {}
"""Those of this process, in the order of definition. A module that is imported again replaces its own."""
_importer_by_hook: dict[object, str | None] = {}
"""The module whose import has registered each hook."""
import_deferred: Callable[[], None] = type(None)  # does nothing, at no cost, until the Django app replaces it
"""Imports the modules whose hooks and workflows a start or a worker would otherwise miss."""


def on_start(function: S, /) -> S:
    """Decorate a function that returns labels for each run that this process starts, such as the caller's tenant.

    It is called in the caller's thread, with the `Workflow`. Child runs, and the runs that a run starts, inherit the
    labels. If it raises, nothing is started.

    Example:
        ```python
        @on_start
        def add_tenant(workflow: Workflow) -> dict[str, str]:
            return {"tenant": "acme"}

        execution = await checkout.start(7)
        print(execution.snapshot.labels)  # {'tenant': 'acme'}
        ```

    Args:
        function: returns None or a mapping. Values are strings, integers or UUIDs; a label with None is left out.

    Raises:
        WorkflowDefinitionError: the function is async, yields, or does not take one argument.
    """
    kinds = inspect.iscoroutinefunction, inspect.isgeneratorfunction, inspect.isasyncgenfunction
    if any(is_kind(function) for is_kind in kinds):
        raise WorkflowDefinitionError(
            f"on_start hook {qualified_name(function)}", "it must be a plain 'def' that returns"
        )
    _register(start_hooks, "on_start", "the workflow", function)
    return function


def around_step(function: A, /) -> A:
    """Decorate a generator function that wraps each try of each step and task that this process executes.

    It gets the `CurrentStep`, and runs where the step does: in its thread, its process or its asyncio task. The
    ``yield`` returns the step's result or raises its exception, which the hook cannot suppress. If the hook raises, the
    try fails. The first hook that was defined is the outermost. A replay calls none.

    Example:
        ```python
        @around_step
        def show_result(step: CurrentStep):
            result = yield
            print(step.name, result)  # charge payment 7, then ship parcel 7

        osprotocol.run(checkout, 7)
        ```

    Args:
        function: a generator function without ``async`` that yields once. It may already have ``@contextmanager``.

    Raises:
        WorkflowDefinitionError: the function is async, does not yield, or does not take one argument.
    """
    if not inspect.isgeneratorfunction(inspect.unwrap(function)):
        problem = "it must be a 'def' that yields once; without 'async', it wraps async steps too"
        raise WorkflowDefinitionError(f"around_step hook {qualified_name(function)}", problem)
    _register(step_hooks, "around_step", "the step", function)
    return function


def _register(hooks: dict[object, Callable[[Any], Any]], kind: str, argument: str, function: Any) -> None:
    name = qualified_name(function)
    try:
        inspect.signature(function).bind(None)
    except (TypeError, ValueError):
        raise WorkflowDefinitionError(f"{kind} hook {name}", f"it must take one argument, {argument}") from None
    is_named = inspect.isfunction(function) and "<" not in name and function.__name__ != "_"
    key = name if is_named else id(function)
    importers = (frame for frame, _ in walk_stack(inspect.currentframe()) if frame.f_code.co_name == "<module>")
    _importer_by_hook.setdefault(key, next((frame.f_globals.get("__name__") for frame in importers), None))
    hooks[key] = function


def forget_hooks_of(modules: Container[str | None]) -> None:
    """Remove the hooks that the failed imports of these modules have registered."""
    for key in [key for key, module in _importer_by_hook.items() if module in modules]:
        for found in (start_hooks, step_hooks, _importer_by_hook):
            found.pop(key, None)
