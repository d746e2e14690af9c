"""Walks the subschemas of a JSON Schema, and estimates an upper bound on the work of checking a value.

References and alternatives can make a small schema take exponential time, so `schema.py` estimates a check before it
makes it. The unit of work is one subschema applied to one *part* of a value: an item or a field at any depth, or the
value itself. The estimate for a value is the sum, over its depths, of `Workload.at_depth` times the number of parts at
that depth (`sizes_by_depth`). Raise an estimate with care: above its budget, a strict check rejects the value, and a
loose check accepts it unchecked.

`moved_to` uses the same walk to embed one schema in another, for `agents/consent.py`.
"""

import math
from collections.abc import Iterator, Mapping
from copy import deepcopy
from typing import Any, Final, TypeAlias

from osprotocol._lifecycle.schema_patterns import BACKTRACKING_PATTERN
from osprotocol._values.schemas.reader import resolve_reference

Subschema: TypeAlias = dict[str, Any]

_IN_PLACE: Final = ("allOf", "anyOf", "oneOf", "not", "if", "then", "else", "dependentSchemas", "dependencies")
"""The keywords that apply their subschemas to the value itself."""
_EXCLUSIVE_ON_PARTS: Final = ("properties", "additionalProperties", "prefixItems", "items", "additionalItems")
"""The keywords of which at most one subschema, among them all, applies to each field or item."""
_CUMULATIVE_ON_PARTS: Final = (
    "patternProperties",
    "propertyNames",
    "contains",
    "unevaluatedItems",
    "unevaluatedProperties",
)
"""The keywords whose subschemas may all apply to the same field or item."""
_BY_NAME: Final = ("properties", "patternProperties", "dependentSchemas", "dependencies", "$defs", "definitions")
"""The keywords whose value maps names to subschemas."""
_ALL: Final = (*_IN_PLACE, *_EXCLUSIVE_ON_PARTS, *_CUMULATIVE_ON_PARTS, "$defs", "definitions")
_BACKTRACKING_COST: Final = 1_000
"""The units of work that one match of a backtracking pattern counts for."""
_OPTIONS_PER_UNIT: Final = 64
"""This many options of an ``enum`` count as one unit of work."""
_CHARACTERS_PER_UNIT: Final = 256
"""This many characters of strings count as one more part."""
_MAX_ESTIMATES: Final = 100_000
"""Bounds the work of estimating itself. Beyond this many cached results, the estimate is infinite."""


def _children(schema: Subschema, keywords: tuple[str, ...]) -> Iterator[tuple[str, Subschema]]:
    """Yield the direct subschemas under some keywords, each with the suffix of its path, such as ``.anyOf[0]``."""
    for keyword in keywords:
        content = schema.get(keyword)
        if isinstance(content, list):
            yield from ((f".{keyword}[{n}]", child) for n, child in enumerate(content) if isinstance(child, dict))
        elif isinstance(content, dict) and keyword in _BY_NAME:
            yield from ((f".{keyword}.{name}", child) for name, child in content.items() if isinstance(child, dict))
        elif isinstance(content, dict):
            yield f".{keyword}", content


def subschemas(root: Subschema) -> list[tuple[str, Subschema]]:
    """Return the root and every subschema that it contains or refers to, each once, as (path, subschema) pairs."""
    entries, seen = [("$", root)], {id(root)}
    # The list grows during the loop, which makes this a breadth-first search.
    for path, schema in entries:
        inner = [(path + step, child) for step, child in _children(schema, _ALL)]
        if isinstance(target := resolve_reference(schema.get("$ref"), root), dict):
            inner.append(("$" + schema["$ref"][1:].replace("/", "."), target))
        for child_path, child in inner:
            if id(child) not in seen:
                seen.add(id(child))
                entries.append((child_path, child))
    return entries


def moved_to(root: Mapping[str, Any], pointer: str) -> Subschema:
    """Return a copy of a schema for embedding in another schema at the JSON pointer `pointer`.

    Its references are adjusted to that location, except those into ``$defs``, which the caller must move to the new
    root.
    """
    moved = deepcopy(dict(root))
    for _, schema in subschemas(moved):
        if resolve_reference(schema.get("$ref"), root) is not None and not schema["$ref"].startswith("#/$defs/"):
            schema["$ref"] = f"#{pointer}{schema['$ref'][1:]}"
    return moved


def sizes_by_depth(value: Any) -> list[int]:
    """Return how many parts a value has at each depth, from 0. A long string counts as several parts."""
    sizes, level = [], [value]
    while level:
        sizes.append(len(level) + sum(len(part) for part in level if type(part) is str) // _CHARACTERS_PER_UNIT)
        list_items = [inner for part in level if type(part) is list for inner in part]
        field_values = [inner for part in level if type(part) is dict for inner in part.values()]
        level = list_items + field_values
    return sizes


class Workload:
    """Estimates how many subschemas of a schema can apply to one part of a value, by the depth of that part."""

    def __init__(self, root: Subschema) -> None:
        self._root = root
        self._count_by_key: dict[tuple[int, int], float] = {}

    def at_depth(self, depth: int) -> float:
        """Return the estimate for one part at a depth; 0 is the value itself.

        It is infinite if the schema refers to itself without descending into the value, or is too complex to estimate.
        """
        try:
            return self._count(self._root, depth, set())
        except RecursionError:
            return math.inf

    def _count(self, schema: Subschema, depth: int, active: set[tuple[int, int]]) -> float:
        """Return the work that a subschema causes for one part, `depth` levels below the value that it applies to.

        `active` has the calls that are under way, to detect cycles.
        """
        key = id(schema), depth
        if key in self._count_by_key:
            return self._count_by_key[key]
        if key in active or len(self._count_by_key) > _MAX_ESTIMATES:
            return math.inf
        active.add(key)
        in_place = [child for _, child in _children(schema, _IN_PLACE)]
        if isinstance(target := resolve_reference(schema.get("$ref"), self._root), dict):
            in_place.append(target)
        count = sum((self._count(child, depth, active) for child in in_place), 0.0)
        if "unevaluatedProperties" in schema or "unevaluatedItems" in schema:
            count *= 2  # The validator applies the in-place subschemas again, to learn which parts they evaluate.
        if depth == 0:
            # `schema.py` has renamed the keyword ``pattern`` to `BACKTRACKING_PATTERN` where matching may be slow.
            count += _BACKTRACKING_COST if BACKTRACKING_PATTERN in schema else 1
            if isinstance(options := schema.get("enum"), list):
                count += len(options) // _OPTIONS_PER_UNIT
        else:
            exclusive_counts = (
                self._count(child, depth - 1, active) for _, child in _children(schema, _EXCLUSIVE_ON_PARTS)
            )
            count += max(exclusive_counts, default=0)
            count += sum(self._count(child, depth - 1, active) for _, child in _children(schema, _CUMULATIVE_ON_PARTS))
        active.remove(key)
        self._count_by_key[key] = count
        return count
