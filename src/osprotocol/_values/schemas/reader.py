"""What a JSON Schema asks for, however it is spelled. References to other documents are never followed."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple, TypeAlias
from urllib.parse import unquote

from osprotocol._foundation import limits

OTHER_NAMES = "x-otherNames"
"""A key in an object's JSON Schema: maps alternative keys to the name of the property that they are read as."""
CONVERTED = "x-converted"
"""Marks a part whose type also accepts input that its schema does not describe, as a ``before`` validator does."""
COMPUTED = "x-computed"
"""Lists the fields that an object is written with, but that its type computes and does not read."""
DECIMAL = "x-decimal"
"""Marks the schema of a Decimal, which otherwise equals that of ``float | str``; it has the limits on its digits."""

Schema: TypeAlias = Mapping[str, Any]
_COMBINING = ("anyOf", "oneOf", "allOf")
_CONSTRAINING = frozenset(("type", "properties", "enum", "const", "$ref", *_COMBINING))
"""A schema without any of these allows everything."""
_MAX_BRANCHES = 200


class Unwrapped(NamedTuple):
    """A schema without its null, and the references that led to it."""

    schema: Schema
    is_nullable: bool
    references: tuple[str, ...]


def resolve(reference: Any, root: Any) -> Any:
    """Return the subschema that a ``$ref`` such as ``#/$defs/Item`` points to; None if there is none."""
    if not isinstance(reference, str) or reference.partition("/")[0] != "#":
        return None
    target = root
    for part in unquote(reference).split("/")[1:]:
        if isinstance(target, list):
            target = {str(index): item for index, item in enumerate(target)}
        target = target.get(part.replace("~1", "/").replace("~0", "~")) if isinstance(target, Mapping) else None
    return target


def unwrap(schema: Any, root: Any, references: tuple[str, ...] = ()) -> Unwrapped:
    """Follow references, and take "this" out of "this or null". The ``type`` of the result is never a list.

    The `references` of the enclosing schemas are not followed again, so that a recursive type ends.
    """
    found, is_nullable = schema if isinstance(schema, Mapping) else {}, False
    for _ in range(limits.JSON_DEPTH):
        lists = (word for word in ("type", *_COMBINING) if isinstance(found.get(word), list))
        keyword = "$ref" if "$ref" in found else next(lists, None)
        if keyword is None:
            break
        found = dict(found)
        members = found.pop(keyword)
        if keyword == "$ref":
            target = None if members in references else resolve(members, root)
            references, members = (*references, members), [target]
        elif keyword == "type":
            keyword, members = "anyOf", [{"type": name} for name in members]
        variants = [one for one in members if types_of(one) != {"null"}]
        is_nullable |= len(variants) < len(members)
        if len(variants) != 1:
            return Unwrapped({keyword: variants, **found}, is_nullable, references)
        found = {**variants[0], **found} if isinstance(variants[0], Mapping) else found
    return Unwrapped(found, is_nullable or "null" in types_of(found), references)


def plain_schema(schema: Any, root: Any = None) -> Schema:
    """Return the part of a schema that says what kind of value is wanted: references followed, null left out."""
    return unwrap(schema, schema if root is None else root).schema


def properties_of(schema: Any, root: Any) -> Schema:
    """Return the fields of a model, given its part of a schema; empty for any other type."""
    return plain_schema(schema, root).get("properties") or {}


def types_of(schema: Any) -> set[str]:
    """Return the types that a schema itself names, or that a choice among texts and null implies."""
    if not isinstance(schema, Mapping):
        return set()
    if "type" in schema:
        return set(map(str, schema["type"] if isinstance(schema["type"], list) else [schema["type"]]))
    choices = [schema["const"]] if "const" in schema else schema.get("enum")
    if isinstance(choices, list) and all(isinstance(one, str | None) for one in choices):
        return {"null" if one is None else "string" for one in choices}
    return set()


def is_text(schema: Any, root: Any = None) -> bool:
    """Return whether a schema wants only text, or text or null."""
    return types_of(plain_schema(schema, root)) - {"null"} == {"string"}


def branches(schemas: Sequence[Any], root: Schema) -> list[Schema]:
    """Return schemas with what they refer to and their ``anyOf``, ``oneOf`` and ``allOf`` members, recursively."""
    found, pending = dict[int, Schema](), list(schemas)
    while pending and len(found) < _MAX_BRANCHES:
        if isinstance(one := pending.pop(), Mapping) and id(one) not in found:
            found[id(one)] = one
            pending += [member for word in _COMBINING if isinstance(one.get(word), list) for member in one[word]]
            pending += [resolve(one["$ref"], root)] if "$ref" in one else []
    return list(found.values())


def child_branches(parents: Sequence[Schema], step: object, root: Schema) -> list[Schema]:
    """Return the `branches` of a field, by name, or of an item, by index, from those of the value that holds it."""
    found = []
    for one in parents:
        is_any = _CONSTRAINING.isdisjoint(one)
        if isinstance(step, int):
            first = one.get("prefixItems")
            rest = one.get("items", is_any or "array" in types_of(one))
            found.append(first[step] if isinstance(first, list) and step < len(first) else rest)
        else:
            named, aliases = one.get("properties"), one.get(OTHER_NAMES)
            name = str(aliases[step]) if isinstance(aliases, Mapping) and step in aliases else step
            rest = one.get("additionalProperties", is_any or (named is None and "object" in types_of(one)))
            found.append(named.get(name, rest) if isinstance(named, Mapping) else rest)
    return branches([{} if one is True else one for one in found], root)


def schemas_at(schema: Schema, path: Sequence[object] = ()) -> list[Schema]:
    """Return the `branches` that describe the part of a value at a path of keys and indexes."""
    found = branches([schema], schema)
    for step in path:
        found = child_branches(found, step, schema)
    return found
