"""Writes values whose type only their receiver knows: messages, answers, payloads and edits.

The sender has no declared type to validate against, so the value is written according to its own classes. The JSON must
suit any receiver, even one that wants plain JSON. So must the *notes*, the entries of the type metadata that restore
what JSON loses (see `restoration.py`). `dump_untyped` has these stages:

1. It reads the value's iterators into lists.
2. `_write` writes the JSON, by the `_Rules` of the value's `Role`.
3. `_checked_notes` reads each *record* (a model, a dataclass or the like) back as if the receiver declared the sender's
   class, and builds the notes. The receiver may declare another class, so a difference is only a warning.
4. It adds the *provenance*, which names the sender's classes, and the locations of secrets.

*Plain* data, which has only JSON's own classes, skips the last two stages. `value` is the sender's object, `writable`
is the same with substitutes for pandas' NaT and Timedelta, and `classes` are all the classes in it. `dump_undeclared`
is the variant for a receiver that declares no type either.
"""

import re
from collections.abc import Collection, Iterable, Iterator
from dataclasses import is_dataclass
from datetime import datetime, time, timedelta
from typing import Any, Final, Literal, NamedTuple, TypeAlias

from pydantic import BaseModel, RootModel
from pydantic_core import from_json, to_json

from osprotocol._foundation import limits
from osprotocol._values.attachments import attachment_of, link_of
from osprotocol._values.frames import scalars
from osprotocol._values.identity.sets import SETS, in_order, with_sorted_sets
from osprotocol._values.inspection.kinds import SCALARS, fields_of, kind_of, parts_of
from osprotocol._values.inspection.traversal import JSON_CLASSES, classes_in
from osprotocol._values.iterators import IteratorBudget, is_lazy
from osprotocol._values.problems import find_problem, is_utf8
from osprotocol._values.serialization import binary
from osprotocol._values.serialization.compiled_type import CompiledType, compiled_type, to_json_data
from osprotocol._values.serialization.core_schemas import UnsupportedTypeError
from osprotocol._values.serialization.declared_secrets import schema_with_secrets, with_secrets_marked
from osprotocol._values.serialization.encrypted_fields import has_user_serializers, with_encrypted_fields
from osprotocol._values.serialization.losses import warn_of_losses
from osprotocol._values.serialization.provenance import (
    Provenance,
    count_classes,
    declared_fields,
    layout_of,
    short_class_name,
)
from osprotocol._values.serialization.restoration import class_note, detail_notes, restore, set_member_key
from osprotocol._values.serialization.roundtrip import Loss, RoundTrip
from osprotocol._values.serialization.substitution import replace_parts, with_plain_times
from osprotocol._values.serialization.write_errors import WRITE_ERRORS, explain_write_error
from osprotocol._values.type_metadata import Notes, ValueWithMetadata, metadata_for, notes_in
from osprotocol.documents import File, Link
from osprotocol.errors import InvalidValueError, LimitExceededError

Role: TypeAlias = Literal["message", "answer", "reply", "edit", "editable", "shown"]
"""What a value is for, which decides how it is written.

    message   a message or a call that is sent to a run
    answer    the answer to a request for input
    reply     a run's reply to a call
    edit      the edited value that comes with an approval
    editable  a payload that an approver may edit
    shown     a payload that is only shown; `dump_untyped` does not check it, and only marks its secrets
"""


class _Rules(NamedTuple):
    """How the values of one `Role` are written and checked.

    Attributes:
        role: the role, for error messages.
        limit_name: the constant in `limits` that bounds the size.
        by_name: a record has all its fields under their names. Otherwise it is written as its class specifies, with
            aliases.
        is_checked: the value is read back to find losses, and gets notes.
        has_own_notes: a record may also get `_OwnNotes`.
        has_documents: the receiver turns dicts that describe a `File` or a `Link` into those classes.
        reports_changes: a part that comes back unequal is reported.
        marks_secrets: the type metadata says where the declared secrets are, so that viewers do not see them.
    """

    role: Role
    limit_name: str
    by_name: bool = False
    is_checked: bool = True
    has_own_notes: bool = False
    has_documents: bool = False
    reports_changes: bool = True
    marks_secrets: bool = True


_RULES_BY_ROLE: Final[dict[Role, _Rules]] = {
    "message": _Rules("message", "VALUE_BYTES", by_name=True, has_own_notes=True),
    "answer": _Rules("answer", "VALUE_BYTES", has_own_notes=True),
    # Viewers never see a reply.
    "reply": _Rules("reply", "VALUE_BYTES", is_checked=False, marks_secrets=False),
    "edit": _Rules("edit", "PAYLOAD_BYTES", has_documents=True),
    # Changes to an editable payload do no harm: unedited fields are returned as the code passed them.
    "editable": _Rules("editable", "PAYLOAD_BYTES", has_documents=True, reports_changes=False),
    "shown": _Rules("shown", "PAYLOAD_BYTES", is_checked=False),
}
_OwnNotes: TypeAlias = dict[int, Notes]
"""By the id of a record, the notes that apply only if it is read as its own class, as for a `Decimal` in `Any`."""
_INDEX = re.compile(r"\[\d+\]")
"""Matches a list index in a path. Warnings omit indexes, so that all items of a list share one."""


def dump_untyped(value: Any, what: str, role: Role) -> str:
    """Return the JSON of a value, followed by the type metadata with which a receiver's type can restore it.

    The value may also be a `ValueWithMetadata`: JSON data from outside, with the type metadata that came with it.
    `what` is how errors and warnings name the value. Losses are reported as `RuntimeWarning`s.

    Raises:
        InvalidValueError: the value has no JSON form.
        LimitExceededError: the JSON is too large for the role.
    """
    value, metadata = value if isinstance(value, ValueWithMetadata) else (value, "")
    rules = _RULES_BY_ROLE[role]
    limit_name = rules.limit_name
    classes = classes_in(value)
    if any(map(is_lazy, classes)):
        value = _without_iterators(value, what, IteratorBudget(what, limit_name))
        classes = classes_in(value)
    is_plain = classes <= JSON_CLASSES
    needs_notes = not is_plain and rules.is_checked
    writable = with_plain_times(value, classes, what)
    data, ordered = _write(writable, classes, what, rules, needs_notes=needs_notes)
    if needs_notes:
        notes = _checked_notes(value, writable, classes, what, rules)
        metadata = metadata_for(notes | _provenance(ordered, classes).as_notes())
    size = len(data) + len(metadata)
    limit = getattr(limits, limit_name)
    if size > limit:
        raise LimitExceededError(what, size, limit_name, limit)
    text = data.decode() + metadata
    needs_mark = rules.marks_secrets and not is_plain and any(map(schema_with_secrets, classes))
    return with_secrets_marked(text, value) if needs_mark else text


def _write(value: Any, classes: set[type], what: str, rules: _Rules, *, needs_notes: bool) -> tuple[bytes, Any]:
    """Return the JSON of a value, and a copy of the value whose sets iterate in the order of that JSON.

    `needs_notes` says that notes will be stored too, which allows bytes that are not UTF-8.
    """
    if problem := find_problem(value, allows_binary=needs_notes):
        raise InvalidValueError(what, (problem,))
    try:
        ordered = with_sorted_sets(value) if classes & SETS else value
        needs_conversion = needs_notes or any(map(_has_ignored_serializers, classes - JSON_CLASSES))
        data = _to_writable_data(ordered, by_name=rules.by_name) if needs_conversion else ordered
        return to_json(data, fallback=to_json_data), ordered
    except WRITE_ERRORS as error:
        raise explain_write_error(what, value, error) from None


def _checked_notes(value: Any, writable: Any, classes: set[type], what: str, rules: _Rules) -> Notes:
    """Return the notes that restore a value, and warn about whatever they do not bring back.

    `writable` is the same value after `with_plain_times`.
    """
    # The reasons are "init", for a constructor that computes fields, and "names", for clashing aliases.
    reasons = {reason for compiled in filter(None, map(_record_type, classes)) for reason in compiled.needs_exact}
    # "exact" tells the receiver to read with `CompiledType.exact_validator`. A constructor that computes fields always
    # requires that. A name that can be mistaken for an alias matters only if records are written by name.
    is_exact = bool(reasons) if rules.by_name else "init" in reasons
    # `_find_losses` fills this in, so it must run to its end before the notes are built.
    own_notes: _OwnNotes = {}
    warn_of_losses(what, list(_find_losses(value, writable, rules, is_exact, own_notes)))
    notes = _notes_for_any_receiver(writable, own_notes)
    return notes | {"exact": True} if is_exact else notes


def _provenance(value: Any, classes: set[type]) -> Provenance:
    """Return the note on a sender's classes. It includes their bases, since the receiver may declare only a base."""
    bases_by_class = {
        short_class_name(cls): [short_class_name(base) for base in cls.__mro__[1:] if declared_fields(base)]
        for cls in classes
    }
    bases_by_class = {name: bases_by_class[name] for name in sorted(bases_by_class) if bases_by_class[name]}
    return Provenance(
        layout_of(value), bases_by_class=bases_by_class, count_by_class=dict(sorted(count_classes(value).items()))
    )


def dump_undeclared(value: Any, what: str, role: Literal["reply", "shown"]) -> str:
    """Return the JSON of a value for a receiver that declares no type at all.

    Unlike with `dump_untyped`, the type metadata also names classes such as `tuple` or `datetime`, because no type will
    restore them. Records come back as dicts.
    """
    text = dump_untyped(value, what, role)
    # Type metadata is trailing whitespace, so `rstrip` removes the old metadata.
    return text.rstrip() + metadata_for(notes_in(text) | _class_notes(value, from_json(text)))


def _class_notes(value: Any, data: Any) -> Notes:
    """Return the notes that turn JSON `data` back into `value`, as far as that needs none of the user's classes."""
    if isinstance(value, RootModel):
        return _class_notes(value.root, data)
    notes, kind = class_note(type(value), type(data)), kind_of(value)
    if not isinstance(data, dict | list):
        # The serializer of an enclosing record may have used its own format, which the note could not parse.
        if notes and to_json(value).strip(b'"').decode() == data:
            return notes | detail_notes(value)
        return {}
    parts = dict(parts_of(in_order(value) if type(value) in SETS else value))
    inner_notes: dict[str, list[Notes]] = {}
    if kind == "record" and isinstance(data, dict):
        # The record comes back as a dict, whose keys may be the aliases of its fields.
        fields = getattr(value, "__pydantic_fields__", {})
        parts |= {field.serialization_alias: parts.get(name) for name, field in fields.items()}
        inner_notes["items"] = [_class_notes(parts.get(key), field_data) for key, field_data in data.items()]
    # A mapping is paired with its JSON by position, as is any other container below. If the lengths differ, the parts
    # get no notes.
    elif len(parts) == len(data) and isinstance(data, dict):
        inner_notes["items"] = list(map(_class_notes, parts.values(), data.values()))
        inner_notes["keys"] = list(map(_class_notes, parts, data))
    elif len(parts) == len(data):
        inner_notes["items"] = list(map(_class_notes, parts.values(), data))
    return notes | {name: inner for name, inner in inner_notes.items() if any(inner)}


def _without_iterators(value: Any, what: str, budget: IteratorBudget) -> Any:
    """Return a value with its iterators and ranges read into lists, within a budget. Other iterables are left."""

    def read(iterable: Iterable[Any], path: str) -> Any:
        return iterable if kind_of(iterable) == "object" else budget.drain(iterable)

    return replace_parts(value, is_lazy, read, what)


def _record_type(cls: type) -> CompiledType | None:
    """Return the compiled type of a model or a dataclass; None for other classes, or if it cannot be compiled."""
    try:
        return compiled_type(cls) if issubclass(cls, BaseModel) or is_dataclass(cls) else None
    except UnsupportedTypeError:
        return None  # Its fields may still have a JSON form.


def _has_ignored_serializers(cls: type) -> bool:
    """Return whether a class is a standard dataclass with user-defined serializers, which `to_json` would ignore."""
    return is_dataclass(cls) and not hasattr(cls, "__pydantic_serializer__") and has_user_serializers(cls)


def _to_writable_data(value: Any, by_name: bool, is_in_record: bool = False) -> Any:
    """Return the data to pass to `to_json` for a value.

    Args:
        value: the value, or a part of it.
        by_name: write records by their field names, as in a message, instead of as their classes specify.
        is_in_record: whether the value is inside a record. Bytes are encoded only outside of records.
    """
    kind = kind_of(value)
    if kind in ("sequence", "set"):
        return [_to_writable_data(part, by_name, is_in_record) for part in value]
    if kind == "mapping":
        return {key: _to_writable_data(part, by_name, is_in_record) for key, part in parts_of(value)}
    if kind == "record":
        return _record_data(value, by_name)
    return binary.to_text(value) if isinstance(value, bytes) and not is_in_record else value


def _record_data(record: Any, by_name: bool) -> Any:
    """Return the data to pass to `to_json` for a record, in which fields that its class encrypts stay encrypted."""
    cls: type = type(record)
    compiled = _record_type(cls)
    # The class could not read the plain values of its fields, as with a `Json[...]` field, so its own serializer has to
    # write them.
    if compiled is not None and compiled.has_own_json:
        write = compiled.serializer.to_python
        return write(record, mode="json", by_alias=not by_name, fallback=to_json_data, warnings=False)
    # `to_json` writes this record as its class specifies.
    if not by_name and not _has_ignored_serializers(cls):
        return record
    fields = {name: _to_writable_data(part, by_name, is_in_record=True) for name, part in parts_of(record)}
    data = fields["root"] if isinstance(record, RootModel) else fields
    return with_encrypted_fields(record, data) if has_user_serializers(cls) else data


def _find_losses(value: Any, writable: Any, rules: _Rules, is_exact: bool, own_notes: _OwnNotes) -> Iterator[Loss]:
    """Yield what differs when each outermost record, array, time and numpy scalar is read back as its own class.

    Notes that are found on the way are added to `own_notes`.
    """
    cls = type(value)
    round_trip = _round_trip(value, writable, rules, is_exact, own_notes)
    # The receiver fills in a generic class's type variables. Reading without them proves nothing, so its parts are
    # checked one by one.
    is_generic = hasattr(cls, "__parameters__") and cls.__parameters__ != ()
    if round_trip is not None:
        yield from round_trip.losses
        if rules.reports_changes:
            yield from round_trip.changes
        if round_trip.problems and not is_generic:
            problem = round_trip.problems[0]
            # The class's name replaces the "$" with which the path begins, as in "Order.items[].price".
            yield Loss(problem.path, f"{cls.__name__}{_INDEX.sub('[]', problem.path[1:])}: {problem.message}")
    # A container is not checked as a whole, so descend to the records in its keys and parts.
    if round_trip is None or is_generic:
        for (key, part), (_, writable_part) in zip(parts_of(value), parts_of(writable), strict=True):
            if type(key) not in SCALARS:
                yield from _find_losses(key, key, rules, is_exact, own_notes)
            if type(part) not in SCALARS:
                yield from _find_losses(part, writable_part, rules, is_exact, own_notes)


def _round_trip(value: Any, writable: Any, rules: _Rules, is_exact: bool, own_notes: _OwnNotes) -> RoundTrip | None:
    """Read a value back as its own class, and return the comparison.

    Return None if the value needs no check, or if its class rejects the JSON. A receiver that declares the class then
    rejects it too, so nothing is lost silently. Differences that notes for this class alone can undo are added to
    `own_notes`.

    Raises:
        InvalidValueError: a serializer reorders records, so that a union would read them as the wrong classes.
    """
    cls = _class_of_receiver(value)
    if cls is None:
        return None
    try:
        compiled = compiled_type(cls)
        loaded, may_swap = _read_back(compiled, writable, rules, is_exact)
        loaded = restore(loaded, _notes_for_any_receiver(writable, own_notes))
        if rules.has_documents and not classes_in(value).isdisjoint((File, Link)):
            loaded = replace_parts(loaded, lambda cls: cls is dict, _as_document, rules.role)
        # The copy already has its notes, so every remaining difference is a finding (see `roundtrip.py`).
        round_trip = RoundTrip(compiled.excluded_fields, is_restored=True)
        round_trip.compare(value, loaded)
        may_have_own_notes = rules.has_own_notes and kind_of(value) == "record"
        if may_have_own_notes and (round_trip.problems or round_trip.losses):
            # Compare again, this time collecting notes for the differences. Only the rest remain findings.
            round_trip = RoundTrip(compiled.excluded_fields)
            # A record that occurs twice already had its own notes applied above. The comparison then finds none, and
            # they are kept.
            own_notes[id(writable)] = round_trip.compare(value, loaded) or own_notes.get(id(writable), {})
    # The user's validators may raise anything.
    except Exception:  # noqa: BLE001
        return None
    if may_swap and round_trip.changes and rules.reports_changes:
        problem = f"a serializer of {cls.__name__} may swap the classes in a union; change the value in a validator"
        raise InvalidValueError(rules.role, (("$", problem),))
    return round_trip


def _class_of_receiver(value: Any) -> type | None:
    """Return the class that a receiver would declare for a value; None for containers and values that are safe."""
    cls = type(value)
    # A scalar of numpy or pandas.
    if scalars.name_of(cls) is not None:
        return cls
    if isinstance(value, datetime):
        return datetime  # A receiver cannot declare a subclass of datetime.
    may_change = kind_of(value) in ("record", "array") or isinstance(value, time | timedelta)
    return cls if may_change else None


def _read_back(compiled: CompiledType, value: Any, rules: _Rules, is_exact: bool) -> tuple[Any, bool]:
    """Return what a type reads from a value's JSON, and whether a serializer may have swapped a union's classes."""
    data = to_json(_to_writable_data(value, by_name=rules.by_name), fallback=to_json_data)
    if not compiled.declared_classes.competing_classes:
        return (compiled.exact_validator if is_exact else compiled.usual_validator).validate_json(data), False
    provenance = Provenance(layout_of(value))
    loaded, needed_provenance = compiled.read_with_provenance(data, provenance, is_exact=is_exact)
    return loaded, needed_provenance and compiled.has_serializers and compiled.is_rearranged(value, data, provenance)


def _as_document(part: dict[str, Any], path: str) -> Any:
    """Convert a dict that describes a `File` or a `Link`, as an approval does even if its type declares neither."""
    return File.validate(part) if attachment_of(part) else link_of(part) or part


def _notes_for_any_receiver(value: Any, own_notes: _OwnNotes) -> Notes:
    """Return the notes that are valid for any receiver, because they override no class that it declares."""
    if kind_of(value) == "array":
        return {"array": True}
    notes: Notes = {"binary": True} if isinstance(value, bytes) and not is_utf8(value) else detail_notes(value)
    if scalars.name_of(type(value)) == "Timestamp" and value.nanosecond:
        return notes | scalars.notes_on(value)
    if isinstance(value, BaseModel) and value.model_fields_set != fields_of(value).keys():
        notes["set"] = sorted(value.model_fields_set)
    if own_notes.get(id(value)):
        notes["own"] = {type(value).__name__: own_notes[id(value)]}
    parts = dict(parts_of(value))
    return notes | _notes_on_parts(value, parts, own_notes) | _notes_on_keys(value, parts, own_notes)


def _notes_on_parts(value: Any, parts: dict[Any, Any], own_notes: _OwnNotes) -> Notes:
    """Return the notes on a value's parts: by hash in a set, by name if all keys are strings, else by position."""
    notes_by_key = {}
    for key, part in parts.items():
        if type(part) in SCALARS:
            continue
        if inner := _notes_for_any_receiver(part, own_notes):
            notes_by_key[key] = inner
    if not notes_by_key:
        return {}
    if kind_of(value) == "set":
        return {"members": {set_member_key(parts[key]): inner for key, inner in notes_by_key.items()}}
    if all(type(key) is str for key in parts):
        return {"fields": notes_by_key}
    # In notes by position, 0 stands for a part without any.
    return {"items": [notes_by_key.get(key, 0) for key in parts]}


def _notes_on_keys(value: Any, keys: Collection[Any], own_notes: _OwnNotes) -> Notes:
    """Return the notes on the keys of a mapping whose keys are not all strings, such as datetimes with zones."""
    if kind_of(value) != "mapping" or all(type(key) is str for key in keys):
        return {}
    key_notes = [_notes_for_any_receiver(key, own_notes) or 0 for key in keys]
    return {"keys": key_notes} if any(key_notes) else {}
