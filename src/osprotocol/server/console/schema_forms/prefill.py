"""Adapts the shape of a form to its initial value, so that no control gets a value that it cannot hold. Pure.

``shapes.py`` chooses controls from the schema alone, but the initial value may not fit them: it may have another type,
contain a file, or be too large to submit. Such a field falls back to the kind ``json``, a text area for JSON, or to
``kept``, which has no control and leaves the value unchanged. `Form` in ``fields.py`` calls `fit_to_size_limit` once
for the whole form, and then `fit_to_value` for each field.
"""

import json
import re
from collections.abc import Iterator
from dataclasses import replace
from datetime import datetime
from typing import Any, Final
from urllib.parse import quote_plus

from osprotocol._values.json import encode
from osprotocol.documents import FILE
from osprotocol.server.console.schema_forms.shapes import ABSENT, FILE_HINTS, JSON_HINTS, Shape

HIDDEN: Final = object()
"""The placeholder for a secret of which only a mask is known. Its field starts empty, and the mask is never sent."""
MAX_ROWS: Final = 200
"""The row limit of one list; a longer list is edited as JSON."""
MOMENT: Final = re.compile(r"(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d(?::\d\d)?)(\.\d+)?(Z|[+-]\d\d:\d\d)?", re.ASCII)
"""Captures the date, time, fraction and offset."""
NUMBER: Final = re.compile(r"-?[0-9]+(\.[0-9]+)?([eE][+-]?[0-9]+)?")
_MAX_LEAVES: Final = 2_000
"""The most scalar values in a list that is edited as rows; a larger list is edited as JSON."""
_MAX_FORM_BYTES: Final = 600_000
"""The size limit for the values of a submitted form; the server accepts about 1 MiB."""
_TOO_LARGE_HINTS: Final = ("This is too large to change in a form. It stays as it is.",)
_TYPES_BY_KIND: Final[dict[str, tuple[type, ...]]] = {
    "group": (dict,),
    "rows": (list,),
    "checkboxes": (list,),
    "checkbox": (bool,),
    "integer": (int, float),
    "number": (int, float),
    "decimal": (int, float, str),
    **dict.fromkeys(("text", "area", "email", "url", "date", "time", "moment"), (str,)),
}
"""The types of value that each kind of control can display. Kinds that are not listed accept any type."""
_PICKER_FORMATS: Final = {
    "date": (re.compile(r"\d{4}-\d\d-\d\d"), ""),
    "time": (re.compile(r"\d\d:\d\d(:\d\d)?"), "2000-01-01T"),
    "moment": (MOMENT, ""),
}
"""By kind: the text that a browser's picker holds unchanged, and the prefix that turns it into a datetime."""


def leaves_of(value: Any) -> Iterator[Any]:
    """Yield the leaves of a JSON value. A file counts as one leaf."""
    if isinstance(value, dict | list) and not is_file(value):
        for part in value.values() if isinstance(value, dict) else value:
            yield from leaves_of(part)
    else:
        yield value


def is_file(value: Any) -> bool:
    """Return whether a JSON value represents a `File`."""
    return isinstance(value, dict) and FILE in value


def has_hidden(value: Any) -> bool:
    """Return whether any part of a value is `HIDDEN`."""
    return any(leaf is HIDDEN for leaf in leaves_of(value))


def fit_to_value(shape: Shape, value: Any) -> Shape:
    """Return a shape whose control can display the value. Nested shapes are adapted by their own calls.

    - A file, or a JSON field with a file in it, becomes ``kept``.
    - A value of the wrong type, an unknown option in a list, or an overlong list becomes ``json``.
    - Text with line breaks gets a text area.
    - A date or time that the browser's picker would alter loses the picker.
    """
    if value is ABSENT or value is HIDDEN or value is None or shape.kind == "kept":
        return shape
    is_mismatch = not _can_display(shape, value)
    is_json = is_mismatch or shape.kind == "json"
    if is_file(value) or (is_json and any(map(is_file, leaves_of(value)))):
        return _as_leaf(shape, "kept", FILE_HINTS)
    if is_mismatch:
        return _as_leaf(shape, "json", JSON_HINTS)
    if isinstance(value, str) and shape.kind not in ("json", "password") and not shape.options:
        return _fit_to_text(shape, value)
    return shape


def _fit_to_text(shape: Shape, text: str) -> Shape:
    """Return the shape of a field that is typed into, adapted so that an edit keeps the form of `text`."""
    if "\n" in text or "\r" in text:
        return replace(shape, kind="area")
    if shape.kind in _PICKER_FORMATS:
        return replace(shape, has_picker=_fits_picker(shape.kind, text))
    # A number that is written as text is taken for a Decimal, so an edit must keep it as text too.
    if shape.kind == "decimal" and NUMBER.fullmatch(text):
        return replace(shape, takes_text=False, hints=("A decimal number", *shape.hints[1:]))
    return shape


def _can_display(shape: Shape, value: Any) -> bool:
    """Return whether a value has the type that the control needs and, for a list, known options and few enough rows."""
    if shape.kind in _TYPES_BY_KIND and type(value) not in _TYPES_BY_KIND[shape.kind]:
        return False
    if shape.kind == "checkboxes":
        return not has_hidden(value) and set(map(encode, value)) <= dict(shape.options).keys()
    if shape.kind == "rows":
        return len(value) <= MAX_ROWS and sum(1 for _ in leaves_of(value)) <= _MAX_LEAVES
    return True


def _fits_picker(kind: str, text: str) -> bool:
    """Return whether the browser's picker for a date, time or moment can hold the text unchanged."""
    pattern, prefix = _PICKER_FORMATS[kind]
    try:
        datetime.fromisoformat(prefix + text)
    except ValueError:
        return False
    # Newer versions of Python parse the hour 24, which a picker cannot hold.
    return pattern.fullmatch(text) is not None and "T24" not in prefix + text


def _as_leaf(shape: Shape, kind: str, hints: tuple[str, ...]) -> Shape:
    """Return the shape as another kind, without options or nested fields."""
    return replace(shape, kind=kind, hints=hints, options=(), fields={}, item=None)


def fit_to_size_limit(shape: Shape, value: Any, budget_bytes: int = _MAX_FORM_BYTES) -> Shape:
    """Return the shape without controls for its largest fields, if the form would be too large to submit."""
    if _encoded_size(value) <= budget_bytes:
        return shape
    if shape.kind != "group" or not isinstance(value, dict):
        return _as_leaf(shape, "kept", _TOO_LARGE_HINTS)
    parts = {name: value.get(shape.key_in(value, name)) for name in shape.fields}
    fields = dict(shape.fields)
    # The smallest fields use the budget first, so that as many as possible stay editable.
    for size, name in sorted((_encoded_size(part), name) for name, part in parts.items()):
        fields[name] = fit_to_size_limit(fields[name], parts[name], budget_bytes)
        budget_bytes = max(0, budget_bytes - size)
    return replace(shape, fields=fields)


def _encoded_size(value: Any) -> int:
    """Estimate how many bytes a value takes in the URL-encoded body of a submitted form."""
    return len(quote_plus(json.dumps(value, indent=2, ensure_ascii=False, default=str)))
