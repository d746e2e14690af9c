"""Exceptions that a step declares with `raises=`: how they are recorded, and rebuilt for the workflow."""

from __future__ import annotations

from typing import Any

from osprotocol._values.tagged.data import name_of, subclass_named
from osprotocol._values.tagged.exceptions import dump_exception, load_exception, with_text


def record_of(error: Exception, declared: tuple[type[Exception], ...], lost: list[str]) -> dict[str, Any]:
    """Return the fields to add to the failure record for an exception; none if it is not declared.

    The names of its parts that cannot be stored are added to `lost`.
    """
    kind = next((kind for kind in declared if isinstance(error, kind)), None)
    if kind is None:
        return {}
    return {"raises": [name_of(type(error)), name_of(kind)], **dump_exception(error, lost)}


def error_of(declared: tuple[type[Exception], ...], info: dict[str, Any]) -> Exception | None:
    """Rebuild the exception of a record. Return None if the step no longer declares it.

    If its own class is unknown or cannot be instantiated, the declared class is used.
    """
    own, base = (subclass_named(name, *declared) for name in info["raises"])
    if "fields" not in info:
        return _of_second_release(own or base, base, info)
    error = None if own is None else load_exception(own, info)
    return load_exception(base, {**info, "text": info["message"]}) if error is None and base is not None else error


def _of_second_release(kind: Any, base: Any, info: dict[str, Any]) -> Exception | None:
    """Rebuild it as release 62416b8 did, since its text may have been passed to a step.

    If it cannot be instantiated or printed that way, use a class that has the recorded message.
    """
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
