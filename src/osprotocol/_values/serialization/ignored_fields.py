"""The fields of stored JSON that today's type ignores. pydantic drops them without a word."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from itertools import chain, islice, repeat
from typing import Any, NamedTuple, TypeAlias

from pydantic import RootModel
from pydantic_core import from_json, to_json

from osprotocol._values.inspection.kinds import parts_of
from osprotocol._values.serialization.codec import Codec
from osprotocol._values.serialization.members import Field, Members
from osprotocol._values.serialization.provenance import Provenance, name_of, provenance_of
from osprotocol._values.type_metadata import metadata_for, without_metadata
from osprotocol.errors import OSProtocolError

_Field: TypeAlias = tuple[dict[str, Any], str]
"""An object in the JSON, and one of its keys."""

_MOST_FIELDS = 20
_PROBE = {"no type expects this": [[0]]}


def ignored_fields(codec: Codec[Any], data: bytes, value: Any) -> dict[str, Any]:
    """By path, the stored values that have no effect on the `value` that was loaded from `data`."""
    stored, metadata = without_metadata(data), metadata_for(provenance_of(data).as_notes())
    try:
        written = _written(codec, stored) if codec.prepare().has_iterables else codec.write(value)
    except OSProtocolError:
        return {}  # a validator has made something else of it than JSON can hold, so there is nothing to compare
    if written == stored:
        return {}
    tree, missing = from_json(stored), dict[str, _Field]()
    for path, (holder, key) in _missing(tree, from_json(written), "$"):
        if path not in missing or missing[path][0][key] is None:
            missing[path] = holder, key
    unread = (item for item in islice(missing.items(), _MOST_FIELDS) if not _is_read(codec, tree, *item[1], metadata))
    return {path: holder[key] for path, (holder, key) in unread}


class Rename(NamedTuple):
    """Stored fields that the class `owner` ignores, beside fields of it that took their defaults."""

    path: str
    owner: str
    lost: list[str]
    keys_by_defaulted: dict[str, list[str]]
    is_proven: bool


def renamed_fields(
    codec: Codec[Any], data: str | bytes, value: Any, written: Provenance, *, is_received: bool
) -> Iterator[Rename]:
    """What looks like a rename in a `value` that was loaded from `data`. The keys of received JSON prove nothing."""
    compiled = codec.prepare()
    tree = from_json(data)
    metadata = metadata_for(written.as_notes())
    with suppress(OSProtocolError):
        if not compiled.has_iterables and from_json(codec.write(value)) == tree:
            return
    members = compiled.members
    for path, record, stored in _distinct_records(members, value, tree):
        old = _old_class(members, name_of(type(record)), stored, written, is_received=is_received)
        rename = _possible_rename(path, record, members.fields_by_class[type(record)], stored, old)
        if not rename.keys_by_defaulted:
            continue
        extras = getattr(record, "__pydantic_extra__", None) or ()
        with_values = (key for key in rename.lost if stored[key] is not None)
        if any(key in extras or not _is_read(codec, tree, stored, key, metadata) for key in with_values):
            yield rename


class _OldClass(NamedTuple):
    """The keys that the class of a record had when it was stored, and whether they are more than a guess."""

    keys: set[str]
    is_proven: bool


def _old_class(
    members: Members, name: str, stored: dict[str, Any], written: Provenance, *, is_received: bool
) -> _OldClass:
    has_type = bool(written.checksum)
    if name in written.keys_by_class:
        return _OldClass(set(written.keys_by_class[name]), is_proven=has_type)
    if not is_received:
        return _OldClass(set(stored), is_proven=has_type)
    # The class may have been renamed too.
    removed = written.keys_by_class.keys() - members.keys_by_class.keys()
    if keys := {key for old_name in removed for key in written.keys_by_class[old_name]}:
        return _OldClass(keys, is_proven=has_type)
    return _OldClass(set(stored), is_proven=False)


def _possible_rename(
    path: str, record: Any, fields: dict[str, Field], stored: dict[str, Any], old: _OldClass
) -> Rename:
    """The stored keys that no field reads, and the new fields that have defaults. There may be none of either."""
    read = {key for field in fields.values() for key in field.keys}
    lost = sorted(old.keys.intersection(stored) - read)
    if not old.is_proven:
        lost = [key for key in lost if not hasattr(record, key)]  # it may be computed, or an extra
    known = old.keys.union(stored)
    defaulted = {
        name: field.keys
        for name, field in fields.items()
        if field.schema["type"] == "default" and known.isdisjoint(field.keys)
    }
    return Rename(path, name_of(type(record)), lost, defaulted, old.is_proven)


def _distinct_records(members: Members, value: Any, tree: Any) -> Iterator[tuple[str, Any, dict[str, Any]]]:
    """The models and dataclasses in a value; only the first of those with the same class, keys and nulls."""
    seen = set()
    for path, record, stored in _records(members, value, tree, "$"):
        if type(record) not in members.fields_by_class:
            continue
        shape = type(record), tuple(stored), tuple(part is None for part in stored.values())
        if shape not in seen:
            seen.add(shape)
            yield path, record, stored


def renamed_keys(codec: Codec[Any], data: str | bytes, value: Any) -> Iterator[Rename]:
    """Likewise in TypedDicts, for which no stored value has a proof."""
    members = codec.prepare().members
    for path, record, stored in _records(members, value, from_json(data), "$"):
        if isinstance(record, dict) and len(record) < len(stored):
            lost = [key for key, one in stored.items() if key not in record and one is not None]
            fitting = (keys - record.keys() for keys in members.typed_dicts if keys >= record.keys())
            if lost and (absent := min(fitting, key=len, default=None)):
                yield Rename(path, "its TypedDict", lost, {key: [key] for key in sorted(absent)}, is_proven=False)


def _records(members: Members, value: Any, data: Any, path: str) -> Iterator[tuple[str, Any, dict[str, Any]]]:
    """The models, dataclasses and dicts in a value, each with the object that it was read from."""
    if isinstance(value, RootModel):
        yield from _records(members, value.root, data, path)
    elif isinstance(data, dict) and type(value) in members.fields_by_class:
        yield path, value, data
        for name, field in members.fields_by_class[type(value)].items():
            yield from _records(
                members,
                getattr(value, name, None),
                next(filter(None, map(data.get, field.keys)), None),
                f"{path}.{name}",
            )
    elif isinstance(data, dict | list):
        if isinstance(value, dict) and isinstance(data, dict):
            yield path, value, data
        in_order = chain(data.values() if isinstance(data, dict) else data, repeat(None))
        for (key, part), inner in zip(parts_of(value), in_order, strict=False):
            stored, step = (data.get(key, inner), f".{key}") if isinstance(data, dict) else (inner, "[]")
            yield from _records(members, part, stored, path + step)


def _missing(stored: Any, written: Any, path: str) -> Iterator[tuple[str, _Field]]:
    if isinstance(stored, dict) and isinstance(written, dict):
        for key, part in stored.items():
            if key in written:
                yield from _missing(part, written[key], f"{path}.{key}")
            else:
                yield f"{path}.{key}", (stored, key)
    elif isinstance(stored, list) and isinstance(written, list):
        for part, other in zip(stored, written, strict=False):
            yield from _missing(part, other, f"{path}[]")


def _is_read(codec: Codec[Any], tree: Any, holder: dict[str, Any], key: str, metadata: str) -> bool:
    """Whether an alias or a validator reads a field under another name: then another value in it has an effect."""
    original, value = to_json(tree) + metadata.encode(), holder[key]
    holder[key] = _PROBE
    probed = to_json(tree) + metadata.encode()
    holder[key] = value
    try:
        usual = _written(codec, original)
        return _written(codec, probed) != usual and _written(codec, original) == usual  # a default may be random
    except Exception:  # noqa: BLE001 - a validator of the user's may raise anything at the probe
        return True


def _written(codec: Codec[Any], data: bytes) -> bytes:
    return codec.write(codec.load(data))
