"""Values whose type only their receiver knows: messages, answers, payloads and edits.

They take the steps of `Codec.dump`, but their JSON and notes must suit any receiver, also one that wants plain JSON.
The check assumes a receiver that declares the sender's classes. It may declare others, so a difference is a warning.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator
from dataclasses import is_dataclass
from datetime import datetime, time, timedelta
from typing import Any, Literal, TypeAlias

from pydantic import BaseModel, RootModel
from pydantic_core import from_json, to_json

from osprotocol._foundation import limits
from osprotocol._values.attachments import attachment_of, link_of
from osprotocol._values.frames import scalars
from osprotocol._values.identity.sets import SETS, in_order, with_sorted_sets
from osprotocol._values.inspection.kinds import SCALARS, fields_of, kind_of, parts_of
from osprotocol._values.inspection.traversal import PLAIN, classes_in
from osprotocol._values.iterators import Allowance, is_lazy
from osprotocol._values.problems import find_problem, is_utf8
from osprotocol._values.serialization import binary
from osprotocol._values.serialization.compiled_type import CompiledType, compiled_type, to_data
from osprotocol._values.serialization.core_schemas import UnsupportedTypeError
from osprotocol._values.serialization.declared_secrets import marked, schema_with_secrets
from osprotocol._values.serialization.encrypted_fields import may_encrypt, with_encrypted_fields
from osprotocol._values.serialization.losses import warn_of_losses
from osprotocol._values.serialization.provenance import Provenance, census, declared_fields, layout_of, name_of
from osprotocol._values.serialization.restoration import class_note, details_of, label_of, restore
from osprotocol._values.serialization.roundtrip import Loss, RoundTrip
from osprotocol._values.serialization.substitution import replace_parts, with_plain_times
from osprotocol._values.serialization.write_errors import WRITE_ERRORS, unwritable
from osprotocol._values.type_metadata import Notes, ValueWithMetadata, metadata_for, notes_in
from osprotocol.documents import File, Link
from osprotocol.errors import InvalidValueError, LimitExceededError

Role: TypeAlias = Literal["message", "answer", "reply", "edit", "editable", "shown"]
"""What a value is: the last two are payloads. One that is only shown is never read back; its annex only marks secrets.

A record in a message has all its fields by name; elsewhere it is written as its class says, with aliases.
"""
_Own: TypeAlias = dict[int, Notes]
"""By the id of a record, the notes that only its own class needs, such as for a `Decimal` in an `Any` field."""
_INDEX = re.compile(r"\[\d+\]")


def dump_untyped(value: Any, what: str, role: Role) -> str:
    """JSON of a value, or of an `ValueWithMetadata`, with the annex from which a receiver's type can restore it.

    Raises:
        InvalidValueError: it has no JSON form. LimitExceededError: it is too large.
    """
    value, metadata = value if isinstance(value, ValueWithMetadata) else (value, "")
    limit_name = "VALUE_BYTES" if role in ("message", "answer", "reply") else "PAYLOAD_BYTES"
    classes = classes_in(value)
    if any(map(is_lazy, classes)):
        value = _without_iterators(value, what, Allowance(what, limit_name))
        classes = classes_in(value)
    is_plain = classes <= PLAIN
    is_restored = not is_plain and role not in ("shown", "reply")
    writable = with_plain_times(value, classes, what)
    data, ordered = _write(writable, classes, what, role, is_restored=is_restored)
    if is_restored:
        notes = _checked_notes(value, writable, classes, what, role)
        metadata = metadata_for(notes | _provenance(ordered, classes).as_notes())
    size = len(data) + len(metadata)
    limit = getattr(limits, limit_name)
    if size > limit:
        raise LimitExceededError(what, size, limit_name, limit)
    text = data.decode() + metadata
    needs_mark = role != "reply" and not is_plain and any(map(schema_with_secrets, classes))  # viewers see no reply
    return marked(text, value) if needs_mark else text


def _write(value: Any, classes: set[type], what: str, role: Role, *, is_restored: bool) -> tuple[bytes, Any]:
    """The JSON of a value, and the value with its sets in the order of that JSON."""
    if problem := find_problem(value, allows_binary=is_restored):
        raise InvalidValueError(what, (problem,))
    try:
        ordered = with_sorted_sets(value) if classes & SETS else value
        is_prepared = is_restored or any(map(_has_ignored_serializers, classes - PLAIN))
        data = _data(ordered, by_name=role == "message") if is_prepared else ordered
        return to_json(data, fallback=to_data), ordered
    except WRITE_ERRORS as error:
        raise unwritable(what, value, error) from None


def _checked_notes(value: Any, writable: Any, classes: set[type], what: str, role: Role) -> Notes:
    """The notes that restore a value. Warns of what they do not bring back."""
    reasons = {reason for compiled in filter(None, map(_record_type, classes)) for reason in compiled.needs_exact}
    # Only a message is written by name, so only there can a name be mistaken for an alias.
    is_exact = bool(reasons) if role == "message" else "init" in reasons
    own: _Own = {}
    warn_of_losses(what, list(_losses(value, writable, role, is_exact, own)))
    notes = _notes(writable, own)
    return notes | {"exact": True} if is_exact else notes


def _provenance(value: Any, classes: set[type]) -> Provenance:
    bases = {name_of(cls): [name_of(one) for one in cls.__mro__[1:] if declared_fields(one)] for cls in classes}
    bases = {name: bases[name] for name in sorted(bases) if bases[name]}
    return Provenance(layout_of(value), bases_by_class=bases, count_by_class=dict(sorted(census(value).items())))


def dump_undeclared(value: Any, what: str, role: Literal["reply", "shown"]) -> str:
    """As `dump_untyped`, for a receiver that declares no type. Records become dicts; the annex names other classes."""
    text = dump_untyped(value, what, role)
    return text.rstrip() + metadata_for(notes_in(text) | _class_notes(value, from_json(text)))


def _class_notes(value: Any, data: Any) -> Notes:
    """The notes that turn the JSON data of a value back into it, as far as that needs none of the user's classes."""
    if isinstance(value, RootModel):
        return _class_notes(value.root, data)
    notes, kind = class_note(type(value), type(data)), kind_of(value)
    if not isinstance(data, dict | list):
        # The serializer of a record may have written it in a form of its own.
        return notes | details_of(value) if notes and to_json(value).strip(b'"').decode() == data else {}
    parts, inside = dict(parts_of(in_order(value) if type(value) in SETS else value)), dict[str, Any]()
    if kind == "record" and isinstance(data, dict):
        fields = getattr(value, "__pydantic_fields__", {})
        parts |= {field.serialization_alias: parts.get(name) for name, field in fields.items()}
        inside = {"items": [_class_notes(parts.get(key), one) for key, one in data.items()]}
    elif len(parts) == len(data):
        inside = {"items": list(map(_class_notes, parts.values(), data.values() if isinstance(data, dict) else data))}
        inside["keys"] = list(map(_class_notes, parts, data)) if isinstance(data, dict) else ()
    return notes | {name: inner for name, inner in inside.items() if any(inner)}


def _without_iterators(value: Any, what: str, within: Allowance) -> Any:
    def read(lazy: Iterable[Any], path: str) -> Any:
        return lazy if kind_of(lazy) == "object" else within.drain(lazy)

    return replace_parts(value, is_lazy, read, what)


def _record_type(cls: type) -> CompiledType | None:
    try:
        return compiled_type(cls) if issubclass(cls, BaseModel) or is_dataclass(cls) else None
    except UnsupportedTypeError:
        return None  # its fields may have a JSON form all the same


def _has_ignored_serializers(cls: type) -> bool:
    """Whether it is a dataclass with serializers of the user's, which `to_json` would not apply."""
    return is_dataclass(cls) and not hasattr(cls, "__pydantic_serializer__") and may_encrypt(cls)


def _data(value: Any, by_name: bool, is_in_record: bool = False) -> Any:
    """What `to_json` is to write of a value."""
    kind = kind_of(value)
    if kind in ("sequence", "set"):
        return [_data(part, by_name, is_in_record) for part in value]
    if kind == "mapping":
        return {key: _data(part, by_name, is_in_record) for key, part in parts_of(value)}
    if kind == "record":
        return _record_data(value, by_name)
    return binary.to_text(value) if isinstance(value, bytes) and not is_in_record else value


def _record_data(record: Any, by_name: bool) -> Any:
    cls: type = type(record)
    compiled = _record_type(cls)
    if compiled is not None and compiled.has_own_json:
        write = compiled.serializer.to_python
        return write(record, mode="json", by_alias=not by_name, fallback=to_data, warnings=False)
    if not by_name and not _has_ignored_serializers(cls):
        return record
    fields = {name: _data(part, by_name, is_in_record=True) for name, part in parts_of(record)}
    data = fields["root"] if isinstance(record, RootModel) else fields
    return with_encrypted_fields(record, data) if may_encrypt(cls) else data


def _losses(value: Any, writable: Any, role: Role, is_exact: bool, own: _Own) -> Iterator[Loss]:
    """What differs when each outermost record, array, time and numpy scalar in a value is read as its own class."""
    cls, trip = type(value), _round_trip(value, writable, role, is_exact, own)
    is_open = hasattr(cls, "__parameters__") and cls.__parameters__ != ()  # its receiver declares the type variables
    if trip is not None:
        yield from trip.losses
        yield from () if role == "editable" else trip.changes  # the code gets untouched fields as it gave them
        if trip.problems and not is_open:
            problem = trip.problems[0]
            yield Loss(problem.path, f"{cls.__name__}{_INDEX.sub('[]', problem.path[1:])}: {problem.message}")
    if trip is None or is_open:
        for (key, part), (_, written) in zip(parts_of(value), parts_of(writable), strict=True):
            yield from () if type(key) in SCALARS else _losses(key, key, role, is_exact, own)
            yield from () if type(part) in SCALARS else _losses(part, written, role, is_exact, own)


def _round_trip(value: Any, writable: Any, role: Role, is_exact: bool, own: _Own) -> RoundTrip | None:
    """None if its class does not read it. A receiver that declares that class rejects it, so nothing is silent."""
    cls = _class_of_receiver(value)
    if cls is None:
        return None
    try:
        compiled = compiled_type(cls)
        back, may_swap = _read_back(compiled, writable, role, is_exact)
        back = restore(back, _notes(writable, own))
        if role in ("edit", "editable") and not classes_in(value).isdisjoint((File, Link)):
            back = replace_parts(back, lambda cls: cls is dict, _as_document, role)
        trip = RoundTrip(compiled.excluded)
        trip.compare_restored(value, back)
        may_have_own_notes = role in ("message", "answer") and kind_of(value) == "record"
        if may_have_own_notes and (trip.problems or trip.losses):
            trip = RoundTrip(compiled.excluded)
            own[id(writable)] = trip.compare(value, back) or own.get(id(writable), {})
    except Exception:  # noqa: BLE001 - a validator of the user's may raise anything
        return None
    if may_swap and trip.changes and role != "editable":
        problem = f"a serializer of {cls.__name__} may swap the classes in a union; change the value in a validator"
        raise InvalidValueError(role, (("$", problem),))
    return trip


def _class_of_receiver(value: Any) -> type | None:
    """The class that a receiver would declare for a value; None for containers, and for what needs no check."""
    cls = type(value)
    if scalars.name_of(cls) is not None:
        return cls
    if isinstance(value, datetime):
        return datetime  # no receiver can declare a subclass
    may_change = kind_of(value) in ("record", "array") or isinstance(value, time | timedelta)
    return cls if may_change else None


def _read_back(compiled: CompiledType, value: Any, role: Role, is_exact: bool) -> tuple[Any, bool]:
    """What a type reads from the JSON of a value, and whether a serializer may have swapped a union's classes."""
    data = to_json(_data(value, by_name=role == "message"), fallback=to_data)
    if not compiled.members.rivals:
        return (compiled.exact if is_exact else compiled.usual).validate_json(data), False
    written = Provenance(layout_of(value))
    back, is_tagged = compiled.read(data, written, is_exact=is_exact)
    return back, is_tagged and compiled.has_serializers and compiled.is_rearranged(value, data, written)


def _as_document(part: dict[str, Any], path: str) -> Any:
    """An approval returns files and links even where the type does not declare them."""
    return File.validate(part) if attachment_of(part) else link_of(part) or part


def _notes(value: Any, own: _Own) -> Notes:
    """The notes that hold whatever type reads the value: none of them overrides a declared class."""
    if kind_of(value) == "array":
        return {"array": True}
    notes: Notes = {"binary": True} if isinstance(value, bytes) and not is_utf8(value) else details_of(value)
    if scalars.name_of(type(value)) == "Timestamp" and value.nanosecond:
        return notes | scalars.notes_on(value)
    if isinstance(value, BaseModel) and value.model_fields_set != fields_of(value).keys():
        notes["set"] = sorted(value.model_fields_set)
    if own.get(id(value)):
        notes["own"] = {type(value).__name__: own[id(value)]}
    parts = dict(parts_of(value))
    return notes | _notes_on_parts(value, parts, own) | _notes_on_keys(value, parts, own)


def _notes_on_parts(value: Any, parts: dict[Any, Any], own: _Own) -> Notes:
    """The notes on what a value holds: by label in a set, by name where all keys are text, else by position."""
    found = {}
    for key, part in parts.items():
        if type(part) in SCALARS:
            continue
        if inner := _notes(part, own):
            found[key] = inner
    if not found:
        return {}
    if kind_of(value) == "set":
        return {"members": {label_of(parts[key]): inner for key, inner in found.items()}}
    if all(type(key) is str for key in parts):
        return {"fields": found}
    return {"items": [found.get(key, 0) for key in parts]}


def _notes_on_keys(value: Any, keys: Collection[Any], own: _Own) -> Notes:
    if kind_of(value) != "mapping" or all(type(key) is str for key in keys):
        return {}
    found = [_notes(key, own) or 0 for key in keys]
    return {"keys": found} if any(found) else {}
