"""The errors of the JSON Schema validator as (path, message) pairs, without those that a Python type would forgive."""

from __future__ import annotations

import sys
from collections.abc import Collection, Iterable, Iterator
from enum import Enum
from functools import lru_cache
from typing import TYPE_CHECKING, Any, Final

from pydantic_core import SchemaValidator, ValidationError, core_schema, to_json

from osprotocol._lifecycle.schema_formats import TYPE_FORMAT
from osprotocol._lifecycle.schema_patterns import BACKTRACKING_PATTERN, LINEAR_PATTERN
from osprotocol._values.problems import path_of

if TYPE_CHECKING:
    from jsonschema_rs import ValidationError as Error


class Strictness(Enum):
    """How much of a schema a value must satisfy."""

    WHOLE = "every keyword"
    SHAPE = "types, fields, bounds and choices: what the releases checked"
    TYPE = "the shape, after the conversions that pydantic makes; the type itself has the last word"


_MESSAGES: Final = {
    "minimum": "must be at least {}",
    "maximum": "must be at most {}",
    "exclusiveMinimum": "must be greater than {}",
    "exclusiveMaximum": "must be less than {}",
    "multipleOf": "must be a multiple of {}",
    "minLength": "must have at least {} characters",
    "maxLength": "must have at most {} characters",
    "minItems": "must have at least {} items",
    "maxItems": "must have at most {} items",
    "minProperties": "must have at least {} fields",
    "maxProperties": "must have at most {} fields",
    "const": "must be {!r}",
    "uniqueItems": "must not have the same item twice",
    "contains": "does not have the required number of matching items",
    "not": "is not allowed",
    "falseSchema": "is not allowed",
    "additionalItems": "must have at most {} items",
    "unevaluatedItems": "has too many items",
    "oneOf": "must fit exactly one of the alternatives, but fits several",
}
_SHAPE: Final = frozenset(
    (
        *("type", "enum", "const", "anyOf", "oneOf", "required", "additionalProperties", LINEAR_PATTERN, TYPE_FORMAT),
        *("minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf"),
        *("minLength", "maxLength", "minItems", "maxItems", "minProperties", "maxProperties"),
    )
)
_CONDITIONAL: Final = frozenset(
    ("then", "else", "dependentSchemas", "dependentRequired", "dependencies", "patternProperties", "propertyNames")
)
_TRUE_OF_SAMPLES: Final = frozenset(("type", "anyOf", "additionalProperties"))
"""The keywords that a list or an object cannot come to violate by losing items."""
_LAX: Final = {
    "integer": core_schema.int_schema,
    "number": core_schema.float_schema,
    "boolean": core_schema.bool_schema,
}


def problems_from(
    errors: Iterable[Error], strictness: Strictness, cut_paths: Collection[str] = ()
) -> Iterator[tuple[str, str]]:
    """Yield the problems that count, in words that follow the path. None repeats the value, which may be secret.

    If the errors are those of a `Sample`, pass its `cut_paths`. What the cuts may have caused is then left out.
    """
    mistyped: set[str] = set()
    for error in errors:
        if strictness is not Strictness.WHOLE and not _is_about_shape(error):
            continue
        if strictness is Strictness.TYPE and _is_converted(error):
            continue
        path = path_of(tuple(error.instance_path))
        if _may_come_from_cut(error, path, cut_paths):
            continue
        if path not in mistyped:
            yield from _problems(error, path, strictness, cut_paths)
        if error.kind.name == "type":
            mistyped.add(path)


def _may_come_from_cut(error: Error, path: str, cut_paths: Collection[str]) -> bool:
    if not cut_paths:
        return False
    if not _CONDITIONAL.isdisjoint(error.evaluation_path):
        return True
    has_cut = any(cut == path or cut.startswith((f"{path}.", f"{path}[")) for cut in cut_paths)
    return has_cut and error.kind.name not in _TRUE_OF_SAMPLES


def _problems(error: Error, path: str, strictness: Strictness, cut_paths: Collection[str]) -> Iterator[tuple[str, str]]:
    name, facts = error.kind.name, error.kind.as_dict()
    if "context" in facts and all(options := error.kind.context):  # type: ignore[attr-defined]
        found = [list(problems_from(option, strictness, cut_paths)) for option in options]
        if all(found):
            closest = min(found, key=lambda problems: (problems[0][0] == path, len(problems)))
            yield from closest if cut_paths else closest[:1]  # those of a sample are counted
    elif name != "oneOf" or strictness is Strictness.WHOLE:
        yield from _problems_of_keyword(error, path, facts)


def _problems_of_keyword(error: Error, path: str, facts: dict[str, Any]) -> Iterator[tuple[str, str]]:
    name = error.kind.name
    if name == "type":
        yield (
            path,
            "must be " + " or ".join(f"{'an' if one[0] in 'aio' else 'a'} {one}" for one in sorted(facts["types"])),
        )
    elif name == "enum":
        yield path, "must be one of " + ", ".join(map(repr, facts["options"]))
    elif name == "required":
        yield f"{path}.{facts['property']}", "is required"
    elif name in ("additionalProperties", "unevaluatedProperties"):
        yield from ((f"{path}.{field}", "is not a known field") for field in facts["unexpected"])
    elif name == "propertyNames":
        yield f"{path}.{error.kind.error.instance}", "is not an allowed name"  # type: ignore[attr-defined]
    elif name in (LINEAR_PATTERN, BACKTRACKING_PATTERN, TYPE_FORMAT):
        yield path, facts["message"]
    elif name in _MESSAGES:
        yield path, _MESSAGES[name].format(*facts.values())
    else:
        yield path, f"cannot be checked against {name!r} of its schema"


def _is_about_shape(error: Error) -> bool:
    path = error.evaluation_path
    keywords = (step for before, step in zip(["", *path], path, strict=False) if before != "properties")
    return error.kind.name in _SHAPE and _CONDITIONAL.isdisjoint(keywords)


def _is_converted(error: Error) -> bool:
    """Whether pydantic reads the value all the same: ``"5"`` is an `int`, and 0.1 + 0.2 is a multiple of 0.1."""
    name, facts, value = error.kind.name, error.kind.as_dict(), error.instance
    if name == "type":
        return any(_read(_lax(one), value) is not None for one in facts["types"] if one in _LAX)
    if name in ("enum", "const"):
        options = facts["options"] if name == "enum" else [facts["expected_value"]]
        return _read(_lax("number"), value) in [option for option in options if isinstance(option, int | float)]
    if name == "multipleOf" and facts["multiple_of"] <= sys.float_info.max:
        return (
            _read(SchemaValidator(core_schema.float_schema(multiple_of=float(facts["multiple_of"]))), value) is not None
        )
    return False


@lru_cache
def _lax(name: str) -> SchemaValidator:
    return SchemaValidator(_LAX[name]())  # type: ignore[operator]


def _read(validator: SchemaValidator, value: Any) -> Any:
    try:
        return validator.validate_json(to_json(value))
    except ValidationError:
        return None
