"""The *entries* of a form, which are the raw text of its HTML inputs, and the names of those inputs.

Entries stay text until ``parsing.py`` reads them, so that a rejected form is shown again exactly as it was typed. A
`Shape` describes one field, and ``shapes.py`` lists its kinds.

An input's name is a JSON pointer below ``v``: ``v/items/0/price`` holds the price of the first item. A suffix with
``#`` marks an extra input of the same field. ``#on`` says that an optional group is filled in, ``#row`` lists the ids
of a list's rows, and ``#zone`` holds a time zone.
"""

import json
from typing import Any

from fastapi import Request

from osprotocol._text.numbers import DecimalMark
from osprotocol._values.json import encode
from osprotocol.server.auth.csrf import MAX_FORM_FIELDS
from osprotocol.server.console.schema_forms.prefill import MAX_ROWS, MOMENT, NUMBER, has_hidden
from osprotocol.server.console.schema_forms.shapes import ABSENT, Shape

Entries = dict[str, list[str]]
"""The values of each input, by input name."""

ROOT = "v"
_ESCAPES = str.maketrans({"~": "~0", "/": "~1", "#": "~2", "\r": "~3", "\n": "~4", "\0": "~5"})
"""The escapes for a key in an input name: those of JSON pointers, ``#``, and characters that browsers alter."""


async def entries_in(request: Request) -> Entries:
    """Return the entries of a submitted form."""
    entries: Entries = {}
    for name, text in (await request.form(max_fields=MAX_FORM_FIELDS)).multi_items():
        # Anything else is an uploaded file.
        if isinstance(text, str):
            entries.setdefault(name, []).append(text)
    return entries


def first_of(entries: Entries, name: str) -> str:
    """Return the first value of an input; empty if it has none."""
    return next(iter(entries.get(name, ())), "")


def rows_of(entries: Entries, name: str) -> list[str]:
    """Return the ids of a list's rows, which are the last segments of their input names.

    The ids come from the browser, so malformed, repeated and surplus ids are dropped.
    """
    rows = [row for row in entries.get(f"{name}#row", ()) if row.isascii() and row.isdigit() and len(row) < 6]
    return list(dict.fromkeys(rows))[:MAX_ROWS]


def child_name(name: str, key: str | int) -> str:
    """Return the name of a nested input."""
    return f"{name}/{str(key).translate(_ESCAPES)}"


def inputs_for(shape: Shape, value: Any, name: str, mark: DecimalMark) -> Entries:
    """Return the entries that display a value in one field, excluding its nested fields.

    Args:
        shape: the field's shape, already adapted to the value by `fit_to_value` in ``prefill.py``.
        value: the value to display; `ABSENT` if there is none.
        name: the name of the field's input.
        mark: the reader's decimal mark; None to use a point.
    """
    match shape:
        case Shape(kind="group"):
            return {f"{name}#on": ["on"] if shape.can_be_empty and isinstance(value, dict) else []}
        case Shape(kind="rows"):
            rows_without_value = 0 if shape.can_be_empty else shape.min_items
            count = len(value) if isinstance(value, list) else rows_without_value
            return {f"{name}#row": [str(row) for row in range(count)]}
        case Shape(kind="moment", has_picker=True):
            return _moment_inputs(value, name)
        # A required choice with a single option starts with that option selected.
        case Shape(options=((only_option, _),), required=True) if value is ABSENT:
            return {name: [only_option]}
        # Passwords and values that cannot be edited are never put into an input.
        case _ if value is ABSENT or shape.kind in ("password", "kept") or has_hidden(value):
            return {name: []}
        case Shape(kind="json") if value is not None or not shape.nullable:
            return {name: [json.dumps(value, indent=2, ensure_ascii=False)]}
        case Shape(kind="checkboxes"):
            return {name: [encode(chosen) for chosen in value or ()]}
        case Shape(kind="radios" | "select" | "fixed"):
            return {name: [text for text, _ in shape.options if text == encode(value)]}
        case _ if value is None or (value is False and shape.kind == "checkbox"):
            return {name: []}
        case _:
            text = value if isinstance(value, str) else encode(value)
            is_number = shape.kind in ("integer", "number", "decimal") and NUMBER.fullmatch(text)
            return {name: [text.replace(".", mark or ".") if is_number else text]}


def _moment_inputs(value: Any, name: str) -> Entries:
    """Return the entries of a date-time picker and of its time zone. The picker shows no fraction of a second."""
    parsed = MOMENT.fullmatch(value) if isinstance(value, str) else None
    if parsed is None:
        return {name: [""], f"{name}#zone": ["UTC"]}
    date, time, _fraction, offset = parsed.groups(default="")
    return {name: [f"{date}T{time}"], f"{name}#zone": ["UTC" if offset == "Z" else offset]}
