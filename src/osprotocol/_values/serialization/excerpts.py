"""Applies the user's serializers to a value of which only an excerpt is stored, such as a failed step's argument.

An *excerpt* is a shortened rendering of a value for people to read. It is stored, so it must not reveal what the
value's own JSON would hide: a field that a serializer encrypts, or one that is excluded. A value's items and fields
(here called its *parts*) that have no such rules are returned unchanged, for `display_data` to render later.

`_runtime/calls/argument_display.py` calls `serialized_form` before it builds an excerpt. That module and
`_values/tagged/exceptions.py`, which stores exceptions, also ask `is_hidden_by_serializers`.

A *record* is a model or a dataclass, and a `CompiledType` holds pydantic's serializer for a type.
"""

from contextlib import suppress
from functools import lru_cache
from typing import Any

from osprotocol._values.identity.content import canonical, display_data
from osprotocol._values.inspection.kinds import kind_of, kind_of_class
from osprotocol._values.inspection.traversal import classes_in, levels_of
from osprotocol._values.iterators import is_lazy
from osprotocol._values.redaction import MASK
from osprotocol._values.serialization.compiled_type import CompiledType, compiled_type, to_json_data
from osprotocol._values.serialization.substitution import replace_parts

_WHAT = "an argument"
"""How an error from `replace_parts` names the value."""


def serialized_form(value: Any, annotation: Any = Any) -> Any:
    """Return a value with each part as the user's serializers write it, or the same object if there are none.

    The serializers are those of the declared type `annotation`, or else those of the classes in the value. A part that
    they cannot write is replaced by its `placeholder`, since it may contain text that they would have encrypted.
    """
    if value is None:
        return None
    compiled = _compiled_if_customized(annotation)
    if compiled is not None:
        return _serialize(compiled, value)
    if not any(map(_has_custom_serialization, classes_in(value))):
        return value
    try:
        # Copy the value, with each instance of such a class replaced by its serialized form.
        return replace_parts(value, _has_custom_serialization, _serialize_by_class, _WHAT)
    # The value may contain itself, and copying a part runs the hooks of its class.
    except Exception:  # noqa: BLE001
        return placeholder(value)


def is_hidden_by_serializers(value: Any, annotation: Any = Any) -> bool:
    """Return whether the user's serializers seem to encrypt some part of a value.

    They do if the serialized form lacks one of the value's strings, or differs between two calls. This errs on the side
    of True: a serializer that only converts a string to upper case counts too.
    """
    form = serialized_form(value, annotation)
    if form is value:
        return False
    if not _texts_in(value) <= _texts_in(form):
        return True
    # Encryption with a random nonce gives another result each time.
    second_form = serialized_form(value, annotation)
    return canonical(form) != canonical(second_form)


def _texts_in(value: Any) -> set[str]:
    """Return all strings and bytes in a value, as `display_data` renders them."""
    return {display_data(part) for level, _classes in levels_of(value) for part in level if type(part) in (str, bytes)}


def placeholder(value: Any) -> str:
    """Return the text that replaces a value which must not be shown, such as ``<Account>``."""
    return f"<{type(value).__name__}>"


def _compiled_if_customized(annotation: Any) -> CompiledType | None:
    """Return the compiled form of a type if it has user-defined serializers or excluded fields; otherwise None."""
    try:
        compiled = compiled_type(annotation)
    # Compiling runs the type's own hooks, and a step's parameter may have any type.
    except Exception:  # noqa: BLE001
        # `serialized_form` then still applies the serializers of the classes in the value.
        return None
    return compiled if compiled.has_user_serializers or compiled.excluded_fields else None


@lru_cache(maxsize=512)
def _has_custom_serialization(cls: type) -> bool:
    """Return whether a class is a record or named tuple with user-defined serializers or excluded fields."""
    has_fields = kind_of_class(cls) == "record" or (issubclass(cls, tuple) and hasattr(cls, "_fields"))
    return has_fields and _compiled_if_customized(cls) is not None


def _serialize_by_class(record: Any, path: str) -> Any:
    """Return a record as the serializers of its own class write it. `replace_parts` passes `path`, which is unused."""
    return _serialize(compiled_type(type(record)), record)


def _serialize(compiled: CompiledType, value: Any) -> Any:
    """Return the JSON data that a type's serializers write for a value, or its `placeholder` if they fail."""
    # There are two tries, which differ in the classes that `_substitute` replaces before the serializers run. Binary
    # data fails unless a serializer handles it, so the second try withholds `bytes` too.
    for is_withheld in (_is_secret_or_lazy, lambda cls: _is_secret_or_lazy(cls) or cls is bytes):
        with suppress(Exception):  # The user's serializers may raise anything.
            # Without "error", pydantic would skip the serializers where a value does not have the declared type.
            return compiled.serializer.to_python(
                replace_parts(value, is_withheld, _substitute, _WHAT),
                mode="json",
                by_alias=False,
                warnings="error",
                # pydantic calls this for a part that it cannot write.
                fallback=lambda part: to_json_data(part) if kind_of(part) == "record" else display_data(part),
            )
    return placeholder(value)


def _is_secret_or_lazy(cls: type) -> bool:
    """Return whether instances of a class are secrets or iterators, which a serializer might reveal or consume."""
    return hasattr(cls, "get_secret_value") or is_lazy(cls)


def _substitute(part: Any, path: str) -> Any:
    """Return a harmless substitute for a part that is withheld from serializers: a masked secret or a description."""
    if hasattr(type(part), "get_secret_value"):
        return type(part)(MASK)
    # The description of bytes must be bytes again, to fit the declared type.
    return display_data(part).encode() if type(part) is bytes else display_data(part)
