"""Names the arguments of a step's call, so that calls can be compared and described argument by argument.

Unlike `inspect.Signature.bind`, this never rejects a call and applies no defaults.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, replace
from functools import cached_property
from inspect import Parameter
from typing import Any


@dataclass(frozen=True)
class ParameterNames:
    """The names of a function's parameters, by kind.

    Attributes:
        positional: the parameters that can be passed by position, in order.
        keyword_only: the keyword-only parameters.
        var_positional: the name of ``*args``; "args" if the function has none.
        var_keyword: the name of ``**kwargs``; None if the function has none.
    """

    positional: tuple[str, ...]
    keyword_only: tuple[str, ...]
    var_positional: str
    var_keyword: str | None

    @classmethod
    def of(cls, parameters: Sequence[Parameter]) -> ParameterNames:
        """Return the names in a signature."""
        name_by_kind = {parameter.kind: parameter.name for parameter in parameters}
        return cls(
            # The kinds that sort before VAR_POSITIONAL are POSITIONAL_ONLY and POSITIONAL_OR_KEYWORD.
            tuple([parameter.name for parameter in parameters if parameter.kind < Parameter.VAR_POSITIONAL]),
            tuple([parameter.name for parameter in parameters if parameter.kind is Parameter.KEYWORD_ONLY]),
            name_by_kind.get(Parameter.VAR_POSITIONAL, "args"),
            name_by_kind.get(Parameter.VAR_KEYWORD),
        )

    @cached_property
    def without_self(self) -> ParameterNames:
        """The names without the first parameter, for a bound method."""
        return replace(self, positional=self.positional[1:])

    @cached_property
    def declared(self) -> tuple[str, ...]:
        """The parameters that take one argument each, in order."""
        return self.positional + self.keyword_only

    def bind(self, args: Sequence[Any], kwargs: Mapping[str, Any]) -> dict[str, Any]:
        """Return the arguments of a call by name.

        Surplus positional arguments become one list under `var_positional`. Keywords normally keep their own names. But
        if any keyword is not an identifier, or clashes with a positional argument's name, all keywords that match no
        free parameter become one dict under `var_keyword`.
        """
        bound = dict(zip(self.positional, args, strict=False))
        if len(args) > len(bound):
            bound[self.var_positional] = list(args[len(bound) :])
        if all(name.isidentifier() and name not in bound for name in kwargs):
            return bound | dict(kwargs)
        declared_keywords = {
            name: value for name, value in kwargs.items() if name in self.declared and name not in bound
        }
        other_keywords = {name: kwargs[name] for name in kwargs if name not in declared_keywords}
        return bound | declared_keywords | {self.var_keyword or "kwargs": other_keywords}

    def covers(self, chosen: Collection[str], name: str) -> bool:
        """Return whether the argument `name` from `bind` belongs to one of the `chosen` parameters.

        Choosing ``**kwargs`` covers every keyword that has no parameter of its own.
        """
        return name in chosen or (self.var_keyword in chosen and name not in (*self.declared, self.var_positional))
