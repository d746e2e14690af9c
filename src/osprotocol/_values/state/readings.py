"""What one container or object held when it was read, and a fast check of whether many of them still do."""

from __future__ import annotations

from collections import ChainMap, UserDict, UserList
from collections.abc import Collection
from io import BytesIO, StringIO
from itertools import chain
from operator import attrgetter, is_
from typing import Any, Final, NamedTuple

from pydantic import BaseModel

from osprotocol._values.identity.content import canonical
from osprotocol._values.inspection.columns import DICT_OF, address, flat
from osprotocol._values.inspection.kinds import LIVE, SCALARS, attributes_of, base_of, kind_of

_BUILTINS: Final = frozenset((dict, list, tuple, set, frozenset))
_MODEL_SLOTS: Final = ("__pydantic_fields_set__", "__pydantic_extra__", "__pydantic_private__")
_SLOTS_OF: Final = attrgetter("__dict__", *_MODEL_SLOTS)


class Reading(NamedTuple):
    """A shallow copy of a container, a record or an object.

    Attributes:
        holder: the live one.
        items: a dict, a list or a set; the content of a buffer or an array as bytes; None if it has no items.
        attributes: by name.
        is_public: its private attributes were left out.
        parts: the items and attributes that may have parts of their own.
        is_plain: it is a built-in container or a record, and holds no function or client. Whatever the rules for other
            objects are, it is read whole.
        size: about how much work it was to read.
    """

    holder: Any
    items: Any
    attributes: dict[str, Any]
    is_public: bool
    parts: tuple[Any, ...]
    is_plain: bool
    size: int


def read(value: Any, *, is_public: bool) -> Reading:
    """Read a value, without what its parts hold."""
    kind, items = kind_of(value), items_of(value)
    has_attributes = kind in ("record", "object") or (kind != "array" and hasattr(type(value), "__weakref__"))
    is_wrapper = isinstance(value, UserDict | UserList | ChainMap)
    attributes = attributes_of(value) if has_attributes or is_wrapper else {}
    if is_public:
        attributes = public_in(attributes)
    parts = _compound_parts(items) + _compound_parts(attributes)
    is_whole_record = kind == "record" and items is None and not is_public
    is_plain = (type(value) in _BUILTINS or is_whole_record) and LIVE.isdisjoint(map(kind_of, parts))
    return Reading(value, items, attributes, is_public, parts, is_plain, 1 + len(attributes) + len(items or ()) // 20)


def _compound_parts(container: Any) -> tuple[Any, ...]:
    if not container or not isinstance(container, dict | list):
        return ()
    values = container.values() if isinstance(container, dict) else container
    if SCALARS.issuperset(map(type, values)):
        return ()
    return tuple(part for part in values if type(part) not in SCALARS)


def items_of(value: Any) -> Any:
    """See `Reading.items`."""
    base = base_of(type(value))
    if base is not None:
        if issubclass(base, dict):
            return dict(base.items(value))
        return (set if base in (set, frozenset) else list)(base.__iter__(value))
    if isinstance(value, StringIO | BytesIO):
        return None if value.closed else canonical([value.getvalue(), value.tell()])
    return canonical(value) if kind_of(value) in ("array", "buffer") else None


def public_in(attributes: dict[str, Any]) -> dict[str, Any]:
    """The attributes whose names do not begin with an underscore."""
    return {name: one for name, one in attributes.items() if name[:1] != "_"}


class Batch:
    """Compares plain readings with their holders, all at once and by identity, so that no `__eq__` hides a change."""

    def __init__(self, readings: Collection[Reading]) -> None:
        containers = [reading for reading in readings if reading.items is not None]
        filled = [reading for reading in containers if reading.items]
        self._empty = [reading.holder for reading in containers if not reading.items]
        self._sets, self._members = _holders_and_items(set, filled)
        live_dicts, dicts = _holders_and_items(dict, filled)
        live_lists, lists = _holders_and_items(list, filled)
        models, records = _models_and_other_records(readings)
        self._models = [reading.holder for reading in models]
        self._records = [reading.holder for reading in records]
        self._dicts = [*live_dicts, *map(DICT_OF, self._models)]
        self._views = [*live_lists, *map(dict.values, self._dicts)]

        dicts += [_without_slots(reading.attributes) for reading in models]
        dicts += [reading.attributes for reading in records]
        slots = [(DICT_OF(reading.holder), *map(reading.attributes.get, _MODEL_SLOTS)) for reading in models]
        self._lengths = list(map(len, lists + dicts))
        self._keys = flat(dicts)
        self._values = flat(chain(lists, map(dict.values, dicts), slots))

    def is_unchanged(self) -> bool:
        """Whether each holder has exactly what was read."""
        if any(self._empty) or self._sets != self._members:
            return False
        records = list(map(attributes_of, self._records))
        if list(map(len, self._views + records)) != self._lengths or flat(self._dicts + records) != self._keys:
            return False
        values = chain.from_iterable([*self._views, *map(dict.values, records), *map(_SLOTS_OF, self._models)])
        return all(map(is_, values, self._values))


def batch_of(values: list[Any]) -> Batch | None:
    """Return a batch of all that can be reached from some values; None unless all of it is plain."""
    readings: dict[int, Reading] = {}
    pending = [values]
    while pending:
        value = pending.pop()
        if kind_of(value) != "atom" and address(value) not in readings:
            readings[address(value)] = reading = read(value, is_public=False)
            if not reading.is_plain:
                return None
            pending += reading.parts
    return Batch(readings.values())


def _models_and_other_records(readings: Collection[Reading]) -> tuple[list[Reading], list[Reading]]:
    """Set apart the usual pydantic models, whose attributes can be compared without a copy."""
    models: list[Reading] = []
    others: list[Reading] = []
    for reading in readings:
        if reading.items is None:
            is_usual = reading.attributes.keys() >= set(_MODEL_SLOTS) and _has_only_model_slots(type(reading.holder))
            (models if is_usual else others).append(reading)
    return models, others


def _has_only_model_slots(cls: type) -> bool:
    return not any(vars(base).get("__slots__") for base in cls.__mro__ if base is not BaseModel)


def _without_slots(attributes: dict[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in attributes.items() if name not in _MODEL_SLOTS}


def _holders_and_items(cls: type, readings: list[Reading]) -> tuple[list[Any], list[Any]]:
    chosen = [reading for reading in readings if type(reading.holder) is cls]
    return [reading.holder for reading in chosen], [reading.items for reading in chosen]
