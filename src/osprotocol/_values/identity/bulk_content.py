"""Reads all of a value for a digest, with long lists and dicts by columns. The result is that of `Content`."""

from __future__ import annotations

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
from osprotocol._values.identity.content import NEWER_FIELDS, Content, Path
from osprotocol._values.inspection import columns
from osprotocol._values.inspection.columns import (
    FIELDS_SET_OF,
    MANY,
    IrregularError,
    Table,
    address,
    exhaust,
    flat,
    hold_scalars,
)
from osprotocol._values.inspection.kinds import SCALARS, kind_of_class

_WRITTEN: Final = frozenset((date, datetime, time, timedelta, Decimal, UUID))
"""The atoms whose content is their JSON."""


class WholeContent(Content):
    """A `Content` without a limit. Its `types` and `keys` are in `type_lines` and `key_lines`."""

    __slots__ = ("_is_regular", "_read_keys", "_read_types")

    def __init__(self, *, is_portable: bool = False) -> None:
        super().__init__(is_portable=is_portable)
        self._read_types: list[str] = []
        self._read_keys: list[str] = []
        self._is_regular = True  # or each list in one that is not would be tried again

    @property
    def type_lines(self) -> list[str]:
        """The `repr` of each of the `types`, in any order."""
        return [*map(repr, self.types), *self._read_types]

    @property
    def key_lines(self) -> list[str]:
        """The `repr` of each of the `keys`, in any order."""
        return [*map(repr, self.keys), *self._read_keys]

    def _items(self, items: Any, keys: Any, path: Path) -> list[Any]:
        if len(items) >= MANY and self._is_regular:
            reader, parent = _Columns(), repr(path)
            try:
                paths = [f"({parent}, {key!r})" for key in keys]
                found = columns.without_collections(reader.read, list(items), paths, (self._open,), self._records > 0)
            except IrregularError:
                self._is_regular = False
            else:
                self._read_types += reader.types
                self._read_keys += reader.keys
                self.has_secret |= reader.has_secret
                return found
        return super()._items(items, keys, path)


class PlainContent(WholeContent):
    """For values that were just parsed from JSON, and so are their own content. It does not collect their `keys`."""

    __slots__ = ()

    def read(self, value: Any, path: Path = None) -> Any:
        return value


class _Columns:
    """Reads columns. A path is its `repr` here, and `above` has the addresses of the values' holders, by level."""

    def __init__(self) -> None:
        self.types: list[str] = []
        self.keys: list[str] = []
        self.has_secret = False

    def read(self, values: list[Any], paths: list[str], above: tuple[set[int], ...], in_record: bool) -> list[Any]:
        """The content of each value.

        Raises:
            IrregularError: one has something that is not data, contains itself, or is very deep.
        """
        if len(above[0]) + len(above) > limits.JSON_DEPTH:
            raise IrregularError
        return columns.by_class(partial(self._of_class, above, in_record), values, paths)

    def _of_class(
        self, above: tuple[set[int], ...], in_record: bool, cls: type, values: list[Any], paths: list[str]
    ) -> list[Any]:
        if cls in SCALARS:
            return values
        kind = kind_of_class(cls)
        if kind == "atom":
            return self._atoms(cls, values, paths)
        if cls in (set, frozenset) and hold_scalars(values):
            self.types += _lines(paths, cls.__name__)
            return _sorted_members(values)
        ids = set(map(address, values))
        if not all(map(ids.isdisjoint, above)):
            raise IrregularError
        above = (*above, ids)
        if cls is dict:
            return self._dicts(Table(values), paths, above, in_record)
        if cls is not list:
            self.types += _lines(paths, cls.__name__)
        if cls is list or cls is tuple:
            return self._sequences(values, paths, above, in_record)
        if (cls.__module__, cls.__name__) in NEWER_FIELDS:
            raise IrregularError
        table = columns.fields_in(cls, values)
        if not table.has_text_keys:
            raise IrregularError
        if issubclass(cls, BaseModel):
            given = list(map(FIELDS_SET_OF, values))
            for name in [name for name, field in cls.__pydantic_fields__.items() if not field.is_required()]:
                rest = f", {name!r}), 'set')"
                self.types += [f"(({path}{rest}" for path in compress(paths, map(contains, given, repeat(name)))]
        return self._fields(table, paths, above, True)

    def _sequences(
        self, values: list[Any], paths: list[str], above: tuple[set[int], ...], in_record: bool
    ) -> list[Any]:
        if hold_scalars(values):
            return values if type(values[0]) is list else list(map(list, values))
        sizes = list(map(len, values))
        below = [f"({path}, {index})" for path, size in zip(paths, sizes, strict=True) for index in range(size)]
        return columns.regrouped(self.read(flat(values), below, above, in_record), sizes)

    def _dicts(self, table: Table, paths: list[str], above: tuple[set[int], ...], in_record: bool) -> list[Any]:
        lines = self.types if in_record else self.keys
        if table.names:
            lines += _lines(paths, repr(sorted(table.names)))
        elif table.has_text_keys:
            lines += [f"({path}, {repr(sorted(one))!r})" for path, one in zip(paths, table.dicts, strict=True) if one]
        else:
            raise IrregularError
        return self._fields(table, paths, above, in_record)

    def _fields(self, table: Table, paths: list[str], above: tuple[set[int], ...], in_record: bool) -> list[Any]:
        found = list(map(dict.copy, table.dicts))
        for keys, values in table.columns():
            classes = set(map(type, values))
            if not (classes <= SCALARS or (classes == {list} and hold_scalars(values))):
                below = [f"({path}, {key!r})" for path, key in zip(table.beside(paths), keys, strict=True)]
                contents = self.read(values, below, above, in_record)
                exhaust(map(setitem, table.beside(found), keys, contents))
        return found

    def _atoms(self, cls: type, values: list[Any], paths: list[str]) -> list[Any]:
        if cls not in _WRITTEN:
            return self._distinct(values, paths)
        if cls is datetime or cls is time:
            texts = [f"{cls.__name__} {getattr(one.tzinfo, 'key', '')} {one.fold}" for one in values]
            self.types += [f"({path}, {text!r})" for path, text in zip(paths, texts, strict=True)]
        else:
            self.types += _lines(paths, cls.__name__)
        try:
            contents: list[Any] = from_json(to_json(values))
        except (PydanticSerializationError, ValueError):
            raise IrregularError from None
        return contents

    def _distinct(self, values: list[Any], paths: list[str]) -> list[Any]:
        """Each object is read once: the members of an enum are few."""
        content, ids = Content(is_portable=True), list(map(address, values))
        contents = {key: content.read(one) for key, one in dict(zip(ids, values, strict=True)).items()}
        if content.has_legacy_digest:
            raise IrregularError
        if len(content.types) != len(contents) or content.keys or content.live:  # in the value of an enum
            raise IrregularError
        texts = {key: repr(text) for key, (_, text) in zip(contents, content.types, strict=True)}
        self.types += [f"({path}, {texts[key]})" for path, key in zip(paths, ids, strict=True)]
        self.has_secret |= content.has_secret
        return list(map(contents.__getitem__, ids))


def _sorted_members(sets: list[Any]) -> list[Any]:
    """Those of each set, in the order of their JSON."""
    members, sizes = flat(sets), list(map(len, sets))
    texts = json.dumps(members, separators=("\n", ":"))[1:-1].split("\n")  # no scalar has a line break
    pairs = columns.regrouped(zip(texts, members, strict=False), sizes)
    return columns.regrouped(map(itemgetter(1), flat(map(partial(sorted, key=itemgetter(0)), pairs))), sizes)


def _lines(paths: list[str], text: str) -> list[str]:
    rest = f", {text!r})"
    return [f"({path}{rest}" for path in paths]
