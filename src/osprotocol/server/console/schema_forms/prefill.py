"""Fits the shape of a form to the value that it starts with, so that no control has to hold what it cannot. Pure."""

from __future__ import annotations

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
"""Stands for a secret of which only a mask is known. Its field starts empty, and the mask is never sent."""
MOST_ROWS: Final = 200
"""Of one list; a longer one is edited as JSON."""
MOMENT: Final = re.compile(r"(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d(?::\d\d)?)(\.\d+)?(Z|[+-]\d\d:\d\d)?", re.ASCII)
"""Date, time, fraction and offset."""
NUMBER: Final = re.compile(r"-?[0-9]+(\.[0-9]+)?([eE][+-]?[0-9]+)?")
_MOST_LEAVES: Final = 2_000
_FORM_BYTES: Final = 600_000
"""What the values of a form may take when it is sent; the server accepts about 1 MiB."""
_TOO_LARGE: Final = ("This is too large to change in a form. It stays as it is.",)
_TYPES: Final[dict[str, tuple[type, ...]]] = {
    "group": (dict,),
    "rows": (list,),
    "checkboxes": (list,),
    "checkbox": (bool,),
    "integer": (int, float),
    "number": (int, float),
    "decimal": (int, float, str),
    **dict.fromkeys(("text", "area", "email", "url", "date", "time", "moment"), (str,)),
}
_PICKED: Final = {
    "date": (re.compile(r"\d{4}-\d\d-\d\d"), ""),
    "time": (re.compile(r"\d\d:\d\d(:\d\d)?"), "2000-01-01T"),
    "moment": (MOMENT, ""),
}
"""What the browser's pickers hold without a change, and what makes a datetime of it."""


def leaves_of(value: Any) -> Iterator[Any]:
    """Every part of a value that has no parts. A file is one."""
    if isinstance(value, dict | list) and not is_file(value):
        for part in value.values() if isinstance(value, dict) else value:
            yield from leaves_of(part)
    else:
        yield value


def is_file(value: Any) -> bool:
    """Whether a JSON value stands for a `File`."""
    return isinstance(value, dict) and FILE in value


def has_hidden(value: Any) -> bool:
    """Whether a part of a value is `HIDDEN`."""
    return any(leaf is HIDDEN for leaf in leaves_of(value))


def fitted(shape: Shape, value: Any) -> Shape:
    """The shape whose control can show this value. Its parts are fitted when their turn comes."""
    if value is ABSENT or value is HIDDEN or value is None or shape.kind == "kept":
        return shape
    is_wrong = type(value) not in _TYPES.get(shape.kind, (type(value),))
    if shape.kind == "checkboxes" and not is_wrong:
        is_wrong = has_hidden(value) or not set(map(encode, value)) <= dict(shape.options).keys()
    if shape.kind == "rows" and not is_wrong:
        is_wrong = len(value) > MOST_ROWS or sum(1 for _ in leaves_of(value)) > _MOST_LEAVES
    if is_file(value) or ((is_wrong or shape.kind == "json") and any(map(is_file, leaves_of(value)))):
        return _without_parts(shape, "kept", FILE_HINTS)
    if is_wrong:
        return _without_parts(shape, "json", JSON_HINTS)
    if isinstance(value, str) and shape.kind not in ("json", "password") and not shape.options:
        if "\n" in value or "\r" in value:
            return replace(shape, kind="area")
        if shape.kind in _PICKED:
            return replace(shape, has_picker=_can_be_picked(shape.kind, value))
        if shape.kind == "decimal" and NUMBER.fullmatch(value):
            return replace(shape, takes_text=False, hints=("A decimal number", *shape.hints[1:]))
    return shape


def _can_be_picked(kind: str, text: str) -> bool:
    pattern, before = _PICKED[kind]
    try:
        datetime.fromisoformat(before + text)
    except ValueError:
        return False
    return pattern.fullmatch(text) is not None and "T24" not in before + text


def _without_parts(shape: Shape, kind: str, hints: tuple[str, ...]) -> Shape:
    return replace(shape, kind=kind, hints=hints, options=(), fields={}, item=None)


def within_limit(shape: Shape, value: Any, room: int = _FORM_BYTES) -> Shape:
    """The shape without controls for the largest fields, if a form with all of them could not be sent."""
    if _size(value) <= room:
        return shape
    if shape.kind != "group" or not isinstance(value, dict):
        return _without_parts(shape, "kept", _TOO_LARGE)
    parts = {name: value.get(shape.key_in(value, name)) for name in shape.fields}
    fields = dict(shape.fields)
    for size, name in sorted((_size(part), name) for name, part in parts.items()):
        fields[name] = within_limit(fields[name], parts[name], room)
        room = max(0, room - size)
    return replace(shape, fields=fields)


def _size(value: Any) -> int:
    return len(quote_plus(json.dumps(value, indent=2, ensure_ascii=False, default=str)))
