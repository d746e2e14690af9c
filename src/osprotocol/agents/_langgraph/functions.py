"""Finds the user's function in a tool or a node."""

from __future__ import annotations

from collections.abc import Callable
from inspect import getattr_static
from typing import Any


def function_of(runnable: object) -> Callable[..., Any] | None:
    """Return the function that an asynchronous call of a tool or node executes; None if it is not made of one."""
    # The `afunc` of a sync node is a wrapper of LangGraph's. The `func` of an async one is None.
    # No `__getattr__` is called: that of a runnable with fallbacks raises for these names.
    functions = (getattr_static(runnable, name, None) for name in ("coroutine", "func", "afunc"))
    return next(filter(callable, functions), None)
