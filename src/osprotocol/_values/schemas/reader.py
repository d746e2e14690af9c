"""Looks up a ``$ref`` within its own JSON Schema. References to other documents are never followed."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any
from urllib.parse import unquote

OTHER_NAMES = "x-otherNames"
"""A key in an object's JSON Schema: maps alternative keys to the name of the property that they are read as."""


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


def resolved(schema: Any, root: Mapping[str, Any]) -> Mapping[str, Any]:
    for _ in range(20):
        reference = schema.get("$ref") if isinstance(schema, Mapping) else None
        if not isinstance(reference, str) or not reference.startswith("#"):
            break
        schema = resolve(reference, root)
    return schema if isinstance(schema, Mapping) else {}


def branches(schema: Mapping[str, Any], root: Mapping[str, Any]) -> list[Mapping[str, Any]]:
    """Return the schema and its ``anyOf``, ``oneOf`` and ``allOf`` members, recursively, resolving references."""
    found, pending = list[Mapping[str, Any]](), [schema]
    while pending and len(found) < 50:
        one = resolved(pending.pop(), root)
        found.append(one)
        for word in ("anyOf", "oneOf", "allOf"):
            inner = one.get(word)
            pending += [part for part in inner if isinstance(part, Mapping)] if isinstance(inner, list) else []
    return found


def property_of(schema: Mapping[str, Any], key: Any) -> Any:
    """Return the property that an object's key denotes: the key itself, unless `OTHER_NAMES` maps it."""
    others = schema.get(OTHER_NAMES)
    name = others.get(key) if isinstance(others, Mapping) else None
    return name if isinstance(name, str) else key


def schemas_at(schema: Mapping[str, Any], path: Sequence[object]) -> list[Mapping[str, Any]]:
    """Return the `branches` that describe the part of a value at a path of keys and indexes."""
    inner: Any = schema
    for step in path:
        inner = child_schema(inner, step, schema)
    return branches(inner or {}, schema)


def child_schema(schema: Any, step: object, root: Mapping[str, Any]) -> Any:
    """Return the schema of a property, by name, or of an item, by index; None if there is none."""
    found = []
    for one in branches(schema, root) if schema else ():
        named, others = one.get("properties"), one.get("additionalProperties")
        if isinstance(step, int):
            first, others = one.get("prefixItems"), one.get("items")
            named = dict(enumerate(first)) if isinstance(first, list) else None
        name = property_of(one, step)
        inner = named[name] if isinstance(named, Mapping) and name in named else others
        if isinstance(inner, Mapping):
            found.append(inner)
    return {"anyOf": found} if found else None
