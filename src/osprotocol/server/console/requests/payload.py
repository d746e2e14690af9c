"""What a decision is about: what of a JSON value is a table, a diff or a change. ``_payload.html`` draws it."""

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
from osprotocol.server.console.requests.documents import Shown

ITEMS_SHOWN = 12
"""Of a long list or table; the others are one click away."""
_PAIRS = (("before", "after"), ("old", "new"), ("current", "proposed"))
"""Not ``from`` and ``to``: they are more often a sender and a receiver, or a start and an end."""
_COLUMNS = 6
_BESIDE = 160
"""Characters of a text that still stands beside its name."""
_CONTEXT_LINES = 3
_COMPARED_LINES = 1_000
_FOLDED = re.compile(r'<details [^>]*data-folded="([0-9]+) ([a-z]+)"')

Line = tuple[str, str]
"""Its sign, ``+``, ``-`` or a space, and its text."""


def payload(value: Any) -> Markup:
    """Markup of a JSON value."""
    drawn: Markup = _template.module.payload(value)  # type: ignore[attr-defined]
    return drawn


def folded_in(*parts: Markup) -> str:
    """How much of some markup is folded, in words: ``1,240 characters and 28 rows``; empty when all of it is open."""
    amounts: Counter[str] = Counter()
    for number, unit in _FOLDED.findall("".join(parts)):
        amounts[unit] += int(number)
    return format.listed([format.count(number, unit.removesuffix("s")) for unit, number in amounts.items()], most=5)


def is_document(value: Any) -> bool:
    """Whether a value is a file or a link."""
    return isinstance(value, Shown)


def amounts_in(value: Mapping[str, Any]) -> dict[str, str]:
    """The money in an object by its keys, for the reader of the page; "" for a currency that the amounts name."""
    mark = readers_mark()
    texts = {key: facts.number_text(key, part, mark) for key, part in value.items() if isinstance(part, str)}
    return {key: text for key, text in texts.items() if text not in ("", value[key])} | facts.amounts_in(value, mark)


def number_text(value: float) -> str:
    """A number for the reader of the page."""
    return facts.number_text("", value, readers_mark())


def is_flat(values: Any) -> bool:
    """Whether none of the values has parts."""
    return not any(isinstance(value, dict | list) for value in values)


def is_part(value: Any) -> bool:
    """Whether a value stands below its name, which is a heading then, and not beside it."""
    if isinstance(value, Shown):
        return value.is_picture
    if isinstance(value, str):
        return len(value) > _BESIDE or "\n" in value.strip()
    return bool(value) and (isinstance(value, dict) or (isinstance(value, list) and not is_flat(value)))


def is_table(rows: list[Any]) -> bool:
    """Whether the items of a list are objects with the same few fields, none of which has parts."""
    first = rows[0]
    return (len(rows) > 1 and isinstance(first, dict) and 0 < len(first) <= _COLUMNS) and all(
        isinstance(row, dict) and row.keys() == first.keys() and is_flat(row.values()) for row in rows
    )


def change_in(value: Mapping[str, Any]) -> tuple[str, str] | None:
    """The two keys under which an object holds what was and what will be; None when it is no change."""
    for pair in _PAIRS:
        if all(key in value for key in pair):
            others = [child for key, child in value.items() if key not in pair]
            return pair if len(others) <= 3 and is_flat(others) else None
    return None


def changed_fields(
    before: dict[str, Any], after: dict[str, Any]
) -> tuple[list[tuple[str, str]], list[tuple[str, Any]]]:
    """The fields of an object that change, each with the word for it; and those that stay, with their values."""
    changed, same = [], []
    for key in dict.fromkeys((*before, *after)):
        if key in before and key in after and encode(before[key]) == encode(after[key]):
            same.append((key, before[key]))
        else:
            changed.append((key, "added" if key not in before else "changed" if key in after else "removed"))
    return changed, same


def changed_lines(before: Any, after: Any) -> list[tuple[bool, list[Line]]]:
    """Two texts line by line, in stretches, of which those that only stay are folded; none when that says nothing."""
    if not isinstance(before, str) or not isinstance(after, str) or "\n" not in before + after:
        return []
    old, new = before.split("\n"), after.split("\n")
    if max(len(old), len(new)) > _COMPARED_LINES:
        return []
    stretches: list[tuple[bool, list[Line]]] = []
    for tag, i1, i2, j1, j2 in difflib.SequenceMatcher(None, old, new).get_opcodes():
        if tag != "equal":
            stretches.append((False, [*(("-", line) for line in old[i1:i2]), *(("+", line) for line in new[j1:j2])]))
            continue
        same = [(" ", line) for line in old[i1:i2]]
        start, end = _CONTEXT_LINES if i1 else 0, len(same) - (_CONTEXT_LINES if i2 < len(old) else 0)
        if end - start > 2:
            stretches += [(False, same[:start]), (True, same[start:end]), (False, same[end:])]
        else:
            stretches.append((False, same))
    return stretches


def diff_lines(text: str) -> list[Line]:
    """The lines of a unified diff, as git and others write it; none for any other text."""
    if "\n@@ -" not in f"\n{text}" or not ("\n+" in text or "\n-" in text):
        return []
    return [
        (line[0], line[1:]) if line[:1] in ("+", "-", " ") and line[:4] not in ("+++ ", "--- ") else ("", line)
        for line in text.split("\n")
    ]


_template = environment.get_template("_payload.html", globals=globals())
"""It calls the functions above."""
