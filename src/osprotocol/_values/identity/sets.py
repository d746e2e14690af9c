"""Sorts a set wherever it becomes a sequence or text, because its own order differs from process to process.

Without this, equal inputs would have different JSON and digests. Our own loops call `in_order`. Pydantic and string
formatting iterate over sets themselves, so `with_sorted_sets` hands them *stand-ins*: instances of set subclasses that
iterate in sorted order.

`call_without_sorting` and everything below it serve `_legacy/unsorted_sets.py`.

A *record* is a model, a dataclass or the like, and the *parts* of a value are its items or fields.
"""

from collections import deque
from collections.abc import Callable, Iterable, Iterator
from contextvars import ContextVar, copy_context
from copy import copy
from functools import partial
from typing import Any, Final

from osprotocol._foundation import limits
from osprotocol._values.identity.content import canonical
from osprotocol._values.inspection.kinds import SCALARS, kind_of, kind_of_class, parts_of, set_field
from osprotocol._values.inspection.traversal import classes_in

SETS: Final = frozenset((set, frozenset))
_is_sorting = ContextVar("osprotocol_sorts_sets", default=True)
"""False inside a call of `call_without_sorting`."""


def in_order[T](items: Iterable[T]) -> Iterable[T]:
    """Return a set's members in an order that is the same in every process. Return any other iterable unchanged."""
    if not isinstance(items, set | frozenset):
        return items
    members: list[Any] = list(items)
    # Members that are all strings or all integers sort by themselves, in the same order as by the key.
    return sorted(members) if set(map(type, members)) in ({str}, {int}) else sorted(members, key=_sort_key)


def _sort_key(member: Any) -> tuple[Any, ...]:
    """Return a sort key for members of mixed classes: numbers, strings, tuples, and then others by content."""
    # The key begins with the rank of the member's group, so that only members of one group are compared further.
    if isinstance(member, int | float):
        return 0, member
    if isinstance(member, str):
        return 1, member
    if isinstance(member, tuple):
        return 2, *map(_sort_key, member)
    return 3, canonical(member), type(member).__name__


class _SortedSetMixin:
    """A mixin that makes a set iterate and print in sorted order.

    To pydantic the stand-in is still a set, so a union chooses the same member for it.

    Attributes:
        members: the members in sorted order, with any sets inside them replaced by stand-ins too.
        original: the set that this one stands for.
    """

    members: Iterable[Any] = ()
    original: Any = None

    def __iter__(self: Any) -> Iterator[Any]:
        # A validator may have changed this set or created another of its class, in which case `members` does not apply.
        # `set(self)` reads the members directly, without calling this method.
        plain = set(self)
        return iter(self.members if plain == self.original else in_order(plain))

    def __repr__(self) -> str:
        template = "{%s}" if isinstance(self, set) else "frozenset({%s})"
        return template % ", ".join(map(repr, self))


_STAND_IN_CLASSES: Final[dict[type, Any]] = {cls: type(cls.__name__, (_SortedSetMixin, cls), {}) for cls in SETS}
"""The stand-in classes for `set` and `frozenset`, which have the same names as those."""


def with_sorted_sets(value: Any, *, in_records: bool = True) -> Any:
    """Return a version of a value whose sets iterate in sorted order, to validate, write or print.

    The value is not changed: each container that holds a set is copied. With ``in_records=False``, the sets inside
    models and dataclasses are left alone. Inside `call_without_sorting`, the value itself is returned.
    """
    # Each entry has the original, which keeps its id from being reused, and then its replacement.
    result_by_id: dict[int, tuple[Any, Any]] = {}

    def visit(depth: int, part: Any) -> Any:
        if id(part) not in result_by_id:
            result_by_id[id(part)] = part, part  # ends the recursion if the part contains itself
            # A part without a set at any depth is kept as it is.
            if depth <= limits.JSON_DEPTH and SETS & classes_in(part):
                result_by_id[id(part)] = part, _stand_in(part, partial(visit, depth + 1), in_records)
        _, replacement = result_by_id[id(part)]
        return replacement

    try:
        return visit(0, value) if _is_sorting.get() else value
    finally:
        result_by_id.clear()  # `visit` is in a reference cycle, which would keep the values alive


def _stand_in(value: Any, visit: Callable[[Any], Any], in_records: bool) -> Any:
    """Return the stand-in for a set, or a copy of a container or record with `visit` applied to each part.

    Any other value is returned unchanged, as is an empty set, which has no order.
    """
    cls = type(value)
    is_record = in_records and kind_of(value) == "record"
    is_container = (cls in SETS and value) or isinstance(value, tuple | list | deque | dict)
    if not (is_record or is_container):
        return value
    if cls is list and not in_records and {"record"} == set(map(kind_of_class, set(map(type, value)))):
        return value  # a shortcut that avoids visiting each record
    # The key is an index, a dict's key or a field's name. A set's members are visited in sorted order.
    new_part_by_key = {key: part if type(part) in SCALARS else visit(part) for key, part in parts_of(in_order(value))}
    if isinstance(value, tuple):
        return tuple.__new__(cls, new_part_by_key.values())
    if cls in SETS:
        replacement = _STAND_IN_CLASSES[cls](value)
        replacement.members, replacement.original = list(new_part_by_key.values()), value
        return replacement
    replacement = copy(value)
    set_part = set_field if is_record else cls.__setitem__
    for key, part in new_part_by_key.items():
        set_part(replacement, key, part)
    return replacement


def is_stand_in(cls: type) -> bool:
    """Return whether a class is that of a stand-in set. The `copy` method of such a set returns an ordinary one."""
    return issubclass(cls, _SortedSetMixin)


def call_without_sorting[T](function: Callable[..., T], *arguments: Any) -> T:
    """Call a function with sorting turned off."""
    context = copy_context()
    context.run(_is_sorting.set, False)
    return context.run(function, *arguments)


class ReorderedJson(bytes):
    """The JSON of an input whose sets were put in a different order by sorting.

    `Codec.dump` returns it in the place of plain bytes, and `unsorted_json_of` reads the attribute.

    Attributes:
        unsorted_json: the JSON without sorting.
    """

    unsorted_json: bytes


def with_unsorted_json(data: bytes, dump: Callable[[Any], tuple[bytes, Any]], value: Any) -> bytes:
    """Return `data` as a `ReorderedJson` if the value's JSON is different without sorting, and otherwise unchanged.

    Args:
        data: the value's JSON with sorted sets.
        dump: the `Codec.dump` that wrote `data`. It is called again with sorting turned off.
        value: the input.
    """
    if not _is_sorting.get():
        return data  # `dump` calls this function again. With sorting off, that call ends here.
    unsorted_json, _ = call_without_sorting(dump, value)
    if unsorted_json == data:
        return data
    reordered = ReorderedJson(data)
    reordered.unsorted_json = unsorted_json
    return reordered


def unsorted_json_of(data: bytes) -> bytes:
    """Return an input's JSON with its sets in this process's own order."""
    return data.unsorted_json if isinstance(data, ReorderedJson) else data
