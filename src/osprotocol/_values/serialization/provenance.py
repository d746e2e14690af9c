"""The note on which classes wrote a value. JSON alone cannot tell two members of a union apart, or show a rename.

A *layout* says where records are. It describes a column of values, so a long list needs no more than one item does:

    NAME  for the records of that class, the layouts of the fields that hold further records
    .     the same for the keys of a small outermost dict, such as the parameters of a workflow
    *     the layout of the items of all other containers, one container after the other
    ?     in a mixed column, which of the keys above each value has, by position; -1 for none
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping, Sequence
from contextlib import suppress
from enum import Enum
from functools import lru_cache
from itertools import compress, islice, repeat
from typing import Any, Final, NamedTuple, TypeAlias

from pydantic import RootModel

from osprotocol._values.inspection.columns import address, flat
from osprotocol._values.inspection.kinds import SCALARS, kind_of_class
from osprotocol._values.inspection.traversal import levels_of
from osprotocol._values.redaction import SECRETS
from osprotocol._values.type_metadata import PROVENANCE, Notes, metadata_for, metadata_of, notes_in

Layout: TypeAlias = dict[str, Any]

KEYS: Final = "."
ITEMS: Final = "*"
ORDER: Final = "?"
_MOST_KEYS: Final = 32


class Provenance(NamedTuple):
    """It is stored as a list, without the empty parts at its end.

    Attributes:
        checksum: of the classes and fields of the declared type; empty if a sender wrote the value without one.
        rivals: the classes that had an alternative in a union of that type.
        is_needed: without the layout, that type would read another class.
        keys_by_class: the keys that a class read, where the JSON may have others.
        bases_by_class: those of a sender's classes, nearest first.
        count_by_class: the `census` of a sender's value.
    """

    layout: Mapping[str, Any] = {}
    checksum: str = ""
    rivals: Sequence[str] = ()
    is_needed: bool = False
    keys_by_class: Mapping[str, Sequence[str]] = {}
    bases_by_class: Mapping[str, Sequence[str]] = {}
    count_by_class: Mapping[str, int] = {}

    def lineage_of(self, name: str) -> tuple[str, ...]:
        """The name of a class, and then those of its bases."""
        return name, *self.bases_by_class.get(name, ())

    def as_notes(self) -> Notes:
        """The notes that store it; empty for a value without records."""
        has_classes = self.layout or self.count_by_class
        return {PROVENANCE: self[: max(compress(range(len(self)), self)) + 1]} if has_classes else {}


def provenance_of(text: str | bytes) -> Provenance:
    """That of a stored value; empty if it has none. Whoever loads the value reports a damaged annex."""
    with suppress(ValueError, TypeError):
        return Provenance(*notes_in(text).get(PROVENANCE, ()))
    return Provenance()


def comparable(data: bytes) -> bytes:
    """A stored value as digests cover it: as 0.3.0 wrote it, and with its layout only if that decides a class."""
    notes = notes_in(data) if metadata_of(data) else {}
    if notes.pop(SECRETS, None) is None and PROVENANCE not in notes:
        return data
    if (written := Provenance(*notes.pop(PROVENANCE, ()))).is_needed:
        notes |= Provenance(written.layout, is_needed=True).as_notes()
    return data.rstrip() + metadata_for(notes).encode()


def name_of(cls: type) -> str:
    """The stored name of a class: without its module, its function and its type arguments."""
    return cls.__qualname__.partition("[")[0].rpartition("<locals>.")[2]


def declared_fields(cls: type) -> Mapping[str, Any] | None:
    """The fields of a model or a dataclass; None for any other class."""
    return getattr(cls, "__pydantic_fields__", getattr(cls, "__dataclass_fields__", None))


def census(value: Any) -> Counter[str]:
    """How many records, named tuples and plain enum members a value has, by ``module:name`` of their classes."""
    found = Counter[str]()
    for cls, count in Counter(map(type, flat(level for level, _ in levels_of(value)))).items():
        is_plain_enum = issubclass(cls, Enum) and not issubclass(cls, str | int)  # others equal their lookalikes
        if is_plain_enum or hasattr(cls, "_fields") or kind_of_class(cls) == "record":
            found[f"{cls.__module__}:{name_of(cls)}"] += count
    return found


def layout_of(value: Any) -> Layout:
    """The layout of a value; empty if it has no records."""
    if type(value) is dict and len(value) <= _MOST_KEYS and {str}.issuperset(map(type, value)):
        found = {key: inner for key, part in value.items() if (inner := _layout([part], frozenset()))}
        return {KEYS: found} if found else {}
    return _layout([value], frozenset())


@lru_cache(maxsize=1_024)
def _label(cls: type) -> str:
    kind = kind_of_class(cls)
    if kind in ("sequence", "set", "mapping"):
        return ITEMS
    return name_of(cls) if kind == "record" and declared_fields(cls) is not None else ""


def _contains_itself(value: Any) -> bool:
    return any(address(value) in map(address, level) for level, _ in islice(levels_of(value), 1, None))


def _layout(values: list[Any], above: frozenset[int]) -> Layout:
    """The layout of a column. `above` has the addresses of what holds its values."""
    classes = set(map(type, values)) - SCALARS
    if any(map(issubclass, classes, repeat(RootModel))):
        return _layout([value.root if isinstance(value, RootModel) else value for value in values], above)
    label_by_class = dict(zip(classes, map(_label, classes), strict=True))
    distinct = set(label_by_class.values())
    if not any(distinct):
        return {}
    labels = list(map(label_by_class.get, map(type, values), repeat("")))
    layout: Layout = {}
    for label in sorted(distinct - {""}):
        group = list(compress(values, map(label.__eq__, labels)))
        if label != ITEMS:
            layout[label] = _layout_of_fields(group, above)
        elif inner := _layout_of_items(group, above):
            layout[ITEMS] = inner
    if layout and len(distinct) > 1:
        position_by_label = {label: position for position, label in enumerate(layout)}
        layout[ORDER] = list(map(position_by_label.get, labels, repeat(-1)))
    return layout


def _layout_of_fields(records: list[Any], above: frozenset[int]) -> Layout:
    """By name, the layouts of the fields that hold further records."""
    addresses = frozenset(map(address, records))
    if _has_cycle(records, above & addresses):
        return {}
    classes = set(map(type, records))
    layout: Layout = {}
    for name in sorted(set(flat(filter(None, map(declared_fields, classes))))):
        column = list(map(getattr, records, repeat(name), repeat(None)))
        if SCALARS.issuperset(map(type, column)):
            continue
        if inner := _layout(column, above | addresses):
            layout[name] = inner
    return layout


def _layout_of_items(containers: list[Any], above: frozenset[int]) -> Layout:
    """The layout of the items of all these containers, as one column."""
    addresses = frozenset(map(address, filter(None, containers)))
    if _has_cycle(containers, above & addresses):
        return {}
    mappings = {cls for cls in set(map(type, containers)) if kind_of_class(cls) == "mapping"}
    items = flat([container.values() if type(container) in mappings else container for container in containers])
    return _layout(items, above | addresses)


def _has_cycle(values: list[Any], met_before: frozenset[int]) -> bool:
    """Whether one of the values contains itself. It can do so only in a field that is not written."""
    return bool(met_before) and any(_contains_itself(value) for value in values if address(value) in met_before)
