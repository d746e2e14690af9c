"""The classes in a JSON value as a tree. Unlike the columns of a layout, its parts can be moved one by one."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from osprotocol._values.schemas.reader import OTHER_NAMES, Schema, child_branches, schemas_at
from osprotocol._values.serialization.provenance import ITEMS, KEYS, ORDER, Layout


@dataclass(slots=True)
class ClassTree:
    """The name of a value's class, empty if it is no record, and the trees of its parts by key or index."""

    name: str = ""
    parts: dict[Any, ClassTree] = field(default_factory=dict)

    def at(self, key: str | int) -> ClassTree:
        """The tree of a part; empty if nothing is known of it."""
        return self.parts.get(key) or ClassTree()


class _Cell(NamedTuple):
    """One value of a column."""

    data: Any
    tree: ClassTree
    schemas: list[Schema]


def keys_of(data: Any) -> Iterable[Any]:
    """The keys of a JSON object or the indexes of a list; none for a scalar."""
    if isinstance(data, list):
        return range(len(data))
    return data if isinstance(data, dict) else ()


def to_tree(data: Any, layout: Mapping[str, Any], schema: Schema) -> ClassTree:
    """The classes that a layout gives to JSON data. The schema supplies the aliases of fields."""
    tree = ClassTree()
    _fill([_Cell(data, tree, schemas_at(schema))], layout, schema)
    return tree


def _fill(column: list[_Cell], layout: Mapping[str, Any], root: Schema) -> None:
    """Name the classes of a column and of those below it, in the order in which `Members.tag` reads a layout."""
    labels = list(layout)
    order = layout.get(ORDER, [0] * len(column))
    if not layout or len(order) != len(column):
        return  # a serializer of the user's has written something else
    below = defaultdict[tuple[str, str], list[_Cell]](list)
    for cell, position in zip(column, order, strict=True):
        label = labels[position]
        if label == ITEMS:
            below[label, ""] += [_part(cell, key, root) for key in keys_of(cell.data)]
        elif label != ORDER and isinstance(cell.data, dict):
            cell.tree.name = "" if label == KEYS else label
            for name in layout[label]:
                below[label, name].append(_part(cell, _key_of_field(cell, name), root))
    for (label, name), inner in below.items():
        _fill(inner, layout[label] if label == ITEMS else layout[label][name], root)


def _part(cell: _Cell, key: Any, root: Schema) -> _Cell:
    data = cell.data.get(key) if isinstance(cell.data, dict) else cell.data[key]
    return _Cell(data, cell.tree.parts.setdefault(key, ClassTree()), child_branches(cell.schemas, key, root))


def _key_of_field(cell: _Cell, name: str) -> str:
    return next((key for key in spellings_of(name, cell.schemas) if key in cell.data), name)


def spellings_of(key: str, schemas: list[Schema]) -> list[str]:
    """A key of an object, followed by the other keys that are read as the same field."""
    found = [key]
    for schema in schemas:
        property_by_alias = schema.get(OTHER_NAMES, {})
        shown = property_by_alias.get(key, key)
        found += [shown, *(alias for alias in property_by_alias if property_by_alias[alias] == shown)]
    return found


def to_layout(column: list[tuple[Any, ClassTree]]) -> Layout:
    """The layout of JSON values, each with its classes."""
    labels = [tree.name or ITEMS for _, tree in column]
    layout: Layout = {}
    for label in sorted(set(labels)):
        group = [cell for cell, own in zip(column, labels, strict=True) if own == label]
        if label != ITEMS:
            layout[label] = _layout_of_fields(group)
        elif inner := to_layout([(data[key], tree.at(key)) for data, tree in group for key in keys_of(data)]):
            layout[ITEMS] = inner
    if layout and len(set(labels)) > 1:
        position_by_label = {label: position for position, label in enumerate(layout)}
        layout[ORDER] = [position_by_label.get(label, -1) for label in labels]
    return layout


def _layout_of_fields(records: list[tuple[Any, ClassTree]]) -> Layout:
    keys = sorted({key for _, tree in records for key in tree.parts})
    layouts = {key: to_layout([(data.get(key), tree.at(key)) for data, tree in records]) for key in keys}
    return {key: layout for key, layout in layouts.items() if layout}
