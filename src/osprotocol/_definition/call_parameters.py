"""`CallParameters`, which stores the arguments of a task.

A workflow has only named parameters, but a task accepts exactly the calls that its function accepts, including
``*args`` and ``**kwargs``. This subclass of `Parameters` (`parameters.py`) converts between such a call and the stored
JSON object: `_values` turns a call into fields by name, and `_arguments` turns the fields back into a call. These
two, `dump` and `schema` override the methods of `Parameters`, whose `load` and `read` call `_arguments`.

For ``def send(to, *files, retries=3)``, ``send("ann", "a.txt")`` is stored with the fields ``to="ann"``,
``files=["a.txt"]`` and ``retries=3``.
"""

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

    From `Parameters` come `_names`, `_defaults`, `what` (the input's name in errors), `_codec` (which validates and
    serializes the fields) and `_warn` (the default way to report what serialization loses).
    """

    def __init__(
        self, owner: str, parameters: Sequence[Parameter], types: Mapping[str, Any], *, is_decorated: bool
    ) -> None:
        types = dict(types)
        defaults: dict[str, Any] = {}
        for parameter in parameters:
            name = parameter.name
            if parameter.kind is Parameter.VAR_POSITIONAL:  # `*args: T` is stored as `tuple[T, ...]`
                types[name] = GenericAlias(tuple, (types[name], ...))
                defaults[name] = ()
            elif parameter.kind is Parameter.VAR_KEYWORD:  # `**kwargs: T` is stored as `dict[str, T]`
                types[name] = GenericAlias(dict, (str, types[name]))
                defaults[name] = {}
            elif parameter.default is not Parameter.empty:
                defaults[name] = parameter.default
                if parameter.default is None and types[name] is not Any:  # as in `user: str = None`
                    types[name] = Optional[types[name]]  # noqa: UP045 - not every annotation supports `|`
        super().__init__(owner, {**types, POSITIONAL_COUNT_FIELD: int}, {**defaults, POSITIONAL_COUNT_FIELD: 0})
        # `POSITIONAL_COUNT_FIELD` belongs in the codec, but is not a parameter, so undo its effect on these two.
        self._names = tuple(types)
        self._defaults = defaults
        self._omitted_defaults = {
            name for name, default in defaults.items() if _must_omit_default(default, is_undeclared=types[name] is Any)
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
        """Return the JSON of a call's arguments, with the defaults if possible.

        The defaults are left out if the function is decorated, if the call relies on a default in `_omitted_defaults`,
        or if a default cannot be serialized.
        """
        values = self._values((args, kwargs))
        if not self._is_decorated:
            values.pop(POSITIONAL_COUNT_FIELD, None)
            has_all_omitted_defaults = self._omitted_defaults <= values.keys()  # the caller has passed each of them
            if has_all_omitted_defaults:
                try:
                    # `Parameters.dump` takes the fields as they are, without `_values`, and adds the defaults.
                    return super().dump((), values, report)
                except InvalidValueError as error:
                    if _rejects_only(error, values):
                        raise  # the given arguments are at fault, and a second try would find their iterators used up
                    # A default cannot be stored, as with a sentinel.
        # Store only the given arguments: the codec adds no defaults. The worker's code has them.
        data, _ = self._codec.dump(values, report or self._warn)
        return data

    def _values(self, arguments: Arguments) -> dict[str, Any]:
        """Bind a call's ``(args, kwargs)`` to the signature, and return the fields to store, without defaults."""
        args, kwargs = arguments
        if self._are_plain and not kwargs and len(args) == len(self._names):
            return dict(zip(self._names, args, strict=True))
        try:
            bound = self._signature.bind(*args, **kwargs)
        except TypeError as error:
            signature_text = ", ".join(
                str(parameter.replace(annotation=parameter.empty, default=parameter.empty))
                for parameter in self._signature.parameters.values()
            )
            problem = f"{error}; the task takes {signature_text or 'no arguments'}"
            if self._is_decorated:
                problem += ". If its decorator changes the arguments, put @task on a plain function that calls it"
            raise InvalidValueError(self.what, (("$", problem),)) from None
        values = dict(bound.arguments)
        # `bound.args` has every argument that could have been positional, even if the caller used its keyword.
        if len(args) < len(bound.args):
            values[POSITIONAL_COUNT_FIELD] = len(args)
        return values

    def _arguments(self, values: dict[str, Any]) -> Arguments:
        """Rebuild a call's ``(args, kwargs)`` from its stored fields."""
        positional_count = values.pop(POSITIONAL_COUNT_FIELD, None)
        if self._are_plain and positional_count is None and tuple(values) == self._names:
            return tuple(values.values()), {}
        defaults = self._defaults_before_positional(values) if self._is_decorated else self._defaults
        bound = BoundArguments(self._signature, {**defaults, **values})
        args, kwargs = bound.args, bound.kwargs
        if positional_count is None:
            return args, kwargs
        # `BoundArguments` makes every argument positional that can be. Turn the caller's keywords back into keywords.
        passed_by_keyword = list(self._signature.parameters.values())[positional_count : len(args)]
        if any(parameter.kind is not Parameter.POSITIONAL_OR_KEYWORD for parameter in passed_by_keyword):
            return args, kwargs  # the signature has changed since the call was stored
        keywords = [parameter.name for parameter in passed_by_keyword]
        value_by_keyword = dict(zip(keywords, args[positional_count:], strict=False))
        return args[:positional_count], value_by_keyword | kwargs

    def _defaults_before_positional(self, values: dict[str, Any]) -> dict[str, Any]:
        """Return the defaults that must be passed so that later arguments without a keyword keep their places.

        For ``def f(a=1, *rest)``, the values of ``rest`` can only be passed after a value for ``a``.
        """
        positional_kinds = (Parameter.POSITIONAL_ONLY, Parameter.VAR_POSITIONAL)
        parameters = list(self._signature.parameters.values())
        last_index = 0  # of the last stored argument that cannot be passed by keyword
        for index, parameter in enumerate(parameters):
            if parameter.kind in positional_kinds and parameter.name in values:
                last_index = index
        return {
            parameter.name: parameter.default
            for parameter in parameters[:last_index]
            if parameter.default is not parameter.empty
        }


def _rejects_only(error: InvalidValueError, names: Collection[str]) -> bool:
    """Return whether an error comes from validation, and lists only problems in these arguments."""
    if not isinstance(error.__context__, ValidationError):
        return False
    # A long list of problems ends in an entry that only counts the rest.
    paths = (path for path, message in error.problems if not _wording.is_problem_count(message))
    # A path such as "$.order.items[0]" begins with the name of its argument.
    return all(re.split(r"[.\[]", path.removeprefix("$."))[0] in names for path in paths)


def _must_omit_default(default: Any, *, is_undeclared: bool) -> bool:
    """Return whether a default must be left out of the stored input.

    This applies to every call, and stored digests depend on it. It holds for a lazy text, such as Django's
    translations, and without a declared type (`is_undeclared`) for bytes, subclasses of dates and times, and dicts with
    integer keys.
    """
    # `levels_of` yields the default and everything nested in it, one level at a time.
    for part in (part for level, _ in levels_of(default) for part in level):
        cls = type(part)
        # `scalars.name_of` recognizes the classes of numpy and pandas, which are stored.
        is_date_subclass = issubclass(cls, date | time) and cls.__module__ != "datetime" and not scalars.name_of(cls)
        has_int_keys = issubclass(cls, dict) and int in map(type, part)
        needs_declared_type = cls is bytes or is_date_subclass or has_int_keys
        if is_lazy_text(cls) or (is_undeclared and needs_declared_type):
            return True
    return False
