"""Compares many values with what is read from their JSON, by columns. The notes are those of `RoundTrip`."""

from __future__ import annotations

from collections.abc import Callable, Collection
from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from functools import partial
from itertools import compress
from operator import attrgetter, is_, ne
from typing import Any, Final
from uuid import UUID

from pydantic import BaseModel
from pydantic_core import TzInfo

from osprotocol._foundation import limits
from osprotocol._values.inspection import columns
from osprotocol._values.inspection.columns import FIELDS_SET_OF, IrregularError, Table, flat
from osprotocol._values.inspection.kinds import SCALARS, kind_of_class
from osprotocol._values.type_metadata import Notes

FLAT: Final = SCALARS | {bytes, date, timedelta, UUID}
"""The classes whose instances have nothing that `==` does not compare."""


class SameColumns:
    """Finds the notes on values that come back with the same classes, and of which nothing is lost.

    Args:
        excluding: the classes that keep fields out of JSON.
        notes_on: gives the notes on one atom and what came back of it; None if something is lost.
    """

    def __init__(self, excluding: Collection[type], notes_on: Callable[[Any, Any], Notes | None]) -> None:
        self._excluding, self._notes_on = excluding, notes_on

    def compare(self, values: list[Any], backs: list[Any], depth: int) -> list[Notes | None]:
        """The notes on each value; None for none.

        Raises:
            IrregularError: one does not come back like that.
        """
        types = list(map(type, values))
        if types != list(map(type, backs)) or depth > limits.JSON_DEPTH:
            raise IrregularError
        if FLAT.issuperset(types):
            return _equal(values, backs)
        return columns.by_class(partial(self._of_class, depth + 1), values, backs)

    def _of_class(self, depth: int, cls: type, values: list[Any], backs: list[Any]) -> list[Notes | None]:
        if cls in FLAT or (cls is datetime and _are_plain(values)):
            return _equal(values, backs)
        if all(map(is_, values, backs)):
            return [None] * len(values)
        if cls is Decimal and all(map(Decimal.is_finite, values + backs)):
            return _equal(values, backs)
        if cls is list or cls is tuple:
            return self._sequences(values, backs, depth)
        if cls in (set, frozenset) and columns.hold_scalars(values):
            return _equal(values, backs)
        if kind_of_class(cls) == "atom":
            return self._atoms(values, backs)
        return self._records(cls, values, backs, depth)

    def _atoms(self, values: list[Any], backs: list[Any]) -> list[Notes | None]:
        found = list(map(self._notes_on, values, backs))
        if None in found:
            raise IrregularError
        return [notes or None for notes in found]

    def _records(self, cls: type, values: list[Any], backs: list[Any], depth: int) -> list[Notes | None]:
        """The notes on dicts, models or dataclasses of one class."""
        if cls in self._excluding:
            raise IrregularError
        if cls is dict:
            return self._fields(Table(values), Table(backs), depth)
        table = columns.fields_in(cls, values)
        is_dataclass = cls.__dictoffset__ and not issubclass(cls, BaseModel)
        if is_dataclass and not set(table.dicts[0]).issuperset(flat(map(columns.DICT_OF, values))):
            raise IrregularError  # an attribute that is no field may be lost
        notes = self._fields(table, columns.fields_in(cls, backs), depth)
        if issubclass(cls, BaseModel):
            given = list(map(FIELDS_SET_OF, values))
            for at in compress(range(len(given)), map(ne, given, map(FIELDS_SET_OF, backs))):
                notes[at] = {**(notes[at] or {}), "set": sorted(given[at])}
        return notes

    def _sequences(self, values: list[Any], backs: list[Any], depth: int) -> list[Notes | None]:
        sizes = list(map(len, values))
        if sizes != list(map(len, backs)):
            raise IrregularError
        found = self.compare(flat(values), flat(backs), depth)
        notes: list[Notes | None] = [None] * len(values)
        if any(found):
            for at, items in enumerate(columns.regrouped(found, sizes)):
                while items and items[-1] is None:
                    items.pop()
                if items:
                    notes[at] = {"items": [one or 0 for one in items]}
        return notes

    def _fields(self, table: Table, back: Table, depth: int) -> list[Notes | None]:
        if not (table.has_text_keys and back.has_text_keys) or table.sizes != back.sizes or table.keys != back.keys:
            raise IrregularError
        notes: list[Any] = [None] * len(table.dicts)
        for (keys, values), (_, backs) in zip(table.columns(), back.columns(), strict=True):
            found = self.compare(values, backs, depth)
            if any(found):
                rows = zip(table.beside(list(range(len(notes)))), keys, found, strict=True)
                for at, key, one in compress(rows, found):
                    notes[at] = notes[at] or {"fields": {}}
                    notes[at]["fields"][key] = one
        return notes


def _equal(values: list[Any], backs: list[Any]) -> list[Notes | None]:
    if values != backs:
        raise IrregularError
    return [None] * len(values)


def _are_plain(moments: list[datetime]) -> bool:
    """Whether JSON says all of them: they have no fold, and no zone with a name."""
    zones = list(map(attrgetter("tzinfo"), moments))
    distinct = dict(zip(map(columns.address, zones), zones, strict=True)).values()
    has_name = [zone is not None and zone is not UTC and type(zone) is not TzInfo for zone in distinct]
    return not any(has_name) and not any(map(attrgetter("fold"), moments))
