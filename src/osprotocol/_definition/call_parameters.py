"""`CallParameters`: the parameters of a task, which takes exactly the calls that its function takes."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from contextlib import suppress
from inspect import BoundArguments, Parameter, Signature
from types import GenericAlias
from typing import Any, Optional

from osprotocol._definition.parameters import Arguments, Parameters
from osprotocol._values.codec import Report
from osprotocol.errors import InvalidValueError


class CallParameters(Parameters):
    """Stores ``*args`` as one field with a list, and ``**kwargs`` as one with an object.

    With `is_decorated`, omitted arguments stay omitted: the decorator sees the call, and may pass them itself.
    """

    def __init__(
        self, owner: str, parameters: Sequence[Parameter], types: Mapping[str, Any], *, is_decorated: bool
    ) -> None:
        types, defaults = dict(types), dict[str, Any]()
        for one in parameters:
            if one.kind is Parameter.VAR_POSITIONAL:
                types[one.name], defaults[one.name] = GenericAlias(tuple, (types[one.name], ...)), ()
            elif one.kind is Parameter.VAR_KEYWORD:
                types[one.name], defaults[one.name] = GenericAlias(dict, (str, types[one.name])), {}
            elif one.default is not Parameter.empty:
                defaults[one.name] = one.default
                if one.default is None and types[one.name] is not Any:
                    types[one.name] = _or_none(types[one.name])  # as in `user: str = None`
        super().__init__(owner, types, defaults)
        self._signature = Signature(parameters)
        self._is_decorated = is_decorated

    def dump(self, args: tuple[Any, ...], kwargs: dict[str, Any], report: Report | None = None) -> bytes:
        values = self._values((args, kwargs))
        if not self._is_decorated:
            # A default such as a sentinel need not be stored: the worker's code has it.
            with suppress(InvalidValueError):
                return super().dump((), values, report)
        return self._codec.dump(values, report or self._warn)[0]

    def _values(self, arguments: Arguments) -> dict[str, Any]:
        try:
            return dict(self._signature.bind(*arguments[0], **arguments[1]).arguments)
        except TypeError as error:
            takes = ", ".join(
                str(one.replace(annotation=one.empty, default=one.empty)) for one in self._signature.parameters.values()
            )
            problem = f"{error}; the task takes {takes or 'no arguments'}"
            if self._is_decorated:
                problem += ". If its decorator changes the arguments, put @task on a plain function that calls it"
            raise InvalidValueError(self.what, (("$", problem),)) from None

    def _arguments(self, values: dict[str, Any]) -> Arguments:
        defaults = self._defaults_before_positional(values) if self._is_decorated else self._defaults
        bound = BoundArguments(self._signature, {**defaults, **values})
        return bound.args, bound.kwargs

    def _defaults_before_positional(self, values: dict[str, Any]) -> dict[str, Any]:
        """Return the defaults that must be passed so that later values without a keyword keep their positions."""
        unnamed = (Parameter.POSITIONAL_ONLY, Parameter.VAR_POSITIONAL)
        parameters = list(self._signature.parameters.values())
        last = max((at for at, one in enumerate(parameters) if one.kind in unnamed and one.name in values), default=0)
        return {one.name: one.default for one in parameters[:last] if one.default is not one.empty}


def _or_none(kind: Any) -> Any:
    return Optional[kind]  # noqa: UP045 - not every annotation supports `|`
