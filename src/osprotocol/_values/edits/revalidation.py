"""Undoes the second validation of the fields that an approver has not touched.

An editable payload is written to JSON and loaded again, which runs the validators of its records (models and
dataclasses) a second time. Some validators change a value every time, for example by adding a tax. The workflow would
then get a value that nobody approved, so untouched fields are put back as the code passed them. `inspection/kinds.py`
defines the kinds of values, such as "atom" and "record".
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import chain
from typing import Any

from osprotocol._values.inspection.kinds import kind_of, parts_of
from osprotocol._values.serialization.roundtrip import is_equal
from osprotocol._values.serialization.substitution import with_parts


def restore_untouched_fields(edited: Any, reloaded: Any, original: Any, *, is_in_record: bool = False) -> Any:
    """Return an edited value in which the untouched fields of records have their original values.

    If nothing needs to be put back, the result is `edited` itself. Otherwise the affected containers are copied.

    Args:
        edited: the value loaded from the edited JSON.
        reloaded: the value loaded from the unedited JSON. A part of `edited` that equals it counts as untouched.
        original: the value that the code passed. Only the parts inside its records were already validated.
        is_in_record: whether these three values are inside a record.
    """
    # There is nothing to undo if the values are not comparable, or if loading has changed nothing.
    if not type(edited) is type(reloaded) is type(original) or is_equal(reloaded, original):
        return edited
    kind = kind_of(edited)
    if is_in_record and (edited is reloaded or is_equal(edited, reloaded)) and kind in ("atom", "set"):
        return original
    if kind not in ("record", "mapping", "sequence"):
        return edited
    edited_parts = dict(parts_of(edited))
    reloaded_parts = dict(parts_of(reloaded))
    original_parts = dict(parts_of(original))
    if reloaded_parts.keys() != original_parts.keys():  # a validator adds or removes parts, so they cannot be paired
        return original if is_in_record and is_equal(edited, reloaded) else edited
    is_in_record |= kind == "record"
    pairs = (
        _paired_positions(edited_parts, reloaded_parts)
        if kind == "sequence"
        else ((key, key) for key in edited_parts if key in reloaded_parts)
    )
    restored_parts = {
        key: restore_untouched_fields(
            edited_parts[key], reloaded_parts[old_key], original_parts[old_key], is_in_record=is_in_record
        )
        for key, old_key in pairs
    }
    changed = {key: part for key, part in restored_parts.items() if part is not edited_parts[key]}
    return with_parts(edited, changed) if changed else edited


def _paired_positions(new: dict[int, Any], old: dict[int, Any]) -> Iterator[tuple[int, int]]:
    """Yield the new and the old position of each item in an edited sequence.

    The old position is that of an equal item, searching onward from the previous match. An item without an equal one is
    assumed to have been edited in place, directly after the previous match. It is skipped if the old sequence has no
    such position.
    """
    old_position = -1
    for position, item in new.items():
        following = old_position + 1
        # Search to the end, and then from the beginning.
        candidates = chain(range(following, len(old)), range(min(following, len(old))))
        old_position = next(
            (candidate for candidate in candidates if item is old[candidate] or is_equal(item, old[candidate])),
            following,
        )
        if old_position in old:
            yield position, old_position
