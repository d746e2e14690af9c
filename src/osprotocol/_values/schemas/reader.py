"""Answers questions about a JSON Schema, whichever of several equivalent forms the schema uses.

Forms, the CLI and redaction need to know what a schema says about one part of a value, even behind a ``$ref`` or in a
union. `unwrap` reduces a schema to the one type that it asks for. `branches_at` returns a part's *branches*: every
subschema that may describe it, with references followed and ``anyOf``, ``oneOf`` and ``allOf`` flattened.

The argument `root` is the whole schema, in which references are resolved. References to other documents are never
followed. The ``x-`` keywords are ours, and `serialization/json_schema.py` writes them.
"""

from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple, TypeAlias
from urllib.parse import unquote

from osprotocol._foundation import limits

OTHER_NAMES = "x-otherNames"
"""The keyword that maps an object's alternative keys, such as aliases, to the properties that they are read as."""
CONVERTED = "x-converted"
"""The keyword for a type that also accepts input which its schema does not describe, as a ``before`` validator does."""
COMPUTED = "x-computed"
"""The keyword that lists an object's computed fields, which its type writes to JSON but does not read."""
DECIMAL = "x-decimal"
"""The keyword that tells a Decimal's schema from that of ``float | str``. It holds the limits on the digits."""

Schema: TypeAlias = Mapping[str, Any]
_COMBINING_KEYWORDS = ("anyOf", "oneOf", "allOf")
_CONSTRAINING_KEYWORDS = frozenset(("type", "properties", "enum", "const", "$ref", *_COMBINING_KEYWORDS))
"""A schema without any of these keywords is treated as allowing every value."""
_MAX_BRANCHES = 200
"""The most branches that `expand_branches` returns. Any further branches are silently left out."""


class Unwrapped(NamedTuple):
    """The result of `unwrap`.

    Attributes:
        schema: the schema behind the references, without the alternative null.
        is_nullable: whether the original schema also allows null.
        references: the ``$ref`` values followed so far. Pass them to `unwrap` for the parts of this schema.
    """

    schema: Schema
    is_nullable: bool
    references: tuple[str, ...]


def resolve_reference(reference: Any, root: Any) -> Any:
    """Return the subschema that a ``$ref`` such as ``#/$defs/Item`` points to; None if there is none."""
    if not isinstance(reference, str) or reference.partition("/")[0] != "#":
        return None
    target = root
    for part in unquote(reference).split("/")[1:]:
        if isinstance(target, list):
            target = {str(index): item for index, item in enumerate(target)}
        # In a JSON Pointer, "~1" stands for a slash and "~0" for a tilde.
        target = target.get(part.replace("~1", "/").replace("~0", "~")) if isinstance(target, Mapping) else None
    return target


def unwrap(schema: Any, root: Any, references: tuple[str, ...] = ()) -> Unwrapped:
    """Follow a schema's references, and reduce "X or null" to X.

    A union of several other types stays a union, without null. The ``type`` of the result is never a list: a list of
    types becomes an ``anyOf``. The `references` that led to the enclosing schemas are not followed again, so that
    walking a recursive type ends.

    For example, ``{"anyOf": [{"$ref": "#/$defs/Item"}, {"type": "null"}]}`` becomes the schema of ``Item``, with
    `is_nullable` set. A reference that is not followed adds no keywords, and so allows any value.
    """
    current = schema if isinstance(schema, Mapping) else {}
    is_nullable = False
    # Each round removes one keyword, and treats what it stands for as the members of a union.
    for _ in range(limits.JSON_DEPTH):
        list_keywords = (
            candidate for candidate in ("type", *_COMBINING_KEYWORDS) if isinstance(current.get(candidate), list)
        )
        keyword = "$ref" if "$ref" in current else next(list_keywords, None)
        if keyword is None:
            break
        current = dict(current)
        # For "$ref" this is the reference, and for "type" a list of names. Both are turned into lists of schemas next.
        members = current.pop(keyword)
        if keyword == "$ref":
            target = None if members in references else resolve_reference(members, root)
            references = (*references, members)
            members = [target]
        elif keyword == "type":
            keyword = "anyOf"
            members = [{"type": name} for name in members]
        non_null_members = [member for member in members if types_of(member) != {"null"}]
        is_nullable |= len(non_null_members) < len(members)
        if len(non_null_members) != 1:
            return Unwrapped({keyword: non_null_members, **current}, is_nullable, references)
        # Merge the only variant into its wrapper, whose keywords take precedence, and unwrap the result again.
        current = {**non_null_members[0], **current} if isinstance(non_null_members[0], Mapping) else current
    return Unwrapped(current, is_nullable or "null" in types_of(current), references)


def plain_schema(schema: Any, root: Any = None) -> Schema:
    """Return a schema with its references followed and the alternative null removed. `root` defaults to the schema."""
    return unwrap(schema, schema if root is None else root).schema


def properties_of(schema: Any, root: Any) -> Schema:
    """Return the schema of each field of an object by name, or an empty dict if the schema declares no fields."""
    return plain_schema(schema, root).get("properties") or {}


def types_of(schema: Any) -> set[str]:
    """Return the JSON types that a schema names directly, without following references or unions.

    An ``enum`` or ``const`` that has only strings and null implies those types. An empty set means unknown.
    """
    if not isinstance(schema, Mapping):
        return set()
    if "type" in schema:
        return set(map(str, schema["type"] if isinstance(schema["type"], list) else [schema["type"]]))
    choices = [schema["const"]] if "const" in schema else schema.get("enum")
    if isinstance(choices, list) and all(isinstance(choice, str | None) for choice in choices):
        return {"null" if choice is None else "string" for choice in choices}
    return set()


def is_text(schema: Any, root: Any = None) -> bool:
    """Return whether a schema allows only strings, or only strings and null."""
    return types_of(plain_schema(schema, root)) - {"null"} == {"string"}


def expand_branches(schemas: Sequence[Any], root: Schema) -> list[Schema]:
    """Return the given schemas and, recursively, their ``$ref`` targets and ``anyOf``, ``oneOf`` and ``allOf`` members.

    Anything that is not a mapping, such as the schema ``False``, is left out. The search stops at `_MAX_BRANCHES`.
    """
    branch_by_id: dict[int, Schema] = {}
    pending = list(schemas)
    while pending and len(branch_by_id) < _MAX_BRANCHES:
        schema = pending.pop()
        if not isinstance(schema, Mapping) or id(schema) in branch_by_id:
            continue
        branch_by_id[id(schema)] = schema
        for keyword in _COMBINING_KEYWORDS:
            if isinstance(schema.get(keyword), list):
                pending += schema[keyword]
        if "$ref" in schema:
            pending.append(resolve_reference(schema["$ref"], root))
    return list(branch_by_id.values())


def child_branches(parents: Sequence[Schema], key: object, root: Schema) -> list[Schema]:
    """Return the branches of a field or item, given the branches of its container.

    An int `key` is the index of an item, and anything else is the key of a field. The result is empty if no branch of
    the container describes such a part. An empty schema in the result allows any value.
    """
    children = []
    for parent in parents:
        allows_anything = _CONSTRAINING_KEYWORDS.isdisjoint(parent)
        if isinstance(key, int):
            prefix_items = parent.get("prefixItems")
            # ``prefixItems`` describes the first items one by one, as for a tuple, and ``items`` describes all the
            # rest. Without ``items``, the fallback is a boolean: True allows any value, and False none.
            fallback = parent.get("items", allows_anything or "array" in types_of(parent))
            children.append(
                prefix_items[key] if isinstance(prefix_items, list) and key < len(prefix_items) else fallback
            )
        else:
            properties, aliases = parent.get("properties"), parent.get(OTHER_NAMES)
            # An alternative key stands for the property that it is read as.
            name = str(aliases[key]) if isinstance(aliases, Mapping) and key in aliases else key
            # Unlike in JSON Schema itself, an object with declared properties has no other keys unless it says so.
            fallback = parent.get(
                "additionalProperties", allows_anything or (properties is None and "object" in types_of(parent))
            )
            children.append(properties.get(name, fallback) if isinstance(properties, Mapping) else fallback)
    # The empty schema means the same as True, and `expand_branches` drops False.
    return expand_branches([{} if child is True else child for child in children], root)


def branches_at(schema: Schema, path: Sequence[object] = ()) -> list[Schema]:
    """Return the branches of the part of a value at a path of keys and indexes; by default, of the whole value."""
    current = expand_branches([schema], schema)
    for key in path:
        current = child_branches(current, key, schema)
    return current
