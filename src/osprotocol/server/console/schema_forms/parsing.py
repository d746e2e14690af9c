"""The JSON value that a form means. A field that nobody touched keeps the exact value that the form started with.

A field counts as touched if its inputs hold something else than a browser sends back for what they were given. Only
touched fields are parsed.
"""

from __future__ import annotations

import math
import re
from collections.abc import Mapping
from contextlib import suppress
from decimal import Decimal
from typing import Any, NamedTuple

from pydantic_core import SchemaError, SchemaValidator, ValidationError

from osprotocol._lifecycle.schema import Strictness, problems_in
from osprotocol._text.dates import read_date, read_moment, read_time
from osprotocol._text.numbers import AmbiguousError, Mark, read_number
from osprotocol._values.json import decode, encode
from osprotocol._values.parsing import parse
from osprotocol._values.schemas import DECIMAL
from osprotocol.errors import InvalidValueError, LimitExceededError
from osprotocol.server.console.schema_forms.entries import first_of
from osprotocol.server.console.schema_forms.fields import Field, Form
from osprotocol.server.console.schema_forms.prefill import HIDDEN, MOMENT, has_hidden
from osprotocol.server.console.schema_forms.shapes import ABSENT, Shape

_LINE_BREAK = re.compile(r"\r\n?")
_ZERO_SECONDS = re.compile(r"(?:(?<=^\d\d:\d\d)|(?<=T\d\d:\d\d)):00(?:\.0+)?\Z|\.0+\Z")
_BOUNDS = {
    "minimum": "ge",
    "exclusiveMinimum": "gt",
    "maximum": "le",
    "exclusiveMaximum": "lt",
    "multipleOf": "multiple_of",
}
_DIGITS = {"maxDigits": "max_digits", "decimalPlaces": "decimal_places"}
_NOT_ALL_IN_JSON = ("json", "moment", "time", "kept")
"""Kinds whose JSON may lack something of the Python value, such as its class or the name of its time zone."""


class Reading(NamedTuple):
    """What a form says.

    Attributes:
        value: the JSON value; `ABSENT` when it cannot be told. If nothing was touched, the very object that the form
            started with.
        problems: path and message of each field that is wrong, as errors of ours have them.
    """

    value: Any
    problems: tuple[tuple[str, str], ...]


def read(form: Form, *, is_typed: bool = False) -> Reading:
    """The value of a form, with everything that is wrong with it. The engine judges again.

    Args:
        form: with what was typed in.
        is_typed: a Python type reads the value, and so supplies the defaults that JSON cannot hold exactly.
    """
    reader = _Reader(form.mark, is_typed)
    value, problems = reader.value_of(form.root), reader.problems
    if value is ABSENT:
        return Reading(ABSENT, tuple(problems) or (("$", "is required"),))
    told = tuple(path for path, _ in problems)
    others = (one for one in problems_in(value, form.schema, Strictness.TYPE) if not one[0].startswith(told))
    return Reading(value, (*problems, *others))


def is_touched(field: Field) -> bool:
    """Whether somebody changed a field or one of its parts."""
    if field.kind in ("kept", "fixed"):
        return False
    if any(_as_sent(field, texts) != _as_sent(field, field.inputs[name]) for name, texts in field.shown.items()):
        return True
    return (field.kind != "group" or field.is_on) and any(map(is_touched, field.fields))


def _as_sent(field: Field, texts: list[str]) -> list[str]:
    """The values of an input without the differences that a browser makes by itself."""
    texts = [_LINE_BREAK.sub("\n", text).replace("\0", "\ufffd") for text in texts if text]
    if field.kind in ("time", "moment"):
        return [_ZERO_SECONDS.sub("", text) for text in texts]
    return sorted(set(texts)) if field.shape.options else texts


class _Reader:
    def __init__(self, mark: Mark, is_typed: bool) -> None:
        self._mark, self._is_typed = mark, is_typed
        self.problems: list[tuple[str, str]] = []

    def value_of(self, field: Field, *, is_in_value: bool = False) -> Any:
        """The value, or `ABSENT`: left out, or wrong and in `problems`.

        Args:
            field: what is read.
            is_in_value: the object around it came with the form, so a key that it lacks is left out on purpose.
        """
        if not is_touched(field):
            if field.is_default and not field.shape.required and (is_in_value or self._leaves_default(field)):
                return ABSENT
            if field.known is not ABSENT and not has_hidden(field.known):
                return field.known
        if field.is_empty:
            return self._left_empty(field)
        if field.kind == "group":
            return self._object(field)
        if field.kind == "rows":
            rows = [self._part(row, "is empty; enter a value or remove it") for row in field.fields]
            return [None if row is ABSENT else row for row in rows]
        try:
            return _parsed(field, self._mark)
        except InvalidValueError as error:
            self.problems.append((field.path, error.problems[0][1]))
        except (ValueError, LimitExceededError) as error:
            self.problems.append((field.path, str(error)))
        return ABSENT

    def _leaves_default(self, field: Field) -> bool:
        """Whether an untouched default is left out. Otherwise it is sent, so the answer records what was shown."""
        if field.known is None:
            return not field.shape.nullable and not any(field.typed)  # as in ``x: int = None``
        if field.known is ABSENT or field.known is HIDDEN:
            return True
        is_inexact = self._is_typed and field.kind in _NOT_ALL_IN_JSON
        return is_inexact or any(self._leaves_default(part) for part in field.fields if part.known is not None)

    def _object(self, field: Field) -> dict[str, Any]:
        """The keys stay in their order, also those for which the form has no field."""
        is_known = isinstance(field.known, dict)
        known = field.known if is_known else {}
        value = {key: part for key, part in known.items() if not has_hidden(part)}
        for name, inner in zip(field.shape.fields, field.fields, strict=True):
            key = field.shape.key_in(known, name)
            value[key] = self._part(inner, "is required" if inner.shape.required else "", is_in_value=is_known)
        return {key: part for key, part in value.items() if part is not ABSENT}

    def _part(self, field: Field, missing: str, *, is_in_value: bool = False) -> Any:
        """As `value_of`; when it was left empty, that is a problem too if `missing` says so."""
        before = len(self.problems)
        value = self.value_of(field, is_in_value=is_in_value)
        if value is ABSENT and missing and len(self.problems) == before:
            self.problems.append((field.path, missing))
        return value

    def _left_empty(self, field: Field) -> Any:
        """What it means that a field is empty. Where a value is left out, its default comes back."""
        shape = field.shape
        if shape.nullable:
            return None
        had_value = field.known is not ABSENT and not has_hidden(field.known)
        if shape.kind in ("rows", "checkboxes") and (shape.required or had_value):
            return []
        return "" if shape.kind in ("text", "area") and had_value and not shape.required else ABSENT


def _parsed(field: Field, mark: Mark) -> Any:
    shape, text = field.shape, field.value.strip()
    match shape.kind:
        case "text" | "area" | "password":
            return _LINE_BREAK.sub("\n", field.value)
        case "integer" | "number":
            number = _number(read_number(text, mark, whole=shape.kind == "integer"))
            return field.known if number == field.known else number  # 12 for 12.0 is no change
        case "decimal":
            return _decimal(field.value, shape, mark)
        case "date":
            return read_date(text, mark)
        case "time":
            return read_time(text)
        case "moment":
            return _moment(field, mark)
        case "checkbox":
            return text == "true"
        case "json":
            return parse(text, shape.label)
        case "radios" | "select" | "fixed" | "checkboxes":
            return _chosen(field)
        case _:
            return text


def _chosen(field: Field) -> Any:
    """The chosen option, or several: those that stay keep their order, and new ones follow."""
    chosen, is_one = [value for value, _ in field.shape.options if value in field.typed], field.kind != "checkboxes"
    if len(set(chosen)) != len(set(field.typed)):
        raise ValueError(f"{'must be one' if is_one else 'has a value that is none'} of the options")
    if is_one:
        return decode(chosen[0])
    stay = [value for value in field.shown[field.name] if value in chosen]
    return [decode(value) for value in (*stay, *(value for value in chosen if value not in stay))]


def _number(text: str) -> int | float:
    with suppress(ValueError):
        number = int(text) if text.removeprefix("-").isdigit() else float(text)
        if isinstance(number, int) or math.isfinite(number):
            return number
    raise ValueError("has too many digits")


def _decimal(typed: str, shape: Shape, mark: Mark) -> Any:
    """A Decimal as text, which keeps its digits. Where any text fits too, what is no number stays as it was typed."""
    try:
        text = read_number(typed, mark)
    except ValueError as error:
        if shape.takes_text and not isinstance(error, AmbiguousError):
            return typed
        raise
    if shape.takes_text and re.match(r"\s*(\+|0\d)", typed):
        return typed  # a code or a phone number
    _check_decimal(text, shape.limits)
    return _number(text) if shape.takes_text and encode(_number(text)) == text else text


def _check_decimal(text: str, limits: Mapping[str, Any]) -> None:
    """Apply the limits of the number to its text, which the JSON Schema leaves unchecked."""
    digits = limits.get(DECIMAL)
    rules: Any = {
        ours: Decimal(str(limits[name]).removesuffix(".0")) for name, ours in _BOUNDS.items() if name in limits
    }
    rules |= {ours: digits[name] for name, ours in _DIGITS.items() if isinstance(digits, dict) and name in digits}
    try:
        SchemaValidator({"type": "decimal", **rules}).validate_python(text)
    except ValidationError as error:
        raise ValueError(re.sub(r"^(Decimal input|Input) should", "must", error.errors()[0]["msg"])) from None
    except (SchemaError, ArithmeticError):
        raise ValueError("cannot be checked against the limits of this field") from None


def _moment(field: Field, mark: Mark) -> str:
    """If only the time zone was changed, the fraction of a second stays; the picker does not show it."""
    local, known = field.value, MOMENT.fullmatch(field.known) if isinstance(field.known, str) else None
    if known is not None and _as_sent(field, [local]) == _as_sent(field, [first_of(field.shown, field.name)]):
        local = f"{known[1]}T{known[2]}{known[3] or ''}"
    return read_moment(local, mark, field.zone)
