"""Renders a request's payload, which can be any JSON value, as HTML that an approver can read.

`payload` calls the template ``_payload.html``, which calls back into this module to choose a layout for each part: a
table, a list of fields, a diff, or a before-and-after comparison. These choices are guesses from the shape of the data,
and a wrong guess affects only the layout. Long parts are *folded*, which means collapsed in a ``<details>`` element.

`_TEMPLATE_GLOBALS`, at the end of this file, lists what the template uses from here.
"""

import difflib
import re
from collections import Counter
from collections.abc import Mapping
from typing import Any, NamedTuple

from markupsafe import Markup

from osprotocol._text import facts, format
from osprotocol._values.json import encode
from osprotocol.server.console.language import current_decimal_mark
from osprotocol.server.console.rendering import environment
from osprotocol.server.console.requests.documents import DocumentLink

ITEMS_SHOWN = 12
"""The visible items of a long list or table; the rest are folded."""
_CHANGE_KEYS = (("before", "after"), ("old", "new"), ("current", "proposed"))
"""The pairs of keys that mark an object as a change from an old value to a new value.

``from`` and ``to`` are not included, because they more often mean a sender and a receiver, or a start and an end.
"""
_MAX_COLUMNS = 6
_MAX_INLINE_CHARACTERS = 160
"""The longest text that is still shown beside its name."""
_CONTEXT_LINES = 3
"""How many unchanged lines of a diff stay visible on each side of a change."""
_MAX_COMPARED_LINES = 1_000
_FOLDED = re.compile(r'<details [^>]*data-folded="([0-9]+) ([a-z]+)"')
"""Matches a folded part in the rendered HTML, and captures its size and unit, as in ``data-folded="28 rows"``."""

DiffLine = tuple[str, str]
"""A line of a diff: its sign (``+``, ``-``, a space, or "" for a header) and its text."""


class _Hunk(NamedTuple):
    """Consecutive lines of a diff, which are either all visible or all folded."""

    is_folded: bool
    lines: list[DiffLine]


def payload(value: Any) -> Markup:
    """Render a JSON value as HTML."""
    # Jinja exposes the macros of a template as attributes of its `module`.
    markup: Markup = _template.module.payload(value)  # type: ignore[attr-defined]
    return markup


def folded_in(*parts: Markup) -> str:
    """Return how much of the markup is folded: ``1,240 characters and 28 rows``; empty if nothing is."""
    amounts: Counter[str] = Counter()
    for number, unit in _FOLDED.findall("".join(parts)):
        amounts[unit] += int(number)
    return format.listed([format.count(number, unit.removesuffix("s")) for unit, number in amounts.items()], limit=5)


def is_document(value: Any) -> bool:
    """Return whether a value is a file or a link."""
    return isinstance(value, DocumentLink)


def amounts_in(value: Mapping[str, Any]) -> dict[str, str]:
    """Return the formatted text of an object's decimals and amounts of money, by key, with the reader's decimal mark.

    For ``{"amount": "1249.00", "currency": "EUR"}``, the amount maps to ``1,249.00 EUR``. The currency's key maps to
    "", which makes the template omit its row.
    """
    mark = current_decimal_mark()
    texts = {key: facts.number_text(key, part, mark) for key, part in value.items() if isinstance(part, str)}
    reformatted = {key: text for key, text in texts.items() if text not in ("", value[key])}
    return reformatted | facts.amounts_in(value, mark)


def number_text(value: float) -> str:
    """Format a number with the reader's decimal mark."""
    return facts.number_text("", value, current_decimal_mark())


def is_flat(values: Any) -> bool:
    """Return whether none of the values is an object or a list."""
    return not any(isinstance(value, dict | list) for value in values)


def is_block(value: Any) -> bool:
    """Return whether a value is shown below its name, which becomes a heading, instead of beside it."""
    if isinstance(value, DocumentLink):
        return value.is_picture
    if isinstance(value, str):
        return len(value) > _MAX_INLINE_CHARACTERS or "\n" in value.strip()
    if isinstance(value, list):
        return not is_flat(value)
    return isinstance(value, dict) and bool(value)


def is_table(rows: list[Any]) -> bool:
    """Return whether a list has several items, all flat objects with the same few fields."""
    first = rows[0]
    if len(rows) == 1 or not isinstance(first, dict) or not 0 < len(first) <= _MAX_COLUMNS:
        return False
    return all(isinstance(row, dict) and row.keys() == first.keys() and is_flat(row.values()) for row in rows)


def change_in(value: Mapping[str, Any]) -> tuple[str, str] | None:
    """Return the keys of an object's old and new values; None if the object does not describe a change.

    ``{"id": 7, "old": 1, "new": 2}`` is a change. An object with more than three other fields, or with another nested
    value, is shown as ordinary fields.
    """
    for pair in _CHANGE_KEYS:
        if all(key in value for key in pair):
            other_values = [child for key, child in value.items() if key not in pair]
            return pair if len(other_values) <= 3 and is_flat(other_values) else None
    return None


def changed_fields(
    before: dict[str, Any], after: dict[str, Any]
) -> tuple[list[tuple[str, str]], list[tuple[str, Any]]]:
    """Compare two objects, and return their changed and their unchanged fields.

    A changed field is its key and ``added``, ``changed`` or ``removed``. An unchanged field is its key and its value.
    """
    changed, unchanged = [], []
    for key in dict.fromkeys((*before, *after)):
        if key not in before:
            changed.append((key, "added"))
        elif key not in after:
            changed.append((key, "removed"))
        # Compare the JSON, because Python considers 1, 1.0 and True equal.
        elif encode(before[key]) != encode(after[key]):
            changed.append((key, "changed"))
        else:
            unchanged.append((key, before[key]))
    return changed, unchanged


def changed_lines(before: Any, after: Any) -> list[_Hunk]:
    """Return the line-by-line diff of two texts.

    The list is empty if a value is not text, if both are single lines, or if either is too long to compare. The
    template then shows the values side by side.
    """
    if not isinstance(before, str) or not isinstance(after, str) or "\n" not in before + after:
        return []
    old, new = before.split("\n"), after.split("\n")
    if max(len(old), len(new)) > _MAX_COMPARED_LINES:
        return []
    hunks: list[_Hunk] = []
    for tag, old_start, old_end, new_start, new_end in difflib.SequenceMatcher(None, old, new).get_opcodes():
        if tag == "equal":
            unchanged = [(" ", line) for line in old[old_start:old_end]]
            hunks += _fold_unchanged(unchanged, follows_change=old_start > 0, precedes_change=old_end < len(old))
        else:
            removed = [("-", line) for line in old[old_start:old_end]]
            added = [("+", line) for line in new[new_start:new_end]]
            hunks.append(_Hunk(is_folded=False, lines=removed + added))
    return hunks


def _fold_unchanged(lines: list[DiffLine], *, follows_change: bool, precedes_change: bool) -> list[_Hunk]:
    """Keep `_CONTEXT_LINES` visible next to a change, and fold the other lines if they are more than two."""
    fold_start = _CONTEXT_LINES if follows_change else 0
    fold_end = len(lines) - _CONTEXT_LINES if precedes_change else len(lines)
    if fold_end - fold_start <= 2:
        return [_Hunk(is_folded=False, lines=lines)]
    return [
        _Hunk(is_folded=False, lines=lines[:fold_start]),
        _Hunk(is_folded=True, lines=lines[fold_start:fold_end]),
        _Hunk(is_folded=False, lines=lines[fold_end:]),
    ]


def diff_lines(text: str) -> list[DiffLine]:
    """Return the lines of a text that is itself a unified diff, such as git writes; empty for any other text."""
    has_hunk_header = text.startswith("@@ -") or "\n@@ -" in text
    has_changed_line = "\n+" in text or "\n-" in text
    if not (has_hunk_header and has_changed_line):
        return []
    return [_split_sign(line) for line in text.split("\n")]


def _split_sign(line: str) -> DiffLine:
    is_file_header = line.startswith(("+++ ", "--- "))
    if line.startswith(("+", "-", " ")) and not is_file_header:
        return line[0], line[1:]
    return "", line


_TEMPLATE_GLOBALS: dict[str, Any] = {
    "ITEMS_SHOWN": ITEMS_SHOWN,
    "amounts_in": amounts_in,
    "change_in": change_in,
    "changed_fields": changed_fields,
    "changed_lines": changed_lines,
    "diff_lines": diff_lines,
    "encode": encode,
    "is_block": is_block,
    "is_document": is_document,
    "is_flat": is_flat,
    "is_table": is_table,
    "number_text": number_text,
}
_template = environment.get_template("_payload.html", globals=_TEMPLATE_GLOBALS)
