"""Reads iterators that may be endless, in bounded memory.

A step may return a generator, whose items must be collected before they can be stored. ``list(generator)`` would
exhaust the memory if the generator never ends. `serialization/codec.py` therefore makes one `IteratorBudget` for each
value, and calls its `drain` for each iterator in the value. `drain` works in three stages:

1. It reads a *batch* of items.
2. It *holds* the batch, compressed where it can, and raises if a size limit is exceeded.
3. When the iterator has ended within the limits, it rebuilds all batches into one list.

*Plain data* consists of JSON's own classes and tuples. An *atom* is immutable and has no parts, and a *record* is a
model, a dataclass or the like. A *column* is a list of values with the same role, such as one field of all items.
"""

import zlib
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from functools import cache, partial
from itertools import chain, count, islice, repeat, starmap
from pathlib import PurePath
from sys import getsizeof
from typing import Any, Final
from uuid import UUID

from pydantic_core import PydanticSerializationError, from_json, to_json

from osprotocol._foundation import limits
from osprotocol._values.inspection.columns import DictTable, flatten, object_id, with_gc_paused
from osprotocol._values.inspection.kinds import (
    SCALARS,
    attributes_of,
    is_native,
    kind_of,
    kind_of_class,
    parts_of,
    set_attribute,
)
from osprotocol._values.inspection.traversal import JSON_CLASSES, classes_in, levels_of
from osprotocol.errors import LimitExceededError

_MAX_BATCH_ITEMS: Final = 4_096
"""The most items that are read between two checks of the limits."""
_TARGET_BATCH_BYTES: Final = 65_536
"""After a batch that is smaller than this, the number of items per batch doubles. Otherwise it halves."""
_OBJECT_BYTES: Final = 300
"""An estimate of what `getsizeof` leaves out of an object, such as the dict of its fields."""
_ITEM_BYTES: Final = 40
"""An estimate of the memory for one item of a finished list: that of a number and the pointer to it."""
_PLAIN_CLASSES: Final = JSON_CLASSES | {tuple}
"""The classes of plain data: those of JSON, and tuples."""
_PICKLE_PROTOCOL: Final = 4
_REDUCIBLE: Final = (date, datetime, time, timedelta, Decimal)
"""The immutable classes that can be rebuilt from the arguments that their `__reduce_ex__` returns."""


class Drained(list[Any]):
    """A list of the items that an iterator yielded. The class marks the list to be loaded as an iterator again."""

    __slots__ = ()


class Restored(chain):  # type: ignore[type-arg]
    """The iterator that a stored `Drained` is loaded as. Unlike other iterators, it can be stored again."""

    __slots__ = ()


def is_lazy(cls: type) -> bool:
    """Return whether instances of a class produce their items on demand, and so may have too many to hold."""
    return cls is range or (kind_of_class(cls) in ("iterator", "object") and issubclass(cls, Iterable))


class IteratorBudget:
    """The size limits that all iterators in one value share, and how much of them is used.

    Each batch of items is held in one of three ways, which `_hold` chooses:

        batch                                   held         counts toward
        not plain data, while such batches      unchanged    nothing: it is *exempt*
        total under half of ``ITERATOR_BYTES``
        anything else that has a JSON form      compressed   `limit_name` by its JSON, ``ITERATOR_BYTES`` by its memory
        the rest                                unchanged    ``ITERATOR_BYTES``

    Args:
        value_name: how errors name the value, for example "result of step 'load'".
        limit_name: the name of the constant in `limits` that bounds the value's JSON.

    Attributes:
        error: the exception that an iterator raised during validation, or None. Pydantic keeps only its text, so the
            validator saves it here for the codec to raise.
        _json_bytes: the length of the JSON of the batches that were compressed. It counts toward `limit_name`.
        _exempt_bytes: the estimated memory of the exempt batches.
        _memory_bytes: the estimated memory of everything else that is held. It counts toward ``ITERATOR_BYTES``.
    """

    __slots__ = ("_exempt_bytes", "_json_bytes", "_limit_name", "_memory_bytes", "_value_name", "error")

    def __init__(self, value_name: str, limit_name: str) -> None:
        self._value_name, self._limit_name = value_name, limit_name
        self._json_bytes = self._exempt_bytes = self._memory_bytes = 0
        self.error: Exception | None = None

    def drain(self, iterable: Iterable[Any]) -> list[Any]:
        """Read an iterable to its end, and return its items as a list.

        Items that were held in compressed form are returned as copies.

        Raises:
            LimitExceededError: the items exceed a limit, together with those of the value's earlier iterators.
        """
        # The value's earlier iterators may already have exceeded the limit.
        self._check_memory()
        iterator = iter(iterable)
        batches: list[Iterable[Any]] = []
        batch_size = 1
        while batch := list(islice(iterator, batch_size)):
            bytes_before = self._counted_bytes()
            # The garbage collector is paused, because compressing creates many objects and no cycles to collect.
            batches.append(with_gc_paused(self._hold, batch))
            # Small items are read in large batches for speed, and large items in small batches so that a limit is
            # noticed early.
            is_small = self._counted_bytes() - bytes_before < _TARGET_BATCH_BYTES
            batch_size = min(2 * batch_size, _MAX_BATCH_ITEMS) if is_small else max(batch_size // 2, 1)
        items = list(chain.from_iterable(batches))
        self._memory_bytes += _ITEM_BYTES * len(items)  # checked when the next iterator is read
        return items

    def _counted_bytes(self) -> int:
        """Return the sum of all three counts, whose growth measures a batch however it is held."""
        return self._json_bytes + self._exempt_bytes + self._memory_bytes

    def _hold(self, batch: list[Any]) -> Iterable[Any]:
        """Count a batch toward the limits as the class's table says, and return an iterable over its items."""
        classes = classes_in(batch)
        if self._exempt_bytes < limits.ITERATOR_BYTES // 2 and not classes <= _PLAIN_CLASSES:
            self._exempt_bytes += _estimate_memory(batch)
            return batch
        with suppress(PydanticSerializationError, RecursionError):
            if not any(map(is_lazy, classes)):  # writing a nested iterator would consume it
                # In the JSON of the whole list, one comma replaces the two brackets of a batch.
                self._json_bytes += len(to_json(batch, by_alias=False, fallback=_smallest_substitute)) - 1
                self._check_limit(self._value_name, self._json_bytes, self._limit_name)
                # No container encloses the batch, so there are no ancestors yet.
                return self._hold_compressed(batch, frozenset())
        return self._hold_uncompressed(batch)

    def _hold_compressed(self, values: list[Any], ancestor_ids: frozenset[int]) -> Iterator[Any]:
        """Compress values, and return a lazy iterator that rebuilds copies of them in order.

        Containers and objects are taken apart recursively into columns of scalars, and each column is held as
        compressed JSON. For example, a list of dataclasses becomes one column for each field. Values that cannot be
        taken apart are held unchanged. The compression happens in this call, and the iterator must not refer to the
        compressed originals, or their memory would not be freed.

        Args:
            values: the items of a batch, or one column of their parts.
            ancestor_ids: the addresses (`object_id`) of the containers that hold these values, to detect cycles.
        """
        classes: list[Any] = list(set(map(type, values)))
        if SCALARS.issuperset(classes):
            compressed = zlib.compress(to_json(values), zlib.Z_BEST_SPEED)
            self._add_memory(len(compressed))
            # `map` delays the decompression until the first item is needed.
            return chain.from_iterable(map(from_json, map(zlib.decompress, [compressed])))
        # Compress the values of each class separately, with a column that says which class comes next.
        if len(classes) > 1:
            groups = [
                self._hold_compressed([value for value in values if type(value) is cls], ancestor_ids)
                for cls in classes
            ]
            class_indexes = self._hold_compressed(list(map(classes.index, map(type, values))), ancestor_ids)
            # For each index, take the next value of that class.
            return map(next, map(groups.__getitem__, class_indexes))
        cls = classes[0]
        value_by_address = dict(zip(map(object_id, values), values, strict=True))
        if not ancestor_ids.isdisjoint(value_by_address):
            return self._hold_uncompressed(values)  # a value contains itself
        pack = partial(self._hold_compressed, ancestor_ids=ancestor_ids.union(value_by_address))
        # An object that occurs several times, such as an enum member, is compressed once and referred to by index.
        if len(value_by_address) < len(values):
            index_by_address = dict(zip(value_by_address, count()))
            distinct = self._hold_compressed(list(value_by_address.values()), ancestor_ids)
            distinct_copies = cache(partial(list[Any], distinct))  # rebuilds them once, on the first call
            indexes = pack([index_by_address[object_id(value)] for value in values])
            return (distinct_copies()[index] for index in indexes)
        return self._hold_by_parts(cls, values, pack)

    def _hold_by_parts(self, cls: Any, values: list[Any], pack: Callable[[list[Any]], Iterator[Any]]) -> Iterator[Any]:
        """Continue `_hold_compressed` for distinct objects of the class `cls`, by taking them apart into columns.

        `pack` compresses one column, and returns a lazy iterator over copies of its values.
        """
        # Collections, including named tuples, become a column of all their items and a column of their lengths.
        if cls in (list, tuple, set, frozenset) or (issubclass(cls, tuple) and hasattr(cls, "_make")):
            constructor = getattr(cls, "_make", cls)
            # For example, ``[(1, 2), (3,)]`` is held as the items ``[1, 2, 3]`` and the lengths ``[2, 1]``.
            return map(constructor, _split(pack(flatten(values)), pack(list(map(len, values)))))
        # Dicts that all have the same keys get a column for each key.
        if cls is dict and (table := DictTable(values)).names:
            rows = zip(*[pack(column) for _, column in table.columns()], strict=True)
            # For each row of values: ``dict(zip(names, row))``.
            return map(dict, map(zip, repeat(table.names), rows))
        if cls is dict:
            # Other dicts become a column of all keys, a column of all values, and a column of lengths.
            pairs = zip(pack(flatten(values)), pack(flatten(map(dict.values, values))), strict=True)
            return map(dict, _split(pairs, pack(list(map(len, values)))))
        if cls is bytes:
            return map(bytes.fromhex, pack(list(map(bytes.hex, values))))
        if cls in _REDUCIBLE or issubclass(cls, PurePath):
            # For pickle, `__reduce_ex__` returns the class and then the arguments of its constructor.
            return starmap(cls, pack([value.__reduce_ex__(_PICKLE_PROTOCOL)[1] for value in values]))
        # These objects have all their state in attributes, so the dicts of their attributes are enough.
        if cls is UUID or (kind_of_class(cls) == "record" and not is_native(cls)):
            return map(partial(_build_instance, cls), pack(list(map(attributes_of, values))))
        return self._hold_uncompressed(values)

    def _hold_uncompressed(self, values: list[Any]) -> Iterator[Any]:
        """Count values toward the memory limit at their full size, and return an iterator over the originals."""
        self._add_memory(_estimate_memory(values))
        return iter(values)

    def _add_memory(self, memory_bytes: int) -> None:
        """Add to the memory in use, and raise `LimitExceededError` if the total exceeds ``ITERATOR_BYTES``."""
        self._memory_bytes += memory_bytes
        self._check_memory()

    def _check_memory(self) -> None:
        self._check_limit(
            f"the objects that iterators yield for the {self._value_name}", self._memory_bytes, "ITERATOR_BYTES"
        )

    @staticmethod
    def _check_limit(value_name: str, size: int, limit_name: str) -> None:
        if size > (limit := getattr(limits, limit_name)):
            raise LimitExceededError(value_name, size, limit_name, limit)


def _split(items: Iterator[Any], lengths: Iterator[int]) -> Iterator[Iterator[Any]]:
    """Lazily split items into consecutive groups of the given lengths. Each group must be consumed before the next."""
    return map(islice, repeat(items), lengths)


def _estimate_memory(values: list[Any]) -> int:
    """Estimate the memory that values take in bytes, including everything nested in them."""
    size = 0
    for level, classes in levels_of(values):
        has_objects = any(kind_of_class(cls) != "atom" for cls in classes - _PLAIN_CLASSES)
        size += sum(map(getsizeof, level)) + (_OBJECT_BYTES * len(level) if has_objects else 0)
    return size


def _smallest_substitute(value: Any) -> Any:
    """Return a substitute for a value that pydantic cannot write, whose JSON is no longer than the real one.

    The JSON is only measured. An underestimate cannot reject a value that fits the limit.
    """
    return dict(parts_of(value)) if kind_of(value) == "record" else 0


def _build_instance(cls: type, attributes: dict[str, Any]) -> Any:
    """Create an instance with these attributes, without calling its `__init__` or `__setattr__`."""
    instance: Any = object.__new__(cls)
    for name, value in attributes.items():
        set_attribute(instance, name, value)
    return instance
