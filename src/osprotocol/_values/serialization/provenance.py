"""Records which classes a stored value had, and where. This *provenance* is part of the value's type metadata.

JSON alone cannot distinguish two members of a union that have the same fields, or show that a field was renamed since
the value was stored. The provenance provides what is missing; `DeclaredClasses` uses it when the value is read.

It has two writers. `Codec` writes it for a declared type. `untyped.py` writes it for a *sender*, such as that of a
message, who does not know which type the *receiver* will declare.

Its main part is the *layout*, which locates the *records* (models and dataclasses). A layout describes a *column*: all
values with the same role, such as the items of a list. A long list therefore needs no more space than one item, unless
it mixes classes. The keys of a layout, called *labels*, are:

    NAME  the records of the class with that name; maps each field that holds further records to its layout
    .     the same for the keys of a small outermost dict, such as the parameters of a workflow
    *     all other containers; the layout of their items, one container after the other
    ?     only in a mixed column: for each value, the index of its label in this layout, or -1 if it has none

For example, ``[Cat(), Dog(), Cat()]`` has the layout ``{"*": {"Cat": {}, "Dog": {}, "?": [0, 1, 0]}}``.

`declared_classes.py` and `edits/class_tree.py` walk layouts, and must visit the values in the order of this module.
`inspection/kinds.py` says which classes are records and containers.
"""

from collections import Counter
from collections.abc import Mapping, Sequence
from contextlib import suppress
from enum import Enum
from functools import lru_cache
from itertools import compress, islice, repeat
from typing import Any, Final, NamedTuple, TypeAlias

from pydantic import RootModel

from osprotocol._values.inspection.columns import flatten, object_id
from osprotocol._values.inspection.kinds import SCALARS, kind_of_class
from osprotocol._values.inspection.traversal import levels_of
from osprotocol._values.redaction import SECRETS
from osprotocol._values.type_metadata import PROVENANCE, Notes, metadata_for, metadata_of, notes_in

Layout: TypeAlias = dict[str, Any]

KEYS_LABEL: Final = "."
ITEMS_LABEL: Final = "*"
ORDER_LABEL: Final = "?"
NO_LABEL: Final = -1
"""Under `ORDER_LABEL`, the index for a value that holds no records."""
_MAX_KEYS: Final = 32
"""The size up to which an outermost dict is described key by key."""


class Provenance(NamedTuple):
    """The classes of a stored value, and facts about the type that wrote it.

    It is stored as a list, without the empty fields at its end, so the order of the fields must not change.

    Attributes:
        layout: where the records are; see the module's docstring.
        checksum: the checksum of the declared type's classes and fields; empty if a sender wrote the value without a
            type.
        competing_classes: the names of the classes that competed with another member of a union in that type.
        is_needed: whether that type would read other classes without the layout.
        keys_by_class: the keys that each class read, for classes whose JSON may have other keys.
        bases_by_class: the base classes of a sender's classes, nearest first. The receiver may declare only a base.
        count_by_class: the `count_classes` of a sender's value.
    """

    layout: Mapping[str, Any] = {}
    checksum: str = ""
    competing_classes: Sequence[str] = ()
    is_needed: bool = False
    keys_by_class: Mapping[str, Sequence[str]] = {}
    bases_by_class: Mapping[str, Sequence[str]] = {}
    count_by_class: Mapping[str, int] = {}

    def lineage_of(self, name: str) -> tuple[str, ...]:
        """Return the name of a class, followed by the names of its bases."""
        return name, *self.bases_by_class.get(name, ())

    def as_notes(self) -> Notes:
        """Return the provenance as an entry of the type metadata; an empty dict if it describes no classes."""
        if not (self.layout or self.count_by_class):
            return {}
        # `compress` keeps the indexes of this tuple's non-empty fields.
        last_non_empty = max(compress(range(len(self)), self))
        return {PROVENANCE: self[: last_non_empty + 1]}


def provenance_of(text: str | bytes) -> Provenance:
    """Return the provenance of a stored value, or an empty one if it has none.

    Damaged type metadata also counts as none, because the code that loads the value reports it.
    """
    with suppress(ValueError, TypeError):
        return Provenance(*notes_in(text).get(PROVENANCE, ()))
    return Provenance()


def digest_form(data: bytes) -> bytes:
    """Return a stored value in the form that digests cover.

    Digests cover neither the provenance nor the locations of secrets. Both are
    therefore removed, except for a layout that decides which class is read.
    """
    notes = notes_in(data) if metadata_of(data) else {}
    secrets_schema = notes.pop(SECRETS, None)
    if secrets_schema is None and PROVENANCE not in notes:
        return data
    provenance = Provenance(*notes.pop(PROVENANCE, ()))
    if provenance.is_needed:
        notes |= Provenance(provenance.layout, is_needed=True).as_notes()
    # Type metadata is trailing whitespace, so `rstrip` removes the old metadata.
    return data.rstrip() + metadata_for(notes).encode()


def short_class_name(cls: type) -> str:
    """Return the stored name of a class, which omits its module, enclosing function and type arguments."""
    return cls.__qualname__.partition("[")[0].rpartition("<locals>.")[2]


def declared_fields(cls: type) -> Mapping[str, Any] | None:
    """Return the field definitions of a model or a dataclass by name; None for any other class."""
    return getattr(cls, "__pydantic_fields__", getattr(cls, "__dataclass_fields__", None))


def count_classes(value: Any) -> Counter[str]:
    """Count the records, named tuples and plain enum members in a value, by ``module:name`` of their classes.

    Comparing the counts before and after loading shows whether a union has replaced one class by another.
    """
    count_by_class = Counter[str]()
    for cls, count in Counter(map(type, flatten(level for level, _ in levels_of(value)))).items():
        # Members of str and int enums equal those of another enum with the same value, so a swap does no harm.
        is_plain_enum = issubclass(cls, Enum) and not issubclass(cls, str | int)
        if is_plain_enum or hasattr(cls, "_fields") or kind_of_class(cls) == "record":
            count_by_class[f"{cls.__module__}:{short_class_name(cls)}"] += count
    return count_by_class


def layout_of(value: Any) -> Layout:
    """Return the layout of a value; an empty dict if the value has no records."""
    if type(value) is dict and len(value) <= _MAX_KEYS and {str}.issuperset(map(type, value)):
        # Each value of a small dict is a column of its own, without ancestors.
        layout_by_key = {key: inner for key, part in value.items() if (inner := _layout([part], frozenset()))}
        return {KEYS_LABEL: layout_by_key} if layout_by_key else {}
    return _layout([value], frozenset())


@lru_cache(maxsize=1_024)
def _label(cls: type) -> str:
    """Return the label for instances of a class; an empty string if they are neither records nor containers."""
    kind = kind_of_class(cls)
    if kind in ("sequence", "set", "mapping"):
        return ITEMS_LABEL
    return short_class_name(cls) if kind == "record" and declared_fields(cls) is not None else ""


def _contains_itself(value: Any) -> bool:
    """Return whether an object occurs again among its own parts, at any depth."""
    return any(object_id(value) in map(object_id, level) for level, _ in islice(levels_of(value), 1, None))


def _layout(values: list[Any], ancestors: frozenset[int]) -> Layout:
    """Return the layout of a column. `ancestors` identifies the objects that enclose its values, to detect cycles."""
    classes = set(map(type, values)) - SCALARS
    # The JSON of a root model is that of its root value.
    if any(map(issubclass, classes, repeat(RootModel))):
        return _layout([value.root if isinstance(value, RootModel) else value for value in values], ancestors)
    label_by_class = dict(zip(classes, map(_label, classes), strict=True))
    distinct_labels = set(label_by_class.values())
    if not any(distinct_labels):
        return {}
    # The label of each value, in order; empty for a value that cannot hold records.
    labels = list(map(label_by_class.get, map(type, values), repeat("")))
    layout: Layout = {}
    for label in sorted(distinct_labels - {""}):
        group = list(compress(values, map(label.__eq__, labels)))
        if label != ITEMS_LABEL:
            layout[label] = _layout_of_fields(group, ancestors)
        # Containers without any record get no entry.
        elif inner := _layout_of_items(group, ancestors):
            layout[ITEMS_LABEL] = inner
    if layout and len(distinct_labels) > 1:
        index_by_label = {label: index for index, label in enumerate(layout)}
        layout[ORDER_LABEL] = list(map(index_by_label.get, labels, repeat(NO_LABEL)))
    return layout


def _layout_of_fields(records: list[Any], ancestors: frozenset[int]) -> Layout:
    """Return, by field name, the layouts of those fields of some records that hold further records."""
    addresses = frozenset(map(object_id, records))
    if _has_cycle(records, ancestors & addresses):
        return {}
    classes = set(map(type, records))
    layout: Layout = {}
    # Records with one label may have different classes of the same name, so take the fields of all these classes.
    for name in sorted(set(flatten(filter(None, map(declared_fields, classes))))):
        # For each record: ``getattr(record, name, None)``.
        column = list(map(getattr, records, repeat(name), repeat(None)))
        if SCALARS.issuperset(map(type, column)):
            continue
        if inner := _layout(column, ancestors | addresses):
            layout[name] = inner
    return layout


def _layout_of_items(containers: list[Any], ancestors: frozenset[int]) -> Layout:
    """Return the layout of the items of some containers, taken together as one column."""
    # An empty container cannot be part of a cycle.
    addresses = frozenset(map(object_id, filter(None, containers)))
    if _has_cycle(containers, ancestors & addresses):
        return {}
    mapping_classes = {cls for cls in set(map(type, containers)) if kind_of_class(cls) == "mapping"}
    items = flatten(
        [container.values() if type(container) in mapping_classes else container for container in containers]
    )
    return _layout(items, ancestors | addresses)


def _has_cycle(values: list[Any], met_before: frozenset[int]) -> bool:
    """Return whether any of the values contains itself, which is possible only in a field that is not written.

    `met_before` identifies the values that also occur on a level above. They may merely be shared, so each is checked.
    """
    return bool(met_before) and any(_contains_itself(value) for value in values if object_id(value) in met_before)
