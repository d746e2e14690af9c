"""Parses a submitted form into a JSON value. An untouched field keeps its exact initial value.

A field is touched if its entries differ from what a browser would submit for its initial entries. Only touched fields
are parsed.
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
from osprotocol._text.dates import iso_duration, read_date, read_moment, read_time
from osprotocol._text.numbers import AmbiguousError, Mark, read_number
from osprotocol._values.json import decode, encode
from osprotocol._values.parsing import parse
from osprotocol._values.schemas.reader import DECIMAL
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
_LOSSY_KINDS = ("json", "moment", "time", "kept")
"""The kinds whose JSON may lose part of the Python value, such as its class or the name of its time zone."""


class ParsedForm(NamedTuple):
    """The result of parsing a form.

    Attributes:
        value: the JSON value; `ABSENT` if it cannot be determined. If no field was touched, this is the form's initial
        value itself, not a copy.
        problems: the path and message of each invalid field, as in validation errors.
    """

    value: Any
    problems: tuple[tuple[str, str], ...]


def read(form: Form, *, is_typed: bool = False) -> ParsedForm:
    """Return the value of a form, with all of its problems. The engine validates the value again.

    Args:
        form: the form with its submitted entries.
        is_typed: whether a Python type loads the value, and so supplies the defaults that JSON cannot hold exactly.
    """
    parser = _Parser(form.mark, is_typed)
    value, problems = parser.value_of(form.root), parser.problems
    if value is ABSENT:
        return ParsedForm(ABSENT, tuple(problems) or (("$", "is required"),))
    reported_paths = tuple(path for path, _ in problems)
    others = (one for one in problems_in(value, form.schema, Strictness.TYPE) if not one[0].startswith(reported_paths))
    return ParsedForm(value, (*problems, *others))


def is_touched(field: Field) -> bool:
    """Return whether the user changed a field or one of its nested fields."""
    if field.kind in ("kept", "fixed"):
        return False
    if any(
        _normalized(field, texts) != _normalized(field, field.inputs[name])
        for name, texts in field.initial_inputs.items()
    ):
        return True
    return (field.kind != "group" or field.is_on) and any(map(is_touched, field.fields))


def _normalized(field: Field, texts: list[str]) -> list[str]:
    """Normalize the values of an input, removing the differences that browsers introduce."""
    texts = [_LINE_BREAK.sub("\n", text).replace("\0", "\ufffd") for text in texts if text]
    if field.kind in ("time", "moment"):
        return [_ZERO_SECONDS.sub("", text) for text in texts]
    return sorted(set(texts)) if field.shape.options else texts


class _Parser:
    def __init__(self, mark: Mark, is_typed: bool) -> None:
        self._mark, self._is_typed = mark, is_typed
        self.problems: list[tuple[str, str]] = []

    def value_of(self, field: Field, *, parent_is_prefilled: bool = False) -> Any:
        """Return a field's value; `ABSENT` if it is omitted, or invalid and added to `problems`.

        Args:
            field: the field to parse.
            parent_is_prefilled: whether the enclosing object has an initial value, which omits keys on purpose.
        """
        if not is_touched(field):
            if field.is_default and not field.shape.required and (parent_is_prefilled or self._omits_default(field)):
                return ABSENT
            if field.initial_value is not ABSENT and not has_hidden(field.initial_value):
                return field.initial_value
        if field.is_empty:
            return self._empty_value(field)
        if field.kind == "group":
            return self._object(field)
        if field.kind == "rows":
            rows = [self._nested_value(row, "is empty; enter a value or remove it") for row in field.fields]
            return [None if row is ABSENT else row for row in rows]
        try:
            return _parse_leaf(field, self._mark)
        except InvalidValueError as error:
            self.problems.append((field.path, error.problems[0][1]))
        except (ValueError, LimitExceededError) as error:
            self.problems.append((field.path, str(error)))
        return ABSENT

    def _omits_default(self, field: Field) -> bool:
        """Return whether to omit an untouched default. Otherwise it is sent, so the answer records what was shown."""
        if field.initial_value is None:
            return not field.shape.nullable and not any(field.typed)  # as in ``x: int = None``
        if field.initial_value is ABSENT or field.initial_value is HIDDEN:
            return True
        is_inexact = self._is_typed and field.kind in _LOSSY_KINDS
        return is_inexact or any(self._omits_default(part) for part in field.fields if part.initial_value is not None)

    def _object(self, field: Field) -> dict[str, Any]:
        """Return a group's value. Keys keep their order, including those that have no field in the form."""
        is_prefilled = isinstance(field.initial_value, dict)
        initial = field.initial_value if is_prefilled else {}
        value = {key: part for key, part in initial.items() if not has_hidden(part)}
        for name, inner in zip(field.shape.fields, field.fields, strict=True):
            key = field.shape.key_in(initial, name)
            value[key] = self._nested_value(
                inner, "is required" if inner.shape.required else "", parent_is_prefilled=is_prefilled
            )
        return {key: part for key, part in value.items() if part is not ABSENT}

    def _nested_value(self, field: Field, missing: str, *, parent_is_prefilled: bool = False) -> Any:
        """Return `value_of` a nested field. If it was left empty, record `missing` as a problem, unless that is ""."""
        before = len(self.problems)
        value = self.value_of(field, parent_is_prefilled=parent_is_prefilled)
        if value is ABSENT and missing and len(self.problems) == before:
            self.problems.append((field.path, missing))
        return value

    def _empty_value(self, field: Field) -> Any:
        """Return the value of an empty field. `ABSENT` omits it, so that its default applies."""
        shape = field.shape
        if shape.nullable:
            return None
        had_value = field.initial_value is not ABSENT and not has_hidden(field.initial_value)
        if shape.kind in ("rows", "checkboxes") and (shape.required or had_value):
            return []
        return "" if shape.kind in ("text", "area") and had_value and not shape.required else ABSENT


def _parse_leaf(field: Field, mark: Mark) -> Any:
    shape, text = field.shape, field.value.strip()
    match shape.kind:
        case "text" if shape.is_duration:
            return iso_duration(text) or text
        case "text" | "area" | "password":
            return _LINE_BREAK.sub("\n", field.value)
        case "integer" | "number":
            number = _number(read_number(text, mark, whole=shape.kind == "integer"))
            return field.initial_value if number == field.initial_value else number  # 12 for 12.0 is not a change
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
            return _selected_options(field)
        case _:
            return text


def _selected_options(field: Field) -> Any:
    """Return the selected option or options. Those that were already selected keep their order; new ones follow."""
    chosen, is_one = [value for value, _ in field.shape.options if value in field.typed], field.kind != "checkboxes"
    if len(set(chosen)) != len(set(field.typed)):
        raise ValueError(f"{'must be one' if is_one else 'has a value that is none'} of the options")
    if is_one:
        return decode(chosen[0])
    kept = [value for value in field.initial_inputs[field.name] if value in chosen]
    return [decode(value) for value in (*kept, *(value for value in chosen if value not in kept))]


def _number(text: str) -> int | float:
    with suppress(ValueError):
        number = int(text) if text.removeprefix("-").isdigit() else float(text)
        if isinstance(number, int) or math.isfinite(number):
            return number
    raise ValueError("has too many digits")


def _decimal(typed: str, shape: Shape, mark: Mark) -> Any:
    """Parse a Decimal to text, which keeps its digits. If the field also accepts text, return a non-number as typed."""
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
    """Check a decimal's text against the number's limits, which the JSON Schema does not apply to text."""
    digits = limits.get(DECIMAL)
    rules: Any = {
        constraint: Decimal(str(limits[name]).removesuffix(".0"))
        for name, constraint in _BOUNDS.items()
        if name in limits
    }
    rules |= {
        constraint: digits[name] for name, constraint in _DIGITS.items() if isinstance(digits, dict) and name in digits
    }
    try:
        SchemaValidator({"type": "decimal", **rules}).validate_python(text)
    except ValidationError as error:
        raise ValueError(re.sub(r"^(Decimal input|Input) should", "must", error.errors()[0]["msg"])) from None
    except (SchemaError, ArithmeticError):
        raise ValueError("cannot be checked against the limits of this field") from None


def _moment(field: Field, mark: Mark) -> str:
    """Parse a date-time. If only the zone changed, keep the fraction of a second, which the picker does not show."""
    local, initial = (
        field.value,
        MOMENT.fullmatch(field.initial_value) if isinstance(field.initial_value, str) else None,
    )
    if initial is not None and _normalized(field, [local]) == _normalized(
        field, [first_of(field.initial_inputs, field.name)]
    ):
        local = f"{initial[1]}T{initial[2]}{initial[3] or ''}"
    return read_moment(local, mark, field.zone)
