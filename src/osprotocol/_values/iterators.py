"""Reads iterators that may be endless, in bounded memory."""

from __future__ import annotations

import zlib
from collections.abc import Iterable, Iterator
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
from osprotocol._values.inspection.columns import Table, address, flat, without_collections
from osprotocol._values.inspection.kinds import (
    SCALARS,
    attributes_of,
    is_native,
    kind_of,
    kind_of_class,
    parts_of,
    set_attribute,
)
from osprotocol._values.inspection.traversal import PLAIN, classes_in, levels_of
from osprotocol.errors import LimitExceededError

_BATCH_ITEMS: Final = 4_096
_BATCH_BYTES: Final = 65_536
_OBJECT_BYTES: Final = 300
"""What `getsizeof` leaves out of an object, such as the dict of its fields."""
_ITEM_BYTES: Final = 40
"""A number in a list."""
_FLAT: Final = PLAIN | {tuple}
_REDUCIBLE: Final = (date, datetime, time, timedelta, Decimal)
"""The atoms that are made again from the arguments that their `__reduce__` gives."""


class Drained(list[Any]):
    """The items of an iterator. They come back as an iterator."""

    __slots__ = ()


class Restored(chain):  # type: ignore[type-arg]
    """An iterator that was stored, and can be stored again."""

    __slots__ = ()


def is_lazy(cls: type) -> bool:
    """Whether the instances of a class make their items while they are read, so that these may be too many."""
    return cls is range or (kind_of_class(cls) in ("iterator", "object") and issubclass(cls, Iterable))


class Allowance:
    """What the iterators in one value may yield together.

    Args:
        what: how errors name the value.
        limit_name: the limit for its JSON.

    Attributes:
        error: what one of them has raised during validation, which keeps only its text.
    """

    __slots__ = ("_json_bytes", "_limit_name", "_loose_bytes", "_memory_bytes", "_what", "error")

    def __init__(self, what: str, limit_name: str) -> None:
        self._what, self._limit_name = what, limit_name
        self._json_bytes = self._loose_bytes = self._memory_bytes = 0
        self.error: Exception | None = None

    def drain(self, lazy: Iterable[Any]) -> list[Any]:
        """All items. Until their end is reached, they are held in a compact form.

        Raises:
            LimitExceededError: they are too many.
        """
        self._use(0)
        items, held, size = iter(lazy), list[Iterable[Any]](), 1
        while batch := list(islice(items, size)):
            before = self._json_bytes + self._loose_bytes + self._memory_bytes
            held.append(without_collections(self._hold, batch))
            is_small = self._json_bytes + self._loose_bytes + self._memory_bytes - before < _BATCH_BYTES
            size = min(2 * size, _BATCH_ITEMS) if is_small else max(size // 2, 1)
        found = list(chain.from_iterable(held))
        self._memory_bytes += _ITEM_BYTES * len(found)  # it counts against the next iterator
        return found

    def _hold(self, batch: list[Any]) -> Iterable[Any]:
        """Objects stay as they are until they fill half of ITERATOR_BYTES. After that, they count by their JSON."""
        classes = classes_in(batch)
        if self._loose_bytes < limits.ITERATOR_BYTES // 2 and not classes <= _FLAT:
            self._loose_bytes += _size_of(batch)
            return batch
        with suppress(PydanticSerializationError, RecursionError):
            if not any(map(is_lazy, classes)):  # writing them would read them
                self._json_bytes += len(to_json(batch, by_alias=False, fallback=_least_data)) - 1
                self._check(self._what, self._json_bytes, self._limit_name)
                return self._packed(batch, frozenset())
        return self._unpacked(batch)

    def _packed(self, values: list[Any], above: frozenset[int]) -> Iterator[Any]:
        """Copies of values, which wait as compressed columns until they are read. `above` is what holds them."""
        classes: list[Any] = list(set(map(type, values)))
        if SCALARS.issuperset(classes):
            data = zlib.compress(to_json(values), 1)
            self._use(len(data))
            return chain.from_iterable(map(from_json, map(zlib.decompress, [data])))
        if len(classes) > 1:
            groups = [self._packed([one for one in values if type(one) is cls], above) for cls in classes]
            order = self._packed(list(map(classes.index, map(type, values))), above)
            return map(next, map(groups.__getitem__, order))
        cls, distinct = classes[0], dict(zip(map(address, values), values, strict=True))
        if not above.isdisjoint(distinct):
            return self._unpacked(values)  # they contain themselves
        pack = partial(self._packed, above=above.union(distinct))
        if len(distinct) < len(values):  # such as the members of an enum
            places = dict(zip(distinct, count()))
            shared = cache(partial(list[Any], self._packed(list(distinct.values()), above)))
            return (shared()[place] for place in pack([places[address(one)] for one in values]))
        if cls in (list, tuple, set, frozenset) or (issubclass(cls, tuple) and hasattr(cls, "_make")):
            make = getattr(cls, "_make", cls)
            return map(make, map(islice, repeat(pack(flat(values))), pack(list(map(len, values)))))
        if cls is dict and (table := Table(values)).names:
            rows = zip(*[pack(column) for _, column in table.columns()], strict=True)
            return map(dict, map(zip, repeat(table.names), rows))
        if cls is dict:
            pairs = zip(pack(flat(values)), pack(flat(map(dict.values, values))), strict=True)
            return map(dict, map(islice, repeat(pairs), pack(list(map(len, values)))))
        if cls is bytes:
            return map(bytes.fromhex, pack(list(map(bytes.hex, values))))
        if cls in _REDUCIBLE or issubclass(cls, PurePath):
            return starmap(cls, pack([one.__reduce_ex__(4)[1] for one in values]))
        if cls is UUID or (kind_of_class(cls) == "record" and not is_native(cls)):
            return map(partial(_instance, cls), pack(list(map(attributes_of, values))))
        return self._unpacked(values)

    def _unpacked(self, values: list[Any]) -> Iterator[Any]:
        self._use(_size_of(values))
        return iter(values)

    def _use(self, memory_bytes: int) -> None:
        self._memory_bytes += memory_bytes
        self._check(f"the objects that iterators yield for the {self._what}", self._memory_bytes, "ITERATOR_BYTES")

    @staticmethod
    def _check(what: str, size: int, limit_name: str) -> None:
        if size > (limit := getattr(limits, limit_name)):
            raise LimitExceededError(what, size, limit_name, limit)


def _size_of(values: list[Any]) -> int:
    """About how much memory they take."""
    size = 0
    for level, classes in levels_of(values):
        has_objects = any(kind_of_class(cls) != "atom" for cls in classes - _FLAT)
        size += sum(map(getsizeof, level)) + (_OBJECT_BYTES * len(level) if has_objects else 0)
    return size


def _least_data(value: Any) -> Any:
    """For a value that pydantic does not know, data that is no longer than its JSON."""
    return dict(parts_of(value)) if kind_of(value) == "record" else 0


def _instance(cls: type, attributes: dict[str, Any]) -> Any:
    made: Any = object.__new__(cls)
    for name, value in attributes.items():
        set_attribute(made, name, value)
    return made
