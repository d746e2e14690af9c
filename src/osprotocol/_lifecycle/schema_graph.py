"""The subschemas of a JSON Schema, and an upper bound on the work of checking a value against it."""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping
from copy import deepcopy
from typing import Any, Final, TypeAlias

from osprotocol._lifecycle.schema_patterns import BACKTRACKING_PATTERN
from osprotocol._values.schemas.reader import resolve

Subschema: TypeAlias = dict[str, Any]

_IN_PLACE: Final = ("allOf", "anyOf", "oneOf", "not", "if", "then", "else", "dependentSchemas", "dependencies")
"""These keywords apply their subschemas to the value itself."""
_ONE_FOR_EACH_PART: Final = ("properties", "additionalProperties", "prefixItems", "items", "additionalItems")
"""At most one subschema of all these applies to a field or an item."""
_FOR_ANY_PART: Final = ("patternProperties", "propertyNames", "contains", "unevaluatedItems", "unevaluatedProperties")
_BY_NAME: Final = ("properties", "patternProperties", "dependentSchemas", "dependencies", "$defs", "definitions")
_ALL: Final = (*_IN_PLACE, *_ONE_FOR_EACH_PART, *_FOR_ANY_PART, "$defs", "definitions")
_BACKTRACKING_COST: Final = 1_000
_OPTIONS_PER_UNIT: Final = 64
_CHARACTERS_PER_UNIT: Final = 256
_MOST_ESTIMATES: Final = 100_000


def _children(schema: Subschema, keywords: tuple[str, ...]) -> Iterator[tuple[str, Subschema]]:
    for keyword in keywords:
        found = schema.get(keyword)
        if isinstance(found, list):
            yield from ((f".{keyword}[{n}]", one) for n, one in enumerate(found) if isinstance(one, dict))
        elif isinstance(found, dict) and keyword in _BY_NAME:
            yield from ((f".{keyword}.{name}", one) for name, one in found.items() if isinstance(one, dict))
        elif isinstance(found, dict):
            yield f".{keyword}", found


def subschemas(root: Subschema) -> list[tuple[str, Subschema]]:
    """The root and everything that it contains or refers to, each once and with its path."""
    found, seen = [("$", root)], {id(root)}
    for path, schema in found:
        inner = [(path + step, child) for step, child in _children(schema, _ALL)]
        if isinstance(target := resolve(schema.get("$ref"), root), dict):
            inner.append(("$" + schema["$ref"][1:].replace("/", "."), target))
        for entry in inner:
            if id(entry[1]) not in seen:
                seen.add(id(entry[1]))
                found.append(entry)
    return found


def moved_to(root: Mapping[str, Any], pointer: str) -> Subschema:
    """A copy of a schema to be put at a place in another one, which takes over its ``$defs``."""
    moved = deepcopy(dict(root))
    for _, schema in subschemas(moved):
        if resolve(schema.get("$ref"), root) is not None and not schema["$ref"].startswith("#/$defs/"):
            schema["$ref"] = f"#{pointer}{schema['$ref'][1:]}"
    return moved


def sizes_by_depth(value: Any) -> list[int]:
    """How many parts a value has at each depth. A long string counts as several."""
    sizes, level = [], [value]
    while level:
        sizes.append(len(level) + sum(len(part) for part in level if type(part) is str) // _CHARACTERS_PER_UNIT)
        lists = [item for part in level if type(part) is list for item in part]
        level = lists + [item for part in level if type(part) is dict for item in part.values()]
    return sizes


class Workload:
    """How many subschemas can apply to one part of a value. References that branch make that exponential."""

    def __init__(self, root: Subschema) -> None:
        self._root = root
        self._known: dict[tuple[int, int], float] = {}

    def at_depth(self, depth: int) -> float:
        """For a part at that depth; infinite if the schema refers to itself without going into the value."""
        try:
            return self._count(self._root, depth, {})
        except RecursionError:
            return math.inf

    def _count(self, schema: Subschema, depth: int, active: dict[tuple[int, int], None]) -> float:
        key = id(schema), depth
        if key in self._known:
            return self._known[key]
        if key in active or len(self._known) > _MOST_ESTIMATES:
            return math.inf
        active[key] = None
        in_place = [child for _, child in _children(schema, _IN_PLACE)]
        if isinstance(target := resolve(schema.get("$ref"), self._root), dict):
            in_place.append(target)
        count = sum((self._count(child, depth, active) for child in in_place), 0.0)
        if "unevaluatedProperties" in schema or "unevaluatedItems" in schema:
            count *= 2  # the validator applies them again to learn what they evaluate
        if depth == 0:
            count += _BACKTRACKING_COST if BACKTRACKING_PATTERN in schema else 1
            count += len(options) // _OPTIONS_PER_UNIT if isinstance(options := schema.get("enum"), list) else 0
        else:
            ones = (self._count(child, depth - 1, active) for _, child in _children(schema, _ONE_FOR_EACH_PART))
            count += max(ones, default=0)
            count += sum(self._count(child, depth - 1, active) for _, child in _children(schema, _FOR_ANY_PART))
        del active[key]
        self._known[key] = count
        return count
