"""The fields of stored JSON that today's type ignores. pydantic drops them without a word."""

from __future__ import annotations

from collections.abc import Iterator
from itertools import islice
from typing import Any, TypeAlias

from pydantic_core import from_json, to_json

from osprotocol._values.annex import without_annex
from osprotocol._values.serialization.codec import Codec
from osprotocol.errors import OSProtocolError

_Field: TypeAlias = tuple[dict[str, Any], str]
"""An object in the JSON, and one of its keys."""

_MOST_FIELDS = 20
_PROBE = {"no type expects this": [[0]]}


def ignored_fields(codec: Codec[Any], data: bytes, value: Any) -> dict[str, Any]:
    """By path, the stored values that have no effect on the `value` that was loaded from `data`."""
    stored = without_annex(data)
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
    unread = (item for item in islice(missing.items(), _MOST_FIELDS) if not _is_read(codec, tree, *item[1]))
    return {path: holder[key] for path, (holder, key) in unread}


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


def _is_read(codec: Codec[Any], tree: Any, holder: dict[str, Any], key: str) -> bool:
    """Whether an alias or a validator reads a field under another name: then another value in it has an effect."""
    original, value = to_json(tree), holder[key]
    holder[key] = _PROBE
    probed = to_json(tree)
    holder[key] = value
    try:
        usual = _written(codec, original)
        return _written(codec, probed) != usual and _written(codec, original) == usual  # a default may be random
    except Exception:  # noqa: BLE001 - a validator of the user's may raise anything at the probe
        return True


def _written(codec: Codec[Any], data: bytes) -> bytes:
    return codec.write(codec.load(data))
