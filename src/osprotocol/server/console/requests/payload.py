"""Renders a request's payload, which can be any JSON value, as HTML that an approver can read.

`payload` calls the template ``_payload.html``, which calls back into this module to choose a layout for each part: a
table, a list of fields, a diff, or a before-and-after comparison. These choices are guesses from the shape of the data,
and a wrong guess affects only the layout. Long parts are *folded*, which means collapsed in a ``<details>`` element.

The template sees all globals of this module, including imports, so search it before renaming or removing a name.
"""

from __future__ import annotations

import difflib
import re
from collections import Counter
from collections.abc import Mapping
from typing import Any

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
    return {key: text for key, text in texts.items() if text not in ("", value[key])} | facts.amounts_in(value, mark)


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
    return bool(value) and (isinstance(value, dict) or (isinstance(value, list) and not is_flat(value)))


def is_table(rows: list[Any]) -> bool:
    """Return whether a list has several items, all flat objects with the same few fields."""
    first = rows[0]
    return (len(rows) > 1 and isinstance(first, dict) and 0 < len(first) <= _MAX_COLUMNS) and all(
        isinstance(row, dict) and row.keys() == first.keys() and is_flat(row.values()) for row in rows
    )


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
        # Compare the JSON, because Python considers 1, 1.0 and True equal.
        if key in before and key in after and encode(before[key]) == encode(after[key]):
            unchanged.append((key, before[key]))
        else:
            changed.append((key, "added" if key not in before else "changed" if key in after else "removed"))
    return changed, unchanged


def changed_lines(before: Any, after: Any) -> list[tuple[bool, list[DiffLine]]]:
    """Return the line-by-line diff of two texts, as hunks of the form (is folded, lines).

    The list is empty if a value is not text, if both are single lines, or if either is too long to compare. The
    template then shows the values side by side.
    """
    if not isinstance(before, str) or not isinstance(after, str) or "\n" not in before + after:
        return []
    old, new = before.split("\n"), after.split("\n")
    if max(len(old), len(new)) > _MAX_COMPARED_LINES:
        return []
    hunks: list[tuple[bool, list[DiffLine]]] = []
    for tag, old_start, old_end, new_start, new_end in difflib.SequenceMatcher(None, old, new).get_opcodes():
        if tag != "equal":
            hunks.append(
                (
                    False,
                    [
                        *(("-", line) for line in old[old_start:old_end]),
                        *(("+", line) for line in new[new_start:new_end]),
                    ],
                )
            )
            continue
        unchanged = [(" ", line) for line in old[old_start:old_end]]
        # Keep context next to a change, but not at the start or end of the text. Fold the rest if it is over two lines.
        fold_start, fold_end = (
            _CONTEXT_LINES if old_start else 0,
            len(unchanged) - (_CONTEXT_LINES if old_end < len(old) else 0),
        )
        if fold_end - fold_start > 2:
            hunks += [
                (False, unchanged[:fold_start]),
                (True, unchanged[fold_start:fold_end]),
                (False, unchanged[fold_end:]),
            ]
        else:
            hunks.append((False, unchanged))
    return hunks


def diff_lines(text: str) -> list[DiffLine]:
    """Return the lines of a text that is itself a unified diff, such as git writes; empty for any other text."""
    if "\n@@ -" not in f"\n{text}" or not ("\n+" in text or "\n-" in text):
        return []
    return [
        (line[0], line[1:]) if line[:1] in ("+", "-", " ") and line[:4] not in ("+++ ", "--- ") else ("", line)
        for line in text.split("\n")
    ]


_template = environment.get_template("_payload.html", globals=globals())
"""The template, with this module's globals. Jinja is given them here, so this line must follow the definitions."""
