"""Inspects the functions, methods and callable objects that are used as steps.

These helpers tell how to call a step (`is_async`), how a replay can recognize it (`origin_of`, `is_unique`), and
whether another process can import it (`why_not_importable`). `StepMethod` makes a step work as a method.
"""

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
"""Ends the walk along ``__wrapped__``, which could be a cycle."""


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
            # What is left may be a bound method, or an object whose ``__call__`` is async.
            return inspect.iscoroutinefunction(underlying_function(wrapper))
    return True


def origin_of(function: Any) -> tuple[str, str]:
    """Return where a function is defined: ``("billing.charge", "shop")`` for `charge` in ``shop/billing.py``.

    The package is separate because it depends on how the file was imported. Journals store checksums of both strings
    (`StepDefinition.origin`), so their spelling must not change.
    """
    module = str(getattr(function, "__module__", None))
    if module == "__main__":
        main = sys.modules["__main__"]
        module = getattr(main.__spec__, "name", None) or _stem(getattr(main, "__file__", ""))
    package, _, file = module.rpartition(".")
    return f"{file}.{getattr(function, '__qualname__', type(function).__name__)}", package


@lru_cache(maxsize=1)
def _stem(file: str) -> str:
    """Return a file's name without its extension. The one cached entry is the main script's."""
    return Path(file).stem


def is_unique(function: Any) -> bool:
    """Return whether a function's name (`origin_of`) is enough to identify its behavior.

    It is not for a lambda, a bound method, or a nested function with a closure or defaults: many of those can share one
    name while holding different values. The exception is a decorator's wrapper that has taken the name of a global
    function with `functools.wraps`: it is nested, but that name leads to it alone.
    """
    # Compare types exactly, because a `StepMethod` passes `isinstance` for a function.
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
    """A proxy for a step that is defined in a class body, so that ``obj.step.with_options(...)`` keeps `obj`.

    Python forwards attribute reads on a bound method to the function inside, which does not know the instance. So
    `mark_step` in `workflow.py` puts this proxy in the class, and `__get__` makes a second proxy for each instance:

        Shop.step                the step's function, without a proxy
        shop.step                MethodType(StepMethod(function, shop), shop)
        shop.step(7)             the bound method passes `shop`, so `__call__` does not need `_instance`
        shop.step.with_options   reaches the second proxy, which binds the changed step to `_instance`

    Every other attribute is forwarded to the function.

    Attributes:
        _function: the function that `@step` has made, which has its own `with_options`.
        _instance: ``(instance,)``, or ``()`` in the first proxy, as the rest of the class body sees it.
    """

    __slots__ = ("_function", "_instance")

    def __init__(self, function: Any, *instance: Any) -> None:
        # Bypass `__setattr__`, which forwards to the function.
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
        # `changed` is a new, unbound `StepMethod`.
        changed = self._function.with_options(**changes)
        return changed.__get__(*self._instance) if self._instance else changed

    def __getattribute__(self, name: str) -> Any:
        # List each attribute of the proxy itself here, or it is forwarded. Unlike `__getattr__`, this hook also
        # forwards `__class__`, so the proxy passes for a function. `inspect` and pydantic's models accept only
        # functions as methods.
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
