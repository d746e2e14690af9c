"""How the OpenAI Agents SDK comes to use steps, although no agent or tool changes.

The SDK has no middleware, and it hands its agents and tools to hooks and results, so copies would show. Therefore the
SDK's own code gets a proxy when it reads certain public attributes during `run_agent`. All other code gets the value.
"""

from __future__ import annotations

import inspect
import sys
from collections.abc import Callable
from contextvars import ContextVar
from dataclasses import fields
from typing import Any

from osprotocol.agents._internals import require_internal
from osprotocol.agents._openai.scope import Scope, current_scope

Substitute = Callable[[Scope, Any, Any], Any]
"""What the SDK gets, for the object that it reads from and the value of the attribute."""
_substitutes_by_class: dict[type, dict[str, Substitute]] = {}
probe_substitute: ContextVar[Callable[[Any, str, Any], Any] | None] = ContextVar("osprotocol_probe", default=None)
"""What the SDK gets in the probe, for the object, and the name and value of the attribute."""


class Proxy:
    """Passes for another object, also in `isinstance`. Subclasses replace some of its methods."""

    def __init__(self, scope: Scope, owner: Any, target: Any) -> None:
        self._scope = scope
        self._owner = owner
        self._target = target

    @classmethod
    def of(cls, scope: Scope, owner: Any, target: Any) -> Any:
        """The same proxy each time: the SDK checks that an attribute stays the same object."""
        if target is None or isinstance(target, str):
            return target
        while issubclass(type(target), Proxy):
            target = target._target
        key = id(owner), id(target)
        if key not in scope.proxies:
            scope.proxies[key] = cls(scope, owner, target)
        return scope.proxies[key]

    @property  # type: ignore[misc]
    def __class__(self) -> type:
        return type(self._target)

    def __getattr__(self, name: str) -> Any:
        return getattr(object.__getattribute__(self, "_target"), name)


async def awaited(result: Any) -> Any:
    """The result of a user's function, which the SDK allows to be async or not."""
    return await result if inspect.isawaitable(result) else result


def substitute(cls: Any, **substitutes: Substitute) -> None:
    """Let the SDK read something else for these fields of one of its dataclasses, in `run_agent`.

    Raises:
        ImportError: the SDK no longer has such a field.
    """
    for name in substitutes:
        require_internal(name in {field.name for field in fields(cls)}, "openai-agents", f"{cls.__name__}.{name}")
    if cls not in _substitutes_by_class:
        _intercept(cls, _substitutes_by_class.setdefault(cls, {}))
    _substitutes_by_class[cls] |= substitutes


def _intercept(cls: Any, substitutes: dict[str, Substitute]) -> None:
    read = cls.__getattribute__

    def __getattribute__(self: Any, name: str) -> Any:
        value = read(self, name)
        if name not in substitutes:
            return value
        is_sdk = sys._getframe(1).f_globals.get("__name__", "").startswith("agents.")
        if not is_sdk:
            return value
        if (scope := current_scope()) is not None:
            return substitutes[name](scope, self, value)
        probe = probe_substitute.get()
        return value if probe is None else probe(self, name, value)

    cls.__getattribute__ = __getattribute__
