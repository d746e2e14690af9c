"""Intercepts the OpenAI Agents SDK's calls of models and tools without changing the user's objects.

The SDK has no middleware. It also passes its agents and tools to hooks and results, so users would notice modified
copies. Instead, `register_substitutes` patches ``__getattribute__`` on the SDK's dataclasses. When the SDK's own code
reads a registered field during `run_agent`, it gets a *substitute*, usually a `Proxy` that makes steps. All other code
gets the real value.

`models.py` and `tools.py` register the fields, and `probe.py` checks that the interception works.
"""

import inspect
import sys
from collections.abc import Callable
from contextvars import ContextVar
from dataclasses import fields
from typing import Any

from osprotocol.agents._internals import require_internal
from osprotocol.agents._openai.scope import AgentScope, current_scope

Substitute = Callable[[AgentScope, Any, Any], Any]
"""A function that takes the scope, the object being read and the field's value, and returns what the SDK gets."""
_substitutes_by_class: dict[type, dict[str, Substitute]] = {}
probe_substitute: ContextVar[Callable[[Any, str, Any], Any] | None] = ContextVar("osprotocol_probe", default=None)
"""Set only by `probe.py`: takes the object, the field's name and its value, and returns what the SDK gets."""


class Proxy:
    """Forwards attribute reads to a target, and passes for it in `isinstance`. Subclasses override some methods.

    Args:
        scope: the agent run that the proxy belongs to.
        owner: the object whose field holds the target, such as a tool.
        target: the real value, such as the tool's function.
    """

    def __init__(self, scope: AgentScope, owner: Any, target: Any) -> None:
        self._scope = scope
        self._owner = owner
        self._target = target

    @classmethod
    def wrap(cls, scope: AgentScope, owner: Any, target: Any) -> Any:
        """Return the scope's proxy for a field's value. None and strings, such as model names, are returned unchanged.

        The proxy is cached, because the SDK checks that an attribute stays the same object.
        """
        if target is None or isinstance(target, str):
            return target
        # The SDK may have copied a proxy into another object. Unwrap it, so that proxies never nest.
        while issubclass(type(target), Proxy):
            target = target._target
        key = id(owner), id(target)
        if key not in scope.proxies:
            scope.proxies[key] = cls(scope, owner, target)
        return scope.proxies[key]

    @property  # type: ignore[misc]
    def __class__(self) -> type:
        # `isinstance` consults this property. ``type(proxy)`` does not, which is how `wrap` recognizes a proxy.
        return type(self._target)

    def __getattr__(self, name: str) -> Any:
        # Plain ``self._target`` would recurse forever on an instance that lacks the attribute.
        return getattr(object.__getattribute__(self, "_target"), name)


async def awaited(result: Any) -> Any:
    """Return the result of a user's sync or async function, awaiting it if necessary."""
    return await result if inspect.isawaitable(result) else result


def register_substitutes(cls: Any, **substitutes: Substitute) -> None:
    """Register what the SDK reads during `run_agent` for fields of one of its dataclasses, given by field name.

    Raises:
        ImportError: the SDK no longer has such a field.
    """
    for name in substitutes:
        require_internal(name in {field.name for field in fields(cls)}, "openai-agents", f"{cls.__name__}.{name}")
    if cls not in _substitutes_by_class:
        _intercept(cls, _substitutes_by_class.setdefault(cls, {}))
    _substitutes_by_class[cls] |= substitutes


def _intercept(cls: Any, substitutes: dict[str, Substitute]) -> None:
    """Patch a class's ``__getattribute__``. Fields that are added to `substitutes` later are intercepted too."""
    original_getattribute = cls.__getattribute__

    def __getattribute__(self: Any, name: str) -> Any:
        value = original_getattribute(self, name)
        if name not in substitutes:
            return value
        # Frame 1 is the code that reads the attribute, and ``agents`` is the SDK's package.
        is_sdk = sys._getframe(1).f_globals.get("__name__", "").startswith("agents.")
        if not is_sdk:
            return value
        # There is a scope only during `run_agent`, and not inside a step, where the SDK must get the real value.
        if (scope := current_scope()) is not None:
            return substitutes[name](scope, self, value)
        probe = probe_substitute.get()
        return value if probe is None else probe(self, name, value)

    cls.__getattribute__ = __getattribute__
