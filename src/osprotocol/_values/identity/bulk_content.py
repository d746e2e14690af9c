"""Reads long lists and dicts for a digest much faster than `ContentReader` does, with exactly the same result.

`ContentReader` (`content.py`) makes a Python call for each part of a value. It returns the value's *content*, the JSON
data that stands for it, and collects *facts* as (path, description): classes and other details in `types`, and the keys
of dicts in `keys`. A *path* is a nested pair (path of the parent, key), with None for the root.

`BulkContentReader` instead hands each long container to a `_ColumnReader`. That works on *columns*: many values side by
side, such as one field of all rows, which compiled functions like `map` process together. If anything does not fit, it
raises `NotColumnarError`, and the container is read item by item.

A digest needs only the `repr` of each fact, called a *line* here, so `_ColumnReader` builds the lines directly as
strings. A tuple at ``value[0]`` has the line ``((None, 0), 'tuple')``.

Any change to `ContentReader` must be mirrored here; `tests/values/test_columns.py` checks that the two agree. A
*record* is a model or dataclass, an *atom* is an immutable value without parts, and an *address* is an object's
`object_id`.
"""

import json
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from functools import partial
from itertools import compress, repeat
from operator import contains, itemgetter, setitem
from typing import Any, Final
from uuid import UUID

from pydantic import BaseModel
from pydantic_core import PydanticSerializationError, from_json, to_json

from osprotocol._foundation import limits
from osprotocol._values.identity.content import NEWER_FIELDS, ContentReader, Path
from osprotocol._values.inspection import columns
from osprotocol._values.inspection.columns import (
    FIELDS_SET_OF,
    MIN_BULK_ITEMS,
    DictTable,
    NotColumnarError,
    exhaust,
    flatten,
    hold_only_scalars,
    object_id,
)
from osprotocol._values.inspection.kinds import SCALARS, kind_of_class

_JSON_ATOMS: Final = frozenset((date, datetime, time, timedelta, Decimal, UUID))
"""The immutable classes whose content is just what pydantic writes, so that a whole column can be converted at once."""


class BulkContentReader(ContentReader):
    """A `ContentReader` without a limit on parts, which reads long containers by columns.

    Its `types` and `keys` are incomplete. Use `type_lines` and `key_lines` instead.
    """

    __slots__ = ("_column_key_lines", "_column_type_lines", "_may_use_columns")

    def __init__(self, *, is_portable: bool = False) -> None:
        super().__init__(is_portable=is_portable)
        self._column_type_lines: list[str] = []
        self._column_key_lines: list[str] = []
        # After one failure, columns are not tried again. Otherwise every nested list would repeat the failed work.
        self._may_use_columns = True

    @property
    def type_lines(self) -> list[str]:
        """The `repr` of every fact that `ContentReader` would have in `types`, in no particular order."""
        return [*map(repr, self.types), *self._column_type_lines]

    @property
    def key_lines(self) -> list[str]:
        """The `repr` of every fact that `ContentReader` would have in `keys`, in no particular order."""
        return [*map(repr, self.keys), *self._column_key_lines]

    def _read_items(self, items: Any, keys: Any, path: Path) -> list[Any]:
        """Override `ContentReader._read_items`, to try columns first for a long container."""
        if len(items) >= MIN_BULK_ITEMS and self._may_use_columns:
            reader, parent_path = _ColumnReader(), repr(path)
            try:
                paths = [f"({parent_path}, {key!r})" for key in keys]
                # This calls ``reader.read(values, paths, ancestor_ids, in_record)``.
                contents = columns.with_gc_paused(
                    reader.read, list(items), paths, (self._ancestor_ids,), self._record_depth > 0
                )
            except NotColumnarError:
                self._may_use_columns = False
            else:
                self._column_type_lines += reader.types
                self._column_key_lines += reader.keys
                self.has_secret |= reader.has_secret
                return contents
        return super()._read_items(items, keys, path)


class ParsedJsonReader(BulkContentReader):
    """A reader for the arguments of a task, which were just parsed from JSON and so are their own content.

    It collects no facts, not even `keys`.
    """

    __slots__ = ()

    def read(self, value: Any, path: Path = None) -> Any:
        return value


class _ColumnReader:
    """Reads the items of one container by columns. Its findings are discarded if it raises `NotColumnarError`.

    The methods share three arguments. `paths` has the `repr` of each value's path. `ancestor_ids` has, for each
    enclosing level, the addresses of its containers; the first set has those of all levels outside this reader.
    `in_record` says whether the values are inside a model or dataclass.

    Attributes:
        types: the lines for `ContentReader.types`.
        keys: the lines for `ContentReader.keys`.
        has_secret: whether a secret such as a `SecretStr` was found.
    """

    def __init__(self) -> None:
        self.types: list[str] = []
        self.keys: list[str] = []
        self.has_secret = False

    def read(
        self, values: list[Any], paths: list[str], ancestor_ids: tuple[set[int], ...], in_record: bool
    ) -> list[Any]:
        """Return the content of each value in a column.

        Raises:
            NotColumnarError: a value cannot be read by columns, for example because it is not data, contains itself or
                is very deeply nested.
        """
        # The first set has one address for each outer level, and each further set is one level.
        depth = len(ancestor_ids[0]) + len(ancestor_ids)
        if depth > limits.JSON_DEPTH:
            raise NotColumnarError
        return columns.map_by_class(partial(self._read_same_class, ancestor_ids, in_record), values, paths)

    def _read_same_class(
        self, ancestor_ids: tuple[set[int], ...], in_record: bool, cls: type, values: list[Any], paths: list[str]
    ) -> list[Any]:
        """Return the content of each value in a column whose values all have the class `cls`."""
        if cls in SCALARS:
            return values
        kind = kind_of_class(cls)
        if kind == "atom":
            return self._read_atoms(cls, values, paths)
        if cls in (set, frozenset) and hold_only_scalars(values):
            self.types += _lines(paths, cls.__name__)
            return _sorted_members(values)
        ids = set(map(object_id, values))
        if not all(map(ids.isdisjoint, ancestor_ids)):
            raise NotColumnarError  # A value may contain itself.
        ancestor_ids = (*ancestor_ids, ids)
        if cls is dict:
            return self._read_dicts(DictTable(values), paths, ancestor_ids, in_record)
        # As in `ContentReader.read`, every class except `list` and `dict` gets a line.
        if cls is not list:
            self.types += _lines(paths, cls.__name__)
        if cls is list or cls is tuple:
            return self._read_sequences(values, paths, ancestor_ids, in_record)
        # `ContentReader` has a special rule for the fields of these classes.
        if (cls.__module__, cls.__name__) in NEWER_FIELDS:
            raise NotColumnarError
        # This raises NotColumnarError for anything other than models and dataclasses.
        table = columns.field_table(cls, values)
        if not table.has_text_keys:
            raise NotColumnarError
        if issubclass(cls, BaseModel):
            self._add_lines_for_set_fields(cls, values, paths)
        return self._read_fields(table, paths, ancestor_ids, in_record=True)

    def _add_lines_for_set_fields(self, cls: type[BaseModel], models: list[Any], paths: list[str]) -> None:
        """Add the line ``((path, name), 'set')`` for each optional field that a model has explicitly set."""
        fields_sets = list(map(FIELDS_SET_OF, models))
        for name, field in cls.__pydantic_fields__.items():
            if not field.is_required():
                paths_with_field = compress(paths, map(contains, fields_sets, repeat(name)))
                suffix = f", {name!r}), 'set')"
                self.types += [f"(({path}{suffix}" for path in paths_with_field]

    def _read_sequences(
        self, values: list[Any], paths: list[str], ancestor_ids: tuple[set[int], ...], in_record: bool
    ) -> list[Any]:
        """Return the content of each list or tuple, by reading the items of all of them as one column."""
        if hold_only_scalars(values):
            return values if type(values[0]) is list else list(map(list, values))
        sizes = list(map(len, values))
        item_paths = [f"({path}, {index})" for path, size in zip(paths, sizes, strict=True) for index in range(size)]
        return columns.unflatten(self.read(flatten(values), item_paths, ancestor_ids, in_record), sizes)

    def _read_dicts(
        self, table: DictTable, paths: list[str], ancestor_ids: tuple[set[int], ...], in_record: bool
    ) -> list[Any]:
        """Add a line with the sorted keys of each non-empty dict, and return the content of each dict."""
        # As in `ContentReader._read_mapping`, the keys of a dict inside a record count among the types.
        lines = self.types if in_record else self.keys
        if table.names:  # All dicts have the same keys.
            lines += _lines(paths, repr(sorted(table.names)))
        elif table.has_text_keys:
            # The description is itself the `repr` of a list, so the line has a `repr` of a `repr`.
            lines += [
                f"({path}, {repr(sorted(mapping))!r})"
                for path, mapping in zip(paths, table.dicts, strict=True)
                if mapping
            ]
        else:
            raise NotColumnarError
        return self._read_fields(table, paths, ancestor_ids, in_record)

    def _read_fields(
        self, table: DictTable, paths: list[str], ancestor_ids: tuple[set[int], ...], in_record: bool
    ) -> list[Any]:
        """Return a copy of each dict in a table, with its values replaced by their content."""
        rows = list(map(dict.copy, table.dicts))
        # `align_with_column` takes one entry per dict, and returns for each value in a column the entry of its dict.
        for keys, values in table.columns():
            classes = set(map(type, values))
            # Scalars and lists of scalars are their own content, and add no lines.
            if not (classes <= SCALARS or (classes == {list} and hold_only_scalars(values))):
                field_paths = [
                    f"({path}, {key!r})" for path, key in zip(table.align_with_column(paths), keys, strict=True)
                ]
                contents = self.read(values, field_paths, ancestor_ids, in_record)
                # For each value in the column: ``row[key] = content``.
                exhaust(map(setitem, table.align_with_column(rows), keys, contents))
        return rows

    def _read_atoms(self, cls: type, values: list[Any], paths: list[str]) -> list[Any]:
        """Add a line for each atom of the class `cls`, and return the content of each atom."""
        if cls not in _JSON_ATOMS:
            return self._read_distinct(values, paths)
        if cls is datetime or cls is time:
            # This description must equal that of `_describe_type` in `content.py`.
            descriptions = [f"{cls.__name__} {getattr(value.tzinfo, 'key', '')} {value.fold}" for value in values]
            self.types += [f"({path}, {description!r})" for path, description in zip(paths, descriptions, strict=True)]
        else:
            self.types += _lines(paths, cls.__name__)
        try:
            contents: list[Any] = from_json(to_json(values))
        except PydanticSerializationError, ValueError:
            raise NotColumnarError from None
        return contents

    def _read_distinct(self, values: list[Any], paths: list[str]) -> list[Any]:
        """Read a column of other immutable values, such as enum members, reading each distinct object once."""
        reader = ContentReader(is_portable=True)
        addresses = list(map(object_id, values))
        value_by_address = dict(zip(addresses, values, strict=True))
        content_by_address = {address: reader.read(value) for address, value in value_by_address.items()}
        # The result for such a value depends on `is_portable`, which this class does not know.
        if reader.is_version_dependent:
            raise NotColumnarError
        # The value of an enum member can have parts of its own, whose facts would need their real paths.
        if len(reader.types) != len(content_by_address) or reader.keys or reader.live:
            raise NotColumnarError
        # Each distinct value has added exactly one fact, so the facts are in the order of `content_by_address`.
        description_by_address = {
            address: repr(description)
            for address, (_, description) in zip(content_by_address, reader.types, strict=True)
        }
        self.types += [
            f"({path}, {description_by_address[address]})" for path, address in zip(paths, addresses, strict=True)
        ]
        self.has_secret |= reader.has_secret
        return list(map(content_by_address.__getitem__, addresses))


def _sorted_members(sets: list[Any]) -> list[Any]:
    """Return the members of each set of scalars as a list, sorted by their JSON as `ContentReader` sorts them."""
    members, sizes = flatten(sets), list(map(len, sets))
    # One call writes all members, one per line between two brackets. JSON escapes the line breaks inside strings.
    texts = json.dumps(members, separators=("\n", ":"))[1:-1].split("\n")
    text_of, member_of = itemgetter(0), itemgetter(1)
    pairs_of_each_set = columns.unflatten(zip(texts, members, strict=False), sizes)
    sorted_pairs = flatten(map(partial(sorted, key=text_of), pairs_of_each_set))
    return columns.unflatten(map(member_of, sorted_pairs), sizes)


def _lines(paths: list[str], text: str) -> list[str]:
    """Return ``repr((path, text))`` for each path, given the `repr` of the paths."""
    suffix = f", {text!r})"
    return [f"({path}{suffix}" for path in paths]
