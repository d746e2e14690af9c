"""What a value consists of, found without a call in Python for each of its parts."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import suppress
from itertools import chain, repeat
from typing import Any, Final

from pydantic import BaseModel

from osprotocol._foundation import limits
from osprotocol._values.inspection.columns import DICT_OF, MANY, IrregularError, address, exhaust, fields_in, flat
from osprotocol._values.inspection.kinds import SCALARS, fields_of, kind_of_class

PLAIN: Final = SCALARS | {list, dict}
"""The classes of JSON's own values."""
_HOLDERS: Final = ("sequence", "set", "mapping", "record")
_LEVELS: Final = 4 * limits.JSON_DEPTH
_PLAIN_LEVELS: Final = 12
_PLAIN_PARTS: Final = 50_000
_NOT_STRUCTURE: Final = bytes(set(range(256)) - set(b'"[]{}'))
_AS_LISTS: Final = bytes.maketrans(b"{}", b"[]")


def levels_of(value: Any) -> Iterator[tuple[list[Any], set[type]]]:
    """A value, then its parts, then their parts, each time with their classes. Keys count as parts."""
    level, seen = [value], set[int]()
    for _ in range(_LEVELS):
        classes = set(map(type, level))
        yield level, classes
        holders = [cls for cls in classes - SCALARS if kind_of_class(cls) in _HOLDERS]
        if not holders:
            return
        below: list[Any] = []
        for cls in holders:
            group = level if len(classes) == 1 else [one for one in level if type(one) is cls]
            ids = set(map(address, group))
            if len(ids) < len(group) or not seen.isdisjoint(ids):
                group = list(
                    {key: one for key, one in zip(map(address, group), group, strict=True) if key not in seen}.values()
                )
            seen |= ids
            exhaust(map(below.extend, _parts(cls, group)))
        level = below


def _parts(cls: type, values: list[Any]) -> Iterable[Iterable[Any]]:
    """The parts of values of one class, in groups."""
    kind = kind_of_class(cls)
    if kind in ("sequence", "set"):
        return values
    if kind == "mapping":
        return chain(values, map(cls.values, values))  # type: ignore[attr-defined]
    if issubclass(cls, BaseModel):
        extras = filter(None, map(getattr, values, repeat("__pydantic_extra__"), repeat(None)))
        return map(dict.values, chain(map(DICT_OF, values), extras))
    if len(values) >= MANY:
        with suppress(IrregularError):
            return map(dict.values, fields_in(cls, values).dicts)
    return map(dict.values, map(fields_of, values))


def classes_in(value: Any) -> set[type]:
    """The classes of a value and of everything in it."""
    cls = type(value)
    if cls is list or cls is dict:
        parts = value if cls is list else [*value, *value.values()]
        if (found := _plain_classes_in(parts)) is not None:
            return found | {cls}
    found = set()
    for _, classes in levels_of(value):
        found |= classes
    return found


def _plain_classes_in(level: list[Any]) -> set[type] | None:
    """The classes in JSON's own values; None if there are others. Limits take the place of a check for cycles."""
    found = set[type]()
    for _ in range(_PLAIN_LEVELS):
        classes = set(map(type, level))
        found |= classes
        if not found <= PLAIN:
            return None
        if classes <= SCALARS:
            return found
        lists = [part for part in level if type(part) is list] if list in classes else []
        dicts = [part for part in level if type(part) is dict] if dict in classes else []
        if sum(map(len, lists)) + sum(map(len, dicts)) > _PLAIN_PARTS:
            return None
        found.update(map(type, flat(dicts)))
        level = flat(chain(lists, map(dict.values, dicts)))
    return None


def is_too_deep(data: bytes) -> bool:
    """Whether JSON text is nested deeper than JSON_DEPTH."""
    if data.count(b"[") + data.count(b"{") <= limits.JSON_DEPTH:
        return False
    if b"\\" in data:
        data = data.replace(b"\\\\", b"").replace(b'\\"', b"")
    structure = data.translate(_AS_LISTS, _NOT_STRUCTURE)
    if 2 * structure.count(b'""') != structure.count(b'"'):  # a text has a bracket
        structure = b"".join(structure.replace(b'""', b"").split(b'"')[::2])
    brackets = structure.translate(None, b'"')
    for _ in range(limits.JSON_DEPTH):
        brackets = brackets.replace(b"[]", b"")  # the innermost level
        if not brackets:
            return False
    return True
