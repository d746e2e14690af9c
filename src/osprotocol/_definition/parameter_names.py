"""The names under which a function receives the arguments of a call."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from inspect import Parameter
from typing import Any


@dataclass(frozen=True)
class ParameterNames:
    """The parameters of a function, by kind. `rest` and `extra` are the names of its ``*args`` and ``**kwargs``."""

    positional: tuple[str, ...]
    keyword_only: tuple[str, ...]
    rest: str
    extra: str | None

    @classmethod
    def of(cls, parameters: Sequence[Parameter]) -> ParameterNames:
        """Return the names in a signature."""
        last = {one.kind: one.name for one in parameters}
        return cls(
            tuple([one.name for one in parameters if one.kind < Parameter.VAR_POSITIONAL]),
            tuple([one.name for one in parameters if one.kind is Parameter.KEYWORD_ONLY]),
            last.get(Parameter.VAR_POSITIONAL, "args"),
            last.get(Parameter.VAR_KEYWORD),
        )

    @cached_property
    def without_self(self) -> ParameterNames:
        """The same for a bound method."""
        return replace(self, positional=self.positional[1:])

    @cached_property
    def declared(self) -> tuple[str, ...]:
        """The parameters that take one argument each, in order."""
        return self.positional + self.keyword_only

    def bind(self, args: Sequence[Any], kwargs: Mapping[str, Any]) -> dict[str, Any]:
        """Return the arguments of a call by name. Keywords that cannot be the name of a parameter count as one."""
        bound = dict(zip(self.positional, args, strict=False))
        if len(args) > len(bound):
            bound[self.rest] = list(args[len(bound) :])
        if all(name.isidentifier() and name not in bound for name in kwargs):
            return bound | dict(kwargs)
        own = {name: value for name, value in kwargs.items() if name in self.declared and name not in bound}
        return bound | own | {self.extra or "kwargs": {name: kwargs[name] for name in kwargs if name not in own}}

    def covers(self, chosen: Collection[str], name: str) -> bool:
        """Return whether an argument belongs to one of the `chosen` parameters."""
        return name in chosen or (self.extra in chosen and name not in (*self.declared, self.rest))
