"""Keeps fields encrypted in a record that is written by the values of its fields, without its class's serializers.

That is how a message is written, and a dataclass wherever no type is declared. Its receiver may declare another type,
so a serializer that only changes a notation, or that loses something, must not apply. Two kinds do apply: one whose
output differs each time, and one for text that the record's class reads back.
"""

from __future__ import annotations

from functools import lru_cache
from typing import Any

from pydantic import RootModel
from pydantic_core import ValidationError, to_json, to_jsonable_python

from osprotocol._values.identity.content import canonical
from osprotocol._values.inspection.kinds import fields_of, kind_of_class
from osprotocol._values.serialization.compiled_type import CompiledType, compiled_type, to_data


@lru_cache(maxsize=512)
def may_encrypt(cls: type) -> bool:
    """Return whether it is the class of a record with serializers of the user's."""
    try:
        return kind_of_class(cls) == "record" and compiled_type(cls).has_user_serializers
    except Exception:  # noqa: BLE001 - it runs the class's own hooks, and its fields may have a JSON form all the same
        return False


def with_encrypted_fields(record: Any, data: Any) -> Any:
    """Return the `data` of a record's fields, with the parts that its class encrypts in their serialized form."""
    compiled = compiled_type(type(record))
    first, second = (
        compiled.serializer.to_python(record, mode="json", by_alias=False, fallback=to_data, warnings=False)
        for _ in range(2)
    )
    certain, likely = (_overlay(data, first, second, with_text=with_text) for with_text in (False, True))
    if isinstance(record, RootModel):
        return certain if _lost_fields(compiled, record, likely) else likely
    if not isinstance(certain, dict) or certain.keys() != data.keys():
        return certain  # the record is encrypted as a whole
    texts = {name: likely[name] for name in data if likely[name] is not data[name]}
    while texts and (lost := _lost_fields(compiled, record, certain | texts) & texts.keys()):
        texts = {name: text for name, text in texts.items() if name not in lost}
    return certain | texts


def with_random_parts(data: Any, first: Any, second: Any) -> Any:
    """Return data with the parts of `first` that differ in a `second` serialization, as most ciphertexts do."""
    return _overlay(data, first, second, with_text=False)


def _overlay(data: Any, first: Any, second: Any, *, with_text: bool) -> Any:
    """Return data with the parts replaced in which two serialized forms differ; the same object if there are none.

    `with_text` also replaces each text that they have changed.
    """
    keys = _common_keys(data, first, second)
    if not keys:
        is_changed_text = with_text and isinstance(data, str | bytes) and data != first
        return first if is_changed_text or to_json(first) != to_json(second) else data
    parts = {key: _overlay(data[key], first[at], second[at], with_text=with_text) for key, at in keys.items()}
    if all(part is data[key] for key, part in parts.items()):
        return data
    return data | parts if isinstance(data, dict) else list(parts.values())


def _common_keys(data: Any, first: Any, second: Any) -> dict[Any, Any]:
    """Map each key or index of a container to that of the same part in both serialized forms."""
    if not type(data) is type(first) is type(second):
        return {}
    if isinstance(data, list) and len(data) == len(first) == len(second):
        return {index: index for index in range(len(data))}
    if isinstance(data, dict) and first.keys() == second.keys():
        as_text = to_jsonable_python(dict.fromkeys(data), fallback=to_data)
        return {key: text for key, text in zip(data, as_text, strict=False) if text in first}
    return {}


def _lost_fields(compiled: CompiledType, record: Any, data: Any) -> set[str]:
    """Return the fields that the class of a record does not read back from this data."""
    fields = fields_of(record)
    try:
        back = fields_of(compiled.usual.validate_json(to_json(data, fallback=to_data)))
    except ValidationError as error:
        rejected = {str(problem["loc"][0]) for problem in error.errors() if problem["loc"]}
        return rejected if rejected and rejected <= fields.keys() else set(fields)
    except Exception:  # noqa: BLE001 - a validator of the user's may raise anything
        return set(fields)
    return {name for name, part in fields.items() if canonical(part) != canonical(back.get(name))}
