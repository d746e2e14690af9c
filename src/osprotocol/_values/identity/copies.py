"""Deep-copies the data in a value, and shares everything else, such as a client or a lock, with the copy.

A step gets copies of its arguments, because a replay would not repeat its changes to the originals. `copy.deepcopy`
would fail on locks and duplicate clients. `Copier.copy` decides by the value's kind (`inspection/kinds.py`):

    atom (immutable, such as a date)              shared
    iterator, callable, other object              shared; these are the `LIVE_KINDS`
    container, buffer, array                      copied
    record (a model, a dataclass or the like)     copied

A mutable object is copied in three stages: make a shallow copy, the *clone*; remember the clone, so that cycles and
shared references find it; and replace its parts with their copies.

For speed, a list or dict with at least `MIN_BULK_ITEMS` items goes through `_copy_column`, which copies all values of
one class together, with compiled functions like `map`. Both ways must have the same result. A *column* is such a list
of values, and ``exhaust(map(f, ...))`` is a loop that calls `f` in compiled code (`inspection/columns.py`).
"""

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
from osprotocol._values.inspection.columns import DICT_OF, EXTRA_OF, FIELDS_SET_OF, MIN_BULK_ITEMS, exhaust, object_id
from osprotocol._values.inspection.kinds import (
    LIVE_KINDS,
    SCALARS,
    attributes_of,
    kind_of,
    kind_of_class,
    set_attribute,
)

_COPY_HOOKS = ("__copy__", "__getattribute__", "__getstate__", "__reduce__", "__reduce_ex__", "__setstate__")
"""The methods with which a class can change how its instances are copied."""


class Copier:
    """Copies values, and preserves shared references and cycles across all the values that it copies.

    Attributes:
        _copy_by_address: the copy of each object so far, by the address of the original.
        _originals: the objects that were copied. Keeping them alive prevents their addresses from being reused.
    """

    __slots__ = ("_copy_by_address", "_originals")

    def __init__(self) -> None:
        self._copy_by_address: dict[int, Any] = {}
        self._originals: list[Any] = []

    def copy(self, value: Any) -> Any:
        """Return a copy that behaves like the value and shares no mutable data with it.

        The keys of dicts and the members of sets are not copied.
        """
        cls: type = type(value)
        if cls in SCALARS:
            return value
        if object_id(value) in self._copy_by_address:
            return self._copy_by_address[object_id(value)]
        if cls is list:
            # A container is remembered before it is filled, because its items may refer to it.
            clone = self._remember(value, [])
            if SCALARS.issuperset(map(type, value)):
                clone += value
            elif len(value) < MIN_BULK_ITEMS:
                clone += map(self.copy, value)
            else:
                clone += self._copy_column(value)
            return clone
        if cls is dict and len(value) >= MIN_BULK_ITEMS:
            clone = self._remember(value, value.copy())
            self._copy_values(columns.DictTable([clone]))
            return clone
        if cls is dict:
            clone = self._remember(value, {})
            clone.update({key: item if type(item) in SCALARS else self.copy(item) for key, item in value.items()})
            return clone
        kind = kind_of_class(cls)
        if kind == "record" and issubclass(cls, BaseModel):
            return self._copy_model(value)
        if kind == "atom" or kind in LIVE_KINDS:
            return value
        if kind == "array":
            return self._remember(value, array_content.copy_of(value, self.copy))
        if isinstance(value, tuple | memoryview | MappingProxyType | MappingView):
            return self._remember(value, self._rebuild(value))
        # What remains is mutable: other containers, buffers, and records that are not models.
        clone = self._remember(value, _shallow_copy(value))
        return self._refill(value, clone)

    def _remember(self, original: Any, clone: Any) -> Any:
        """Remember the copy of an object, and return that copy."""
        self._copy_by_address[object_id(original)] = clone
        self._originals.append(original)
        return clone

    def _copy_column(self, values: list[Any]) -> list[Any]:
        """Copy a column of values, with the garbage collector paused. The result may be `values` itself."""
        return columns.with_gc_paused(columns.map_by_class, self._copy_same_class, values)

    def _copy_same_class(self, cls: type, values: list[Any]) -> list[Any]:
        """Return copies of values that all have the class `cls`, in order. `map_by_class` calls this for each class.

        Many lists, dicts, sets or plain records (see `_are_plain_records`) are copied together, and all others one by
        one.
        """
        kind = kind_of_class(cls)
        if kind == "atom" or kind in LIVE_KINDS:
            return values
        can_copy_together = len(values) >= MIN_BULK_ITEMS and (
            cls in (list, dict, set) or _are_plain_records(cls, values)
        )
        if not can_copy_together:
            return self._copy_tuples(values) if cls is tuple else list(map(self.copy, values))
        addresses, copy_by_address = list(map(object_id, values)), self._copy_by_address
        # Some values occur twice or were copied before. Copy each of the others once, and then look all of them up.
        if len(set(addresses)) < len(addresses) or not copy_by_address.keys().isdisjoint(addresses):
            uncopied = {
                address: value
                for address, value in zip(addresses, values, strict=True)
                if address not in copy_by_address
            }
            self._copy_same_class(cls, list(uncopied.values()))
            return list(map(copy_by_address.__getitem__, addresses))
        # Make shallow copies and remember them first, because their parts may refer to them. Then copy the parts,
        # except in sets, whose members are shared.
        clones = list(map(cls.copy, values)) if kind != "record" else _shallow_records(cls, values)  # type: ignore[attr-defined]
        copy_by_address.update(zip(addresses, clones, strict=True))
        self._originals += values
        if kind == "record":
            self._fill_records(cls, values, clones)
        elif cls is dict:
            self._copy_values(columns.DictTable(clones))
        elif cls is list and not columns.hold_only_scalars(clones):
            copied_items = columns.unflatten(self._copy_column(columns.flatten(clones)), map(len, clones))
            exhaust(map(setitem, clones, repeat(slice(None)), copied_items))  # clone[:] = items, for each clone
        return clones

    def _fill_records(self, cls: type, records: list[Any], clones: list[Any]) -> None:
        """Give the `clones` from `_shallow_records` copies of the fields of their `records`."""
        # A class without a `__dictoffset__` has slots instead of a `__dict__`.
        if not cls.__dictoffset__:
            for slot in fields(cls):
                slot_values = self._copy_column(list(map(attrgetter(slot.name), records)))
                exhaust(map(object.__setattr__, clones, repeat(slot.name), slot_values))
            return
        # `of_records` says that the keys are field names, which spares checking that they are strings.
        self._copy_values(columns.DictTable(list(map(DICT_OF, clones)), of_records=True))
        if issubclass(cls, BaseModel) and (extras := list(filter(None, map(EXTRA_OF, clones)))):
            self._copy_values(columns.DictTable(extras))

    def _copy_tuples(self, values: list[Any]) -> list[Any]:
        """Copy a column of tuples. If all of them hold only scalars, they need no copies."""
        return values if columns.hold_only_scalars(values) else list(map(self.copy, values))

    def _copy_values(self, table: columns.DictTable) -> None:
        """Replace the values in a table's dicts, which are shallow copies, with copies of those values."""
        for keys, values in table.columns():
            if not SCALARS.issuperset(map(type, values)):
                copies = self._copy_column(values)
                if copies is not values:
                    # For each value in the column: ``its_dict[key] = its_copy``.
                    exhaust(map(setitem, table.align_with_column(table.dicts), keys, copies))

    def _copy_model(self, model: BaseModel) -> BaseModel:
        """Copy a pydantic model with its fields, extra fields and private attributes, without validating it."""
        clone: BaseModel = self._remember(model, model.__copy__())
        for part_by_name in (clone.__dict__, clone.__pydantic_extra__, clone.__pydantic_private__):
            if part_by_name:
                part_by_name.update(
                    {name: self.copy(part) for name, part in part_by_name.items() if type(part) not in SCALARS}
                )
        return clone

    def _rebuild(self, value: Any) -> Any:
        """Copy a tuple, a memoryview, a mapping proxy or a dict view, which cannot be filled after it is created."""
        if isinstance(value, tuple):
            items = [self.copy(item) for item in value]
            # A tuple in which nothing needed a copy is shared.
            if all(new is old for new, old in zip(items, value, strict=True)):
                return value
            return self._refill(value, tuple.__new__(type(value), items))
        if isinstance(value, memoryview):
            return value if value.readonly or not value.nbytes else _copy_of_view(value)
        if isinstance(value, MappingProxyType):
            return MappingProxyType(self.copy(dict(value)))
        # A view cannot be created directly, so build a mapping of the same kind and take its view.
        mapping_class = OrderedDict if type(value).__name__.startswith("odict") else dict
        if isinstance(value, ValuesView):
            return mapping_class(enumerate(map(self.copy, value))).values()
        if isinstance(value, ItemsView):
            return self.copy(mapping_class(value)).items()
        return mapping_class.fromkeys(value).keys()

    def _refill(self, value: Any, clone: Any) -> Any:
        """Replace the items and attributes of a shallow copy with copies, and return the shallow copy.

        The methods of its class are bypassed, because they may reject or record changes.
        """
        # The class's `__copy__` has returned the original, which must not be changed.
        if clone is value:
            return clone
        if isinstance(value, dict):
            for key, item in dict.items(value):
                dict.__setitem__(clone, key, self.copy(item))
        elif isinstance(value, list):
            list.__setitem__(clone, slice(None), map(self.copy, list.__iter__(value)))
        elif isinstance(value, deque):
            deque.clear(clone)
            deque.extend(clone, map(self.copy, value))
        for name, attribute in attributes_of(value).items():
            if type(attribute) not in SCALARS:
                set_attribute(clone, name, self.copy(attribute))
        return clone


def _are_plain_records(cls: Any, records: list[Any]) -> bool:
    """Return whether instances of a class are models or dataclasses that can be copied just by copying attributes."""
    if kind_of_class(cls) != "record" or cls.__new__ is not object.__new__:
        return False
    if issubclass(cls, BaseModel):
        return cls.__copy__ is BaseModel.__copy__ and not columns.have_private_attributes(records)
    if _needs_generic_copy(cls) or cls in copyreg.dispatch_table:
        return False
    # In a class without a `__dict__`, every slot must have a value, because `_fill_records` reads them all.
    slot_fields = () if cls.__dictoffset__ else fields(cls)
    return all(all(map(hasattr, records, repeat(slot.name))) for slot in slot_fields)


@lru_cache(maxsize=1_024)
def _needs_generic_copy(cls: Any) -> bool:
    """Return whether a class is not a dataclass, customizes copying, or has slots other than those of its fields.

    A class with a `__dict__` must have no slots at all. Methods that `dataclasses` generates do not count.
    """
    if not hasattr(cls, "__dataclass_fields__"):
        return True
    # The last base is `object`, whose default hooks do not count.
    namespaces = [vars(base) for base in cls.__mro__[:-1]]
    copy_hooks = [namespace[name] for namespace in namespaces for name in _COPY_HOOKS if name in namespace]
    slots = {
        name for namespace in namespaces for name, member in namespace.items() if type(member) is MemberDescriptorType
    }
    expected_slots = set() if cls.__dictoffset__ else {field.name for field in fields(cls)}
    return slots != expected_slots or any(getattr(hook, "__module__", None) != "dataclasses" for hook in copy_hooks)


def _shallow_records(cls: type, records: list[Any]) -> list[Any]:
    """Return shallow copies of plain records. Those of a class with slots are left empty, for the caller to fill."""
    clones: list[Any] = list(map(object.__new__, repeat(cls, len(records))))
    if not cls.__dictoffset__:
        return clones
    state: dict[str, Iterable[Any]] = {"__dict__": map(dict.copy, map(DICT_OF, records))}
    if issubclass(cls, BaseModel):
        state["__pydantic_fields_set__"] = map(set.copy, map(FIELDS_SET_OF, records))
        for name in ("__pydantic_extra__", "__pydantic_private__"):
            state[name] = [None if mapping is None else {**mapping} for mapping in map(attrgetter(name), records)]
    for name, values in state.items():
        exhaust(map(object.__setattr__, clones, repeat(name), values))
    return clones


def _copy_of_view(view: memoryview) -> memoryview:
    """Return a writable memoryview with the same format and shape, over a copy of the view's bytes."""
    if kind_of(view.obj) == "array":  # `memoryview.cast` supports only the simplest numpy formats
        return memoryview(sys.modules["numpy"].array(view))
    return memoryview(bytearray(view.tobytes())).cast(view.format[-1], view.shape)  # type: ignore[call-overload,no-any-return]


def _shallow_copy(value: Any) -> Any:
    """Return a shallow copy, even of a container subclass for which `copy.copy` fails."""
    try:
        return copy.copy(value)
    except TypeError, AttributeError, RuntimeError, NotImplementedError:
        # A subclass that is read-only, or whose constructor needs arguments, cannot be filled the usual way.
        base: Any = next((base for base in (dict, list, set, deque) if isinstance(value, base)), object)
        clone: Any = base.__new__(type(value))
        if base is deque:
            base.__init__(clone, value, value.maxlen)
        elif base is not object:
            base.__init__(clone, value)
        for name, attribute in attributes_of(value).items():
            object.__setattr__(clone, name, attribute)
        return clone
