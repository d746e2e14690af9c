"""The models and dataclasses that a type declares, and which member of a union reads a stored record."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from itertools import permutations
from typing import Any, Final, NamedTuple, TypeAlias
from zlib import crc32

from pydantic_core import core_schema, to_json

from osprotocol._values.serialization.core_schemas import INNER, Node, is_node, nodes_in, paths_for, wrapped
from osprotocol._values.serialization.provenance import ITEMS, KEYS, ORDER, Provenance, census, name_of
from osprotocol.errors import InvalidValueError

_Place: TypeAlias = tuple[Any, list[Node]]
"""A part of JSON data, and the schemas that may read it."""

TAG: Final = "$osprotocol class"
"""The key that names the class of an object while it is read. It is never stored."""
_READ: Final = [key for key in INNER if key != "serialization"]
_CLASSES: Final = ("model", "dataclass")
_OBJECTS: Final = (*_CLASSES, "typed-dict", "dict", "any")


class Field(NamedTuple):
    """The keys in JSON by which a field is read, and its schema."""

    keys: list[str]
    schema: Node


class Members:
    """What a core schema says of its records.

    Attributes:
        keys_by_class: the keys in JSON that the classes of each name read.
        typed_dicts: the keys of each TypedDict.
        irregular: the classes whose JSON may have other keys than one for each field.
        rivals: the classes that have an alternative in a union.
        lookalikes: the pairs of classes in a union that no `TAG` tells apart.
        checksum: changes with the names of classes, fields and rivals.
    """

    def __init__(self, schema: Node) -> None:
        nodes = list(_all_nodes(schema))
        records = list(filter(_name, nodes))
        self._schema = schema
        self._by_ref = {node["ref"]: node for node in nodes if "ref" in node}
        self.fields_by_class = {record["cls"]: _fields(record) for record in records}
        self.keys_by_class = _keys_by_class(self.fields_by_class)
        self.typed_dicts = [set(node["fields"]) for node in nodes if node.get("type") == "typed-dict"]
        self.irregular = sorted({_name(record) for record in records if _is_irregular(record)})
        unions = list(self._unions_in(nodes))
        self.rivals = _rivals(unions)
        self.lookalikes = list(_lookalikes(unions))
        self.checksum = f"{crc32(to_json([sorted(self.keys_by_class.items()), self.rivals])):x}"

    def _unions_in(self, nodes: list[Node]) -> Iterator[list[Node]]:
        """Each group of schemas that compete for the same part of a value."""
        for node in nodes:
            if node.get("type") == "union":
                yield from self._alternatives([node], set())

    def _choices(self, nodes: Iterable[Node], with_roots: bool = False) -> Iterator[Node]:
        """The schemas behind unions, references, defaults and validators."""
        for node in nodes:
            inner = [node.get(key) for key in ("schema", "choices", "lax_schema", "json_schema")]
            if "schema_ref" in node:
                inner = [self._by_ref[node["schema_ref"]]]
            yield from self._choices(nodes_in(inner), with_roots) if any(inner) and not _name(node) else (node,)
            yield from (node,) if node.get("root_model") and with_roots else ()

    def _alternatives(self, nodes: Iterable[Node], seen: set[int]) -> Iterator[list[Node]]:
        choices = [one for one in self._choices(nodes, with_roots=True) if id(one) not in seen]
        yield choices
        for key in ("items_schema", "values_schema") if len(choices) > 1 else ():  # as in list[A] | list[B]
            yield from self._alternatives(nodes_in([one.get(key) for one in choices]), seen | set(map(id, choices)))

    def reject_guess(self, what: str, written: Mapping[str, int], value: Any) -> None:
        """Raise `InvalidValueError` if a value has fewer of a member than a `census` says, and more of a lookalike."""
        (gains := census(value)).subtract(written)
        for pair in self.lookalikes:
            is_namesake = name_of(pair[0]) == name_of(pair[1])
            old, new = (f"{cls.__module__}:" * is_namesake + name_of(cls) for cls in pair)
            lost, won = (sum(gains[key] for key in gains if one in (key, key.partition(":")[2])) for one in (old, new))
            if lost < 0 < won:
                advice = "use models or dataclasses with different names in the union"
                raise InvalidValueError(what, (("$", f"{old} would come back as {new}; {advice}"),))

    def tag(self, data: Any, written: Provenance) -> list[str]:
        """Name their classes in the objects of JSON data, for `with_tags`. Returns those that a union would guess."""
        return sorted(set(self._tag([(data, [self._schema])], written.layout, written)))

    def _tag(self, places: list[_Place], layout: Mapping[str, Any], written: Provenance) -> Iterator[str]:
        """Tag a column of places, and then the columns of their parts."""
        labels = list(layout)
        order = layout.get(ORDER, [0] * len(places))
        if not layout or len(order) != len(places):
            return  # a serializer of the user's has written something else
        below = defaultdict[tuple[str, str], list[_Place]](list)
        for (data, nodes), position in zip(places, order, strict=True):
            label = labels[position]
            choices = list(self._choices(nodes))
            if label == ITEMS and isinstance(data, dict | list):
                below[label, ""] += self._items(choices, data)
            elif label not in (ITEMS, ORDER) and isinstance(data, dict):
                if readers := _readers_of(label, choices, written):
                    data[TAG] = _name(readers[0])
                else:
                    yield from self._guessed(label, choices, data, written)
                for key in layout[label]:
                    below[label, key].append(self._part(readers or choices, data, key))
        for (label, key), inner in below.items():
            yield from self._tag(inner, layout[label] if label == ITEMS else layout[label][key], written)

    def _guessed(self, label: str, choices: list[Node], data: dict[str, Any], written: Provenance) -> list[str]:
        """For an object whose class is not among the choices: that class and its bases, if a union would guess."""
        declared = list(filter(None, map(_name, choices)))
        if label == KEYS or not declared:
            return []  # no class wrote it, or none reads it
        if self._has_literal_tag(choices, data):
            return []
        is_among_rivals = len(declared) > 1 and any(name in self.rivals for name in declared)
        return [name for name in written.lineage_of(label) if is_among_rivals or name in written.rivals]

    def _items(self, choices: list[Node], data: dict[str, Any] | list[Any]) -> list[_Place]:
        parts = data.items() if isinstance(data, dict) else enumerate(data)
        return [(part, self._part(choices, {}, key)[1]) for key, part in parts]

    def _part(self, choices: list[Node], data: dict[str, Any], key: Any) -> _Place:
        keys, nodes = [key], list[Node]()
        for one in choices:
            if _name(one) or one["type"] == "typed-dict":
                for field in (self.fields_by_class.get(one.get("cls")) or _fields(one)).values():
                    if key in field.keys:
                        keys, nodes = keys + field.keys, [*nodes, field.schema]
            elif isinstance(key, int):
                named = one.get("fields") or one.get("arguments_schema", {}).get("arguments_schema")  # older pydantic
                items = list(nodes_in(one.get("items_schema", named)))
                nodes += items[key : key + 1] or items[-1:]
            else:
                nodes += nodes_in(one.get("values_schema"))
        return next((data[one] for one in keys if one in data), None), nodes

    def _has_literal_tag(self, choices: list[Node], data: dict[str, Any]) -> bool:
        """Whether the data has the constants of just one member, so that the name of its class does not matter."""
        matches = 0
        for fields in (self.fields_by_class[one["cls"]] for one in choices if _name(one)):
            constants = [
                any(data.get(key) == node["expected"][0] for key in field.keys)
                for field in fields.values()
                for node in self._choices([field.schema])
                if len(node.get("expected", ())) == 1
            ]
            matches += bool(constants) and all(constants)
        return matches == 1


def with_tags(part: Any) -> Any:
    """A schema in which an object with a `TAG` fits only that class. It still reads by the rules of JSON."""
    if not isinstance(part, dict):
        return type(part)(map(with_tags, part)) if isinstance(part, list | tuple) else part
    node = part | {key: with_tags(part[key]) for key in part if key in _READ or not is_node(part)}
    if not _is_object(node):
        return node
    name = _name(node)

    def untagged(data: Any) -> bytes:
        if isinstance(data, dict) and (tag := (data := dict(data)).pop(TAG, name)) != name:
            raise ValueError(f"was written as a {tag}")
        return to_json(data)

    return wrapped(
        node, lambda own: core_schema.no_info_before_validator_function(untagged, core_schema.json_schema(own))
    )


def _readers_of(label: str, choices: list[Node], written: Provenance) -> list[Node]:
    """The choices for the class that was written, or else for the nearest of its bases."""
    for name in filter(None, written.lineage_of(label)):
        if readers := [choice for choice in choices if _name(choice) == name]:
            return readers
    return []


def _keys_by_class(fields_by_class: Mapping[type, dict[str, Field]]) -> dict[str, list[str]]:
    found: dict[str, list[str]] = {}
    for cls, fields in fields_by_class.items():
        found.setdefault(name_of(cls), []).extend(key for field in fields.values() for key in field.keys)
    return found


def _rivals(unions: list[list[Node]]) -> list[str]:
    contested = [members for members in unions if sum(map(_is_object, members)) > 1]
    return sorted({_name(member) for members in contested for member in members} - {""})


def _lookalikes(unions: list[list[Node]]) -> Iterator[tuple[Any, Any]]:
    for members in unions:
        for first, second in permutations(filter(_class, members), 2):
            tags = {_name(first), _name(second)} - {""}
            if len(tags) < 2:
                yield _class(first), _class(second)


def _is_object(node: Node) -> bool:
    return node.get("type") in _OBJECTS and not node.get("root_model")


def _class(node: Node) -> Any:
    return node.get("function" if node["type"] == "call" else "cls")


def _name(node: Node) -> str:
    return name_of(node["cls"]) if node.get("type") in _CLASSES and not node.get("root_model") else ""


def _all_nodes(part: Any) -> Iterator[Node]:
    for node in nodes_in(part):
        yield node
        yield from _all_nodes([node.get(key) for key in _READ])


def _field_list(record: Node) -> Node:
    return next((one for one in _all_nodes(record) if "fields" in one and not _name(one)), {"fields": {}})


def _fields(record: Node) -> dict[str, Field]:
    given = _field_list(record)["fields"]
    return {
        name: Field([path[0] for path in paths_for(name, field, record.get("config", {}))["all"]], field["schema"])
        for name, field in (given.items() if isinstance(given, dict) else ((one["name"], one) for one in given))
    }


def _is_irregular(record: Node) -> bool:
    listed, marks = _field_list(record), ("serialization_exclude", "serialization_exclude_if", "init_only")
    omits = any(field.get(mark) for field in nodes_in(listed["fields"]) for mark in marks)
    has_extras = record.get("config", {}).get("extra_fields_behavior") == "allow"
    return omits or has_extras or "serialization" in record or bool(listed.get("computed_fields"))
