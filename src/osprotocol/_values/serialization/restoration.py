"""Notes on what the JSON of a value does not say, and how they are applied to what was read from it.

The notes on a value are an object. Stored values have these keys, so their meaning never changes:

    fields   notes on the fields of a record, or on the values of a mapping with text keys, by name
    items    notes on the items of a sequence, or on the values of another mapping, by position; 0 for none
    keys     notes on the keys of a mapping, by position
    members  notes on the members of a set, by `label_of`
    as       the class that JSON has no form for, as a key of `_CLASSES`
    factory  of a defaultdict, as a key of `_FACTORIES`
    maxlen   of a deque
    set      the fields of a model that were set
    own      further notes on a record, by the name of the one class that they are for
    zone     the key of a ZoneInfo
    tzname   the name of a fixed offset
    fold     of a datetime or time
    flags    of a regular expression
    array    the text is the data URL of an array or frame
    binary   the text is the data URL of bytes, which the field of a record does not decode itself
    numpy    the dtype of a scalar
    pandas   the class of a scalar, its nanoseconds and its unit
    exact    only on the whole value: it must be read with `CompiledType.exact`
    of       only on the whole value: its `Provenance`
    given    only on the outcome of an approval: the code gets untouched fields as it gave them
    secrets  only on the whole value: a JSON Schema that marks what its types declare as secret

A note names only what these tables have. One that does not fit what was read has no effect: the type may have changed
since, or may be a receiver's.
"""

from __future__ import annotations

import hashlib
import re
from collections import Counter, OrderedDict, defaultdict, deque
from collections.abc import Callable, MutableMapping
from datetime import date, datetime, time, timedelta, timezone
from decimal import Decimal
from types import SimpleNamespace
from typing import Any, Final
from uuid import UUID
from zoneinfo import ZoneInfo

from pydantic import BaseModel
from pydantic_core import to_json

from osprotocol._foundation.clock import unfrozen
from osprotocol._values.frames import arrays, scalars
from osprotocol._values.inspection.kinds import fields_of, kind_of, parts_of, set_field
from osprotocol._values.iterators import Drained, Restored
from osprotocol._values.serialization import binary
from osprotocol._values.serialization.provenance import ORDER
from osprotocol._values.type_metadata import Notes

FROM_TEXT: Final[dict[type, Callable[[str], Any]]] = {
    UUID: UUID,
    Decimal: Decimal,
    **{cls: cls.fromisoformat for cls in map(unfrozen, (date, time, datetime))},
}
"""The classes that JSON has as text, and that need no declared type."""
_CLASSES: Final[dict[str, tuple[type, type, Callable[[Any], Any]]]] = {
    "tuple": (tuple, list, tuple),
    "deque": (deque, list, deque),
    "iterator": (Drained, list, Restored),
    "OrderedDict": (OrderedDict, dict, OrderedDict),
    "Counter": (Counter, dict, Counter),
    "defaultdict": (defaultdict, dict, lambda items: defaultdict(None, items)),
    "namespace": (SimpleNamespace, dict, lambda fields: SimpleNamespace(**fields)),
    "set": (set, frozenset, set),
    "frozenset": (frozenset, set, frozenset),
    "int": (int, str, int),
    "bytes": (bytes, str, str.encode),
    **{cls.__name__: (cls, str, parse) for cls, parse in FROM_TEXT.items()},
}
"""The class, what it is read as, and what makes it of that."""
_NAMES: Final = {(cls, read): name for name, (cls, read, _) in _CLASSES.items() if cls is not bytes}
_FACTORIES: Final[dict[str, Any]] = {"": None} | {
    cls.__name__: cls
    for cls in (list, dict, set, frozenset, tuple, int, float, bool, str, bytes, Decimal, deque, Counter, OrderedDict)
}
_MINUTE: Final = timedelta(minutes=1)


def class_note(cls: type, read: type) -> Notes:
    """The note that makes an instance of a class from what it was read as; empty if there is none."""
    name = _NAMES.get((cls, read))
    return {} if name is None else {"as": name}


def may_depend_on_key_order(notes: Notes) -> bool:
    """Whether a note goes by position or keeps an order, so that it may not fit JSON whose keys were moved."""
    text = to_json(notes).decode()
    return any(mark in text for mark in ('"items":[', '"keys":[', f'"{ORDER}":[', '"as":"OrderedDict"'))


def is_too_new_for_0_3(notes: Notes) -> bool:
    """Whether a note names `bytes`."""
    return b'"as":"bytes"' in to_json(notes)


def is_too_new_for_0_2(notes: Notes) -> bool:
    """Whether a note is ``binary`` or ``own``, or names one of `FROM_TEXT`."""
    marks = '"binary":true', '"own":{', *(f'"as":"{cls.__name__}"' for cls in FROM_TEXT)
    return any(map(to_json(notes).decode().__contains__, marks))


def details_of(value: Any) -> Notes:
    """What JSON does not say of a value itself, besides its class."""
    if isinstance(value, datetime | time):
        notes: Notes = {"fold": 1} if value.fold else {}
        zone = value.tzinfo
        if isinstance(zone, ZoneInfo) and zone.key is not None:
            notes["zone"] = zone.key
        elif isinstance(zone, timezone) and zone.tzname(None) != timezone(zone.utcoffset(None)).tzname(None):
            notes["tzname"] = zone.tzname(None)
        return notes
    if isinstance(value, re.Pattern) and value.flags & ~re.UNICODE:
        return {"flags": value.flags}
    if isinstance(value, deque) and value.maxlen is not None:
        return {"maxlen": value.maxlen}
    if isinstance(value, defaultdict):
        names = [name for name, factory in _FACTORIES.items() if factory is value.default_factory]
        return {"factory": names[0]} if names else {}
    return {}


def label_of(member: Any) -> str:
    """What identifies a member of a set in every process, with or without its notes."""
    kind = kind_of(member)
    if kind in ("sequence", "set", "record"):
        labels = [label_of(part) for _, part in parts_of(member)]
        data = "".join(sorted(labels) if kind == "set" else labels).encode()
    else:
        data = to_json(member, fallback=str, bytes_mode="hex")
    return hashlib.sha256(data).hexdigest()[:12]


def restore(value: Any, notes: Notes) -> Any:
    """A value that was read from JSON, with what the notes say. Containers and records are changed in place."""
    if "fields" in notes:
        _restore_fields(value, notes["fields"])
    if "items" in notes or "keys" in notes:
        value = _restore_items(value, notes.get("items", ()), notes.get("keys", ()))
    if "members" in notes and isinstance(value, set | frozenset):
        value = type(value)([restore(one, notes["members"].get(label_of(one), {})) for one in value])
    if "own" in notes:
        value = restore(value, notes["own"].get(type(value).__name__, {}))
    if "set" in notes and isinstance(value, BaseModel):
        known = value.__dict__.keys() | (value.__pydantic_extra__ or ())
        object.__setattr__(value, "__pydantic_fields_set__", known.intersection(notes["set"]))
        return value
    return restore_itself(value, notes)


def restore_itself(value: Any, notes: Notes) -> Any:
    """As `restore`, without its parts, and without changing it."""
    if "as" in notes:
        _, read, make = _CLASSES[notes["as"]]
        value = make(value) if type(value) is read else value
    if "factory" in notes and type(value) is defaultdict:
        value = defaultdict(_FACTORIES[notes["factory"]], value)
    if "maxlen" in notes and type(value) is deque and len(value) <= notes["maxlen"]:
        value = deque(value, notes["maxlen"])
    if "flags" in notes and isinstance(value, re.Pattern):
        value = re.compile(value.pattern, notes["flags"] & ~re.DEBUG)
    if "array" in notes and isinstance(value, str):
        value = arrays.from_text(value)
    if "binary" in notes and isinstance(value, bytes) and value.startswith(b"data:") and value.isascii():
        value = binary.from_text(value.decode())
    if "numpy" in notes:
        value = scalars.as_numpy(value, notes["numpy"])
    if "pandas" in notes:
        value = scalars.as_pandas(value, notes["pandas"])
    return _in_zone(value, notes) if isinstance(value, datetime | time) else value


def _in_zone(moment: datetime | time, notes: Notes) -> datetime | time:
    offset = None if moment.tzinfo is None else moment.utcoffset()
    if "tzname" in notes and offset is not None:
        moment = moment.replace(tzinfo=timezone(offset, notes["tzname"]))
    if "fold" in notes:
        moment = moment.replace(fold=1)
    if "zone" not in notes:
        return moment
    local = moment.replace(tzinfo=ZoneInfo(notes["zone"]))
    wanted = local.utcoffset()
    # JSON has no seconds of an offset. Another offset is that of a validator, or the zone's rules have changed.
    fits = wanted == offset or (wanted is not None and offset is not None and abs(wanted - offset) < _MINUTE)
    return local if fits else moment


def _restore_fields(value: Any, by_name: dict[str, Notes]) -> None:
    is_mapping = isinstance(value, MutableMapping)
    held = value if is_mapping else fields_of(value) if kind_of(value) == "record" else {}
    for name, notes in by_name.items():
        if name in held and (part := restore(held[name], notes)) is not held[name]:
            if is_mapping:
                value[name] = part
            else:
                set_field(value, name, part)


def _restore_items(value: Any, items: list[Any], keys: list[Any]) -> Any:
    if isinstance(value, dict):
        pairs = list(zip(_each(value, keys), _each(value.values(), items), strict=True))
        value.clear()
        for key, part in pairs:
            value[key] = part
    elif isinstance(value, list | deque):
        parts = _each(value, items)
        value.clear()
        value.extend(parts)
    elif isinstance(value, tuple):
        return tuple.__new__(type(value), _each(value, items))
    return value


def _each(parts: Any, by_position: list[Any]) -> list[Any]:
    found = list(parts)
    for position, notes in enumerate(by_position[: len(found)]):
        if notes:
            found[position] = restore(found[position], notes)
    return found
