"""Finds the fields of a stored value that the current version of its type no longer reads.

pydantic silently drops unknown keys. If a field is removed or renamed while a run is in progress, the stored value
would vanish unnoticed, and a renamed field would take its default instead. Three functions detect that after a value
has been loaded:

- `ignored_fields` lists the stored keys that have no effect. `_definition/parameters.py` calls it for a run's input.
- `renamed_fields` looks for the signs of a rename in models and dataclasses, and `renamed_keys` in TypedDicts.
  `_runtime/operations/matching/changed_types.py` stops the run or warns. It calls `renamed_keys` only for results.

A *field* belongs to a class, and a *key* to a stored JSON object; with aliases, a field reads several keys. To *probe*
a key is to put a strange value there, and see whether the loaded value changes. A *record* is a model or a dataclass.

The *provenance* is the part of a value's type metadata that describes its *old type* (`provenance.py`). That is the
type which wrote the value. For a *received* value, a message or an answer, it is the type which first read it.
"""

from collections.abc import Iterator
from contextlib import suppress
from itertools import chain, islice, repeat
from typing import Any, NamedTuple

from pydantic import RootModel
from pydantic_core import from_json, to_json

from osprotocol._values.inspection.kinds import parts_of
from osprotocol._values.serialization.codec import Codec
from osprotocol._values.serialization.declared_classes import DeclaredClasses, RecordField
from osprotocol._values.serialization.provenance import Provenance, provenance_of, short_class_name
from osprotocol._values.type_metadata import metadata_for, without_metadata
from osprotocol.errors import OSProtocolError

_MAX_PROBED_FIELDS = 20
"""How many candidate keys `ignored_fields` probes. Each probe loads the whole value again."""
_PROBE = {"no type expects this": [[0]]}
"""A value that no real field holds, which `_is_read` puts in a field to see whether anything reads it."""


class _FieldLocation(NamedTuple):
    """The location of a stored key."""

    parent: dict[str, Any]  # a JSON object
    key: str


def ignored_fields(codec: Codec[Any], data: bytes, value: Any) -> dict[str, Any]:
    """Return, by path, the data under stored keys that have no effect on the `value` that was loaded from `data`.

    The candidates are the keys that disappear when the value is written again. Each is then probed, because an alias or
    a validator may read it under another name. All items of a list share one path, such as ``$.items[].price``.
    """
    stored_json = without_metadata(data)
    # The probes load the JSON with its provenance appended, so that unions choose the same classes.
    metadata = metadata_for(provenance_of(data).as_notes())
    try:
        # Writing `value` would consume its iterators, so in that case a fresh copy is loaded.
        rewritten = _rewrite(codec, stored_json) if codec.prepare().has_iterables else codec.write(value)
    except OSProtocolError:
        return {}  # A validator has produced something that JSON cannot hold, so there is nothing to compare.
    if rewritten == stored_json:
        return {}
    tree = from_json(stored_json)
    location_by_path: dict[str, _FieldLocation] = {}
    for path, location in _missing_keys(tree, from_json(rewritten), "$"):
        # Among the items of a list, prefer one in which the field is not null.
        if path not in location_by_path or location_by_path[path].parent[location.key] is None:
            location_by_path[path] = location
    candidates = islice(location_by_path.items(), _MAX_PROBED_FIELDS)
    return {path: parent[key] for path, (parent, key) in candidates if not _is_read(codec, tree, parent, key, metadata)}


class SuspectedRename(NamedTuple):
    """A suspected rename: a class ignores stored keys, while other fields of the class were not in the stored data.

    Attributes:
        path: where the record is in the value.
        owner: the name of the class, for messages.
        unread_keys: the stored keys that no field reads.
        keys_by_defaulted_field: for each field that was absent and so took its default, the keys that it reads.
        is_proven: whether the lost keys are known to have been fields of the type. A proven rename stops the run, and
            any other causes a warning.
    """

    path: str
    owner: str
    unread_keys: list[str]
    keys_by_defaulted_field: dict[str, list[str]]
    is_proven: bool


def renamed_fields(
    codec: Codec[Any], data: str | bytes, value: Any, provenance: Provenance, *, is_received: bool
) -> Iterator[SuspectedRename]:
    """Yield the suspected renames in the models and dataclasses of a stored value.

    For example, the stored object has ``opted_out``, which nothing reads, and lacks ``unsubscribed``, which has a
    default. Removing one field and adding an unrelated one looks the same, so a person can accept the change.

    Args:
        codec: the codec of the current type.
        data: the stored JSON.
        value: the value that was loaded from `data`.
        provenance: describes the value's old type.
        is_received: whether the value is a message or an answer. A sender may add any keys, so only the provenance,
            and not the stored JSON, can then prove that a key was a field.
    """
    compiled = codec.prepare()
    tree = from_json(data)
    metadata = metadata_for(provenance.as_notes())
    with suppress(OSProtocolError):
        # A shortcut: if the value writes the stored JSON again, no key was dropped. It is skipped if writing fails, or
        # would consume an iterator.
        if not compiled.has_iterables and from_json(codec.write(value)) == tree:
            return
    declared = compiled.declared_classes
    for path, record, stored_object in _distinct_records(declared, value, tree):
        old_class = _old_class(
            declared, short_class_name(type(record)), stored_object, provenance, is_received=is_received
        )
        rename = _possible_rename(path, record, declared.fields_by_class[type(record)], stored_object, old_class)
        # Without a new field that took its default, an unread key was removed and not renamed.
        if not rename.keys_by_defaulted_field:
            continue
        extras = getattr(record, "__pydantic_extra__", None) or ()
        non_null_keys = (key for key in rename.unread_keys if stored_object[key] is not None)
        # Report only if a non-null value is really dropped. With ``extra="allow"``, the probe would call the key read,
        # although it only ends up among the extra fields. If the test for null changes, change `_distinct_records` too.
        if any(key in extras or not _is_read(codec, tree, stored_object, key, metadata) for key in non_null_keys):
            yield rename


class _OldClass(NamedTuple):
    """The keys that a record's class had when the record was stored, and whether they are more than a guess."""

    keys: set[str]
    is_proven: bool


def _old_class(
    declared: DeclaredClasses, name: str, stored: dict[str, Any], provenance: Provenance, *, is_received: bool
) -> _OldClass:
    """Return the keys that the class called `name` had when the JSON object `stored` was written.

    The keys come from the first of these sources that applies:

    1. The provenance's entry for the class.
    2. The stored object, if our own codec wrote it.
    3. For a message or an answer, the provenance's entries for the classes that the type no longer declares.
    4. The stored object, as a guess, since a sender may have added keys.
    """
    # The checksum is empty if no declared type wrote or received the value.
    has_type = bool(provenance.checksum)
    if name in provenance.keys_by_class:
        return _OldClass(set(provenance.keys_by_class[name]), is_proven=has_type)
    if not is_received:
        # Our codec wrote the object. A class has no entry if its JSON shows its keys exactly, so use those.
        return _OldClass(set(stored), is_proven=has_type)
    # The class may have been renamed too.
    removed = provenance.keys_by_class.keys() - declared.keys_by_class.keys()
    if keys := {key for old_name in removed for key in provenance.keys_by_class[old_name]}:
        return _OldClass(keys, is_proven=has_type)
    return _OldClass(set(stored), is_proven=False)


def _possible_rename(
    path: str, record: Any, fields: dict[str, RecordField], stored: dict[str, Any], old_class: _OldClass
) -> SuspectedRename:
    """Return a candidate: the stored keys that no field reads, and the new fields with defaults.

    Either may be empty. `renamed_fields` decides whether the candidate is reported.
    """
    read_keys = {key for field in fields.values() for key in field.keys}
    lost = sorted(old_class.keys.intersection(stored) - read_keys)
    if not old_class.is_proven:
        # A key that the record has as an attribute may be a computed or an extra field.
        lost = [key for key in lost if not hasattr(record, key)]
    old_keys = old_class.keys.union(stored)
    defaulted = {
        name: field.keys
        for name, field in fields.items()
        # In pydantic-core's schema, this type wraps a field that has a default.
        if field.schema["type"] == "default" and old_keys.isdisjoint(field.keys)
    }
    return SuspectedRename(path, short_class_name(type(record)), lost, defaulted, old_class.is_proven)


def _distinct_records(declared: DeclaredClasses, value: Any, tree: Any) -> Iterator[tuple[str, Any, dict[str, Any]]]:
    """Yield the models and dataclasses from `_records`, but only the first with the same class, keys and nulls.

    Those three must cover all that `renamed_fields` distinguishes, or a harmless record would hide a later one.
    """
    seen = set()
    for path, record, stored in _records(declared, value, tree, "$"):
        if type(record) not in declared.fields_by_class:
            continue
        shape = type(record), tuple(stored), tuple(part is None for part in stored.values())
        if shape not in seen:
            seen.add(shape)
            yield path, record, stored


def renamed_keys(codec: Codec[Any], data: str | bytes, value: Any) -> Iterator[SuspectedRename]:
    """Yield the suspected renames in the TypedDicts of a `value` that was loaded from `data`.

    A dict is suspect if it has lost a stored key with a non-null value, and lacks an optional key. Dicts do not know
    their TypedDict, so the closest fit among those of the type is assumed. No such rename is proven.
    """
    declared = codec.prepare().declared_classes
    for path, record, stored in _records(declared, value, from_json(data), "$"):
        # A loaded dict that is shorter than its JSON object has dropped keys.
        if isinstance(record, dict) and len(record) < len(stored):
            lost = [key for key, stored_value in stored.items() if key not in record and stored_value is not None]
            # For each TypedDict that has all keys of this dict, the keys that the dict lacks. The fewest make the
            # closest fit.
            absent_key_sets = (keys - record.keys() for keys in declared.typed_dicts if keys >= record.keys())
            if lost and (absent := min(absent_key_sets, key=len, default=None)):
                yield SuspectedRename(
                    path, "its TypedDict", lost, {key: [key] for key in sorted(absent)}, is_proven=False
                )


def _records(declared: DeclaredClasses, value: Any, tree: Any, path: str) -> Iterator[tuple[str, Any, dict[str, Any]]]:
    """Yield each record in a value, and also each dict, as (path, instance, JSON object that it was read from).

    `tree` is the parsed JSON of `value`, and the two are walked side by side.
    """
    if isinstance(value, RootModel):
        yield from _records(declared, value.root, tree, path)
    elif isinstance(tree, dict) and type(value) in declared.fields_by_class:
        yield path, value, tree
        for name, field in declared.fields_by_class[type(value)].items():
            # Take the first of the field's keys under which something non-empty is stored. Empty JSON holds no records.
            field_tree = next(filter(None, map(tree.get, field.keys)), None)
            yield from _records(declared, getattr(value, name, None), field_tree, f"{path}.{name}")
    elif isinstance(tree, dict | list):
        if isinstance(value, dict) and isinstance(tree, dict):
            yield path, value, tree
        # Find each part's JSON by its key, or else by its position, since JSON turns the key 1 into "1". Parts beyond
        # the end of the JSON get None.
        trees_by_position = chain(tree.values() if isinstance(tree, dict) else tree, repeat(None))
        for (key, part), by_position in zip(parts_of(value), trees_by_position, strict=False):
            if isinstance(tree, dict):
                yield from _records(declared, part, tree.get(key, by_position), f"{path}.{key}")
            else:
                yield from _records(declared, part, by_position, f"{path}[]")


def _missing_keys(stored: Any, rewritten: Any, path: str) -> Iterator[tuple[str, _FieldLocation]]:
    """Yield the path and location of each key that the stored JSON has and the rewritten JSON lacks."""
    if isinstance(stored, dict) and isinstance(rewritten, dict):
        for key, part in stored.items():
            if key in rewritten:
                yield from _missing_keys(part, rewritten[key], f"{path}.{key}")
            else:
                yield f"{path}.{key}", _FieldLocation(stored, key)
    elif isinstance(stored, list) and isinstance(rewritten, list):
        for part, rewritten_part in zip(stored, rewritten, strict=False):
            yield from _missing_keys(part, rewritten_part, f"{path}[]")


def _is_read(codec: Codec[Any], tree: Any, parent: dict[str, Any], key: str, metadata: str) -> bool:
    """Return whether anything reads a stored key, for example an alias or a validator.

    The value is loaded once as it is, and once with `_PROBE` at that key. The key is read if the results differ, or if
    loading fails. If even the unchanged JSON loads differently each time, as with a random default, a difference proves
    nothing, and the key counts as unread.

    Args:
        codec: the codec of the current type.
        tree: the whole parsed JSON. It is changed briefly, and then restored.
        parent: the object in `tree` that has the key.
        key: the key to probe.
        metadata: the type metadata to append, so that unions read the same classes as before.
    """
    original = to_json(tree) + metadata.encode()
    value = parent[key]
    parent[key] = _PROBE
    probed = to_json(tree) + metadata.encode()
    parent[key] = value
    try:
        baseline = _rewrite(codec, original)
        # The second comparison rules out a difference that comes from a random default.
        return _rewrite(codec, probed) != baseline and _rewrite(codec, original) == baseline
    # The user's validators may raise anything when they see the probe.
    except Exception:  # noqa: BLE001
        return True


def _rewrite(codec: Codec[Any], data: bytes) -> bytes:
    """Load stored JSON and write it again, which leaves only what the current type reads."""
    return codec.write(codec.load(data))
