"""Sorts a set wherever it becomes a sequence or text. Its own order differs from process to process."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable, Iterator
from contextvars import ContextVar, copy_context
from copy import copy
from functools import partial
from typing import Any, Final, TypeVar

from osprotocol._foundation import limits
from osprotocol._values.identity.content import canonical
from osprotocol._values.inspection.kinds import SCALARS, kind_of, kind_of_class, parts_of, set_field
from osprotocol._values.inspection.traversal import classes_in

T = TypeVar("T")
SETS: Final = frozenset((set, frozenset))
_is_sorting = ContextVar("osprotocol_sorts_sets", default=True)


def in_order(items: Iterable[T]) -> Iterable[T]:
    """Return the members of a set in an order that is the same in every process, and anything else as it is."""
    if not isinstance(items, set | frozenset):
        return items
    members: list[Any] = list(items)
    return sorted(members) if set(map(type, members)) in ({str}, {int}) else sorted(members, key=_rank)


def _rank(member: Any) -> tuple[Any, ...]:
    if isinstance(member, int | float | str):
        return isinstance(member, str), member
    return (2, *map(_rank, member)) if isinstance(member, tuple) else (3, canonical(member), type(member).__name__)


class _InOrder:
    """Makes a set iterate and print in order. To pydantic it stays a set, so a union chooses the same member."""

    members: Iterable[Any] = ()
    original: Any = None

    def __iter__(self: Any) -> Iterator[Any]:
        # A validator may have changed it, or made another one of its class.
        plain = set(self)
        return iter(self.members if plain == self.original else in_order(plain))

    def __repr__(self) -> str:
        return ("{%s}" if isinstance(self, set) else "frozenset({%s})") % ", ".join(map(repr, self))


_IN_ORDER: Final[dict[type, Any]] = {cls: type(cls.__name__, (_InOrder, cls), {}) for cls in SETS}


def with_sorted_sets(value: Any, *, in_records: bool = True) -> Any:
    """Return a stand-in to validate, write or print, whose sets are in order. What holds a set is copied."""
    made_by_id: dict[int, tuple[Any, Any]] = {}

    def visit(depth: int, part: Any) -> Any:
        if id(part) not in made_by_id:
            made_by_id[id(part)] = part, part  # it may contain itself
            if depth <= limits.JSON_DEPTH and SETS & classes_in(part):
                made_by_id[id(part)] = part, _stand_in(part, partial(visit, depth + 1), in_records)
        return made_by_id[id(part)][1]

    try:
        return visit(0, value) if _is_sorting.get() else value
    finally:
        made_by_id.clear()  # `visit` refers to itself, and would keep them


def _stand_in(value: Any, visit: Callable[[Any], Any], in_records: bool) -> Any:
    cls = type(value)
    is_record = in_records and kind_of(value) == "record"
    if not (is_record or (cls in SETS and value) or isinstance(value, tuple | list | deque | dict)):
        return value
    if cls is list and not in_records and {"record"} == set(map(kind_of_class, set(map(type, value)))):
        return value  # without a call for each
    parts = {key: part if type(part) in SCALARS else visit(part) for key, part in parts_of(in_order(value))}
    if isinstance(value, tuple):
        return tuple.__new__(cls, parts.values())
    if cls in SETS:
        made = _IN_ORDER[cls](value)
        made.members, made.original = list(parts.values()), value
        return made
    made = copy(value)
    for key, part in parts.items():
        (set_field if is_record else cls.__setitem__)(made, key, part)
    return made


def is_stand_in(cls: type) -> bool:
    """Return whether a class is that of a set from `with_sorted_sets`, whose `copy` is an ordinary one."""
    return issubclass(cls, _InOrder)


def unsorted(function: Callable[..., T], *arguments: Any) -> T:
    """Call a function that writes values as the releases up to 0.3.0 did: with each set in its own order."""
    context = copy_context()
    context.run(_is_sorting.set, False)
    return context.run(function, *arguments)


class Reordered(bytes):
    """The JSON of an input that sorting has changed. A stored run or digest may have the `former` one."""

    former: bytes


def with_former(data: bytes, dump: Callable[[Any], tuple[bytes, Any]], value: Any) -> bytes:
    """Return the JSON that `dump` has made of a value, as `Reordered` if it is."""
    if _is_sorting.get() and (former := unsorted(dump, value)[0]) != data:
        data = Reordered(data)
        data.former = former
    return data


def former_of(data: bytes) -> bytes:
    """Return an input as the releases up to 0.3.0 would write it in this process."""
    return data.former if isinstance(data, Reordered) else data
