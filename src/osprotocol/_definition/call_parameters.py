"""`CallParameters`: the parameters of a task, which takes exactly the calls that its function takes."""

from __future__ import annotations

import re
from collections.abc import Collection, Mapping, Sequence
from datetime import date, time
from functools import cached_property
from inspect import BoundArguments, Parameter, Signature
from types import GenericAlias
from typing import Any, Final, Optional

from pydantic import ValidationError

from osprotocol._definition.parameters import Arguments, Parameters
from osprotocol._values.frames import scalars
from osprotocol._values.inspection.traversal import levels_of
from osprotocol._values.serialization.codec import LossReporter
from osprotocol._values.serialization.substitution import is_lazy_text
from osprotocol.errors import InvalidValueError, _wording

POSITIONAL: Final = "__positional__"
"""A field beside the arguments: how many were passed by position, if that is fewer than the function allows."""


class CallParameters(Parameters):
    """Stores ``*args`` as one field with a list, and ``**kwargs`` as one with an object.

    With `is_decorated`, omitted arguments stay omitted and keywords stay keywords, because the decorator sees the call.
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
                if one.default is None and types[one.name] is not Any:  # as in `user: str = None`
                    types[one.name] = Optional[types[one.name]]  # noqa: UP045 - not every annotation supports `|`
        super().__init__(owner, {**types, POSITIONAL: int}, {**defaults, POSITIONAL: 0})
        self._names, self._defaults = tuple(types), defaults
        self._unstored = {name for name, one in defaults.items() if _stays_in_code(one, types[name] is Any)}
        self._signature = Signature(parameters)
        self._is_decorated = is_decorated
        self._are_plain = all(one.kind is Parameter.POSITIONAL_OR_KEYWORD for one in parameters)

    @cached_property
    def schema(self) -> dict[str, Any] | None:
        schema = super().schema
        if schema is not None:
            del schema["properties"][POSITIONAL]
        return schema

    def dump(self, args: tuple[Any, ...], kwargs: dict[str, Any], report: LossReporter | None = None) -> bytes:
        values = self._values((args, kwargs))
        if not self._is_decorated:
            values.pop(POSITIONAL, None)
            # A default such as a sentinel need not be stored: the worker's code has it.
            try:
                if self._unstored <= values.keys():
                    return super().dump((), values, report)
            except InvalidValueError as error:
                if _rejects_only(error, values):
                    raise  # to validate them again would double the cost, and find their iterators used up
        return self._codec.dump(values, report or self._warn)[0]

    def _values(self, arguments: Arguments) -> dict[str, Any]:
        if self._are_plain and not arguments[1] and len(arguments[0]) == len(self._names):
            return dict(zip(self._names, arguments[0], strict=True))
        try:
            bound = self._signature.bind(*arguments[0], **arguments[1])
        except TypeError as error:
            takes = ", ".join(
                str(one.replace(annotation=one.empty, default=one.empty)) for one in self._signature.parameters.values()
            )
            problem = f"{error}; the task takes {takes or 'no arguments'}"
            if self._is_decorated:
                problem += ". If its decorator changes the arguments, put @task on a plain function that calls it"
            raise InvalidValueError(self.what, (("$", problem),)) from None
        positional = len(arguments[0])
        return dict(bound.arguments) | ({POSITIONAL: positional} if positional < len(bound.args) else {})

    def _arguments(self, values: dict[str, Any]) -> Arguments:
        positional = values.pop(POSITIONAL, None)
        if self._are_plain and positional is None and tuple(values) == self._names:
            return tuple(values.values()), {}
        defaults = self._defaults_before_positional(values) if self._is_decorated else self._defaults
        bound = BoundArguments(self._signature, {**defaults, **values})
        args, kwargs = bound.args, bound.kwargs
        if positional is not None:
            named = list(self._signature.parameters.values())[positional : len(args)]
            if all(one.kind is Parameter.POSITIONAL_OR_KEYWORD for one in named):  # else the signature has changed
                by_name = {one.name: value for one, value in zip(named, args[positional:], strict=False)}
                return args[:positional], by_name | kwargs
        return args, kwargs

    def _defaults_before_positional(self, values: dict[str, Any]) -> dict[str, Any]:
        """Return the defaults that must be passed so that later values without a keyword keep their positions."""
        unnamed = (Parameter.POSITIONAL_ONLY, Parameter.VAR_POSITIONAL)
        parameters = list(self._signature.parameters.values())
        last = max((at for at, one in enumerate(parameters) if one.kind in unnamed and one.name in values), default=0)
        return {one.name: one.default for one in parameters[:last] if one.default is not one.empty}


def _rejects_only(error: InvalidValueError, names: Collection[str]) -> bool:
    """Return whether an error comes from validation, and lists only problems in these arguments."""
    if not isinstance(error.__context__, ValidationError):
        return False
    paths = (path for path, message in error.problems if not _wording.is_problem_count(message))
    return all(re.split(r"[.\[]", path.removeprefix("$."))[0] in names for path in paths)


def _stays_in_code(default: Any, is_undeclared: bool) -> bool:
    """Return whether releases up to 0.3.0 could not store a default. Storing it would change the digests of calls."""
    for part in (part for level, _ in levels_of(default) for part in level):
        cls = type(part)
        is_subclass = issubclass(cls, date | time) and cls.__module__ != "datetime" and not scalars.name_of(cls)
        has_int_keys = issubclass(cls, dict) and int in map(type, part)
        if is_lazy_text(cls) or (is_undeclared and (cls is bytes or is_subclass or has_int_keys)):
            return True
    return False
