"""What a value consists of, found without a call in Python for each of its parts."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import accumulate, chain, compress, repeat
from operator import attrgetter, is_
from typing import Any, Final

from pydantic import BaseModel

from osprotocol import _limits
from osprotocol._values.kinds import SCALARS, fields_of, kind_of_class

PLAIN: Final = SCALARS | {list, dict}
"""The classes of JSON's own values."""
_HOLDERS: Final = ("sequence", "set", "mapping", "record")
_LEVELS: Final = 4 * _limits.JSON_DEPTH
_NOT_STRUCTURE: Final = bytes(set(range(256)) - set(b'"[]{}'))
_STEPS: Final = dict(zip(b"[{]}", (1, 1, -1, -1), strict=True))


def levels_of(value: Any) -> Iterator[tuple[list[Any], set[type]]]:
    """A value, then its parts, then their parts, each time with their classes. Keys count as parts."""
    level, seen = [value], set[int]()
    for _ in range(_LEVELS):
        types = list(map(type, level))
        classes = set(types)
        yield level, classes
        holders = [cls for cls in classes - SCALARS if kind_of_class(cls) in _HOLDERS]
        if not holders:
            return
        below: list[Any] = []
        for cls in holders:
            group = level if len(classes) == 1 else list(compress(level, map(is_, types, repeat(cls))))
            ids = set(map(id, group))
            if len(ids) < len(group) or not seen.isdisjoint(ids):
                group = list({id(one): one for one in group if id(one) not in seen}.values())
            seen |= ids
            below += _parts(cls, group)
        level = below


def _parts(cls: type, values: list[Any]) -> Iterable[Any]:
    """The parts of values of one class."""
    kind = kind_of_class(cls)
    if kind in ("sequence", "set"):
        return chain.from_iterable(values)
    if kind == "mapping":
        return chain(chain.from_iterable(values), chain.from_iterable(map(cls.values, values)))  # type: ignore[attr-defined]
    if issubclass(cls, BaseModel):
        extras = filter(None, map(getattr, values, repeat("__pydantic_extra__"), repeat(None)))
        return chain.from_iterable(map(dict.values, chain(map(attrgetter("__dict__"), values), extras)))
    return chain.from_iterable(map(dict.values, map(fields_of, values)))


def classes_in(value: Any) -> set[type]:
    """The classes of a value and of everything in it."""
    cls = type(value)
    if cls is list or cls is dict:  # most values are flat
        found = set(map(type, value if cls is list else chain(value, value.values())))
        if found <= SCALARS:
            return found | {cls}
    found = set()
    for _, classes in levels_of(value):
        found |= classes
    return found


def is_too_deep(data: bytes) -> bool:
    """Whether JSON text is nested deeper than JSON_DEPTH."""
    if data.count(b"[") + data.count(b"{") <= _limits.JSON_DEPTH:
        return False
    structure = data.replace(b"\\\\", b"").replace(b'\\"', b"").translate(None, _NOT_STRUCTURE).replace(b'""', b"")
    brackets = b"".join(structure.split(b'"')[::2])
    return max(accumulate(map(_STEPS.__getitem__, brackets)), default=0) > _limits.JSON_DEPTH
