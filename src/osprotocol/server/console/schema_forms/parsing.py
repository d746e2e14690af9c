"""Parses a submitted form into a JSON value. An untouched field keeps its exact initial value.

A round trip through a browser can alter text, for example its line breaks or the seconds of a time. Parsing every field
would therefore make changes that the user did not intend. So only *touched* fields are parsed: those whose entries (the
raw text of their inputs) differ from what a browser would submit for the initial entries.

`parse_form` is the entry point. `ABSENT` means that there is no value, so the key is omitted and its default applies.
`HIDDEN` stands for a secret whose value the form does not know. `Form` and `Field` are in ``fields.py``, and
``shapes.py`` lists the kinds of field. `Field.typed` is the text that the user has entered, while ``is_typed`` is about
Python types.
"""

import math
import re
from collections.abc import Mapping
from contextlib import suppress
from decimal import Decimal
from typing import Any, NamedTuple

from pydantic_core import SchemaError, SchemaValidator, ValidationError

from osprotocol._lifecycle.schema import Strictness, problems_in
from osprotocol._text.dates import iso_duration, parse_date, parse_datetime, parse_time
from osprotocol._text.numbers import AmbiguousError, DecimalMark, parse_number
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
"""Matches zero seconds or a zero fraction at the end of a time, which a browser's picker may add or drop."""
_CONSTRAINT_BY_BOUND = {
    "minimum": "ge",
    "exclusiveMinimum": "gt",
    "maximum": "le",
    "exclusiveMaximum": "lt",
    "multipleOf": "multiple_of",
}
"""The names that pydantic-core has for the bounds of JSON Schema. `_CONSTRAINT_BY_DIGIT_LIMIT` does the same for limits
on digits."""
_CONSTRAINT_BY_DIGIT_LIMIT = {"maxDigits": "max_digits", "decimalPlaces": "decimal_places"}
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


def parse_form(form: Form, *, is_typed: bool = False) -> ParsedForm:
    """Return the value of a form, with all of its problems. The engine validates the value again.

    Args:
        form: the form with its submitted entries.
        is_typed: whether a Python type will load the value. If so, untouched defaults that JSON cannot hold exactly
            are omitted, so that the type supplies the originals.
    """
    parser = _Parser(form.mark, is_typed)
    value = parser.value_of(form.root)
    problems = parser.problems
    if value is ABSENT:
        return ParsedForm(ABSENT, tuple(problems) or (("$", "is required"),))
    # A field that could not be parsed is missing from the value. Do not report it again as violating the schema.
    reported_paths = tuple(path for path, _ in problems)
    # `Strictness.TYPE` allows the conversions that pydantic makes later.
    schema_problems = [
        (path, message)
        for path, message in problems_in(value, form.schema, Strictness.TYPE)
        if not path.startswith(reported_paths)
    ]
    return ParsedForm(value, (*problems, *schema_problems))


def is_touched(field: Field) -> bool:
    """Return whether the user changed a field or one of its nested fields."""
    if field.kind in ("kept", "fixed"):
        return False
    if any(
        _normalized(field, texts) != _normalized(field, field.inputs[name])
        for name, texts in field.initial_inputs.items()
    ):
        return True
    # The fields of a group that is switched off do not count.
    return (field.kind != "group" or field.is_on) and any(map(is_touched, field.fields))


def _normalized(field: Field, texts: list[str]) -> list[str]:
    """Normalize the values of an input, removing the differences that browsers introduce."""
    texts = [_LINE_BREAK.sub("\n", text).replace("\0", "\ufffd") for text in texts if text]
    if field.kind in ("time", "moment"):
        return [_ZERO_SECONDS.sub("", text) for text in texts]
    # For a choice, the order of the checked options does not matter.
    return sorted(set(texts)) if field.shape.options else texts


class _Parser:
    """Converts a tree of fields to a value, and collects the `problems` of all fields as (path, message)."""

    def __init__(self, mark: DecimalMark, is_typed: bool) -> None:
        self._mark, self._is_typed = mark, is_typed
        self.problems: list[tuple[str, str]] = []

    def value_of(self, field: Field, *, parent_is_prefilled: bool = False) -> Any:
        """Return a field's value; `ABSENT` if the field is omitted, or is invalid and was added to `problems`.

        The first case that applies decides:

        1. Untouched, optional and showing its own default: omitted if `parent_is_prefilled` or `_omits_default`.
        2. Untouched, with an initial value that has no hidden secret: that very value.
        3. Empty: see `_empty_value`.
        4. Otherwise its nested fields, or its text, are parsed.

        Args:
            field: the field to parse.
            parent_is_prefilled: whether the enclosing object has an initial value. A key that this value lacks then
                stays omitted, instead of getting its default.
        """
        if not is_touched(field):
            is_optional_default = field.is_default and not field.shape.required
            if is_optional_default and (parent_is_prefilled or self._omits_default(field)):
                return ABSENT
            if field.initial_value is not ABSENT and not has_hidden(field.initial_value):
                return field.initial_value
        if field.is_empty:
            return self._empty_value(field)
        if field.kind == "group":
            return self._group_value(field)
        if field.kind == "rows":
            rows = [self._nested_value(row, "is empty; enter a value or remove it") for row in field.fields]
            # An invalid row becomes None, so that later rows keep their indexes in error paths.
            return [None if row is ABSENT else row for row in rows]
        try:
            return _parse_leaf(field, self._mark)
        except InvalidValueError as error:
            # Report the first problem, under this field's path.
            _, message = error.problems[0]
            self.problems.append((field.path, message))
        except (ValueError, LimitExceededError) as error:
            self.problems.append((field.path, str(error)))
        return ABSENT

    def _omits_default(self, field: Field) -> bool:
        """Return whether to omit an untouched default. Otherwise it is sent, so the answer records what was shown."""
        if field.initial_value is None:
            # As in ``limit: int = None``: the default is None, but the schema would reject a null.
            return not field.shape.nullable and not any(field.typed)
        if field.initial_value is ABSENT or field.initial_value is HIDDEN:
            return True
        is_inexact = self._is_typed and field.kind in _LOSSY_KINDS
        # A group or list is omitted as a whole if any of its parts must be.
        return is_inexact or any(self._omits_default(part) for part in field.fields if part.initial_value is not None)

    def _group_value(self, field: Field) -> dict[str, Any]:
        """Return a group's value. Keys keep their order, including those that have no field in the form."""
        is_prefilled = isinstance(field.initial_value, dict)
        initial = field.initial_value if is_prefilled else {}
        value = {key: part for key, part in initial.items() if not has_hidden(part)}
        for name, child_field in zip(field.shape.fields, field.fields, strict=True):
            # Keep the spelling of the initial value, which may use an alias of the field's name.
            key = field.shape.key_in(initial, name)
            value[key] = self._nested_value(
                child_field, "is required" if child_field.shape.required else "", parent_is_prefilled=is_prefilled
            )
        return {key: part for key, part in value.items() if part is not ABSENT}

    def _nested_value(self, field: Field, missing_message: str, *, parent_is_prefilled: bool = False) -> Any:
        """Return the value of a nested field. If the field was left empty, record `missing_message` as its problem.

        An empty message means that the field may be left empty.
        """
        problem_count = len(self.problems)
        value = self.value_of(field, parent_is_prefilled=parent_is_prefilled)
        if value is ABSENT and missing_message and len(self.problems) == problem_count:
            self.problems.append((field.path, missing_message))
        return value

    def _empty_value(self, field: Field) -> Any:
        """Return the value of an empty field. `ABSENT` omits it, so that its default applies."""
        shape = field.shape
        if shape.nullable:
            return None
        had_value = field.initial_value is not ABSENT and not has_hidden(field.initial_value)
        # If the user cleared a list or an optional text, return an empty value. Omitting it would bring back the
        # default.
        if shape.kind in ("rows", "checkboxes") and (shape.required or had_value):
            return []
        return "" if shape.kind in ("text", "area") and had_value and not shape.required else ABSENT


def _parse_leaf(field: Field, mark: DecimalMark) -> Any:
    """Parse a field that has no nested fields. `mark` is the reader's decimal mark.

    Raises:
        ValueError, InvalidValueError, LimitExceededError: the text is not valid. The message is shown to the user.
    """
    shape, text = field.shape, field.value.strip()
    match shape.kind:
        case "text" if shape.is_duration:
            # Convert "1h 30m" to ISO 8601. Text that is not understood is passed on unchanged.
            return iso_duration(text) or text
        case "text" | "area" | "password":
            return _LINE_BREAK.sub("\n", field.value)
        case "integer" | "number":
            number = _to_int_or_float(parse_number(text, mark, whole=shape.kind == "integer"))
            return field.initial_value if number == field.initial_value else number  # 12 for 12.0 is not a change
        case "decimal":
            return _parse_decimal(field.value, shape, mark)
        case "date":
            return parse_date(text, mark)
        case "time":
            return parse_time(text)
        case "moment":
            return _parse_moment(field, mark)
        case "checkbox":
            return text == "true"
        case "json":
            return parse(text, shape.label)
        case "radios" | "select" | "fixed" | "checkboxes":
            return _selected_options(field)
        case _:
            return text


def _selected_options(field: Field) -> Any:
    """Return the selected option, or the list of checked options.

    In a list, the options of the initial value keep their order, and newly checked options follow.
    """
    # An option's value is JSON text. The sizes below differ if the browser has sent a value that is not an option.
    chosen = [value for value, _ in field.shape.options if value in field.typed]
    is_single_choice = field.kind != "checkboxes"
    if len(set(chosen)) != len(set(field.typed)):
        raise ValueError(f"{'must be one' if is_single_choice else 'has a value that is none'} of the options")
    if is_single_choice:
        return decode(chosen[0])
    still_selected = [value for value in field.initial_inputs[field.name] if value in chosen]
    newly_selected = [value for value in chosen if value not in still_selected]
    return [decode(value) for value in (*still_selected, *newly_selected)]


def _to_int_or_float(text: str) -> int | float:
    """Convert normalized number text to an int if it has only digits, and otherwise to a finite float."""
    with suppress(ValueError):
        number = int(text) if text.removeprefix("-").isdigit() else float(text)
        if isinstance(number, int) or math.isfinite(number):
            return number
    raise ValueError("has too many digits")


def _parse_decimal(raw_text: str, shape: Shape, mark: DecimalMark) -> Any:
    """Parse a decimal field. A Decimal is returned as text, which keeps its digits.

    If the type is ``float | str`` (`Shape.takes_text`), guess which is meant: ``12.5`` becomes a number, while ``n/a``,
    ``007`` and ``12.50`` stay text, because a number would not preserve them.
    """
    try:
        text = parse_number(raw_text, mark)
    except ValueError as error:
        # An ambiguous number such as "1,250" is still meant as a number, so the user must retype it.
        if shape.takes_text and not isinstance(error, AmbiguousError):
            return raw_text
        raise
    if shape.takes_text and re.match(r"\s*(\+|0\d)", raw_text):
        return raw_text  # a code or a phone number
    _check_decimal(text, shape.limits)
    if shape.takes_text:
        number = _to_int_or_float(text)
        if encode(number) == text:
            return number
    return text


def _check_decimal(text: str, limits: Mapping[str, Any]) -> None:
    """Check a decimal's text against the number's limits, which the JSON Schema does not apply to text."""
    # `DECIMAL` is osprotocol's own schema keyword, which holds a Decimal's limits on digits.
    digit_limits = limits.get(DECIMAL)
    constraints: Any = {
        constraint: Decimal(str(limits[name]).removesuffix(".0"))
        for name, constraint in _CONSTRAINT_BY_BOUND.items()
        if name in limits
    }
    constraints |= {
        constraint: digit_limits[name]
        for name, constraint in _CONSTRAINT_BY_DIGIT_LIMIT.items()
        if isinstance(digit_limits, dict) and name in digit_limits
    }
    try:
        SchemaValidator({"type": "decimal", **constraints}).validate_python(text)
    except ValidationError as error:
        raise ValueError(re.sub(r"^(Decimal input|Input) should", "must", error.errors()[0]["msg"])) from None
    except SchemaError, ArithmeticError:
        raise ValueError("cannot be checked against the limits of this field") from None


def _parse_moment(field: Field, mark: DecimalMark) -> str:
    """Parse a date-time. If only the zone changed, keep the fraction of a second, which the picker does not show."""
    local_text = field.value
    initial_match = MOMENT.fullmatch(field.initial_value) if isinstance(field.initial_value, str) else None
    initial_local_text = first_of(field.initial_inputs, field.name)
    if initial_match is not None and _normalized(field, [local_text]) == _normalized(field, [initial_local_text]):
        date, time, fraction, _offset = initial_match.groups(default="")
        local_text = f"{date}T{time}{fraction}"
    return parse_datetime(local_text, mark, field.zone)
