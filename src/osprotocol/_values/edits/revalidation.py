"""Undoes the second validation of the fields that an approver has not touched.

An editable payload is written to JSON and loaded again, which runs the validators of its *records* (models and
dataclasses) a second time. Some validators change a value every time. The workflow would then get a value that nobody
approved, so `_lifecycle/edits.py` has untouched fields put back as the code passed them.

For example, a validator adds 10% to a price. The `original` has 110, which the approver sees, and `reloaded` has 121.
If `edited` has 121 too, the price was not touched, and becomes 110 again.

The *parts* of a value are its items or fields, and an *atom*, such as a number, has none; see `inspection/kinds.py`.
"""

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
    # Atoms and sets are restored whole. Outside of records, the load was the first validation, and so it stands.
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
    # `with_parts` returns a copy with those parts replaced.
    return with_parts(edited, changed) if changed else edited


def _paired_positions(new: dict[int, Any], old: dict[int, Any]) -> Iterator[tuple[int, int]]:
    """Yield the new and the old index of each item in an edited sequence. Both versions are given as dicts by index.

    The old index is that of an equal item, searching onward from the previous match. An item without an equal one is
    assumed to have been edited in place, directly after the previous match. It is skipped if the old sequence has no
    such index. From ``[a, b, c]`` to ``[b, x]``, the pairs are (0, 1) and (1, 2).
    """
    old_index = -1
    for new_index, item in new.items():
        next_old_index = old_index + 1
        # Search to the end, and then from the beginning.
        candidates = chain(range(next_old_index, len(old)), range(min(next_old_index, len(old))))
        old_index = next(
            (candidate for candidate in candidates if item is old[candidate] or is_equal(item, old[candidate])),
            next_old_index,
        )
        if old_index in old:
            yield new_index, old_index
