"""Takes shallow copies of containers and objects, and checks quickly whether many of them are still unchanged.

To find out what a step has changed, `snapshots.py` keeps a shallow copy (`ShallowCopy`) of every container and object
that the step can reach. The original of a copy is its *holder*. Most holders never change, so `ChangeDetector` compares
many of them at once in compiled code, which is much cheaper than copying them again.

A *record* is a model, a dataclass or the like, and an *atom* is an immutable value without parts; `inspection/kinds.py`
defines these kinds.
"""

from __future__ import annotations

from collections import ChainMap, UserDict, UserList
from collections.abc import Collection
from io import BytesIO, StringIO
from itertools import chain
from operator import attrgetter, is_
from typing import Any, Final, NamedTuple

from pydantic import BaseModel

from osprotocol._values.identity.content import canonical
from osprotocol._values.inspection.columns import DICT_OF, flatten, object_id
from osprotocol._values.inspection.kinds import LIVE_KINDS, SCALARS, attributes_of, container_base_of, kind_of

_BUILTINS: Final = frozenset((dict, list, tuple, set, frozenset))
_MODEL_SLOTS: Final = ("__pydantic_fields_set__", "__pydantic_extra__", "__pydantic_private__")
"""The attributes that a pydantic model has outside its `__dict__`."""
_SLOTS_OF: Final = attrgetter("__dict__", *_MODEL_SLOTS)
_ITEMS_PER_ATTRIBUTE: Final = 20
"""About how many items can be copied in the time that one attribute takes."""


class ShallowCopy(NamedTuple):
    """A shallow copy of a container, a record or another object.

    Attributes:
        holder: the original, which may change after the copy is taken.
        items: the holder's items, as `items_of` returns them.
        attributes: the holder's attributes by name.
        is_public_only: whether private attributes were left out.
        parts: the values among the items and attributes that are not JSON scalars, and so may need copies of their own.
        is_plain: whether the holder is a built-in container or a fully copied record, and directly holds no function,
            iterator or client. Such a copy does not depend on a snapshot's rules for other objects, so it can be
            checked by a `ChangeDetector` and reused.
        size: a rough measure of the work that the copy took, in attributes.
    """

    holder: Any
    items: Any
    attributes: dict[str, Any]
    is_public_only: bool
    parts: tuple[Any, ...]
    is_plain: bool
    size: int


def copy_shallowly(value: Any, *, is_public: bool) -> ShallowCopy:
    """Return a shallow copy of a value. With `is_public`, leave out its private attributes."""
    kind, items = kind_of(value), items_of(value)
    # A class that is defined in Python normally has `__weakref__`, so this finds container subclasses that can have
    # attributes.
    has_attributes = kind in ("record", "object") or (kind != "array" and hasattr(type(value), "__weakref__"))
    is_wrapper = isinstance(value, UserDict | UserList | ChainMap)
    attributes = attributes_of(value) if has_attributes or is_wrapper else {}
    if is_public:
        attributes = public_attributes(attributes)
    parts = _compound_parts(items) + _compound_parts(attributes)
    is_whole_record = kind == "record" and items is None and not is_public
    is_plain = (type(value) in _BUILTINS or is_whole_record) and LIVE_KINDS.isdisjoint(map(kind_of, parts))
    size = 1 + len(attributes) + len(items or ()) // _ITEMS_PER_ATTRIBUTE
    return ShallowCopy(value, items, attributes, is_public, parts, is_plain, size)


def _compound_parts(container: Any) -> tuple[Any, ...]:
    """Return the values of a dict or list that are not JSON scalars. Anything else, including a set, has none."""
    if not container or not isinstance(container, dict | list):
        return ()
    values = container.values() if isinstance(container, dict) else container
    if SCALARS.issuperset(map(type, values)):
        return ()
    return tuple(part for part in values if type(part) not in SCALARS)


def items_of(value: Any) -> Any:
    """Return a shallow copy of a value's items, without calling any method that a container subclass overrides.

    The result is a dict for a dict, a set for a set or frozenset, and a list for a list, tuple or deque. For an array,
    a buffer or an open in-memory stream, it is bytes that identify the content. For anything else it is None.
    """
    base = container_base_of(type(value))
    if base is not None:
        if issubclass(base, dict):
            return dict(base.items(value))
        items = base.__iter__(value)
        return set(items) if base in (set, frozenset) else list(items)
    if isinstance(value, StringIO | BytesIO):
        return None if value.closed else canonical([value.getvalue(), value.tell()])
    return canonical(value) if kind_of(value) in ("array", "buffer") else None


def public_attributes(attributes: dict[str, Any]) -> dict[str, Any]:
    """Return the attributes whose names do not begin with an underscore."""
    return {name: attribute for name, attribute in attributes.items() if name[:1] != "_"}


class ChangeDetector:
    """Checks whether any of many holders has changed since its shallow copy was taken. All copies must be plain.

    Values are compared by identity, so that no `__eq__` can hide a change. Only keys and the members of sets are
    compared by equality.

    For speed, the contents of all holders are concatenated into three flat lists: lengths, keys and values. The
    constructor builds them from the copies, and `is_unchanged` builds them from the holders, in the same order:

                   lists   dicts   `__dict__` of models   other records   slots of models
        lengths      x       x              x                   x
        keys                 x              x                   x
        values       x       x              x                   x                x

    With the list ``[a, b]`` and the dict ``{"k": c}``, the lengths are ``[2, 1]``, the keys ``["k"]`` and the values
    ``[a, b, c]``. The lengths reveal an item that has moved from the end of one holder to the start of the next.

    Attributes:
        _empty: the containers that were empty.
        _sets: the non-empty sets.
        _expected_members: the expected members of each of those sets.
        _models: the pydantic models, which are compared directly through their `__dict__` and slots.
        _records: the other records, whose attributes are read again for each check.
        _dicts: the non-empty dicts, followed by the `__dict__` of each model.
        _value_views: the non-empty lists, followed by a live view of the values of each of `_dicts`.
        _expected_lengths: the expected length of each list, dict and record.
        _expected_keys: the expected keys of all dicts and records.
        _expected_values: the expected values of everything.
    """

    def __init__(self, copies: Collection[ShallowCopy]) -> None:
        containers = [copy for copy in copies if copy.items is not None]
        non_empty = [copy for copy in containers if copy.items]
        self._empty = [copy.holder for copy in containers if not copy.items]
        # Tuples and frozensets cannot change, so they need no check.
        self._sets, self._expected_members = _holders_and_items(set, non_empty)
        live_dicts, expected_dicts = _holders_and_items(dict, non_empty)
        live_lists, expected_lists = _holders_and_items(list, non_empty)
        models, records = _models_and_other_records(copies)
        self._models = [copy.holder for copy in models]
        self._records = [copy.holder for copy in records]
        self._dicts = [*live_dicts, *map(DICT_OF, self._models)]
        self._value_views = [*live_lists, *map(dict.values, self._dicts)]

        expected_dicts += [_without_slots(copy.attributes) for copy in models]
        expected_dicts += [copy.attributes for copy in records]
        # The `__dict__` itself is included, because a view would not show that it was replaced.
        slots = [(DICT_OF(copy.holder), *map(copy.attributes.get, _MODEL_SLOTS)) for copy in models]
        self._expected_lengths = list(map(len, expected_lists + expected_dicts))
        self._expected_keys = flatten(expected_dicts)
        self._expected_values = flatten(chain(expected_lists, map(dict.values, expected_dicts), slots))

    def is_unchanged(self) -> bool:
        """Return whether every holder still contains the same objects as its shallow copy."""
        if any(self._empty) or self._sets != self._expected_members:
            return False
        records = list(map(attributes_of, self._records))
        if list(map(len, self._value_views + records)) != self._expected_lengths:
            return False
        if flatten(self._dicts + records) != self._expected_keys:
            return False
        values = chain.from_iterable([*self._value_views, *map(dict.values, records), *map(_SLOTS_OF, self._models)])
        return all(map(is_, values, self._expected_values))


def change_detector_for(values: list[Any]) -> ChangeDetector | None:
    """Return a `ChangeDetector` that detects a change at any depth inside the values, or in the list of them.

    Return None if any part is not plain, because its changes could go unnoticed.
    """
    copy_by_address: dict[int, ShallowCopy] = {}
    pending = [values]
    while pending:
        value = pending.pop()
        if kind_of(value) != "atom" and object_id(value) not in copy_by_address:
            copy_by_address[object_id(value)] = copy = copy_shallowly(value, is_public=False)
            if not copy.is_plain:
                return None
            pending += copy.parts
    return ChangeDetector(copy_by_address.values())


def _models_and_other_records(copies: Collection[ShallowCopy]) -> tuple[list[ShallowCopy], list[ShallowCopy]]:
    """Split the copies of records into those of ordinary pydantic models and all others.

    An ordinary model has no slots of its own, so its attributes can be compared without copying them again.
    """
    models: list[ShallowCopy] = []
    others: list[ShallowCopy] = []
    for copy in copies:
        if copy.items is None:
            is_ordinary_model = copy.attributes.keys() >= set(_MODEL_SLOTS) and _has_only_model_slots(type(copy.holder))
            (models if is_ordinary_model else others).append(copy)
    return models, others


def _has_only_model_slots(cls: type) -> bool:
    return not any(vars(base).get("__slots__") for base in cls.__mro__ if base is not BaseModel)


def _without_slots(attributes: dict[str, Any]) -> dict[str, Any]:
    return {name: value for name, value in attributes.items() if name not in _MODEL_SLOTS}


def _holders_and_items(cls: type, copies: list[ShallowCopy]) -> tuple[list[Any], list[Any]]:
    """Return the holders that have exactly the class `cls`, and the copied items of each."""
    chosen = [copy for copy in copies if type(copy.holder) is cls]
    return [copy.holder for copy in chosen], [copy.items for copy in chosen]
