"""Inspect the functions, methods and callable objects that are used as steps."""

from __future__ import annotations

import inspect
import sys
from collections.abc import Callable
from functools import lru_cache, partial
from pathlib import Path
from types import FunctionType, MethodType
from typing import Any

from osprotocol._values.inspection.annotations import underlying_function

_RUNNERS = frozenset(("run", "run_until_complete", "run_coroutine_threadsafe", "run_sync", "async_to_sync"))

_MOST_DECORATORS = 100


def is_async(function: Callable[..., Any]) -> bool:
    """Return whether a function must be called on the event loop rather than in a thread.

    A sync wrapper of a coroutine function returns the coroutine, unless it runs it as `asyncio.run` does.
    """
    wrapper: Any = function
    while not inspect.iscoroutinefunction(wrapper):
        if _RUNNERS.intersection(getattr(getattr(wrapper, "__code__", None), "co_names", ())):
            return False
        if isinstance(wrapper, partial):
            wrapper = wrapper.func
        elif hasattr(wrapper, "__wrapped__"):
            wrapper = wrapper.__wrapped__
        else:
            return inspect.iscoroutinefunction(underlying_function(wrapper))
    return True


def origin_of(function: Any) -> tuple[str, str]:
    """Return a function's ``file.qualname``, and separately its package, which depends on how the file was imported."""
    module = str(getattr(function, "__module__", None))
    if module == "__main__":
        main = sys.modules["__main__"]
        module = getattr(main.__spec__, "name", None) or _stem(getattr(main, "__file__", ""))
    package, _, file = module.rpartition(".")
    return f"{file}.{getattr(function, '__qualname__', type(function).__name__)}", package


@lru_cache(maxsize=1)
def _stem(file: str) -> str:
    return Path(file).stem


def is_unique(function: Any) -> bool:
    """Return whether `origin_of` identifies a function's behaviour. It does not for a lambda, closure or method."""
    if type(function) is not FunctionType or function.__code__.co_name == "<lambda>":
        return False
    is_nested = "<locals>" in function.__code__.co_qualname
    holds_values = function.__closure__ or function.__defaults__ or function.__kwdefaults__
    return not (is_nested and holds_values) or is_member(function)


def is_member(function: FunctionType | type) -> bool:
    """Return whether a function or class is reachable by its qualified name in its module, even under decorators."""
    return any(layer is function for layer in layers_at(function.__module__, function.__qualname__))


def layers_at(module: str, name: str) -> list[Any]:
    """What a loaded module has under a dotted name, then each function that this wraps."""
    found: Any = sys.modules.get(module)
    for part in name.split("."):
        found = getattr(found, "__dict__", {}).get(part)
    layers: list[Any] = []
    while found is not None and len(layers) < _MOST_DECORATORS:
        layers.append(found)
        found = getattr(found, "__wrapped__", None)
    return layers


def why_not_importable(function: Any) -> str | None:
    """Return why another process cannot import a function, with advice; None if it may be importable."""
    while isinstance(function, partial | MethodType):
        function = function.func if isinstance(function, partial) else function.__func__
    named = function if hasattr(function, "__qualname__") else type(function)
    if named.__qualname__.endswith("<lambda>"):
        return "this is a lambda; define it with 'def' at the top level of a module"
    if "<locals>" in named.__qualname__:
        advice = "define it at the top level of a module, and use functools.wraps in its decorators"
        return f"{named.__qualname__} is defined inside a function; {advice}"
    main = sys.modules.get("__main__")
    if getattr(named, "__module__", None) == "__main__" and getattr(main, "__file__", "<stdin>") == "<stdin>":
        return "this one is defined in a notebook or an interactive session; move it to a module, and import it"
    return None


def is_in_class(function: Callable[..., Any]) -> bool:
    """Return whether a function is defined in a class body."""
    owners = function.__qualname__.split(".")[:-1] if type(function) is FunctionType else []
    return bool(owners) and owners[-1] != "<locals>"


class StepMethod:
    """A step defined in a class. Proxies its function, but `with_options` on a bound step keeps the instance."""

    __slots__ = ("_function", "_instance")

    def __init__(self, function: Any, *instance: Any) -> None:
        object.__setattr__(self, "_function", function)
        object.__setattr__(self, "_instance", instance)

    def __call__(self, /, *args: Any, **kwargs: Any) -> Any:
        __tracebackhide__ = True
        return self._function(*args, **kwargs)

    def __get__(self, instance: Any, owner: Any = None) -> Any:
        return self._function if instance is None else MethodType(StepMethod(self._function, instance), instance)

    def with_options(self, **changes: Any) -> Any:
        """Return the same step with other options."""
        changed = self._function.with_options(**changes)
        return changed.__get__(*self._instance) if self._instance else changed

    def __getattribute__(self, name: str) -> Any:
        # Forwards `__class__` too: `inspect` and pydantic's models accept only functions as methods.
        if name in ("_function", "_instance", "with_options", "__get__", "__call__"):
            return object.__getattribute__(self, name)
        return getattr(self._function, name)

    def __setattr__(self, name: str, value: Any) -> None:
        setattr(self._function, name, value)

    def __eq__(self, other: object) -> bool:
        return self._function is getattr(other, "_function", other)

    def __hash__(self) -> int:
        return hash(self._function)

    def __repr__(self) -> str:
        return repr(self._function)


def qualified_name(function: Any) -> str:
    """Return the name of a callable with that of its module."""
    return f"{getattr(function, '__module__', '?')}.{getattr(function, '__qualname__', None) or repr(function)}"
