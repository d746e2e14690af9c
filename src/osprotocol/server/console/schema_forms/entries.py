"""What was typed into a form: text until it is a value, so that an answer that is refused comes back as it was typed.

Names of inputs are JSON pointers below ``v``; names with ``#`` are controls: ``#on`` whether an optional group is
filled in, ``#row`` which rows a list has, ``#zone`` of a time.
"""

from __future__ import annotations

import json
from typing import Any

from fastapi import Request

from osprotocol._text.numbers import Mark
from osprotocol._values.json import encode
from osprotocol.server.auth.csrf import FORM_FIELDS
from osprotocol.server.console.schema_forms.prefill import MOMENT, MOST_ROWS, NUMBER, has_hidden
from osprotocol.server.console.schema_forms.shapes import ABSENT, Shape

Entries = dict[str, list[str]]
"""What was typed in: every value of every input, by its name."""

ROOT = "v"
_ESCAPES = str.maketrans({"~": "~0", "/": "~1", "#": "~2", "\r": "~3", "\n": "~4", "\0": "~5"})
"""A browser changes line breaks and NUL in names too."""


async def entries_in(request: Request) -> Entries:
    """What a browser's form sent."""
    entries: Entries = {}
    for name, text in (await request.form(max_fields=FORM_FIELDS)).multi_items():
        if isinstance(text, str):
            entries.setdefault(name, []).append(text)
    return entries


def first_of(entries: Entries, name: str) -> str:
    """The first value of an input; empty without one."""
    return next(iter(entries.get(name, ())), "")


def rows_of(entries: Entries, name: str) -> list[str]:
    """The rows of a list, by the last part of their names."""
    rows = [row for row in entries.get(f"{name}#row", ()) if row.isascii() and row.isdigit() and len(row) < 6]
    return list(dict.fromkeys(rows))[:MOST_ROWS]


def child(name: str, key: str | int) -> str:
    """The name of an input one level down."""
    return f"{name}/{str(key).translate(_ESCAPES)}"


def inputs_for(shape: Shape, value: Any, name: str, mark: Mark) -> Entries:
    """How the inputs of one field show a value, without those of its parts."""
    match shape:
        case Shape(kind="group"):
            return {f"{name}#on": ["on"] if shape.can_be_empty and isinstance(value, dict) else []}
        case Shape(kind="rows"):
            count = len(value) if isinstance(value, list) else 0 if shape.can_be_empty else shape.least
            return {f"{name}#row": [str(row) for row in range(count)]}
        case Shape(kind="moment", has_picker=True):
            found = MOMENT.fullmatch(value) if isinstance(value, str) else None
            local, zone = (f"{found[1]}T{found[2]}", found[4] or "") if found else ("", "Z")
            return {name: [local], f"{name}#zone": ["UTC" if zone == "Z" else zone]}
        case Shape(options=((only, _),), required=True) if value is ABSENT:
            return {name: [only]}
        case _ if value is ABSENT or shape.kind in ("password", "kept") or has_hidden(value):
            return {name: []}
        case Shape(kind="json") if value is not None or not shape.nullable:
            return {name: [json.dumps(value, indent=2, ensure_ascii=False)]}
        case Shape(kind="checkboxes"):
            return {name: [encode(one) for one in value or ()]}
        case Shape(kind="radios" | "select" | "fixed"):
            return {name: [text for text, _ in shape.options if text == encode(value)]}
        case _ if value is None or (value is False and shape.kind == "checkbox"):
            return {name: []}
        case _:
            text = value if isinstance(value, str) else encode(value)
            is_number = shape.kind in ("integer", "number", "decimal") and NUMBER.fullmatch(text)
            return {name: [text.replace(".", mark or ".") if is_number else text]}
