"""`@on_start` and `@around_step`: hooks that run at every start of a run, and around every try of a step.

This module only validates and registers the hooks, for the whole process. A hook's registry key is its qualified name,
so that a module that is imported again replaces its own hooks instead of adding duplicates.
"""

import inspect
from collections.abc import Callable, Container, Mapping
from traceback import walk_stack
from typing import Any

from osprotocol._definition.callables import qualified_name
from osprotocol.errors import WorkflowDefinitionError

start_hooks: dict[object, Callable[[Any], Any]] = {}
"""The `@on_start` hooks, in the order of definition."""
step_hooks: dict[object, Callable[[Any], Any]] = {}
"""The `@around_step` hooks, in the order of definition."""
_importer_by_hook: dict[object, str | None] = {}
"""For each registry key, the module that was being imported when the hook was first registered."""
import_deferred: Callable[[], None] = type(None)  # a very cheap no-op: calling NoneType returns None
"""Imports modules whose hooks and workflows would otherwise be missed. Called before a run or a worker starts.

The Django app (`django/_discovery.py`) assigns this, because some modules can be imported only once Django is ready.
"""


def on_start[S: Callable[[Any], Mapping[str, object] | None]](function: S, /) -> S:
    """Decorate a function that returns labels for each run that this process starts, such as the caller's tenant.

    It is called in the caller's thread, with the `Workflow`. Child runs, and the runs that a run starts, inherit the
    labels. If it raises, nothing is started.

    Labels from ``with_options`` override those of hooks, and are not inherited. A start whose idempotency key finds an
    existing run leaves that run's labels as they are.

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


def around_step[A: Callable[[Any], Any]](function: A, /) -> A:
    """Decorate a generator function that wraps each attempt of each step and task that this process executes.

    It gets the `CurrentStep`, and runs where the step does: in its thread, its process or its asyncio task. The
    ``yield`` returns the step's result or raises its exception, which the hook cannot suppress. If the hook raises, the
    attempt fails. The first hook that was defined is the outermost. A replay calls none.

    The hook runs outside the transaction of a transactional step.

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
    """Check that a hook takes one argument, and add it to `hooks`. `kind` and `argument` are for the error message."""
    name = qualified_name(function)
    try:
        inspect.signature(function).bind(None)
    except TypeError, ValueError:
        raise WorkflowDefinitionError(f"{kind} hook {name}", f"it must take one argument, {argument}") from None
    # Lambdas, nested functions and functions called "_" can share a name, so they are keyed by identity.
    is_named = inspect.isfunction(function) and "<" not in name and function.__name__ != "_"
    key = name if is_named else id(function)
    importers = (frame for frame, _ in walk_stack(inspect.currentframe()) if frame.f_code.co_name == "<module>")
    _importer_by_hook.setdefault(key, next((frame.f_globals.get("__name__") for frame in importers), None))
    hooks[key] = function


def forget_hooks_of(modules: Container[str | None]) -> None:
    """Remove the hooks that were registered while these modules were imported, because those imports have failed."""
    for key in [key for key, module in _importer_by_hook.items() if module in modules]:
        for registry in (start_hooks, step_hooks, _importer_by_hook):
            registry.pop(key, None)
