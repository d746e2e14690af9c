"""Compares a JSON value with its edited version, so that the parts which stayed keep their notes."""

from __future__ import annotations

from collections.abc import Iterator
from difflib import SequenceMatcher
from itertools import zip_longest
from typing import Any, Final

from osprotocol._values.identity.content import canonical
from osprotocol._values.json import decode, encode
from osprotocol._values.redaction import mark_of, with_mark, with_marks
from osprotocol._values.serialization.provenance import provenance_of
from osprotocol._values.serialization.restoration import may_depend_on_key_order
from osprotocol._values.type_metadata import Notes, metadata_for, metadata_of, notes_in

_ALIGNED_ITEMS: Final = 500
"""Longer lists are compared by position: aligning them takes quadratic time."""
_OF_THE_CONTAINER: Final = ("as", "factory", "maxlen", "members", "exact")


def paired_items(before: list[Any], after: list[Any]) -> Iterator[tuple[int | None, int | None]]:
    """The positions of each item in two versions of a list; None on one side where it was added or removed."""
    blocks = [(0, len(before), 0, len(after))]
    if max(len(before), len(after)) <= _ALIGNED_ITEMS:
        old, new = ([canonical(item) for item in items] for items in (before, after))
        blocks = [block[1:] for block in SequenceMatcher(None, old, new, autojunk=False).get_opcodes()]
    for start, end, new_start, new_end in blocks:
        yield from zip_longest(range(start, end), range(new_start, new_end))


def with_notes_of(before: str | None, after: str) -> str:
    """The JSON of an edited value with the annex for its unchanged parts, such as the name of a time zone.

    A value that has notes of its own, besides its classes, keeps those. What was marked as secret stays so.
    """
    classes, mark = provenance_of(after).as_notes(), with_marks(None, before, after)
    if (
        before is not None
        and metadata_of(before)
        and metadata_of(after) == with_mark(metadata_for(classes), mark_of(after))
    ):
        after = after.rstrip() + metadata_for(_kept(decode(before), decode(after), notes_in(before)) | classes)
    return with_mark(after, mark)


def zones_in(value: Any, notes: Notes) -> dict[str, str]:
    """The name of the time zone of each time in a JSON value that has one, by the text of the time."""
    if isinstance(value, str):
        return {value: notes["zone"]} if "zone" in notes else {}
    parts = value.items() if isinstance(value, dict) else enumerate(value) if isinstance(value, list) else ()
    found: dict[str, str] = {}
    for position, (key, part) in enumerate(parts if notes else ()):
        found |= zones_in(part, notes.get("fields", {}).get(key) or _at(notes, "items", position))
    return found


def _kept(before: Any, after: Any, notes: Notes) -> Notes:
    """Those of the notes on `before` that still hold for `after`."""
    if not notes or _is_unchanged(before, after, notes):
        return notes
    kept: Notes = {name: notes[name] for name in _OF_THE_CONTAINER if name in notes}
    if isinstance(before, dict) and isinstance(after, dict):
        kept |= _kept_by_name(before, after, notes) | _kept_by_position(before, after, notes)
    elif isinstance(before, list) and isinstance(after, list):
        kept["items"] = _kept_items(before, after, notes)
    else:  # a zone applies only where the new time has its offset
        return {"zone": notes["zone"]} if "zone" in notes else {}
    return _without_empty(kept)


def _is_unchanged(before: Any, after: Any, notes: Notes) -> bool:
    if canonical(before) != canonical(after):
        return False
    return not may_depend_on_key_order(notes) or encode(before) == encode(after)  # a gateway may have sorted the keys


def _kept_by_name(before: dict[str, Any], after: dict[str, Any], notes: Notes) -> Notes:
    # Notes go by a field's name and JSON may go by its alias. Such notes stay: they apply only where they fit.
    fields = {
        name: _kept(before[name], after.get(name), inner) if name in before else inner
        for name, inner in notes.get("fields", {}).items()
    }
    changed = {key for key in after if key not in before or canonical(before[key]) != canonical(after[key])}
    if "set" in notes and changed <= set(notes["set"]):
        return {"fields": fields, "set": notes["set"]}
    return {"fields": fields}


def _kept_by_position(before: dict[str, Any], after: dict[str, Any], notes: Notes) -> Notes:
    """The notes on the keys and values of a mapping, moved to where each key is now."""
    positions = {key: position for position, key in enumerate(before)}
    return {
        "keys": [_at(notes, "keys", positions.get(key)) or 0 for key in after],
        "items": [_kept(before.get(key), after[key], _at(notes, "items", positions.get(key))) for key in after],
    }


def _kept_items(before: list[Any], after: list[Any], notes: Notes) -> list[Notes]:
    return [
        {} if old is None else _kept(before[old], after[new], _at(notes, "items", old))
        for old, new in paired_items(before, after)
        if new is not None
    ]


def _without_empty(notes: Notes) -> Notes:
    return {name: inner for name, inner in notes.items() if (any(inner) if isinstance(inner, list) else inner)}


def _at(notes: Notes, name: str, position: int | None) -> Notes:
    listed = notes.get(name, ())
    return (listed[position] or {}) if position is not None and position < len(listed) else {}
