"""The serialized form of a value of which only an excerpt is stored, such as the argument of a failed step.

A field that encrypts itself does so in its serializer. What has no serializer of the user's is left to `plain`.
"""

from __future__ import annotations

from contextlib import suppress
from functools import lru_cache
from typing import Any

from osprotocol._values.identity.content import canonical, plain
from osprotocol._values.inspection.kinds import kind_of, kind_of_class
from osprotocol._values.inspection.traversal import classes_in, levels_of
from osprotocol._values.iterators import is_lazy
from osprotocol._values.redaction import MASK
from osprotocol._values.serialization.compiled_type import CompiledType, compiled_type, to_data
from osprotocol._values.serialization.substitution import replace_parts

_WHAT = "an argument"


def serialized_form(value: Any, annotation: Any = Any) -> Any:
    """Return a value with each part as the user's serializers write it; the same object if there are none.

    A part that they cannot write is shown by the name of its class, since it may have text that they would encrypt.
    """
    if value is None:
        return None
    compiled = _with_serializers(annotation)
    if compiled is not None:
        return _written(compiled, value)
    if not any(map(_serializes_itself, classes_in(value))):
        return value
    try:
        return replace_parts(value, _serializes_itself, _written_by_class, _WHAT)
    except Exception:  # noqa: BLE001 - it may contain itself, and a copy runs the hooks of its class
        return placeholder(value)


def may_be_encrypted(value: Any, annotation: Any = Any) -> bool:
    """Return whether the serialized form of a value lacks one of its texts, or differs each time."""
    form = serialized_form(value, annotation)
    if form is value:
        return False
    return not _texts_in(value) <= _texts_in(form) or canonical(form) != canonical(serialized_form(value, annotation))


def _texts_in(value: Any) -> set[str]:
    return {plain(part) for level, _ in levels_of(value) for part in level if type(part) in (str, bytes)}


def placeholder(value: Any) -> str:
    """Return what stands for a value that must not be shown."""
    return f"<{type(value).__name__}>"


def _with_serializers(annotation: Any) -> CompiledType | None:
    """Return the compiled form of a type, if the user has changed what is written of it."""
    try:
        compiled = compiled_type(annotation)
    except Exception:  # noqa: BLE001 - it runs the type's own hooks, and a step's parameter may have any type
        return None
    return compiled if compiled.has_user_serializers or compiled.excluded else None


@lru_cache(maxsize=512)
def _serializes_itself(cls: type) -> bool:
    has_fields = kind_of_class(cls) == "record" or (issubclass(cls, tuple) and hasattr(cls, "_fields"))
    return has_fields and _with_serializers(cls) is not None


def _written_by_class(record: Any, path: str) -> Any:
    return _written(compiled_type(type(record)), record)


def _written(compiled: CompiledType, value: Any) -> Any:
    """Return the JSON data that a type writes of a value."""
    # Binary data fails unless a serializer takes it, so the second try has its description instead.
    for is_withheld in (_is_secret_or_lazy, lambda cls: _is_secret_or_lazy(cls) or cls is bytes):
        with suppress(Exception):  # a serializer of the user's may raise anything
            # Without "error", pydantic would skip the serializers where a value does not have the declared type.
            return compiled.serializer.to_python(
                replace_parts(value, is_withheld, _stand_in, _WHAT),
                mode="json",
                by_alias=False,
                warnings="error",
                fallback=lambda part: to_data(part) if kind_of(part) == "record" else plain(part),
            )
    return placeholder(value)


def _is_secret_or_lazy(cls: type) -> bool:
    """Return whether a serializer must not get an instance: it might reveal a secret, or consume an iterator."""
    return hasattr(cls, "get_secret_value") or is_lazy(cls)


def _stand_in(part: Any, path: str) -> Any:
    if hasattr(type(part), "get_secret_value"):
        return type(part)(MASK)
    return plain(part).encode() if type(part) is bytes else plain(part)
