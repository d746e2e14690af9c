"""Walks nested values level by level, without a Python call for each part.

Stored values and arguments are first scanned for the classes in them, because a value that has only JSON's own classes
can skip most checks. That scan must be fast for large values, so it handles all parts at one depth together, with the
helpers of `columns.py`. A *part* is an item or key of a container, or a field of a record such as a model or a
dataclass; `kinds.py` defines these kinds.
"""

from collections.abc import Iterable, Iterator
from contextlib import suppress
from itertools import chain, repeat
from typing import Any, Final

from pydantic import BaseModel

from osprotocol._foundation import limits
from osprotocol._values.inspection.columns import (
    DICT_OF,
    MIN_BULK_ITEMS,
    NotColumnarError,
    exhaust,
    field_table,
    flatten,
    object_id,
)
from osprotocol._values.inspection.kinds import SCALARS, fields_of, kind_of_class

JSON_CLASSES: Final = SCALARS | {list, dict}
"""The classes of JSON's own values."""
_CONTAINER_KINDS: Final = ("sequence", "set", "mapping", "record")
"""The kinds of values that have parts."""
_MAX_LEVELS: Final = 4 * limits.JSON_DEPTH
"""The depth at which `levels_of` stops."""
_MAX_FAST_PATH_LEVELS: Final = 12
"""The depth at which `_plain_classes_in` gives up."""
_MAX_FAST_PATH_PARTS: Final = 50_000
"""The number of parts on one level above which `_plain_classes_in` gives up."""
_NON_STRUCTURAL_BYTES: Final = bytes(set(range(256)) - set(b'"[]{}'))
"""Every byte except quotes, brackets and braces."""
_BRACES_TO_BRACKETS: Final = bytes.maketrans(b"{}", b"[]")
"""Translates braces to brackets, so that objects and lists count alike."""


def levels_of(value: Any) -> Iterator[tuple[list[Any], set[type]]]:
    """Yield the levels of a value breadth-first, each as a list of values and the set of their classes.

    The first level is the value itself, the second its parts, and so on. The keys of a mapping count as parts. A
    container that occurs several times is expanded only once, so cycles end. For ``{"a": [1, 2]}``, the levels are
    ``[{"a": [1, 2]}]``, ``["a", [1, 2]]`` and ``[1, 2]``. Levels beyond `_MAX_LEVELS` are silently left out.
    """
    level, expanded_addresses = [value], set[int]()
    for _ in range(_MAX_LEVELS):
        classes = set(map(type, level))
        yield level, classes
        container_classes = [cls for cls in classes - SCALARS if kind_of_class(cls) in _CONTAINER_KINDS]
        if not container_classes:
            return
        next_level: list[Any] = []
        for cls in container_classes:
            group = level if len(classes) == 1 else [part for part in level if type(part) is cls]
            addresses = set(map(object_id, group))
            # Drop the containers that occur twice on this level, or were expanded on an earlier one.
            if len(addresses) < len(group) or not expanded_addresses.isdisjoint(addresses):
                container_by_address = dict(zip(map(object_id, group), group, strict=True))
                group = [
                    container
                    for address, container in container_by_address.items()
                    if address not in expanded_addresses
                ]
            expanded_addresses |= addresses
            exhaust(map(next_level.extend, _part_groups(cls, group)))
        level = next_level


def _part_groups(cls: type, values: list[Any]) -> Iterable[Iterable[Any]]:
    """Return iterables that together yield all parts of some values of one class."""
    kind = kind_of_class(cls)
    if kind in ("sequence", "set"):
        return values
    if kind == "mapping":
        # Iterating over the mappings themselves yields their keys.
        return chain(values, map(cls.values, values))  # type: ignore[attr-defined]
    if issubclass(cls, BaseModel):
        extras = filter(None, map(getattr, values, repeat("__pydantic_extra__"), repeat(None)))
        return map(dict.values, chain(map(DICT_OF, values), extras))
    # What remains are the other records, such as dataclasses. Many of them are read faster as a table.
    if len(values) >= MIN_BULK_ITEMS:
        with suppress(NotColumnarError):
            return map(dict.values, field_table(cls, values).dicts)
    return map(dict.values, map(fields_of, values))


def classes_in(value: Any) -> set[type]:
    """Return the classes of a value and of everything nested in it, including the keys of mappings."""
    cls = type(value)
    if cls is list or cls is dict:
        parts = value if cls is list else [*value, *value.values()]
        if (all_classes := _plain_classes_in(parts)) is not None:
            return all_classes | {cls}
    all_classes = set()
    for _, classes in levels_of(value):
        all_classes |= classes
    return all_classes


def _plain_classes_in(level: list[Any]) -> set[type] | None:
    """Return the classes in some values if all are JSON's own; None if the caller must use `levels_of` instead.

    This fast path saves the cost of detecting cycles. It gives up on deep or large values instead, and when it meets
    another class.
    """
    all_classes = set[type]()
    for _ in range(_MAX_FAST_PATH_LEVELS):
        classes = set(map(type, level))
        all_classes |= classes
        if not all_classes <= JSON_CLASSES:
            return None
        if classes <= SCALARS:
            return all_classes
        lists = [part for part in level if type(part) is list] if list in classes else []
        dicts = [part for part in level if type(part) is dict] if dict in classes else []
        if sum(map(len, lists)) + sum(map(len, dicts)) > _MAX_FAST_PATH_PARTS:
            return None
        # These are the classes of the keys. Only the values and items form the next level.
        all_classes.update(map(type, flatten(dicts)))
        level = flatten(chain(lists, map(dict.values, dicts)))
    return None


def is_too_deep(data: bytes) -> bool:
    """Return whether JSON text is nested deeper than `limits.JSON_DEPTH`, without parsing it.

    The text is reduced to the brackets outside of its strings. Then the innermost pairs are removed, once for each
    allowed level.
    """
    if data.count(b"[") + data.count(b"{") <= limits.JSON_DEPTH:
        return False
    # Remove escaped backslashes and then escaped quotes, so that every remaining quote delimits a string.
    if b"\\" in data:
        data = data.replace(b"\\\\", b"").replace(b'\\"', b"")
    # Keep only quotes and brackets: ``{"a": [1]}`` becomes ``[""[]]``. A string without brackets is then a pair of
    # quotes.
    structure = data.translate(_BRACES_TO_BRACKETS, _NON_STRUCTURAL_BYTES)
    # If some quotes are not in such pairs, a string contains a bracket. After splitting at the quotes, every second
    # piece is outside the strings.
    if 2 * structure.count(b'""') != structure.count(b'"'):
        structure = b"".join(structure.replace(b'""', b"").split(b'"')[::2])
    brackets = structure.translate(None, b'"')
    for _ in range(limits.JSON_DEPTH):
        brackets = brackets.replace(b"[]", b"")  # This removes the innermost level.
        if not brackets:
            return False
    return True
