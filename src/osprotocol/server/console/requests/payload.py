"""Classifies the parts of a request's payload as tables, diffs or changes, for ``_payload.html`` to render."""

from __future__ import annotations

import difflib
import re
from collections import Counter
from collections.abc import Mapping
from typing import Any

from markupsafe import Markup

from osprotocol._text import facts, format
from osprotocol._values.json import encode
from osprotocol.server.console.language import readers_mark
from osprotocol.server.console.rendering import environment
from osprotocol.server.console.requests.documents import DocumentLink

ITEMS_SHOWN = 12
"""The visible items of a long list or table; the rest are folded."""
_CHANGE_KEYS = (("before", "after"), ("old", "new"), ("current", "proposed"))
"""Excludes ``from`` and ``to``, which more often mean a sender and a receiver, or a start and an end."""
_MAX_COLUMNS = 6
_MAX_INLINE_CHARACTERS = 160
"""The longest text that is still shown beside its name."""
_CONTEXT_LINES = 3
_MAX_COMPARED_LINES = 1_000
_FOLDED = re.compile(r'<details [^>]*data-folded="([0-9]+) ([a-z]+)"')

Line = tuple[str, str]
"""A diff line: its sign (``+``, ``-`` or a space) and its text."""


def payload(value: Any) -> Markup:
    """Render a JSON value as HTML."""
    markup: Markup = _template.module.payload(value)  # type: ignore[attr-defined]
    return markup


def folded_in(*parts: Markup) -> str:
    """Return how much of the markup is folded: ``1,240 characters and 28 rows``; empty if nothing is."""
    amounts: Counter[str] = Counter()
    for number, unit in _FOLDED.findall("".join(parts)):
        amounts[unit] += int(number)
    return format.listed([format.count(number, unit.removesuffix("s")) for unit, number in amounts.items()], most=5)


def is_document(value: Any) -> bool:
    """Return whether a value is a file or a link."""
    return isinstance(value, DocumentLink)


def amounts_in(value: Mapping[str, Any]) -> dict[str, str]:
    """Return an object's amounts of money by key, in the reader's format. A currency that they include maps to ""."""
    mark = readers_mark()
    texts = {key: facts.number_text(key, part, mark) for key, part in value.items() if isinstance(part, str)}
    return {key: text for key, text in texts.items() if text not in ("", value[key])} | facts.amounts_in(value, mark)


def number_text(value: float) -> str:
    """Format a number with the reader's decimal mark."""
    return facts.number_text("", value, readers_mark())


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
    """Return the keys of an object's old and new values; None if the object does not describe a change."""
    for pair in _CHANGE_KEYS:
        if all(key in value for key in pair):
            others = [child for key, child in value.items() if key not in pair]
            return pair if len(others) <= 3 and is_flat(others) else None
    return None


def changed_fields(
    before: dict[str, Any], after: dict[str, Any]
) -> tuple[list[tuple[str, str]], list[tuple[str, Any]]]:
    """Return the changed fields, each with the kind of change, and the unchanged fields, each with its value."""
    changed, same = [], []
    for key in dict.fromkeys((*before, *after)):
        if key in before and key in after and encode(before[key]) == encode(after[key]):
            same.append((key, before[key]))
        else:
            changed.append((key, "added" if key not in before else "changed" if key in after else "removed"))
    return changed, same


def changed_lines(before: Any, after: Any) -> list[tuple[bool, list[Line]]]:
    """Return a line diff as (is folded, lines) hunks; empty unless the values are multi-line texts within the limit."""
    if not isinstance(before, str) or not isinstance(after, str) or "\n" not in before + after:
        return []
    old, new = before.split("\n"), after.split("\n")
    if max(len(old), len(new)) > _MAX_COMPARED_LINES:
        return []
    hunks: list[tuple[bool, list[Line]]] = []
    for tag, i1, i2, j1, j2 in difflib.SequenceMatcher(None, old, new).get_opcodes():
        if tag != "equal":
            hunks.append((False, [*(("-", line) for line in old[i1:i2]), *(("+", line) for line in new[j1:j2])]))
            continue
        same = [(" ", line) for line in old[i1:i2]]
        start, end = _CONTEXT_LINES if i1 else 0, len(same) - (_CONTEXT_LINES if i2 < len(old) else 0)
        if end - start > 2:
            hunks += [(False, same[:start]), (True, same[start:end]), (False, same[end:])]
        else:
            hunks.append((False, same))
    return hunks


def diff_lines(text: str) -> list[Line]:
    """Return the lines of a unified diff, such as git writes; empty for any other text."""
    if "\n@@ -" not in f"\n{text}" or not ("\n+" in text or "\n-" in text):
        return []
    return [
        (line[0], line[1:]) if line[:1] in ("+", "-", " ") and line[:4] not in ("+++ ", "--- ") else ("", line)
        for line in text.split("\n")
    ]


_template = environment.get_template("_payload.html", globals=globals())
"""The template calls the functions above."""
