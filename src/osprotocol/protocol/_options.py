"""`Options`: what people write by hand to say how something behaves, and the durations in it."""

from __future__ import annotations

import inspect
from collections.abc import Collection, Mapping, Sequence
from datetime import timedelta
from functools import cache
from typing import TYPE_CHECKING, Any, ClassVar, Final, NoReturn, Self

from osprotocol import _compat
from osprotocol._foundation import limits
from osprotocol._foundation.clock import to_ms
from osprotocol._foundation.durations import read_duration
from osprotocol.errors import InvalidOptionError
from osprotocol.protocol._camel import to_camel

if TYPE_CHECKING:
    from pydantic import TypeAdapter

FUNCTION: Final = {"exclude": True}
"""Metadata of a field that holds a function, or what is of this process as well: it does not go over the wire."""
DURATION: Final = {"ge": 0, "le": limits.DURATION_MS}
"""Metadata of a field that holds milliseconds."""


@_compat.with_members(_compat.OldOptions)
class Options:
    """The base of frozen dataclasses whose mistakes become `InvalidOptionError`: one line, not a pydantic dump.

    Pydantic checks the fields by their types and ``metadata``, those that are written by hand and those that come over
    the wire. It is first imported when options are made: importing their classes costs next to nothing.

    A subclass has two docstrings. That of the class describes the stored fields; pydantic copies it into JSON Schemas,
    which the HTTP API publishes and which are part of digests. That of `__init__` is what an editor shows for a call,
    so it has the arguments and the Python example.
    """

    __pydantic_config__: ClassVar[dict[str, Any]] = {
        "alias_generator": to_camel,
        "populate_by_name": True,
        "extra": "forbid",
        "strict": True,
        "arbitrary_types_allowed": True,
    }

    def __init__(self, **fields: Any) -> None:
        self._validate(fields, self_instance=self)

    @classmethod
    def _validate(cls, fields: Any, **how: Any) -> Any:
        from pydantic import ValidationError

        try:
            return cls._adapter().validator.validate_python(fields, **how)
        except ValidationError as error:
            first = error.errors(include_url=False)[0]
            name = ".".join(str(part) for part in (cls.__name__, *first["loc"]))
            if first["type"] == "dataclass_exact_type":
                reject_dict(first["input"], first["ctx"]["class_name"], name)
            raise InvalidOptionError(name, first["msg"]) from None

    @classmethod
    def _from_dict(cls, given: Mapping[str, Any], option: str) -> Self:
        """Return the options that a dict describes, as if its items had been passed to the class.

        Raises:
            InvalidOptionError: a key is unknown or missing, or a value is not valid.
        """
        parameters = cls._parameters()
        arguments = by_python_name(given, parameters, option)
        for name, parameter in parameters.items():
            if parameter.default is parameter.empty and name not in arguments:
                raise InvalidOptionError(option, f"needs the key {name!r}")
        return cls(**arguments)

    @classmethod
    @cache
    def _parameters(cls) -> Mapping[str, inspect.Parameter]:
        return inspect.signature(cls).parameters

    def to_wire(self) -> dict[str, Any]:
        """The protocol's JSON form as Python data."""
        wire: dict[str, Any] = self._adapter().dump_python(self, mode="json", by_alias=True)
        return wire

    @classmethod
    def from_json(cls, text: str) -> Self:
        """The options whose wire form a text holds."""
        options: Self = cls._adapter().validate_json(text)
        return options

    @classmethod
    @cache
    def _adapter(cls) -> TypeAdapter[Any]:
        from pydantic import TypeAdapter

        return TypeAdapter(cls)


def by_python_name(given: Mapping[str, Any], names: Collection[str], option: str) -> dict[str, Any]:
    """Return the items of a dict of options under their `names`. A key may also be a name in camelCase.

    Raises:
        InvalidOptionError: a key is unknown, or two keys are the same option.
    """
    name_by_key = {key: name for name in names for key in (name, to_camel(name))}
    arguments: dict[str, Any] = {}
    for key, value in given.items():
        if key not in name_by_key:
            is_camel = not str(key).islower()
            reject_option(option, str(key), [to_camel(name) if is_camel else name for name in names])
        name = name_by_key[key]
        if name in arguments:
            raise InvalidOptionError(option, f"has both {name!r} and {to_camel(name)!r}; remove one")
        arguments[name] = value
    return arguments


def reject_option(owner: str, name: str, known: Sequence[str]) -> NoReturn:
    """Raise the error for an unknown option, with the one that may be meant."""
    from difflib import get_close_matches  # only for errors, and slow to import

    similar = get_close_matches(name, known, 1)
    advice = f"did you mean {similar[0]!r}?" if similar else f"options are {', '.join(known)}"
    raise InvalidOptionError(f"{owner}.{name[:40]}", f"is not a known option; {advice}")


def reject_dict(value: object, class_name: str, option: str) -> None:
    """Reject a dict where only an object will do, and show the call of the class to write instead."""
    if isinstance(value, dict):
        kind = next(kind for kind in Options.__subclasses__() if kind.__name__ == class_name)
        value = by_python_name(value, kind._parameters(), option)
        shown = {name: "..." if callable(one) or isinstance(one, dict) else repr(one) for name, one in value.items()}
        arguments = ", ".join(f"{name}={one}" for name, one in shown.items())
        raise InvalidOptionError(option, f"cannot be a dict; write {class_name}({arguments:.200})") from None


def given_span(
    value: Any, option: str, kinds: str = "a timedelta or a number of seconds", *, least: int = 0
) -> timedelta:
    """A duration as people write it: ``"1h 30m"``, or a number of seconds. What is far out of range stays so.

    Raises:
        InvalidOptionError: it is something else.
    """
    if isinstance(value, timedelta):
        return value
    if isinstance(value, str) and (seconds := read_duration(value)) is not None:
        value = seconds
    if isinstance(value, bool) or not isinstance(value, int | float) or value != value:  # no number
        raise InvalidOptionError(option, f"must be {kinds}, not {value!r:.60}")
    return timedelta(milliseconds=max(2 * min(least, 0) - 1, min(value * 1_000, 2 * limits.DURATION_MS)))


def span_ms(value: float | timedelta | None, option: str, *, least: int = 0) -> int | None:
    """Checked whole milliseconds of a duration as people write it: a number is seconds. None stays None.

    Raises:
        InvalidOptionError: it is no duration, too short, or over DURATION_MS.
    """
    return None if value is None else duration_ms(given_span(value, option, least=least), option, least=least)


def duration_ms(value: int | timedelta | None, option: str, *, least: int = 0) -> int | None:
    """Checked whole milliseconds of a duration option; None stays None.

    Raises:
        InvalidOptionError: not a whole number or timedelta, too small, or over DURATION_MS.
    """
    if value is None:
        return None
    if isinstance(value, bool) or not isinstance(value, int | timedelta):
        raise InvalidOptionError(option, f"must be whole milliseconds or a timedelta, not {value!r}")
    milliseconds = to_ms(value)
    if milliseconds < least:
        raise InvalidOptionError(option, f"must be at least {least} ms, not {milliseconds}")
    if milliseconds > limits.DURATION_MS:
        raise InvalidOptionError(option, f"{milliseconds} ms is over the limit DURATION_MS = {limits.DURATION_MS}")
    return milliseconds
