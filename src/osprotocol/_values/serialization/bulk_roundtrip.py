"""Compares a long list of values with what was read back from their JSON, column by column.

This is the fast path of `RoundTrip` in `roundtrip.py`, and must produce the same *notes*: the facts that JSON lost and
that loading has to restore (`restoration.py` lists them). A *column* is a list of values with the same role, such as
one field of all rows, which can be compared with a few calls into C. Only values that the notes restore completely are
handled here. Anything else raises `NotColumnarError`, and `RoundTrip` then compares item by item.

`ColumnComparer.compare` splits a column by class. It takes containers and *records* (models and dataclasses) apart into
further columns, and calls itself for those, until only scalars and *atoms* (immutable values such as dates) remain.
"""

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
from osprotocol._values.inspection.columns import FIELDS_SET_OF, DictTable, NotColumnarError, flatten
from osprotocol._values.inspection.kinds import SCALARS, kind_of_class
from osprotocol._values.type_metadata import Notes

EQUALITY_SAFE_CLASSES: Final = SCALARS | {bytes, date, timedelta, UUID}
"""The classes whose instances have nothing that `==` overlooks."""


class ColumnComparer:
    """Computes the notes for values that come back with the same classes and lose nothing.

    Args:
        classes_with_exclusions: the classes that exclude some fields from JSON. They need the slow path.
        compare_atom: takes a value without parts, such as a datetime, and what was read back for it. It returns the
            notes, or None if something is lost.
    """

    def __init__(
        self, classes_with_exclusions: Collection[type], compare_atom: Callable[[Any, Any], Notes | None]
    ) -> None:
        self._classes_with_exclusions, self._compare_atom = classes_with_exclusions, compare_atom

    def compare(self, values: list[Any], loaded: list[Any], depth: int) -> list[Notes | None]:
        """Return the notes for each value, with None for a value that needs none.

        Args:
            values: the original values.
            loaded: what was read back for each of them, in the same order.
            depth: how deeply the values are nested.

        Raises:
            NotColumnarError: a value comes back different, or has to be compared by the slow path.
        """
        types = list(map(type, values))
        if types != list(map(type, loaded)) or depth > limits.JSON_DEPTH:
            raise NotColumnarError
        if EQUALITY_SAFE_CLASSES.issuperset(types):
            return _require_equal(values, loaded)
        return columns.map_by_class(partial(self._compare_class, depth + 1), values, loaded)

    def _compare_class(self, depth: int, cls: type, values: list[Any], loaded: list[Any]) -> list[Notes | None]:
        """Return the notes for values that all have the class `cls`."""
        if cls in EQUALITY_SAFE_CLASSES or (cls is datetime and _are_plain_datetimes(values)):
            return _require_equal(values, loaded)
        # The very same objects came back, as enum members do.
        if all(map(is_, values, loaded)):
            return [None] * len(values)
        # NaN and infinity are left to `_compare_atoms`.
        if cls is Decimal and all(map(Decimal.is_finite, values + loaded)):
            return _require_equal(values, loaded)
        if cls is list or cls is tuple:
            return self._compare_sequences(values, loaded, depth)
        if cls in (set, frozenset) and columns.hold_only_scalars(values):
            return _require_equal(values, loaded)
        if kind_of_class(cls) == "atom":
            return self._compare_atoms(values, loaded)
        return self._compare_records(cls, values, loaded, depth)

    def _compare_atoms(self, values: list[Any], loaded: list[Any]) -> list[Notes | None]:
        """Return the notes for values without parts, which are compared one at a time."""
        all_notes = list(map(self._compare_atom, values, loaded))
        if None in all_notes:
            raise NotColumnarError
        # None has two meanings: from `_compare_atom` it is a failure, and in the result it stands for empty notes.
        return [notes or None for notes in all_notes]

    def _compare_records(self, cls: type, values: list[Any], loaded: list[Any], depth: int) -> list[Notes | None]:
        """Return the notes for dicts, models or dataclasses of one class."""
        if cls in self._classes_with_exclusions:
            raise NotColumnarError
        if cls is dict:
            return self._compare_tables(DictTable(values), DictTable(loaded), depth)
        # This raises NotColumnarError for any class other than a model or a dataclass.
        table = columns.field_table(cls, values)
        is_dataclass_with_dict = cls.__dictoffset__ and not issubclass(cls, BaseModel)
        # The first row has the names of the fields. Flattening the instance dicts yields the names of all attributes.
        if is_dataclass_with_dict and not set(table.dicts[0]).issuperset(flatten(map(columns.DICT_OF, values))):
            raise NotColumnarError  # An attribute that is not a field may be lost.
        notes = self._compare_tables(table, columns.field_table(cls, loaded), depth)
        if issubclass(cls, BaseModel):
            # Where a model's set of explicitly set fields comes back different, record the original one.
            fields_sets = list(map(FIELDS_SET_OF, values))
            differs = map(ne, fields_sets, map(FIELDS_SET_OF, loaded))
            for index in compress(range(len(fields_sets)), differs):
                notes[index] = {**(notes[index] or {}), "set": sorted(fields_sets[index])}
        return notes

    def _compare_sequences(self, values: list[Any], loaded: list[Any], depth: int) -> list[Notes | None]:
        """Return the notes for lists or tuples, by comparing all their items as one column."""
        sizes = list(map(len, values))
        if sizes != list(map(len, loaded)):
            raise NotColumnarError
        item_notes = self.compare(flatten(values), flatten(loaded), depth)
        notes: list[Notes | None] = [None] * len(values)
        if any(item_notes):
            for index, items in enumerate(columns.unflatten(item_notes, sizes)):
                # As in `RoundTrip`, the list of notes ends at the last item that has any, and 0 stands for none.
                while items and items[-1] is None:
                    items.pop()
                if items:
                    notes[index] = {"items": [note or 0 for note in items]}
        return notes

    def _compare_tables(self, table: DictTable, loaded_table: DictTable, depth: int) -> list[Notes | None]:
        """Return the notes for each row of a table, by comparing its columns with those of the loaded table."""
        if (
            not (table.has_text_keys and loaded_table.has_text_keys)
            or table.sizes != loaded_table.sizes
            or table.keys != loaded_table.keys
        ):
            raise NotColumnarError
        notes: list[Any] = [None] * len(table.dicts)
        for (keys, values), (_, loaded) in zip(table.columns(), loaded_table.columns(), strict=True):
            column_notes = self.compare(values, loaded, depth)
            if any(column_notes):
                row_indexes = table.align_with_column(list(range(len(notes))))
                cells = zip(row_indexes, keys, column_notes, strict=True)
                # Visit only the values that have notes, and file each under its row and key.
                for row_index, key, note in compress(cells, column_notes):
                    notes[row_index] = notes[row_index] or {"fields": {}}
                    notes[row_index]["fields"][key] = note
        return notes


def _require_equal(values: list[Any], loaded: list[Any]) -> list[Notes | None]:
    """Return None as the notes of each value if the lists are equal, and raise `NotColumnarError` otherwise."""
    if values != loaded:
        raise NotColumnarError
    return [None] * len(values)


def _are_plain_datetimes(datetimes: list[datetime]) -> bool:
    """Return whether JSON fully describes these datetimes: none has a fold, or a time zone with a name.

    `TzInfo` is the fixed offset that pydantic itself reads from JSON.
    """
    zones = list(map(attrgetter("tzinfo"), datetimes))
    # Most datetimes share a few zone objects, so check each object only once.
    distinct = dict(zip(map(columns.object_id, zones), zones, strict=True)).values()
    has_name = [zone is not None and zone is not UTC and type(zone) is not TzInfo for zone in distinct]
    return not any(has_name) and not any(map(attrgetter("fold"), datetimes))
