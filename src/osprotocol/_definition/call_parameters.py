"""`CallParameters`: the parameters of a task, which takes exactly the calls that its function takes."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from inspect import BoundArguments, Parameter, Signature
from types import GenericAlias
from typing import Any, Optional

from osprotocol._definition.parameters import Arguments, Parameters
from osprotocol._values.codec import Report
from osprotocol.errors import InvalidValueError


class CallParameters(Parameters):
    """Stores ``*args`` as one field with a list, and ``**kwargs`` as one with an object."""

    def __init__(self, owner: str, parameters: Sequence[Parameter], types: Mapping[str, Any]) -> None:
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

    def dump(self, args: tuple[Any, ...], kwargs: dict[str, Any], report: Report | None = None) -> bytes:
        values = self._values((args, kwargs))
        try:
            return super().dump((), values, report)
        except InvalidValueError:  # a default such as a sentinel need not be stored: the worker's code has it
            return self._codec.dump(values, report or self._warn)[0]

    def _values(self, arguments: Arguments) -> dict[str, Any]:
        try:
            return dict(self._signature.bind(*arguments[0], **arguments[1]).arguments)
        except TypeError as error:
            takes = ", ".join(
                str(one.replace(annotation=one.empty, default=one.empty)) for one in self._signature.parameters.values()
            )
            raise InvalidValueError(self.what, (("$", f"{error}; the task takes {takes or 'no arguments'}"),)) from None

    def _arguments(self, values: dict[str, Any]) -> Arguments:
        bound = BoundArguments(self._signature, {**self._defaults, **values})
        return bound.args, bound.kwargs


def _or_none(kind: Any) -> Any:
    return Optional[kind]  # noqa: UP045 - not every annotation supports `|`
