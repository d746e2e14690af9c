"""Indexes the classes that a type declares, and makes its unions read each record as the class that was written.

JSON does not name classes. If ``Cat`` and ``Dog`` have the same fields, pydantic reads ``Cat | Dog`` as a ``Cat`` even
if a ``Dog`` was stored. To prevent that, a stored value has a `Provenance`, whose *layout* says which class was where.
`CompiledType.read_with_provenance` uses it in two stages:

1. `DeclaredClasses.tag` puts a *tag*, the name of the class, into each parsed JSON object.
2. A validator compiled from `with_tags` accepts a tagged object only as that class.

A *record* is a model or a dataclass. A *node* is a dict in pydantic's core schema, its internal description of a type.
The *choices* for a part of a value are all the nodes that could read it.

A layout (see `provenance.py`) describes several parts at once, such as all items of a list. Each of its keys, called a
*label*, stands for some of those parts: a class name for the records of that class, `KEYS_LABEL` (".") for a small
outermost dict, and `ITEMS_LABEL` ("*") for other containers. If the parts differ, `ORDER_LABEL` ("?") has the index of
each part's label. So ``[Cat(), Dog(), Cat()]`` has the layout ``{"*": {"Cat": {}, "Dog": {}, "?": [0, 1, 0]}}``.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from itertools import permutations
from typing import Any, Final, NamedTuple
from zlib import crc32

from pydantic_core import core_schema, to_json

from osprotocol._values.serialization.core_schemas import (
    INNER_SCHEMA_KEYS,
    Node,
    field_paths,
    is_node,
    nodes_in,
    wrap_node,
)
from osprotocol._values.serialization.provenance import (
    ITEMS_LABEL,
    KEYS_LABEL,
    NO_LABEL,
    ORDER_LABEL,
    Provenance,
    count_classes,
    short_class_name,
)
from osprotocol.errors import InvalidValueError

CLASS_TAG: Final = "$osprotocol class"
"""The key that names the class of a JSON object while it is being read. It is never stored."""
_READING_KEYS: Final = [key for key in INNER_SCHEMA_KEYS if key != "serialization"]
"""The keys under which a node holds the nodes that are used for reading."""
_RECORD_NODES: Final = ("model", "dataclass")
"""The node types of records."""
_OBJECT_NODES: Final = (*_RECORD_NODES, "typed-dict", "dict", "any")
"""The node types that can read a JSON object."""


class RecordField(NamedTuple):
    """One field of a record: all JSON keys that it may be read from, and its node."""

    keys: list[str]
    schema: Node


class _JsonPart(NamedTuple):
    """A part of parsed JSON, and the nodes that may read it."""

    data: Any
    nodes: list[Node]


class DeclaredClasses:
    """An index of the records and unions in one core schema.

    Attributes:
        fields_by_class: the fields of each record class, by name.
        keys_by_class: the JSON keys that each class reads, by the class's stored name. Classes that share a name share
            an entry.
        typed_dicts: the keys of each TypedDict.
        irregular_classes: the names of the classes whose JSON may not have exactly one key per field, because of
            excluded, computed or extra fields, or a serializer.
        competing_classes: the names of the classes that compete in a union with another member that reads JSON objects.
        ambiguous_pairs: the ordered pairs of classes in a union that a `CLASS_TAG` cannot distinguish, such as two
            classes with the same name, or two named tuples.
        checksum: changes whenever the class names, their keys or the `competing_classes` do. It is stored with values,
            so that a replay can tell whether the type has changed.
    """

    def __init__(self, schema: Node) -> None:
        nodes = list(_all_nodes(schema))
        # Throughout this file, `_tag_of` also serves as the test of whether a node is a record.
        records = list(filter(_tag_of, nodes))
        self._schema = schema
        self._by_ref = {node["ref"]: node for node in nodes if "ref" in node}
        self.fields_by_class = {record["cls"]: _fields_of(record) for record in records}
        self.keys_by_class = _keys_by_class(self.fields_by_class)
        self.typed_dicts = [set(node["fields"]) for node in nodes if node.get("type") == "typed-dict"]
        self.irregular_classes = sorted({_tag_of(record) for record in records if _has_irregular_keys(record)})
        unions = list(self._unions_in(nodes))
        self.competing_classes = _competing_classes(unions)
        self.ambiguous_pairs = list(_ambiguous_pairs(unions))
        self.checksum = f"{crc32(to_json([sorted(self.keys_by_class.items()), self.competing_classes])):x}"

    def _unions_in(self, nodes: list[Node]) -> Iterator[list[Node]]:
        """Yield each group of nodes that compete for the same part of a value."""
        for node in nodes:
            if node.get("type") == "union":
                yield from self._alternatives([node], set())

    def _choices(self, nodes: Iterable[Node], with_roots: bool = False) -> Iterator[Node]:
        """Yield the nodes that actually read a value, looking through unions, references, defaults and validators.

        For ``Cat | list[Dog] | None``, these are the nodes of ``Cat`` and of the list. A pydantic `RootModel` is looked
        through too; `with_roots` also yields its own node.
        """
        for node in nodes:
            inner = [node.get(key) for key in ("schema", "choices", "lax_schema", "json_schema")]
            if "schema_ref" in node:
                inner = [self._by_ref[node["schema_ref"]]]
            # A record has an inner schema too, that of its fields, but is a choice itself.
            if any(inner) and not _tag_of(node):
                yield from self._choices(nodes_in(inner), with_roots)
            else:
                yield node
            if with_roots and node.get("root_model"):
                yield node

    def _alternatives(self, nodes: Iterable[Node], seen: set[int]) -> Iterator[list[Node]]:
        """Yield the choices of some nodes as one group, followed by the groups that compete for their items.

        `seen` holds the ids of the choices on the levels above, so that recursive types end.
        """
        choices = [choice for choice in self._choices(nodes, with_roots=True) if id(choice) not in seen]
        yield choices
        if len(choices) <= 1:
            return
        # The items of competing containers compete too, as in list[A] | list[B].
        for key in ("items_schema", "values_schema"):
            item_nodes = nodes_in([choice.get(key) for choice in choices])
            yield from self._alternatives(item_nodes, seen | set(map(id, choices)))

    def reject_swapped_classes(self, what: str, count_by_class: Mapping[str, int], value: Any) -> None:
        """Reject a value in which a union seems to have replaced a class by one of its `ambiguous_pairs`.

        No tag can prevent such a swap, so it is detected by counting: the value has fewer instances of one class of a
        pair than before, and more of the other. Two swaps that cancel out are not noticed.

        Args:
            what: how the error names the value.
            count_by_class: the `count_classes` of the original value.
            value: the value after validating or loading.

        Raises:
            InvalidValueError: a class would come back as another.
        """
        change_by_class = count_classes(value)
        change_by_class.subtract(count_by_class)
        for old_class, new_class in self.ambiguous_pairs:
            old_name, new_name = short_class_name(old_class), short_class_name(new_class)
            # The module is compared only if both classes have the same name.
            if old_name == new_name:
                old_name, new_name = f"{old_class.__module__}:{old_name}", f"{new_class.__module__}:{new_name}"
            if _total_for(old_name, change_by_class) < 0 < _total_for(new_name, change_by_class):
                advice = "use models or dataclasses with different names in the union"
                raise InvalidValueError(what, (("$", f"{old_name} would come back as {new_name}; {advice}"),))

    def tag(self, data: Any, provenance: Provenance) -> list[str]:
        """Add a `CLASS_TAG` to each object in parsed JSON, in place, naming the class that the provenance has for it.

        Return the names of the stored classes that the type no longer declares, where a union would have to guess a
        replacement.
        """
        undeclared: set[str] = set()
        self._tag([_JsonPart(data, [self._schema])], provenance.layout, provenance, undeclared)
        return sorted(undeclared)

    def _tag(
        self, parts: list[_JsonPart], layout: Mapping[str, Any], provenance: Provenance, undeclared: set[str]
    ) -> None:
        """Tag the parts that one layout describes, and then, recursively, the parts inside them.

        The names that `tag` returns are added to `undeclared`.
        """
        labels = list(layout)
        # Without an order, all parts have the first label.
        order = layout.get(ORDER_LABEL, [0] * len(parts))
        if not layout or len(order) != len(parts):
            return  # The JSON does not match the layout, because a serializer of the user's has written something else.
        # The parts on the next level, grouped as the layout groups them: by label and field. Items have no field.
        inner_parts_by_key = defaultdict[tuple[str, str], list[_JsonPart]](list)
        for (data, nodes), label_index in zip(parts, order, strict=True):
            # This part holds no records.
            if label_index == NO_LABEL:
                continue
            label = labels[label_index]
            choices = list(self._choices(nodes))
            if label == ITEMS_LABEL and isinstance(data, dict | list):
                inner_parts_by_key[label, ""] += self._items(choices, data)
            elif label not in (ITEMS_LABEL, ORDER_LABEL) and isinstance(data, dict):
                # `KEYS_LABEL` names no class, so such a dict gets no tag, and only its values are visited.
                if readers := _readers_of(label, choices, provenance):
                    data[CLASS_TAG] = _tag_of(readers[0])
                else:
                    undeclared.update(self._undeclared_classes(label, choices, data, provenance))
                # The layout lists only the fields that hold further records.
                for key in layout[label]:
                    inner_parts_by_key[label, key].append(self._part(readers or choices, data, key))
        for (label, key), inner_parts in inner_parts_by_key.items():
            inner_layout = layout[label] if label == ITEMS_LABEL else layout[label][key]
            self._tag(inner_parts, inner_layout, provenance, undeclared)

    def _undeclared_classes(
        self, label: str, choices: list[Node], data: dict[str, Any], provenance: Provenance
    ) -> list[str]:
        """Return the names to report for an object whose stored class is not among the choices.

        These are the class and its bases if a union would have to guess, or if the class was one of several when it was
        written. Otherwise the list is empty, as for a class that was merely renamed.
        """
        declared_names = list(filter(None, map(_tag_of, choices)))
        if label == KEYS_LABEL or not declared_names:
            return []  # No class wrote the object, or no class reads it.
        # A field such as ``kind: Literal["cat"]`` decides the class, so the union does not guess.
        if self._has_literal_tag(choices, data):
            return []
        has_competing_choices = len(declared_names) > 1 and any(
            name in self.competing_classes for name in declared_names
        )
        return [
            name
            for name in provenance.lineage_of(label)
            if has_competing_choices or name in provenance.competing_classes
        ]

    def _items(self, choices: list[Node], data: dict[str, Any] | list[Any]) -> list[_JsonPart]:
        """Return each item of a JSON list or object, with the nodes that may read it."""
        parts = data.items() if isinstance(data, dict) else enumerate(data)
        # Only the nodes are needed from `_part`, so it gets an empty object.
        return [_JsonPart(part, self._part(choices, {}, key).nodes) for key, part in parts]

    def _part(self, choices: list[Node], data: dict[str, Any], key: Any) -> _JsonPart:
        """Return the part of a JSON object under a key or one of its aliases, and the nodes that may read it.

        For an integer key, the nodes are those of that item of a list, tuple or named tuple. The part is None if
        absent.
        """
        keys, nodes = [key], list[Node]()
        for choice in choices:
            if _tag_of(choice) or choice["type"] == "typed-dict":
                for field in (self.fields_by_class.get(choice.get("cls")) or _fields_of(choice)).values():
                    if key in field.keys:
                        keys += field.keys
                        nodes.append(field.schema)
            elif isinstance(key, int):
                # Older versions of pydantic describe a named tuple by its arguments.
                named_tuple_fields = choice.get("fields") or choice.get("arguments_schema", {}).get("arguments_schema")
                items = list(nodes_in(choice.get("items_schema", named_tuple_fields)))
                # A fixed tuple has a node for each item. Other sequences use their last node for all the rest.
                nodes += items[key : key + 1] or items[-1:]
            else:
                nodes += nodes_in(choice.get("values_schema"))
        return _JsonPart(next((data[alias] for alias in keys if alias in data), None), nodes)

    def _has_literal_tag(self, choices: list[Node], data: dict[str, Any]) -> bool:
        """Return whether the `Literal` fields of exactly one choice match the data, so that no class name is needed."""
        matches = 0
        for fields in (self.fields_by_class[choice["cls"]] for choice in choices if _tag_of(choice)):
            # For each field that is a `Literal` with a single value, whether the data has that value.
            literal_matches = [
                any(data.get(key) == node["expected"][0] for key in field.keys)
                for field in fields.values()
                for node in self._choices([field.schema])
                if len(node.get("expected", ())) == 1
            ]
            if literal_matches and all(literal_matches):
                matches += 1
        return matches == 1


def with_tags(part: Any) -> Any:
    """Return a copy of a core schema in which an object with a `CLASS_TAG` is accepted only by the class that it names.

    Each node that reads objects gets a validator that checks and removes the tag. That validator converts the object
    back to JSON text, so that pydantic still reads it by its rules for JSON, and not by those for Python data.
    """
    if not isinstance(part, dict):
        return type(part)(map(with_tags, part)) if isinstance(part, list | tuple) else part
    node = part | {key: with_tags(part[key]) for key in part if key in _READING_KEYS or not is_node(part)}
    if not _is_object(node):
        return node
    name = _tag_of(node)

    def untagged(data: Any) -> bytes:
        if isinstance(data, dict):
            data = dict(data)  # The union's next choice must still see the tag.
            # An object without a tag is accepted by any node. A node that is not a record has an empty name, and
            # rejects every tag.
            tag = data.pop(CLASS_TAG, name)
            if tag != name:
                raise ValueError(f"was written as a {tag}")
        return to_json(data)

    return wrap_node(
        node,
        lambda inner_node: core_schema.no_info_before_validator_function(untagged, core_schema.json_schema(inner_node)),
    )


def _total_for(name: str, count_by_class: Mapping[str, int]) -> int:
    """Add up the counts of the classes that have a name. The keys are ``module:name``; `name` may omit the module."""
    return sum(count for key, count in count_by_class.items() if name in (key, key.partition(":")[2]))


def _readers_of(label: str, choices: list[Node], provenance: Provenance) -> list[Node]:
    """Return the choices that declare the stored class, or else its nearest declared base; empty if none does."""
    for name in filter(None, provenance.lineage_of(label)):
        if readers := [choice for choice in choices if _tag_of(choice) == name]:
            return readers
    return []


def _keys_by_class(fields_by_class: Mapping[type, dict[str, RecordField]]) -> dict[str, list[str]]:
    """Return all JSON keys that each class reads, by stored name. Classes that share a name share an entry."""
    keys_by_name: dict[str, list[str]] = {}
    for cls, fields in fields_by_class.items():
        keys_by_name.setdefault(short_class_name(cls), []).extend(
            key for field in fields.values() for key in field.keys
        )
    return keys_by_name


def _competing_classes(unions: list[list[Node]]) -> list[str]:
    """Return the sorted names of the records in those unions that have several members for JSON objects."""
    contested = [members for members in unions if sum(map(_is_object, members)) > 1]
    return sorted({_tag_of(member) for members in contested for member in members} - {""})


def _ambiguous_pairs(unions: list[list[Node]]) -> Iterator[tuple[Any, Any]]:
    """Yield both orders of each pair of classes in a union that do not have two different tags."""
    for members in unions:
        for first, second in permutations(filter(_class_of, members), 2):
            tags = {_tag_of(first), _tag_of(second)} - {""}
            # The classes have the same name, or at least one of them is not a record and so has no tag.
            if len(tags) < 2:
                yield _class_of(first), _class_of(second)


def _is_object(node: Node) -> bool:
    """Return whether a node reads a JSON object itself. A root model leaves that to its inner node."""
    return node.get("type") in _OBJECT_NODES and not node.get("root_model")


def _class_of(node: Node) -> Any:
    """Return the class that a node builds, such as a record, an enum or a named tuple; None if it has none."""
    # A named tuple may be described as a call of its class.
    return node.get("function" if node["type"] == "call" else "cls")


def _tag_of(node: Node) -> str:
    """Return the tag of a record's node, which is its stored class name; empty for a root model or any other node."""
    return short_class_name(node["cls"]) if node.get("type") in _RECORD_NODES and not node.get("root_model") else ""


def _all_nodes(part: Any) -> Iterator[Node]:
    """Yield every node that is used for reading, at any depth. References are not followed."""
    for node in nodes_in(part):
        yield node
        yield from _all_nodes([node.get(key) for key in _READING_KEYS])


def _fields_node(record: Node) -> Node:
    """Return the node that lists a record's fields, which may be nested inside validators."""
    return next((node for node in _all_nodes(record) if "fields" in node and not _tag_of(node)), {"fields": {}})


def _fields_of(record: Node) -> dict[str, RecordField]:
    """Return the fields of a record or a TypedDict, by name."""
    declared = _fields_node(record)["fields"]
    # A dataclass has a list of fields; the others have a dict.
    field_by_name = declared if isinstance(declared, dict) else {field["name"]: field for field in declared}
    config = record.get("config", {})
    return {
        name: RecordField([path[0] for path in field_paths(name, field, config).possible], field["schema"])
        for name, field in field_by_name.items()
    }


def _has_irregular_keys(record: Node) -> bool:
    """Return whether a record's JSON may omit fields, or have keys that are not fields."""
    fields_node = _fields_node(record)
    omission_flags = ("serialization_exclude", "serialization_exclude_if", "init_only")
    omits = any(field.get(flag) for field in nodes_in(fields_node["fields"]) for flag in omission_flags)
    has_extras = record.get("config", {}).get("extra_fields_behavior") == "allow"
    return omits or has_extras or "serialization" in record or bool(fields_node.get("computed_fields"))
