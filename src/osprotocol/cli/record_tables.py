"""Lays out a payload that contains lists of records, for a person who must see all of it before approving.

A *record* is a JSON object in a list of objects, such as a line of an invoice. Records are shown as a table if that
fits, and otherwise one below the other.

The layout must never mislead the approver. Nothing is truncated, and different values never look the same: a string is
quoted unless it can only be read as itself, and only a missing field is blank.
"""

import json
import re
import unicodedata
from typing import Any, TextIO

lazy from rich.cells import cell_len
lazy from rich.console import Console

from osprotocol._foundation.invisible import has_invisible
from osprotocol.cli.output import is_terminal, to_json

_GAP = "  "
_INDENT = "  "
_PIPE_WIDTH = 200
_LOOKS_LIKE_SYNTAX = re.compile(r'\A["\[{ ]|\A- | \Z|  ')
"""Matches a text that could be taken for JSON, for the start of a record, or for the gap between two columns."""
_RIGHT_TO_LEFT = ("R", "AL", "AN")
"""The Unicode bidirectional classes of right-to-left letters and Arabic digits."""


def has_records(value: Any) -> bool:
    """Return whether a JSON value is a list of records, or has one in a field at any depth."""
    if isinstance(value, dict):
        return any(map(has_records, value.values()))
    # `any(value)` excludes an empty list, and a list of only empty objects.
    return isinstance(value, list) and any(value) and all(isinstance(item, dict) for item in value)


def width_of(stream: TextIO | None) -> int:
    """Return how many columns a table on a stream may take."""
    if not is_terminal(stream):
        return _PIPE_WIDTH
    return Console(file=stream).width


def lines_with_tables(value: dict[str, Any] | list[dict[str, Any]], width: int) -> list[str]:
    """Return the lines of an object or a list of records. No line of a table is wider than `width`."""
    if isinstance(value, dict):
        return [line for name, field in value.items() for line in _field_lines(name, field, width)]
    count = f"({len(value):,} {'record' if len(value) == 1 else 'records'})"
    return [*(_table_lines(value, width) or _list_lines(value, width)), count]


def _field_lines(name: str, value: Any, width: int) -> list[str]:
    """Return ``name: value`` for a field, or the name with its records or multi-line text indented below."""
    label = to_json(name) if ":" in name else _cell(name)
    if has_records(value):
        value_lines = lines_with_tables(value, width - len(_INDENT))
    elif isinstance(value, str) and "\n" in value:
        value_lines = [to_json(line) for line in value.splitlines(keepends=True)]
    else:
        return [f"{label}: {_cell(value)}"]
    return [f"{label}:", *(_INDENT + line for line in value_lines)]


def _list_lines(records: list[dict[str, Any]], width: int) -> list[str]:
    """Return the records one below the other, with a line for each field."""
    lines: list[str] = []
    for record in records:
        first, *others = lines_with_tables(record, width - len(_INDENT)) or ["{}"]
        lines += [f"- {first}", *(_INDENT + line for line in others)]
    return lines


def _table_lines(records: list[dict[str, Any]], width: int) -> list[str] | None:
    """Return the lines of a table with a column for each key of any record.

    Return None if the table would be too wide or misleading, so that the caller lists the records instead.
    """
    if not all(records):
        return None  # an empty record would be a blank line
    names = list(dict.fromkeys(name for record in records for name in record))
    # Give up before building the cells: if each record has different keys, their number is quadratic.
    if len(names) * len(_GAP) > width:
        return None
    rows = [list(map(_cell, names)), *(_row(record, names) for record in records)]
    widths = [max(map(cell_len, column)) for column in zip(*rows, strict=True)]
    is_too_wide = sum(widths) + len(_GAP) * (len(names) - 1) > width
    if is_too_wide or any(_may_reorder(cell) for row in rows for cell in row):
        return None
    rows.insert(1, ["-" * column_width for column_width in widths])

    def padded(cell: str, column_width: int) -> str:
        return cell + " " * (column_width - cell_len(cell))

    return [_GAP.join(map(padded, row, widths)).rstrip(" ") for row in rows]


def _row(record: dict[str, Any], names: list[str]) -> list[str]:
    return [_cell(record[name]) if name in record else "" for name in names]


def _may_reorder(cell: str) -> bool:
    """Return whether a text is written from right to left, so that a terminal may swap it with the next cells."""
    return not cell.isascii() and any(unicodedata.bidirectional(character) in _RIGHT_TO_LEFT for character in cell)


def _cell(value: Any) -> str:
    """Return a value in one line: as JSON, except for a text that needs no quotes."""
    return value if isinstance(value, str) and _needs_no_quotes(value) else to_json(value)


def _needs_no_quotes(text: str) -> bool:
    """Return whether a string is unambiguous without quotes. ``Rome`` is, but ``42``, ``null`` and "" are not."""
    is_visible = bool(text) and text.isprintable() and not has_invisible(text)
    if not is_visible or _LOOKS_LIKE_SYNTAX.search(text):
        return False
    try:
        json.loads(text, parse_int=str)  # `int` would raise ValueError for a very long number.
    except ValueError:
        return True
    return False
