"""Many values side by side, such as one field of all rows of a table, so that compiled code can do the work on each.

Digests, copies and comparisons use this for long lists: they cost a few Python calls a column, and none an item.
"""

from __future__ import annotations

import gc
from collections import deque
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import fields
from functools import lru_cache
from itertools import chain, compress, islice, repeat
from operator import attrgetter, is_, setitem
from typing import Any, Final, TypeVar

from pydantic import BaseModel

from osprotocol._values.inspection.kinds import SCALARS, kind_of_class

T = TypeVar("T")

MANY: Final = 8
"""From so many items on, columns are quicker than one item after the other."""
DICT_OF: Final = attrgetter("__dict__")
FIELDS_SET_OF: Final = attrgetter("__pydantic_fields_set__")
EXTRA_OF: Final = attrgetter("__pydantic_extra__")
_PRIVATE_OF: Final = attrgetter("__pydantic_private__")

exhaust: Final[Callable[[Iterable[Any]], None]] = deque[Any](maxlen=0).extend
"""Runs an iterator for its effects."""
address: Final[Callable[[Any], int]] = object.__hash__
"""Tells objects apart as `id` does, which would call every audit hook of the process, ours included."""


class IrregularError(Exception):
    """Values have something that is only found, or told in the right order, one item after the other."""


def without_collections(work: Callable[..., T], *arguments: Any) -> T:
    """Do what makes very many objects and no garbage. Meanwhile Python would look through all objects several times."""
    if not gc.isenabled():
        return work(*arguments)
    gc.disable()
    try:
        return work(*arguments)
    finally:
        gc.enable()


def flat(containers: Iterable[Iterable[T]]) -> list[T]:
    """The items of all."""
    items: list[T] = []
    exhaust(map(items.extend, containers))
    return items


def hold_scalars(containers: Iterable[Iterable[Any]]) -> bool:
    """Whether all their items are JSON's scalars. It stops at the first that is not."""
    return SCALARS.issuperset(map(type, chain.from_iterable(containers)))


def spread(one_each: Iterable[T], sizes: Iterable[int]) -> list[T]:
    """For each item in `flat`, what belongs to its container."""
    return flat(map(repeat, one_each, sizes))


def regrouped(items: Iterable[T], sizes: Iterable[int]) -> list[list[T]]:
    """The lists that `flat` has made one of."""
    return list(map(list, map(islice, repeat(iter(items)), sizes)))


def by_class(work: Callable[..., list[T]], values: list[Any], *beside: list[Any]) -> list[T]:
    """One result for each value, in order. `work` gets a class, the values of it, and what stands beside those."""
    classes = set(map(type, values))
    if len(classes) == 1:
        return work(classes.pop(), values, *beside)
    types, results = list(map(type, values)), dict[type, Iterator[T]]()
    for cls in classes:
        chosen = list(map(is_, types, repeat(cls)))
        results[cls] = iter(work(cls, *[list(compress(column, chosen)) for column in (values, *beside)]))
    return list(map(next, map(results.__getitem__, types)))


class Table:
    """The values of dicts as columns: one for each key if all have the same keys in the same order, else one for all.

    Attributes:
        sizes: of each dict.
        keys: those of all dicts, one dict after the other.
        has_text_keys: whether all of them are plain texts.
        names: the keys of each, if there is a column for each key; else None.
    """

    __slots__ = ("dicts", "has_text_keys", "keys", "names", "sizes")

    def __init__(self, dicts: list[dict[Any, Any]], *, of_records: bool = False) -> None:
        self.dicts, self.sizes, self.keys = dicts, list(map(len, dicts)), flat(dicts)
        first, count = list(dicts[0]), len(dicts)
        self.has_text_keys = of_records or {str}.issuperset(map(type, self.keys))
        is_uniform = count >= MANY and self.sizes.count(len(first)) == count and self.has_text_keys
        self.names = first if is_uniform and self.keys == first * count else None

    def columns(self) -> list[tuple[list[Any], list[Any]]]:
        """The keys and the values of each column."""
        values = flat(map(dict.values, self.dicts))
        if self.names is None:
            return [(self.keys, values)]
        return [([name] * len(self.dicts), values[at :: len(self.names)]) for at, name in enumerate(self.names)]

    def beside(self, one_each: list[T]) -> list[T]:
        """For each value in a column, what belongs to its dict."""
        return spread(one_each, self.sizes) if self.names is None else one_each


def fields_in(cls: Any, records: list[Any]) -> Table:
    """What `fields_of` gives for models or dataclasses of one class.

    Raises:
        IrregularError: they are something else, lack a field, or are models that hold anything but fields.
    """
    if issubclass(cls, BaseModel):
        table = None if have_private(records) else _held(records, list(cls.__pydantic_fields__))
        if table is None:
            raise IrregularError
        if any(extras := list(map(EXTRA_OF, records))):
            return Table([one | extra if extra else one for one, extra in zip(table.dicts, extras, strict=True)])
        return table
    if kind_of_class(cls) != "record" or not hasattr(cls, "__dataclass_fields__"):
        raise IrregularError
    names, are_held = _dataclass_fields(cls)
    if are_held and (table := _held(records, names)) is not None:
        return table
    read: list[dict[str, Any]] = [{} for _ in records]
    try:
        for name in names:
            exhaust(map(setitem, read, repeat(name), map(attrgetter(name), records)))
    except AttributeError:
        raise IrregularError from None
    return Table(read, of_records=True)


def _held(records: list[Any], names: list[str]) -> Table | None:
    """The `__dict__` of each, if it has these fields in this order, and nothing else."""
    table = Table(list(map(DICT_OF, records)), of_records=True)
    is_complete = table.sizes.count(len(names)) == len(records)
    return table if table.names == names or (is_complete and table.keys == names * len(records)) else None


def have_private(models: Sequence[Any]) -> bool:
    """Whether one of them has private attributes, or was never initialized."""
    try:
        exhaust(map(EXTRA_OF, models))
        return any(map(_PRIVATE_OF, models))
    except AttributeError:
        return True


@lru_cache(maxsize=1_024)
def _dataclass_fields(cls: Any) -> tuple[list[str], bool]:
    """Their names, and whether an instance that has them in a `__dict__` gives them from there."""
    names = [field.name for field in fields(cls)]
    is_computed = any(hasattr(type(vars(base).get(name)), "__set__") for base in cls.__mro__ for name in names)
    return names, bool(cls.__dictoffset__) and cls.__getattribute__ is object.__getattribute__ and not is_computed
