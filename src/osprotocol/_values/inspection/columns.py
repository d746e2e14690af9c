"""Processes long lists of values column by column, so that the loop over the items runs in C.

A *column* is a list of values that have the same role, such as the ``price`` field of every row in a list. Digests,
copies and round-trip checks use columns for long lists, where a Python call for each item would be too slow. That is
why this module uses `map` and `itertools` instead of loops: it makes a few Python calls per column, and none per item.

A *record* is a model or a dataclass, and a *row* is one dict, or the fields of one record.

Columns are only a fast path. For values that do not fit, code raises `NotColumnarError`, and the caller handles them
item by item. ``tests/values/test_columns.py`` checks that both paths agree.
"""

import gc
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import fields
from functools import lru_cache
from itertools import chain, compress, islice, repeat
from operator import attrgetter, is_, setitem
from typing import Any, Final

from pydantic import BaseModel

from osprotocol._values.inspection.kinds import SCALARS, kind_of_class

MIN_BULK_ITEMS: Final = 8
"""The number of items from which working by columns is faster than working item by item."""
DICT_OF: Final = attrgetter("__dict__")
FIELDS_SET_OF: Final = attrgetter("__pydantic_fields_set__")
EXTRA_OF: Final = attrgetter("__pydantic_extra__")
_PRIVATE_OF: Final = attrgetter("__pydantic_private__")

exhaust: Final[Callable[[Iterable[Any]], None]] = deque[Any](maxlen=0).extend
"""Runs an iterator to its end for its side effects, and discards the items."""
object_id: Final[Callable[[Any], int]] = object.__hash__
"""Returns an object's *address*, a number that identifies the object while it lives, as its `id` does.

Unlike `id`, it does not call the process's audit hooks (`sys.addaudithook`), which would slow every call down. This
library installs such hooks itself. The number differs from the `id`, so the two must not be mixed.
"""


class NotColumnarError(Exception):
    """The values cannot be processed by columns, so the caller must process them item by item.

    Either they differ in shape, or they contain something that only the slow path detects or reports in the right
    order.
    """


def with_gc_paused[T](function: Callable[..., T], *arguments: Any) -> T:
    """Call a function with the garbage collector paused, and return its result.

    Use this for work that allocates very many objects and leaves no garbage. The allocations would otherwise make the
    collector scan all objects several times.
    """
    if not gc.isenabled():
        return function(*arguments)
    gc.disable()
    try:
        return function(*arguments)
    finally:
        gc.enable()


def flatten[T](containers: Iterable[Iterable[T]]) -> list[T]:
    """Return the items of all the containers in one list."""
    items: list[T] = []
    exhaust(map(items.extend, containers))
    return items


def hold_only_scalars(containers: Iterable[Iterable[Any]]) -> bool:
    """Return whether the containers hold only JSON scalars. The search stops at the first other item."""
    return SCALARS.issuperset(map(type, chain.from_iterable(containers)))


def repeat_each[T](values: Iterable[T], sizes: Iterable[int]) -> list[T]:
    """Repeat each value as often as its size says: ``["a", "b"]`` with sizes ``[2, 1]`` becomes ``["a", "a", "b"]``.

    Given a value and a size for each container, the result lines up with the items that `flatten` returns.
    """
    return flatten(map(repeat, values, sizes))


def unflatten[T](items: Iterable[T], sizes: Iterable[int]) -> list[list[T]]:
    """Split items into consecutive lists of the given sizes. This is the inverse of `flatten`."""
    # All slices share one iterator, so each starts where the previous one ended.
    return list(map(list, map(islice, repeat(iter(items)), sizes)))


def map_by_class[T](function: Callable[..., list[T]], values: list[Any], *parallel_columns: list[Any]) -> list[T]:
    """Call a function once for each class among the values, and return its results in the order of the values.

    The call is ``function(cls, values_of_cls, *parallel_items)``, and must return one result for each value.
    `parallel_columns` are lists as long as `values`, which are split into groups in the same way.
    """
    classes = set(map(type, values))
    if len(classes) == 1:
        return function(classes.pop(), values, *parallel_columns)
    types, results_by_class = list(map(type, values)), dict[type, Iterator[T]]()
    for cls in classes:
        selectors = list(map(is_, types, repeat(cls)))
        results_by_class[cls] = iter(
            function(cls, *[list(compress(column, selectors)) for column in (values, *parallel_columns)])
        )
    # Restore the original order: for each value, take the next result of its class.
    return list(map(next, map(results_by_class.__getitem__, types)))


class DictTable:
    """The values of a list of dicts, arranged as columns.

    If there are at least `MIN_BULK_ITEMS` dicts and all have the same string keys in the same order, each key has its
    own column. Otherwise, a single column holds the values of all dicts, one dict after the other. For ``[{"a": 1, "b":
    2}, {"a": 3, "b": 4}]``, if two dicts were enough:

                              `names`       the values in `columns`    `align_with_column([x, y])`
        a column per key      ["a", "b"]    [1, 3] and [2, 4]          [x, y]
        a single column       None          [1, 2, 3, 4]               [x, x, y, y]

    Args:
        dicts: the rows; there must be at least one.
        of_records: whether the keys are field names. They are then known to be strings, and are not checked.

    Attributes:
        sizes: the length of each dict.
        keys: the keys of all dicts, one dict after the other.
        has_text_keys: whether every key is exactly a `str`.
        names: the keys that all dicts share if each key has its own column; None if there is a single column.
    """

    __slots__ = ("dicts", "has_text_keys", "keys", "names", "sizes")

    def __init__(self, dicts: list[dict[Any, Any]], *, of_records: bool = False) -> None:
        self.dicts = dicts
        self.sizes = list(map(len, dicts))
        self.keys = flatten(dicts)
        first_keys, count = list(dicts[0]), len(dicts)
        self.has_text_keys = of_records or {str}.issuperset(map(type, self.keys))
        is_uniform = count >= MIN_BULK_ITEMS and self.sizes.count(len(first_keys)) == count and self.has_text_keys
        self.names = first_keys if is_uniform and self.keys == first_keys * count else None

    def columns(self) -> list[tuple[list[Any], list[Any]]]:
        """Return each column as two lists of equal length: the key of each value, and the values."""
        values = flatten(map(dict.values, self.dicts))
        if self.names is None:
            return [(self.keys, values)]
        # With n keys per dict, every n-th value belongs to the same key.
        return [([name] * len(self.dicts), values[offset :: len(self.names)]) for offset, name in enumerate(self.names)]

    def align_with_column[T](self, per_dict: list[T]) -> list[T]:
        """Expand a list with one entry per dict so that it lines up with the values in a column."""
        return repeat_each(per_dict, self.sizes) if self.names is None else per_dict


def field_table(cls: Any, records: list[Any]) -> DictTable:
    """Return the fields of models or dataclasses of one class as a table. This is the bulk form of `fields_of`.

    Raises:
        NotColumnarError: the class is neither a model nor a dataclass, an instance lacks a field, or a model holds
            something other than its declared and extra fields.
    """
    if issubclass(cls, BaseModel):
        if have_private_attributes(records):
            raise NotColumnarError
        table = _table_of_instance_dicts(records, list(cls.__pydantic_fields__))
        if table is None:
            raise NotColumnarError
        # Extra fields are kept outside the `__dict__`, so merge them into copies of the rows.
        if any(extras := list(map(EXTRA_OF, records))):
            return DictTable([row | extra if extra else row for row, extra in zip(table.dicts, extras, strict=True)])
        return table
    if kind_of_class(cls) != "record" or not hasattr(cls, "__dataclass_fields__"):
        raise NotColumnarError
    names, are_in_instance_dict = _dataclass_fields(cls)
    if are_in_instance_dict and (table := _table_of_instance_dicts(records, names)) is not None:
        return table
    # The instance dicts cannot be used, for example because of slots, so read each field as an attribute.
    rows: list[dict[str, Any]] = [{} for _ in records]
    try:
        for name in names:
            # For each record: ``row[name] = getattr(record, name)``.
            exhaust(map(setitem, rows, repeat(name), map(attrgetter(name), records)))
    except AttributeError:
        raise NotColumnarError from None
    return DictTable(rows, of_records=True)


def _table_of_instance_dicts(records: list[Any], names: list[str]) -> DictTable | None:
    """Return a table of the records' `__dict__`s; None unless each has exactly these fields, in this order."""
    table = DictTable(list(map(DICT_OF, records)), of_records=True)
    is_complete = table.sizes.count(len(names)) == len(records)
    # A table of few records has no `names`, so its keys are compared instead.
    return table if table.names == names or (is_complete and table.keys == names * len(records)) else None


def have_private_attributes(models: Sequence[Any]) -> bool:
    """Return whether any of the pydantic models has private attributes, or was never initialized."""
    try:
        # This raises AttributeError for a model that was never initialized.
        exhaust(map(EXTRA_OF, models))
        return any(map(_PRIVATE_OF, models))
    except AttributeError:
        return True


@lru_cache(maxsize=1_024)
def _dataclass_fields(cls: Any) -> tuple[list[str], bool]:
    """Return the field names of a dataclass, and whether its fields can be read from an instance's `__dict__`.

    They cannot if instances have no `__dict__`, or if a descriptor or `__getattribute__` may compute another value.
    """
    names = [field.name for field in fields(cls)]
    has_data_descriptor = any(hasattr(type(vars(base).get(name)), "__set__") for base in cls.__mro__ for name in names)
    # `__dictoffset__` is 0 if instances have no `__dict__`.
    return names, bool(
        cls.__dictoffset__
    ) and cls.__getattribute__ is object.__getattribute__ and not has_data_descriptor
