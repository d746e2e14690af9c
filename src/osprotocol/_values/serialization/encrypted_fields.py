"""Keeps fields encrypted when a record is written without its class's serializers.

Users encrypt a field by giving it a pydantic serializer. But `untyped.py` writes a record (a model or a dataclass) in a
message from the values of its fields, and also a dataclass wherever no type is declared. The receiver may declare
another type, so a serializer that only changes the notation, or that loses something, must not be applied. `untyped.py`
passes these *unserialized* fields to `with_encrypted_fields`, which puts the ciphertext in.

Nothing identifies a serializer as encrypting, so the record is serialized twice, and two heuristics decide:

- *Certain*: the two outputs differ, as ciphertext with a random nonce does.
- *Likely*: the serializer changes a string or bytes, and the record's class reads the original back from the result.

So a reversible change of notation in a string is applied although it encrypts nothing. A deterministic encryption of a
number is missed, which stores the number in clear.
"""

from functools import lru_cache
from typing import Any

from pydantic import RootModel
from pydantic_core import ValidationError, to_json, to_jsonable_python

from osprotocol._values.identity.content import canonical
from osprotocol._values.inspection.kinds import fields_of, kind_of_class
from osprotocol._values.serialization.compiled_type import CompiledType, compiled_type, to_json_data


@lru_cache(maxsize=512)
def has_user_serializers(cls: type) -> bool:
    """Return whether a class is a record with user-defined serializers, any of which might encrypt."""
    try:
        return kind_of_class(cls) == "record" and compiled_type(cls).has_user_serializers
    # Compiling runs the class's own hooks. If that fails, the fields may still have a JSON form.
    except Exception:  # noqa: BLE001
        return False


def with_encrypted_fields(record: Any, data: Any) -> Any:
    """Return `data`, the unserialized fields of a record, with each part that its class encrypts as ciphertext."""
    compiled = compiled_type(type(record))
    first, second = (
        compiled.serializer.to_python(record, mode="json", by_alias=False, fallback=to_json_data, warnings=False)
        for _ in range(2)
    )
    # `certain` takes only the parts that differ between the two serializations; `likely` also takes changed strings.
    certain = _overlay(data, first, second, with_text=False)
    likely = _overlay(data, first, second, with_text=True)
    # The data of a root model is its one value, and not a dict of fields.
    if isinstance(record, RootModel):
        return certain if _unreadable_fields(compiled, record, likely) else likely
    if not isinstance(certain, dict) or certain.keys() != data.keys():
        return certain  # The record is encrypted as a whole.
    # `_overlay` returns the same object for a part that it leaves alone, so these are the fields with any replacement.
    candidate_by_name = {name: likely[name] for name in data if likely[name] is not data[name]}
    # Drop the candidates that the class does not read back. Repeat, because one rejected field hides the others.
    while candidate_by_name:
        unreadable = _unreadable_fields(compiled, record, certain | candidate_by_name) & candidate_by_name.keys()
        if not unreadable:
            break
        candidate_by_name = {name: candidate for name, candidate in candidate_by_name.items() if name not in unreadable}
    return certain | candidate_by_name


def with_random_parts(data: Any, first: Any, second: Any) -> Any:
    """Return `data` with those parts taken from the serialization `first` that differ in the serialization `second`.

    Both are serializations of the same value, so a part that differs is probably ciphertext.
    """
    return _overlay(data, first, second, with_text=False)


def _overlay(data: Any, first: Any, second: Any, *, with_text: bool) -> Any:
    """Return `data` with some parts taken from `first`, or the same object if there are none.

    Args:
        data: the unserialized data.
        first: a serialization of the same value.
        second: another serialization. Each part in which it differs from `first` is taken.
        with_text: also take each string or bytes value that serializing has changed.
    """
    serialized_key_by_key = _common_keys(data, first, second)
    # The parts cannot be paired, so this value is taken or left as a whole.
    if not serialized_key_by_key:
        is_changed_text = with_text and isinstance(data, str | bytes) and data != first
        return first if is_changed_text or to_json(first) != to_json(second) else data
    parts = {
        key: _overlay(data[key], first[serialized_key], second[serialized_key], with_text=with_text)
        for key, serialized_key in serialized_key_by_key.items()
    }
    if all(part is data[key] for key, part in parts.items()):
        return data
    return data | parts if isinstance(data, dict) else list(parts.values())


def _common_keys(data: Any, first: Any, second: Any) -> dict[Any, Any]:
    """Map each key or index of `data` to the key of the same part in both serializations.

    The result is empty if the three are not containers of the same shape. Keys can differ because JSON turns them into
    strings.
    """
    if not type(data) is type(first) is type(second):
        return {}
    if isinstance(data, list) and len(data) == len(first) == len(second):
        return {index: index for index in range(len(data))}
    if isinstance(data, dict) and first.keys() == second.keys():
        # Convert only the keys, in their order, to learn how JSON spells each.
        as_text = to_jsonable_python(dict.fromkeys(data), fallback=to_json_data)
        return {key: text for key, text in zip(data, as_text, strict=False) if text in first}
    return {}


def _unreadable_fields(compiled: CompiledType, record: Any, data: Any) -> set[str]:
    """Return the names of the fields that a record's class does not read back unchanged from `data`.

    If validation fails, these are the rejected fields, or all fields if the error does not say which.
    """
    fields = fields_of(record)
    try:
        loaded_fields = fields_of(compiled.usual_validator.validate_json(to_json(data, fallback=to_json_data)))
    except ValidationError as error:
        rejected = {str(problem["loc"][0]) for problem in error.errors() if problem["loc"]}
        return rejected if rejected and rejected <= fields.keys() else set(fields)
    # The user's validators may raise anything.
    except Exception:  # noqa: BLE001
        return set(fields)
    return {name for name, part in fields.items() if canonical(part) != canonical(loaded_fields.get(name))}
