"""Takes shallow copies of containers and objects, and checks quickly whether many of them are still unchanged.

To find out what a step has changed, `snapshots.py` calls `copy_shallowly` for every container and object that the step
can reach. Most of them never change. So before it copies them again, it asks a `ChangeDetector`, which compares many
originals with their copies at once, in compiled code.

- The *holder* of a copy is its original.
- A *record* is a model, a dataclass or the like, and an *atom* is an immutable value without items or fields.
- A *live* value is not data: an iterator, a callable, or any other object such as a client (`LIVE_KINDS`).
- A copy is *plain* if its holder is exactly a class in `_BUILTINS`, or a record that is copied with its private
  attributes, and if it directly holds no live value. Only plain copies can be given to a `ChangeDetector`. Other copies
  are taken again for each snapshot, whose caller decides how much of a live object is tracked.
"""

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
"""The containers whose copies can be plain.

A mutable class that is added here also needs a case in `ChangeDetector.__init__`, which selects holders by their exact
class. Without one, its changes would go unnoticed.
"""
_MODEL_SLOTS: Final = ("__pydantic_fields_set__", "__pydantic_extra__", "__pydantic_private__")
"""The attributes that a pydantic model has outside its `__dict__`."""
_SLOTS_OF: Final = attrgetter("__dict__", *_MODEL_SLOTS)
"""Returns a model's `__dict__` object, followed by the values of its `_MODEL_SLOTS`."""
_ITEMS_PER_ATTRIBUTE: Final = 20
"""About how many items can be copied in the time that one attribute takes."""


class ShallowCopy(NamedTuple):
    """A shallow copy of a container, a record or another object.

    Attributes:
        holder: the original, which may change after the copy is taken.
        items: a dict, set or list of a container's items; bytes that identify the content of an array, buffer or
            stream; None for a holder without items, such as a record. See `items_of`.
        attributes: the holder's attributes by name.
        is_public_only: whether private attributes were left out, which `copy_shallowly` does with `is_public`.
        parts: the values among the items and attributes that are not JSON scalars, and so may need copies of their own.
        is_plain: whether the copy is plain, as the module's docstring defines it.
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
    # A subclass of a container can have attributes besides its items. A class that is defined in Python normally has
    # the attribute `__weakref__`, and a built-in container does not, so that tells the two apart.
    has_attributes = kind in ("record", "object") or (kind != "array" and hasattr(type(value), "__weakref__"))
    # `items_of` returns None for these classes. Their items are tracked through the attribute that holds them.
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

    Empty containers and sets are checked separately. For speed, the contents of all other holders are concatenated into
    three flat lists: lengths, keys and values. The constructor builds the *expected* lists from the copies, and
    `is_unchanged` builds the current lists from the holders. Both must take the holders in this order, left to right:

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
        # First, what `is_unchanged` will read: the holders themselves, and views that follow their changes. A plain
        # copy without items is that of a record.
        containers = [copy for copy in copies if copy.items is not None]
        non_empty = [copy for copy in containers if copy.items]
        self._empty = [copy.holder for copy in containers if not copy.items]
        # Tuples and frozensets cannot change, so they need no check.
        self._sets, self._expected_members = _holders_and_items(set, non_empty)
        dict_holders, expected_dicts = _holders_and_items(dict, non_empty)
        list_holders, expected_lists = _holders_and_items(list, non_empty)
        models, other_records = _models_and_other_records(copies)
        self._models = [copy.holder for copy in models]
        self._records = [copy.holder for copy in other_records]
        self._dicts = [*dict_holders, *map(DICT_OF, self._models)]
        self._value_views = [*list_holders, *map(dict.values, self._dicts)]

        # Second, what it must find there. A record counts as the dict of its attributes. The list of holders, `_dicts`,
        # omits the other records, because `is_unchanged` has to read their attributes afresh.
        expected_dicts += [_without_slots(copy.attributes) for copy in models]
        expected_dicts += [copy.attributes for copy in other_records]
        # The `__dict__` itself is included, because a view would not show that it was replaced.
        expected_slots = [(DICT_OF(copy.holder), *map(copy.attributes.get, _MODEL_SLOTS)) for copy in models]
        self._expected_lengths = list(map(len, expected_lists + expected_dicts))
        # Flattening dicts yields their keys.
        self._expected_keys = flatten(expected_dicts)
        self._expected_values = flatten(chain(expected_lists, map(dict.values, expected_dicts), expected_slots))

    def is_unchanged(self) -> bool:
        """Return whether every holder still contains the same objects as its shallow copy."""
        # A container that was empty is true once it has an item.
        if any(self._empty) or self._sets != self._expected_members:
            return False
        record_attributes = list(map(attributes_of, self._records))
        if list(map(len, self._value_views + record_attributes)) != self._expected_lengths:
            return False
        if flatten(self._dicts + record_attributes) != self._expected_keys:
            return False
        values = chain.from_iterable(
            [*self._value_views, *map(dict.values, record_attributes), *map(_SLOTS_OF, self._models)]
        )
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
    """Return whether neither a class nor any of its bases, other than `BaseModel`, declares a slot."""
    return not any(vars(base).get("__slots__") for base in cls.__mro__ if base is not BaseModel)


def _without_slots(attributes: dict[str, Any]) -> dict[str, Any]:
    """Return those attributes of a model that are in its `__dict__`."""
    return {name: value for name, value in attributes.items() if name not in _MODEL_SLOTS}


def _holders_and_items(cls: type, copies: list[ShallowCopy]) -> tuple[list[Any], list[Any]]:
    """Return the holders that have exactly the class `cls`, and the copied items of each."""
    chosen = [copy for copy in copies if type(copy.holder) is cls]
    return [copy.holder for copy in chosen], [copy.items for copy in chosen]
