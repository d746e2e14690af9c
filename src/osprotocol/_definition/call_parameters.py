"""`CallParameters`, which stores the arguments of a task.

A workflow has only named parameters, but a task accepts exactly the calls that its function accepts, including
``*args`` and ``**kwargs``. This subclass of `Parameters` (`parameters.py`) converts between such a call and the stored
JSON object: `_values` turns a call into fields by name, and `_arguments` turns the fields back into a call.
"""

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

POSITIONAL_COUNT_FIELD: Final = "__positional__"
"""An extra stored field: how many arguments were positional, if the caller used keywords for some that could have
been."""


class CallParameters(Parameters):
    """The parameters of one task. ``*args`` is stored as one field with a list, and ``**kwargs`` as one with an object.

    `is_decorated` means that another decorator wraps the function. That decorator sees how the call was written, so
    omitted arguments stay omitted and keywords stay keywords. Otherwise, the defaults are stored with the arguments.
    """

    def __init__(
        self, owner: str, parameters: Sequence[Parameter], types: Mapping[str, Any], *, is_decorated: bool
    ) -> None:
        types, defaults = dict(types), dict[str, Any]()
        for parameter in parameters:
            if parameter.kind is Parameter.VAR_POSITIONAL:
                types[parameter.name], defaults[parameter.name] = GenericAlias(tuple, (types[parameter.name], ...)), ()
            elif parameter.kind is Parameter.VAR_KEYWORD:
                types[parameter.name], defaults[parameter.name] = GenericAlias(dict, (str, types[parameter.name])), {}
            elif parameter.default is not Parameter.empty:
                defaults[parameter.name] = parameter.default
                if parameter.default is None and types[parameter.name] is not Any:  # as in `user: str = None`
                    types[parameter.name] = Optional[types[parameter.name]]  # noqa: UP045 - not every annotation supports `|`
        super().__init__(owner, {**types, POSITIONAL_COUNT_FIELD: int}, {**defaults, POSITIONAL_COUNT_FIELD: 0})
        # `POSITIONAL_COUNT_FIELD` belongs in the codec, but is not a parameter, so undo its effect on these two.
        self._names, self._defaults = tuple(types), defaults
        self._omitted_defaults = {
            name for name, default in defaults.items() if _must_omit_default(default, types[name] is Any)
        }
        """The parameters whose defaults must not be stored; see `_must_omit_default`."""
        self._signature = Signature(parameters)
        self._is_decorated = is_decorated
        self._are_plain = all(parameter.kind is Parameter.POSITIONAL_OR_KEYWORD for parameter in parameters)
        """Whether every parameter is positional-or-keyword, which allows fast paths that skip `inspect`."""

    @cached_property
    def schema(self) -> dict[str, Any] | None:
        schema = super().schema
        if schema is not None:
            del schema["properties"][POSITIONAL_COUNT_FIELD]
        return schema

    def dump(self, args: tuple[Any, ...], kwargs: dict[str, Any], report: LossReporter | None = None) -> bytes:
        values = self._values((args, kwargs))
        if not self._is_decorated:
            values.pop(POSITIONAL_COUNT_FIELD, None)
            # First try to store the call with its defaults. If a default is in `_omitted_defaults`, or cannot be stored
            # (a sentinel, say), fall through and store only the given arguments. The worker's code has the defaults.
            try:
                if self._omitted_defaults <= values.keys():
                    return super().dump((), values, report)
            except InvalidValueError as error:
                if _rejects_only(error, values):
                    raise  # the given arguments are at fault, and a second try would find their iterators used up
        return self._codec.dump(values, report or self._warn)[0]

    def _values(self, arguments: Arguments) -> dict[str, Any]:
        """Bind a call's ``(args, kwargs)`` to the signature, and return the fields to store, without defaults."""
        if self._are_plain and not arguments[1] and len(arguments[0]) == len(self._names):
            return dict(zip(self._names, arguments[0], strict=True))
        try:
            bound = self._signature.bind(*arguments[0], **arguments[1])
        except TypeError as error:
            signature_text = ", ".join(
                str(parameter.replace(annotation=parameter.empty, default=parameter.empty))
                for parameter in self._signature.parameters.values()
            )
            problem = f"{error}; the task takes {signature_text or 'no arguments'}"
            if self._is_decorated:
                problem += ". If its decorator changes the arguments, put @task on a plain function that calls it"
            raise InvalidValueError(self.what, (("$", problem),)) from None
        positional_count = len(arguments[0])
        return dict(bound.arguments) | (
            {POSITIONAL_COUNT_FIELD: positional_count} if positional_count < len(bound.args) else {}
        )

    def _arguments(self, values: dict[str, Any]) -> Arguments:
        """Rebuild a call's ``(args, kwargs)`` from its stored fields."""
        positional_count = values.pop(POSITIONAL_COUNT_FIELD, None)
        if self._are_plain and positional_count is None and tuple(values) == self._names:
            return tuple(values.values()), {}
        defaults = self._defaults_before_positional(values) if self._is_decorated else self._defaults
        bound = BoundArguments(self._signature, {**defaults, **values})
        args, kwargs = bound.args, bound.kwargs
        # `BoundArguments` makes every argument positional that can be. Turn the caller's keywords back into keywords.
        if positional_count is not None:
            passed_by_keyword = list(self._signature.parameters.values())[positional_count : len(args)]
            if all(
                parameter.kind is Parameter.POSITIONAL_OR_KEYWORD for parameter in passed_by_keyword
            ):  # else the signature has changed
                by_name = {
                    parameter.name: value
                    for parameter, value in zip(passed_by_keyword, args[positional_count:], strict=False)
                }
                return args[:positional_count], by_name | kwargs
        return args, kwargs

    def _defaults_before_positional(self, values: dict[str, Any]) -> dict[str, Any]:
        """Return the defaults that must be passed so that later arguments without a keyword keep their places."""
        positional_kinds = (Parameter.POSITIONAL_ONLY, Parameter.VAR_POSITIONAL)
        parameters = list(self._signature.parameters.values())
        last_index = max(
            (
                index
                for index, parameter in enumerate(parameters)
                if parameter.kind in positional_kinds and parameter.name in values
            ),
            default=0,
        )
        return {
            parameter.name: parameter.default
            for parameter in parameters[:last_index]
            if parameter.default is not parameter.empty
        }


def _rejects_only(error: InvalidValueError, names: Collection[str]) -> bool:
    """Return whether an error comes from validation, and lists only problems in these arguments."""
    if not isinstance(error.__context__, ValidationError):
        return False
    paths = (path for path, message in error.problems if not _wording.is_problem_count(message))
    return all(re.split(r"[.\[]", path.removeprefix("$."))[0] in names for path in paths)


def _must_omit_default(default: Any, is_undeclared: bool) -> bool:
    """Return whether a default must be left out of the stored input.

    Old releases only: those up to 0.3.0 could not store such a default, so storing it would change the digests of
    calls. `is_undeclared` means that the parameter has no declared type.
    """
    for part in (part for level, _ in levels_of(default) for part in level):
        cls = type(part)
        is_subclass = issubclass(cls, date | time) and cls.__module__ != "datetime" and not scalars.name_of(cls)
        has_int_keys = issubclass(cls, dict) and int in map(type, part)
        if is_lazy_text(cls) or (is_undeclared and (cls is bytes or is_subclass or has_int_keys)):
            return True
    return False
