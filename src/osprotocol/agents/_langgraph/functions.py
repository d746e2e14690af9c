"""Finds the user's function inside a LangChain tool or a LangGraph node.

The function may be a `@step` with a limit, in which case its options apply to the step that the adapter makes.
"""

from collections.abc import Callable
from inspect import getattr_static
from typing import Any


def function_of(runnable: object) -> Callable[..., Any] | None:
    """Return the function that an async call of a tool or node executes, or None if it does not wrap a function."""
    # The order matters. An async tool has `coroutine`. A sync tool or node has `func`, and the `afunc` of a sync node
    # is only LangGraph's wrapper. An async node has `afunc`, and its `func` is None. The lookup is static because the
    # `__getattr__` of a runnable with fallbacks raises for these names.
    functions = (getattr_static(runnable, name, None) for name in ("coroutine", "func", "afunc"))
    return next(filter(callable, functions), None)
