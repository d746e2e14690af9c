"""Carries the type metadata of a value over to the parts that an edit has left unchanged.

An approver edits plain JSON, which does not say that a list was a tuple or that a time was in Europe/Berlin. Those
facts are *notes* in the type metadata of the previous version. `_lifecycle/edits.py` calls `with_notes_of`, which keeps
all notes on an unchanged part, and on a changed part only those that still apply.

Notes form a tree like the value. ``fields`` has the notes on an object's fields by name. ``items`` and ``keys`` are
lists by *position*, the index in a list or mapping, in which 0 or an empty dict means no notes.
`serialization/restoration.py` lists all kinds of notes. The note that names classes is left to `kept_classes.py`.
"""

from collections.abc import Iterator
from difflib import SequenceMatcher
from itertools import zip_longest
from typing import Any, Final

from osprotocol._values.identity.content import canonical
from osprotocol._values.json import decode, encode
from osprotocol._values.redaction import merge_secrets_schemas, secrets_schema_of, with_secrets_schema
from osprotocol._values.serialization.provenance import provenance_of
from osprotocol._values.serialization.restoration import may_depend_on_key_order
from osprotocol._values.type_metadata import Notes, metadata_for, metadata_of, notes_in

_MAX_ALIGNED_ITEMS: Final = 500
"""Longer lists are paired by position, because aligning them takes quadratic time."""
_CONTAINER_NOTES: Final = ("as", "factory", "maxlen", "members", "exact")
"""The notes that are not tied to a position, such as a container's class, and so survive a change of content."""


def paired_items(before: list[Any], after: list[Any]) -> Iterator[tuple[int | None, int | None]]:
    """Align two versions of a list as a diff does, and yield the old and the new index of each item.

    The old index is None for an added item, and the new index for a removed one. Items in a changed stretch are paired
    in order.
    """
    # A block is a range of old indexes and a range of new ones. Lists that are too long to align are a single block.
    blocks = [(0, len(before), 0, len(after))]
    if max(len(before), len(after)) <= _MAX_ALIGNED_ITEMS:
        old, new = ([canonical(item) for item in items] for items in (before, after))
        opcodes = SequenceMatcher(None, old, new, autojunk=False).get_opcodes()
        blocks = [(start, end, new_start, new_end) for _, start, end, new_start, new_end in opcodes]
    for start, end, new_start, new_end in blocks:
        yield from zip_longest(range(start, end), range(new_start, new_end))


def with_notes_of(before: str | None, after: str) -> str:
    """Return the stored text of an edited value, with the notes of the previous version that still apply.

    An edit that brings notes of its own, other than its classes and secrets, keeps those instead. Whatever either
    version marks as secret stays secret.

    Args:
        before: the JSON of the previous version with its type metadata; None if there is none.
        after: the JSON of the edited version, with any type metadata.
    """
    class_notes = provenance_of(after).as_notes()
    secrets_schema = merge_secrets_schemas(None, before, after)
    if before is not None and metadata_of(before):
        # This is the metadata that the edit would have if it brought only classes and secrets.
        classes_and_secrets = with_secrets_schema(metadata_for(class_notes), secrets_schema_of(after))
        has_own_notes = metadata_of(after) != classes_and_secrets
        if not has_own_notes:
            inherited = _surviving_notes(decode(before), decode(after), notes_in(before))
            # Type metadata is whitespace after the JSON, so `rstrip` removes it.
            after = after.rstrip() + metadata_for(inherited | class_notes)
    return with_secrets_schema(after, secrets_schema)


def zones_in(value: Any, notes: Notes) -> dict[str, str]:
    """Map the text of each time in JSON data to the name of its time zone, where the notes have one."""
    if isinstance(value, str):
        return {value: notes["zone"]} if "zone" in notes else {}
    if not notes or not isinstance(value, dict | list):
        return {}
    parts = value.items() if isinstance(value, dict) else enumerate(value)
    zone_by_text: dict[str, str] = {}
    for position, (key, part) in enumerate(parts):
        zone_by_text |= zones_in(part, notes.get("fields", {}).get(key) or _notes_at(notes, "items", position))
    return zone_by_text


def _surviving_notes(before: Any, after: Any, notes: Notes) -> Notes:
    """Return the notes on `before` that still apply to `after`. Both are JSON data."""
    if not notes or _is_unchanged(before, after, notes):
        return notes
    surviving: Notes = {name: notes[name] for name in _CONTAINER_NOTES if name in notes}
    if isinstance(before, dict) and isinstance(after, dict):
        # JSON does not show whether this is a model or a mapping, so try both. The notes that stay empty are dropped
        # below.
        surviving |= _surviving_field_notes(before, after, notes) | _surviving_mapping_notes(before, after, notes)
    elif isinstance(before, list) and isinstance(after, list):
        surviving["items"] = _surviving_item_notes(before, after, notes)
    else:  # an edited time keeps its zone, which loading ignores unless the offset fits
        return {"zone": notes["zone"]} if "zone" in notes else {}
    return _without_empty(surviving)


def _is_unchanged(before: Any, after: Any, notes: Notes) -> bool:
    """Return whether two versions are equal, including the order of their keys if a note depends on that."""
    if canonical(before) != canonical(after):
        return False
    return not may_depend_on_key_order(notes) or encode(before) == encode(after)  # a gateway may have sorted the keys


def _surviving_field_notes(before: dict[str, Any], after: dict[str, Any], notes: Notes) -> Notes:
    """Return the notes ``fields`` and ``set`` of an object, as far as they still apply."""
    # Notes use a field's name, while the JSON may use its alias. A note without a matching key is therefore kept, which
    # is safe because loading ignores a note that does not fit.
    fields = {
        name: _surviving_notes(before[name], after.get(name), field_notes) if name in before else field_notes
        for name, field_notes in notes.get("fields", {}).items()
    }
    changed = {key for key in after if key not in before or canonical(before[key]) != canonical(after[key])}
    # "set" lists the fields of a model that were set explicitly. It is wrong once the edit changes any other field.
    if "set" in notes and changed <= set(notes["set"]):
        return {"fields": fields, "set": notes["set"]}
    return {"fields": fields}


def _surviving_mapping_notes(before: dict[str, Any], after: dict[str, Any], notes: Notes) -> Notes:
    """Return the notes ``keys`` and ``items`` of a mapping, moved to the new position of each key."""
    positions = {key: position for position, key in enumerate(before)}
    return {
        "keys": [_notes_at(notes, "keys", positions.get(key)) or 0 for key in after],
        "items": [
            _surviving_notes(before.get(key), after[key], _notes_at(notes, "items", positions.get(key)))
            for key in after
        ],
    }


def _surviving_item_notes(before: list[Any], after: list[Any], notes: Notes) -> list[Notes]:
    """Return the surviving notes for each item of an edited list."""
    item_notes: list[Notes] = []
    for old_index, new_index in paired_items(before, after):
        if new_index is None:
            continue  # The item was removed.
        if old_index is None:
            item_notes.append({})
        else:
            old_notes = _notes_at(notes, "items", old_index)
            item_notes.append(_surviving_notes(before[old_index], after[new_index], old_notes))
    return item_notes


def _without_empty(notes: Notes) -> Notes:
    """Return the notes without those that say nothing: empty values, and lists of only empty entries."""
    return {name: note for name, note in notes.items() if (any(note) if isinstance(note, list) else note)}


def _notes_at(notes: Notes, name: str, position: int | None) -> Notes:
    """Return the notes at a position of the list ``items`` or ``keys``, or an empty dict if there are none."""
    listed = notes.get(name, ())
    return (listed[position] or {}) if position is not None and position < len(listed) else {}
