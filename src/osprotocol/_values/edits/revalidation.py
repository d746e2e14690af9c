"""Undoes a second validation: reading a record back runs its validators again, and some change a value every time."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import chain
from typing import Any

from osprotocol._values.inspection.kinds import kind_of, parts_of
from osprotocol._values.serialization.roundtrip import is_equal
from osprotocol._values.serialization.substitution import with_parts


def with_untouched(edited: Any, asked: Any, given: Any, *, is_in_record: bool = False) -> Any:
    """An edited value in which the untouched fields of records are as they were given; `edited` itself if all are.

    Args:
        edited: read from the edited JSON.
        asked: read from the JSON of `given`.
        given: the value before it was written. Only its records count as validated.
        is_in_record: whether these are parts of a record.
    """
    if not type(edited) is type(asked) is type(given) or is_equal(asked, given):
        return edited
    kind = kind_of(edited)
    if is_in_record and (edited is asked or is_equal(edited, asked)) and kind in ("atom", "set"):
        return given
    if kind not in ("record", "mapping", "sequence"):
        return edited
    new, old, first = dict(parts_of(edited)), dict(parts_of(asked)), dict(parts_of(given))
    if old.keys() != first.keys():  # a validator adds or removes parts
        return given if is_in_record and is_equal(edited, asked) else edited
    is_in_record |= kind == "record"
    pairs = _pairs(new, old) if kind == "sequence" else ((key, key) for key in new if key in old)
    parts = {key: with_untouched(new[key], old[was], first[was], is_in_record=is_in_record) for key, was in pairs}
    changed = {key: part for key, part in parts.items() if part is not new[key]}
    return with_parts(edited, changed) if changed else edited


def _pairs(new: dict[int, Any], old: dict[int, Any]) -> Iterator[tuple[int, int]]:
    """Each item with its old position: that of an equal item, else the one after that of the item before."""
    was = -1
    for position, item in new.items():
        following = was + 1
        candidates = chain(range(following, len(old)), range(min(following, len(old))))
        was = next((at for at in candidates if item is old[at] or is_equal(item, old[at])), following)
        if was in old:
            yield position, was
