"""Values whose type only their receiver knows: messages, answers, payloads and edits."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from dataclasses import is_dataclass
from typing import Any

from pydantic import BaseModel, RootModel
from pydantic_core import to_json

from osprotocol import _limits
from osprotocol._values.annex import Annexed, Notes, annex_for
from osprotocol._values.frames import scalars
from osprotocol._values.inspection.kinds import SCALARS, fields_of, kind_of, parts_of
from osprotocol._values.inspection.traversal import PLAIN, classes_in
from osprotocol._values.iterators import Allowance, is_lazy
from osprotocol._values.problems import find_problem
from osprotocol._values.serialization.codec import WRITE_ERRORS, codec, unwritable
from osprotocol._values.serialization.compiled_type import CompiledType, to_data
from osprotocol._values.serialization.losses import warn_of_losses
from osprotocol._values.serialization.restoration import details_of, label_of
from osprotocol._values.serialization.roundtrip import Loss
from osprotocol._values.serialization.substitution import replace_parts, with_plain_times
from osprotocol.errors import InvalidValueError, LimitExceededError, OSProtocolError, WorkflowDefinitionError


def given_text(value: Any, what: str, limit_name: str, *, by_name: bool = False, is_read: bool = True) -> str:
    """JSON of a value, with the annex from which a receiver's type can restore it.

    Args:
        value: anything that has a JSON form, or `Annexed`.
        what: how errors name it.
        limit_name: the limit for its size.
        by_name: a record has all its fields by name; else it is written as its class says, with aliases.
        is_read: code will read it back; else it is only shown, and has no annex.

    Raises:
        InvalidValueError: it has no JSON form. LimitExceededError: it is too large.
    """
    value, annex = value if isinstance(value, Annexed) else (value, "")
    classes = classes_in(value)
    if any(map(is_lazy, classes)):
        value = _without_iterators(value, what, Allowance(what, limit_name))
        classes = classes_in(value)
    value, is_plain = with_plain_times(value, classes, what), classes <= PLAIN
    if (problem := find_problem(value)) is not None:
        raise InvalidValueError(what, (problem,))
    try:
        written = value
        if is_read and not is_plain:
            reasons = {reason for forms in filter(None, map(_forms_of, classes)) for reason in forms.needs_exact}
            exact = {"exact": True} if "init" in reasons or (by_name and reasons) else {}
            written, annex = _data(value, what, by_name), annex_for(_notes(value) | exact)
        data = to_json(written, fallback=to_data)
    except WRITE_ERRORS as error:
        raise unwritable(what, value, error) from None
    if (size := len(data) + len(annex)) > (limit := getattr(_limits, limit_name)):
        raise LimitExceededError(what, size, limit_name, limit)
    return data.decode() + annex


def _without_iterators(value: Any, what: str, within: Allowance) -> Any:
    def read(lazy: Iterable[Any], path: str) -> Any:
        return lazy if kind_of(lazy) == "object" else within.drain(lazy)

    return replace_parts(value, is_lazy, read, what)


def _forms_of(cls: type) -> CompiledType | None:
    if not (issubclass(cls, BaseModel) or is_dataclass(cls)):
        return None
    try:
        return codec(cls, cls.__name__).prepare()
    except WorkflowDefinitionError:
        return None  # its fields may have a JSON form all the same


def _data(value: Any, what: str, by_name: bool) -> Any:
    """What `to_json` is to write of a value."""
    kind = kind_of(value)
    if kind in ("sequence", "set"):
        return [_data(part, what, by_name) for part in value]
    if kind == "record" and (forms := _forms_of(type(value))) is not None:
        _warn(value, forms, what, by_name)
        if forms.has_own_json:
            write = forms.serializer.to_python
            return write(value, mode="json", by_alias=not by_name, fallback=to_data, warnings=False)
    if kind == "mapping" or (kind == "record" and by_name):
        data = {key: _data(part, what, by_name) for key, part in parts_of(value)}
        return data["root"] if isinstance(value, RootModel) else data
    return value


def _warn(record: Any, forms: CompiledType, what: str, by_name: bool) -> None:
    """Say what a record would lose if its own class read it. By name, its excluded fields are written too."""
    if forms.has_private or (forms.excluded and not by_name):
        losses: list[Loss] = []
        with suppress(OSProtocolError):  # the receiver's type may be another one
            codec(record.__class__, what).dump(record, lambda _, found: losses.extend(found))
        warn_of_losses(what, [loss for loss in losses if not (loss.is_excluded and by_name)])


def _notes(value: Any) -> Notes:
    """The notes that hold whatever type reads the value: none of them overrides a declared class."""
    kind = kind_of(value)
    if kind == "array":
        return {"array": True}
    notes = details_of(value)
    if scalars.name_of(type(value)) == "Timestamp" and value.nanosecond:
        return notes | scalars.notes_on(value)
    if isinstance(value, BaseModel) and value.model_fields_set != fields_of(value).keys():
        notes["set"] = sorted(value.model_fields_set)
    parts = dict(parts_of(value))
    found = {key: inner for key, part in parts.items() if type(part) not in SCALARS and (inner := _notes(part))}
    if kind == "set":
        inside: Notes = {"members": {label_of(parts[key]): inner for key, inner in found.items()}}
    elif all(type(key) is str for key in parts):
        inside = {"fields": found}
    else:
        keys = [_notes(key) or 0 for key in parts] if kind == "mapping" else []
        inside = {"items": found and [found.get(key, 0) for key in parts], "keys": any(keys) and keys}
    return notes | {name: inner for name, inner in inside.items() if inner}
