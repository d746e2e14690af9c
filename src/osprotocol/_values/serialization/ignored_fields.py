"""The fields of stored JSON that today's type ignores. pydantic drops them without a word."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from itertools import chain, islice, repeat
from typing import Any, NamedTuple, TypeAlias

from pydantic import RootModel
from pydantic_core import from_json, to_json

from osprotocol._values.annex import annex_for, without_annex
from osprotocol._values.inspection.kinds import parts_of
from osprotocol._values.serialization.codec import Codec
from osprotocol._values.serialization.members import Members
from osprotocol._values.serialization.provenance import Provenance, name_of, provenance_of
from osprotocol.errors import OSProtocolError

_Field: TypeAlias = tuple[dict[str, Any], str]
"""An object in the JSON, and one of its keys."""

_MOST_FIELDS = 20
_PROBE = {"no type expects this": [[0]]}


def ignored_fields(codec: Codec[Any], data: bytes, value: Any) -> dict[str, Any]:
    """By path, the stored values that have no effect on the `value` that was loaded from `data`."""
    stored, annex = without_annex(data), annex_for(provenance_of(data).as_notes())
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
    unread = (item for item in islice(missing.items(), _MOST_FIELDS) if not _is_read(codec, tree, *item[1], annex))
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
    compiled, tree, annex = codec.prepare(), from_json(data), annex_for(written.as_notes())
    with suppress(OSProtocolError):
        if not compiled.has_iterables and from_json(codec.write(value)) == tree:
            return
    members, before, seen = compiled.members, written.keys_by_class, set[Any]()
    of_removed = [key for name, keys in before.items() if name not in members.keys_by_class for key in keys]
    for path, record, stored in _records(members, value, tree, "$"):
        cls, keys = type(record), tuple(stored)
        if (
            cls not in members.fields_by_class
            or (form := (cls, keys, tuple(one is None for one in stored.values()))) in seen
        ):
            continue
        seen.add(form)
        name, fields = name_of(cls), members.fields_by_class[cls]
        known = before.get(name, (is_received and of_removed) or None)
        is_proven = bool(written.checksum) and (known is not None or not is_received)
        old, extras = set(keys if known is None else known), getattr(record, "__pydantic_extra__", None) or ()
        lost = sorted(old.intersection(keys).difference(*(one.keys for one in fields.values())))
        lost = [key for key in lost if is_proven or not hasattr(record, key)]  # it may be computed, or an extra
        defaulted = {
            field: one.keys
            for field, one in fields.items()
            if one.schema["type"] == "default" and old.union(keys).isdisjoint(one.keys)
        }
        valued = (key for key in lost if stored[key] is not None)
        if defaulted and any(key in extras or not _is_read(codec, tree, stored, key, annex) for key in valued):
            yield Rename(path, name, lost, defaulted, is_proven)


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


def _is_read(codec: Codec[Any], tree: Any, holder: dict[str, Any], key: str, annex: str) -> bool:
    """Whether an alias or a validator reads a field under another name: then another value in it has an effect."""
    original, value = to_json(tree) + annex.encode(), holder[key]
    holder[key] = _PROBE
    probed = to_json(tree) + annex.encode()
    holder[key] = value
    try:
        usual = _written(codec, original)
        return _written(codec, probed) != usual and _written(codec, original) == usual  # a default may be random
    except Exception:  # noqa: BLE001 - a validator of the user's may raise anything at the probe
        return True


def _written(codec: Codec[Any], data: bytes) -> bytes:
    return codec.write(codec.load(data))
