"""Inspects the functions, methods and callable objects that are used as steps.

These helpers tell how to call a step (`is_async`), how a replay can recognize it (`origin_of`, `is_unique`), and
whether another process can import it (`why_not_importable`). `StepMethod` makes a step work as a method.
"""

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
"""The names of functions that run a coroutine to completion, such as `asyncio.run`."""

_MAX_DECORATORS = 100


def is_async(function: Callable[..., Any]) -> bool:
    """Return whether a function must be called on the event loop rather than in a thread.

    A plain ``def`` decorator around an ``async def`` usually just returns the coroutine, so it counts as async. The
    exception is a wrapper that runs the coroutine itself, which is guessed from its code using a name in `_RUNNERS`. If
    such a wrapper is missed, it is called on the event loop, where it blocks or fails.
    """
    wrapper: Any = function
    while not inspect.iscoroutinefunction(wrapper):
        code = getattr(wrapper, "__code__", None)
        if _RUNNERS.intersection(getattr(code, "co_names", ())):
            return False
        if isinstance(wrapper, partial):
            wrapper = wrapper.func
        elif hasattr(wrapper, "__wrapped__"):
            wrapper = wrapper.__wrapped__
        else:
            return inspect.iscoroutinefunction(underlying_function(wrapper))
    return True


def origin_of(function: Any) -> tuple[str, str]:
    """Return where a function is defined: ``("billing.charge", "shop")`` for `charge` in ``shop/billing.py``.

    The package is separate because it depends on how the file was imported.
    """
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
    """Return whether `origin_of` is enough to identify a function's behavior.

    It is not for a lambda, a bound method, or a nested function with a closure or defaults: many of those can share one
    name while holding different values.
    """
    if type(function) is not FunctionType or function.__code__.co_name == "<lambda>":
        return False
    is_nested = "<locals>" in function.__code__.co_qualname
    holds_values = function.__closure__ or function.__defaults__ or function.__kwdefaults__
    return not (is_nested and holds_values) or is_reachable_by_name(function)


def is_reachable_by_name(function: FunctionType | type) -> bool:
    """Return whether a function or class is reachable by its qualified name in its module, even under decorators."""
    return any(layer is function for layer in decorator_layers_at(function.__module__, function.__qualname__))


def decorator_layers_at(module: str, name: str) -> list[Any]:
    """Return the object under a dotted name in a loaded module, followed by each function in its ``__wrapped__`` chain.

    The list is empty if there is no such object.
    """
    target: Any = sys.modules.get(module)
    for part in name.split("."):
        target = getattr(target, "__dict__", {}).get(part)
    layers: list[Any] = []
    while target is not None and len(layers) < _MAX_DECORATORS:
        layers.append(target)
        target = getattr(target, "__wrapped__", None)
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
    enclosing_scopes = function.__qualname__.split(".")[:-1] if type(function) is FunctionType else []
    return bool(enclosing_scopes) and enclosing_scopes[-1] != "<locals>"


class StepMethod:
    """A proxy for a step that is defined in a class body.

    With a plain function, ``obj.step.with_options(...)`` would reach the function's attribute and lose `obj`. So
    `__get__` returns a bound method around a second proxy that remembers the instance, and that proxy's `with_options`
    binds the result again. Everything else is forwarded to the function. `_instance` is a tuple, which is empty while
    the step is unbound.
    """

    __slots__ = ("_function", "_instance")

    def __init__(self, function: Any, *instance: Any) -> None:
        object.__setattr__(self, "_function", function)
        object.__setattr__(self, "_instance", instance)

    def __call__(self, /, *args: Any, **kwargs: Any) -> Any:
        # pytest omits this frame from tracebacks.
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
    """Return a callable's name in the form ``module.qualname``."""
    return f"{getattr(function, '__module__', '?')}.{getattr(function, '__qualname__', None) or repr(function)}"
