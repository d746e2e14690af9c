"""Converts between two ways of saying which classes the objects in a JSON value have: a layout and a tree.

Type metadata stores the classes as a *layout*, which `serialization/provenance.py` defines. A layout describes a
*column* of values at once, such as all items of a list, so it is compact but cannot follow a single item that an edit
moves. `kept_classes.py` therefore converts it to a `ClassTree`, changes that, and converts it back.

A *record* is a model or dataclass. The keys of a layout, called labels here, are:

    a class name        the records of that class, with a layout for each field that holds further records
    `KEYS_LABEL`  "."   the same for the keys of a small outermost dict
    `ITEMS_LABEL` "*"   the layout of the items of all other containers, as one column
    `ORDER_LABEL` "?"   in a mixed column, the index of each value's label; `NO_LABEL` for a value without records

For example, the layout of ``[Cat(), Dog()]`` is ``{"*": {"Cat": {}, "Dog": {}, "?": [0, 1]}}``. The outer column is the
list alone. The inner one has its two items, of which the first has label 0 (``Cat``) and the second label 1. The tree
is ``ClassTree("", {0: ClassTree("Cat"), 1: ClassTree("Dog")})``. `to_tree` and `to_layout` convert between the two.
"""

from collections import defaultdict
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from osprotocol._values.schemas.reader import OTHER_NAMES, Schema, branches_at, child_branches
from osprotocol._values.serialization.provenance import ITEMS_LABEL, KEYS_LABEL, NO_LABEL, ORDER_LABEL, Layout


@dataclass(slots=True)
class ClassTree:
    """The classes in a JSON value, as a tree of the same shape as the value.

    Attributes:
        name: the name of the value's class; empty if the value is not a record.
        parts: the trees of the value's fields or items, by JSON key or index.
    """

    name: str = ""
    parts: dict[Any, ClassTree] = field(default_factory=dict)

    def at(self, key: str | int) -> ClassTree:
        """Return the tree of a field or item, or a new empty tree if nothing is known about that part."""
        return self.parts.get(key) or ClassTree()


class _Cell(NamedTuple):
    """One value of a column.

    Attributes:
        data: the value's JSON data.
        tree: the tree to fill with the value's classes.
        schemas: the subschemas that may describe the value.
    """

    data: Any
    tree: ClassTree
    schemas: list[Schema]


def keys_of(data: Any) -> Iterable[Any]:
    """Return the keys of a JSON object or the indexes of a list. A scalar has none."""
    if isinstance(data, list):
        return range(len(data))
    return data if isinstance(data, dict) else ()


def to_tree(data: Any, layout: Mapping[str, Any], schema: Schema) -> ClassTree:
    """Return the tree of classes that a layout assigns to JSON data. The schema supplies the aliases of fields."""
    tree = ClassTree()
    # The whole value is a column of one cell. `branches_at` and `child_branches` list the subschemas that may describe
    # a value, such as the members of a union.
    _fill_trees([_Cell(data, tree, branches_at(schema))], layout, schema)
    return tree


def _fill_trees(column: list[_Cell], layout: Mapping[str, Any], root: Schema) -> None:
    """Fill in the trees of a column and, recursively, those of the columns of its parts.

    The values must be visited in the same order as in `DeclaredClasses.tag`, which applies a layout when a value is
    loaded. `root` is the schema of the whole value.
    """
    labels = list(layout)
    # Without an order, all values have the first label.
    order = layout.get(ORDER_LABEL, [0] * len(column))
    if not layout or len(order) != len(column):
        return  # there are no records, or a user's serializer has changed the shape of the JSON
    # The columns of the next level, by label and field name. The column of items has no field name.
    child_columns = defaultdict[tuple[str, str], list[_Cell]](list)
    for cell, label_index in zip(column, order, strict=True):
        if label_index == NO_LABEL:
            continue
        label = labels[label_index]
        if label == ITEMS_LABEL:
            child_columns[label, ""] += [_child_cell(cell, key, root) for key in keys_of(cell.data)]
        elif label != ORDER_LABEL and isinstance(cell.data, dict):
            cell.tree.name = "" if label == KEYS_LABEL else label
            for name in layout[label]:
                child_columns[label, name].append(_child_cell(cell, _key_of_field(cell, name), root))
    for (label, name), child_column in child_columns.items():
        _fill_trees(child_column, layout[label] if label == ITEMS_LABEL else layout[label][name], root)


def _child_cell(cell: _Cell, key: Any, root: Schema) -> _Cell:
    """Return the cell for a field or item of a cell, and add its tree to the parent's tree."""
    data = cell.data.get(key) if isinstance(cell.data, dict) else cell.data[key]
    return _Cell(data, cell.tree.parts.setdefault(key, ClassTree()), child_branches(cell.schemas, key, root))


def _key_of_field(cell: _Cell, name: str) -> str:
    """Return the key under which a field appears in a cell's JSON, which may be an alias."""
    return next((key for key in spellings_of(name, cell.schemas) if key in cell.data), name)


def spellings_of(key: str, schemas: list[Schema]) -> list[str]:
    """Return an object's key, followed by all keys that are read as the same field. The list may have duplicates."""
    spellings = [key]
    for schema in schemas:
        # `OTHER_NAMES` is our own keyword in an object's schema, for the further keys that its fields accept.
        property_by_alias = schema.get(OTHER_NAMES, {})
        property_name = property_by_alias.get(key, key)
        spellings += [
            property_name,
            *(alias for alias in property_by_alias if property_by_alias[alias] == property_name),
        ]
    return spellings


def to_layout(column: list[tuple[Any, ClassTree]]) -> Layout:
    """Return the layout of a column, given as pairs of JSON data and its tree. It is empty if there are no records.

    It never has `KEYS_LABEL`: every dict that is not a record counts as a container of items.
    """
    labels = [tree.name or ITEMS_LABEL for _, tree in column]
    layout: Layout = {}
    for label in sorted(set(labels)):
        group = [cell for cell, cell_label in zip(column, labels, strict=True) if cell_label == label]
        if label != ITEMS_LABEL:
            layout[label] = _layout_of_fields(group)
        elif item_layout := to_layout([(data[key], tree.at(key)) for data, tree in group for key in keys_of(data)]):
            layout[ITEMS_LABEL] = item_layout
    if layout and len(set(labels)) > 1:
        # `ITEMS_LABEL` is missing from the layout if no container holds a record, and its values then get `NO_LABEL`.
        position_by_label = {label: position for position, label in enumerate(layout)}
        layout[ORDER_LABEL] = [position_by_label.get(label, NO_LABEL) for label in labels]
    return layout


def _layout_of_fields(records: list[tuple[Any, ClassTree]]) -> Layout:
    """Return the layout of each field that holds further records, for a column of records of one class."""
    keys = sorted({key for _, tree in records for key in tree.parts})
    layouts = {key: to_layout([(data.get(key), tree.at(key)) for data, tree in records]) for key in keys}
    return {key: layout for key, layout in layouts.items() if layout}
