"""Copies of data. What is not data, such as a client or a lock, is shared between a value and its copy."""

from __future__ import annotations

import copy
import copyreg
import sys
from collections import OrderedDict, deque
from collections.abc import ItemsView, Iterable, MappingView, ValuesView
from dataclasses import fields
from functools import lru_cache
from itertools import repeat
from operator import attrgetter, setitem
from types import MappingProxyType, MemberDescriptorType
from typing import Any

from pydantic import BaseModel

from osprotocol._values.identity import array_content
from osprotocol._values.inspection import columns
from osprotocol._values.inspection.columns import DICT_OF, EXTRA_OF, FIELDS_SET_OF, MANY, address, exhaust
from osprotocol._values.inspection.kinds import (
    LIVE,
    SCALARS,
    attributes_of,
    kind_of,
    kind_of_class,
    set_attribute,
)

_OWN_WAYS = ("__copy__", "__getattribute__", "__getstate__", "__reduce__", "__reduce_ex__", "__setstate__")
"""What a class may have that changes how its instances are copied."""


class Copier:
    """Copies values. Parts that are one object in the originals are one object in the copies."""

    __slots__ = ("_made", "_originals")

    def __init__(self) -> None:
        self._made: dict[int, Any] = {}
        self._originals: list[Any] = []  # keeps their addresses from being used again

    def copy(self, value: Any) -> Any:
        """A value that behaves like this one and shares no mutable data with it. Keys and members of sets stay."""
        cls: type = type(value)
        if cls in SCALARS:
            return value
        if address(value) in self._made:
            return self._made[address(value)]
        if cls is list:
            made = self._note(value, [])
            if SCALARS.issuperset(map(type, value)):
                made += value
            else:
                made += map(self.copy, value) if len(value) < MANY else self._all(value)
            return made
        if cls is dict and len(value) >= MANY:
            made = self._note(value, value.copy())
            self._copy_values(columns.Table([made]))
            return made
        if cls is dict:
            made = self._note(value, {})
            made.update({key: one if type(one) in SCALARS else self.copy(one) for key, one in value.items()})
            return made
        kind = kind_of_class(cls)
        if kind == "record" and issubclass(cls, BaseModel):
            return self._model(value)
        if kind == "atom" or kind in LIVE:
            return value
        if kind == "array":
            return self._note(value, array_content.copy_of(value, self.copy))
        if isinstance(value, tuple | memoryview | MappingProxyType | MappingView):
            return self._note(value, self._rebuilt(value))
        return self._refilled(value, self._note(value, _shallow(value)))

    def _note(self, original: Any, made: Any) -> Any:
        self._made[address(original)] = made
        self._originals.append(original)
        return made

    def _all(self, values: list[Any]) -> list[Any]:
        return columns.without_collections(columns.by_class, self._of_class, values)

    def _of_class(self, cls: type, values: list[Any]) -> list[Any]:
        """Copies of values of one class. Those of the usual containers and records are made together."""
        kind = kind_of_class(cls)
        if kind == "atom" or kind in LIVE:
            return values
        if len(values) < MANY or not (cls in (list, dict, set) or _are_plain_records(cls, values)):
            return self._tuples(values) if cls is tuple else list(map(self.copy, values))
        ids, known = list(map(address, values)), self._made
        if len(set(ids)) < len(ids) or not known.keys().isdisjoint(ids):
            new = {key: one for key, one in zip(ids, values, strict=True) if key not in known}
            self._of_class(cls, list(new.values()))
            return list(map(known.__getitem__, ids))
        made = list(map(cls.copy, values)) if kind != "record" else _shallow_records(cls, values)  # type: ignore[attr-defined]
        known.update(zip(ids, made, strict=True))
        self._originals += values
        if kind == "record" and not cls.__dictoffset__:
            for slot in fields(cls):
                copies = self._all(list(map(attrgetter(slot.name), values)))
                exhaust(map(object.__setattr__, made, repeat(slot.name), copies))
        elif kind in ("mapping", "record"):
            dicts = made if cls is dict else list(map(DICT_OF, made))
            self._copy_values(columns.Table(dicts, of_records=cls is not dict))
            if issubclass(cls, BaseModel) and (extras := list(filter(None, map(EXTRA_OF, made)))):
                self._copy_values(columns.Table(extras))
        elif cls is list and not columns.hold_scalars(made):
            lists = columns.regrouped(self._all(columns.flat(made)), map(len, made))
            exhaust(map(setitem, made, repeat(slice(None)), lists))
        return made

    def _tuples(self, values: list[Any]) -> list[Any]:
        return values if columns.hold_scalars(values) else list(map(self.copy, values))

    def _copy_values(self, table: columns.Table) -> None:
        """Replace the values of shallow copies."""
        for keys, values in table.columns():
            if not SCALARS.issuperset(map(type, values)):
                copies = self._all(values)
                if copies is not values:
                    exhaust(map(setitem, table.beside(table.dicts), keys, copies))

    def _model(self, model: BaseModel) -> BaseModel:
        made: BaseModel = self._note(model, model.__copy__())
        for parts in (made.__dict__, made.__pydantic_extra__, made.__pydantic_private__):
            if parts:
                parts.update({name: self.copy(one) for name, one in parts.items() if type(one) not in SCALARS})
        return made

    def _rebuilt(self, value: Any) -> Any:
        """A copy of what cannot be changed after it is made."""
        if isinstance(value, tuple):
            items = [self.copy(item) for item in value]
            if all(new is old for new, old in zip(items, value, strict=True)):
                return value
            return self._refilled(value, tuple.__new__(type(value), items))
        if isinstance(value, memoryview):
            return value if value.readonly or not value.nbytes else _copy_of_view(value)
        if isinstance(value, MappingProxyType):
            return MappingProxyType(self.copy(dict(value)))
        mapping = OrderedDict if type(value).__name__.startswith("odict") else dict
        if isinstance(value, ValuesView):
            return mapping(enumerate(map(self.copy, value))).values()
        return self.copy(mapping(value)).items() if isinstance(value, ItemsView) else mapping.fromkeys(value).keys()

    def _refilled(self, value: Any, made: Any) -> Any:
        """Replace the parts of a shallow copy, without the methods of its class, which may reject or record that."""
        if made is value:
            return made
        if isinstance(value, dict):
            for key, item in dict.items(value):
                dict.__setitem__(made, key, self.copy(item))
        elif isinstance(value, list):
            list.__setitem__(made, slice(None), map(self.copy, list.__iter__(value)))
        elif isinstance(value, deque):
            deque.clear(made)
            deque.extend(made, map(self.copy, value))
        for name, attribute in attributes_of(value).items():
            if type(attribute) not in SCALARS:
                set_attribute(made, name, self.copy(attribute))
        return made


def _are_plain_records(cls: Any, records: list[Any]) -> bool:
    """Whether they are models or dataclasses whose copies need nothing but their attributes."""
    if kind_of_class(cls) != "record" or cls.__new__ is not object.__new__:
        return False
    if issubclass(cls, BaseModel):
        return cls.__copy__ is BaseModel.__copy__ and not columns.have_private(records)
    if _has_own_way(cls) or cls in copyreg.dispatch_table:
        return False
    slots = () if cls.__dictoffset__ else fields(cls)
    return all(all(map(hasattr, records, repeat(slot.name))) for slot in slots)


@lru_cache(maxsize=1_024)
def _has_own_way(cls: Any) -> bool:
    """Whether a class is no dataclass, says how it is copied, or has slots beside a `__dict__` or its fields."""
    if not hasattr(cls, "__dataclass_fields__"):
        return True
    bases = [vars(base) for base in cls.__mro__[:-1]]
    methods = [base[name] for base in bases for name in _OWN_WAYS if name in base]
    slots = {name for base in bases for name, one in base.items() if type(one) is MemberDescriptorType}
    expected = set() if cls.__dictoffset__ else {field.name for field in fields(cls)}
    return slots != expected or any(getattr(one, "__module__", None) != "dataclasses" for one in methods)


def _shallow_records(cls: type, records: list[Any]) -> list[Any]:
    made: list[Any] = list(map(object.__new__, repeat(cls, len(records))))
    state: dict[str, Iterable[Any]] = {"__dict__": map(dict.copy, map(DICT_OF, records))}
    if issubclass(cls, BaseModel):
        state["__pydantic_fields_set__"] = map(set.copy, map(FIELDS_SET_OF, records))
        for name in ("__pydantic_extra__", "__pydantic_private__"):
            state[name] = [None if one is None else {**one} for one in map(attrgetter(name), records)]
    for name, values in state.items() if cls.__dictoffset__ else ():
        exhaust(map(object.__setattr__, made, repeat(name), values))
    return made


def _copy_of_view(view: memoryview) -> memoryview:
    if kind_of(view.obj) == "array":  # a cast knows only the simplest of its formats
        return memoryview(sys.modules["numpy"].array(view))
    return memoryview(bytearray(view.tobytes())).cast(view.format[-1], view.shape)  # type: ignore[call-overload,no-any-return]


def _shallow(value: Any) -> Any:
    try:
        return copy.copy(value)
    except (TypeError, AttributeError, RuntimeError, NotImplementedError):
        # A subclass that is read-only, or whose constructor needs arguments, cannot be filled the usual way.
        base: Any = next((base for base in (dict, list, set, deque) if isinstance(value, base)), object)
        made: Any = base.__new__(type(value))
        if base is not object:
            base.__init__(made, value, *([value.maxlen] if base is deque else []))
        for name, attribute in attributes_of(value).items():
            object.__setattr__(made, name, attribute)
        return made
