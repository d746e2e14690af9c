"""Reads iterators that may be endless, in bounded memory."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import suppress
from datetime import date, datetime
from itertools import chain, islice
from sys import getsizeof
from typing import Any, Final

from pydantic_core import PydanticSerializationError, from_json, to_json

from osprotocol import _limits
from osprotocol._values.inspection.kinds import SCALARS, kind_of_class
from osprotocol._values.inspection.traversal import PLAIN, levels_of
from osprotocol.errors import LimitExceededError

_BATCH_ITEMS: Final = 4_096
_BATCH_BYTES: Final = 65_536
_OBJECT_BYTES: Final = 300
"""What `getsizeof` leaves out of an object, such as the dict of its fields."""
_ITEM_BYTES: Final = 40
"""A number in a list."""
_FLAT: Final = PLAIN | {tuple, bytes, date, datetime}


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

    __slots__ = ("_json_bytes", "_limit_name", "_memory_bytes", "_what", "error")

    def __init__(self, what: str, limit_name: str) -> None:
        self._what, self._limit_name = what, limit_name
        self._json_bytes = self._memory_bytes = 0
        self.error: Exception | None = None

    def drain(self, lazy: Iterable[Any]) -> list[Any]:
        """All items. Until their end is reached, those that JSON keeps exactly are held as JSON, which is smaller.

        Raises:
            LimitExceededError: they are too many.
        """
        self._check_memory()
        items, held, size = iter(lazy), list[Iterable[Any]](), 1
        while batch := list(islice(items, size)):
            before = self._json_bytes + self._memory_bytes
            held.append(self._hold(batch))
            is_small = self._json_bytes + self._memory_bytes - before < _BATCH_BYTES
            size = min(2 * size, _BATCH_ITEMS) if is_small else max(size // 2, 1)
        found = list(chain.from_iterable(held))
        self._memory_bytes += _ITEM_BYTES * len(found)  # it counts against the next iterator
        return found

    def _hold(self, batch: list[Any]) -> Iterable[Any]:
        levels = list(levels_of(batch))[1:]
        are_rows = levels[0][1] == {tuple} and levels[1][1] <= SCALARS
        if are_rows or all(classes <= PLAIN for _, classes in levels):
            with suppress(PydanticSerializationError, ValueError):
                data = to_json(batch)
                if not any(dict in classes for _, classes in levels) or from_json(data) == batch:
                    self._json_bytes += len(data) - 1
                    self._check(self._what, self._json_bytes, self._limit_name)
                    return _unpacked(data, are_rows)
        for level, classes in levels:
            self._memory_bytes += sum(map(getsizeof, level)) + (0 if classes <= _FLAT else _OBJECT_BYTES * len(level))
        self._check_memory()
        return batch

    def _check_memory(self) -> None:
        self._check(f"the objects that iterators yield for the {self._what}", self._memory_bytes, "ITERATOR_BYTES")

    @staticmethod
    def _check(what: str, size: int, limit_name: str) -> None:
        if size > (limit := getattr(_limits, limit_name)):
            raise LimitExceededError(what, size, limit_name, limit)


def _unpacked(data: bytes, are_rows: bool) -> Iterator[Any]:
    yield from map(tuple, from_json(data)) if are_rows else from_json(data)
