"""Exceptions that a step declares with `raises=`: what its record keeps of them, and what its workflow gets."""

from __future__ import annotations

from typing import Any

from osprotocol._values.exceptions import dump_exception, load_exception, with_text
from osprotocol._values.type_tags import name_of, subclass_named


def record_of(error: Exception, declared: tuple[type[Exception], ...], lost: list[str]) -> dict[str, Any]:
    """The fields that a failure's record gets for an exception; none if it is not declared.

    The names of its parts that cannot be stored are added to `lost`.
    """
    kind = next((kind for kind in declared if isinstance(error, kind)), None)
    if kind is None:
        return {}
    return {"raises": [name_of(type(error)), name_of(kind)], **dump_exception(error, lost)}


def error_of(declared: tuple[type[Exception], ...], info: dict[str, Any]) -> Exception | None:
    """The exception of a record; None if the step does not declare it any more.

    Where its own class is no longer known, or cannot be made, it is one of the declared class.
    """
    own, base = (subclass_named(name, *declared) for name in info["raises"])
    if "fields" not in info:
        return _of_second_release(own or base, base, info)
    error = None if own is None else load_exception(own, info)
    return load_exception(base, {**info, "text": info["message"]}) if error is None and base is not None else error


def _of_second_release(kind: Any, base: Any, info: dict[str, Any]) -> Exception | None:
    """As 62416b8 made it, since its text may have gone to a step; unless that could not be made or printed."""
    if kind is None:
        return None
    try:
        error: Exception = kind.__new__(kind, *info["args"])
    except TypeError:
        return None if base in (None, kind) else _of_second_release(with_text(base, info["message"]), None, info)
    error.__dict__.update(info.get("attributes", {}))
    try:
        str(error)
    except Exception:  # noqa: BLE001 - the user's code may raise anything
        return _of_second_release(with_text(kind, info["message"]), None, info)
    return error
