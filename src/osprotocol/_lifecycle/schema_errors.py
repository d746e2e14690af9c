"""Turns the errors of the JSON Schema validator into (path, message) pairs, such as ``("$.age", "is required")``.

`schema.py` calls `problems_from`. An *error* is an object of `jsonschema_rs`: `kind.name` is the violated keyword,
`instance` the offending *part* of the value, `instance_path` the way to that part, and `evaluation_path` the way
through the schema to the keyword. A *problem* is one of our pairs.

Two kinds of errors are left out. Some do not count at the chosen `Strictness`, such as a ``"5"`` that pydantic would
convert to an `int`. Others may come from a *cut*: of a large value, `schema.py` may validate only a `Sample`, whose
long lists and objects are cut to their first items.
"""

import sys
from collections.abc import Collection, Iterable, Iterator
from enum import Enum
from functools import lru_cache
from typing import Any, Final

from pydantic_core import SchemaValidator, ValidationError, core_schema, to_json
lazy from jsonschema_rs import ValidationError as Error

from osprotocol._lifecycle.schema_formats import TYPE_FORMAT
from osprotocol._lifecycle.schema_patterns import BACKTRACKING_PATTERN, LINEAR_PATTERN
from osprotocol._values.problems import path_of


class Strictness(Enum):
    """How much of a schema a value must satisfy.

    ``WHOLE`` checks every keyword. ``SHAPE`` checks fewer, and must never become stricter, because a replay checks
    stored values with it. ``TYPE`` also allows the conversions that pydantic makes, for values that a Python type
    validates later.
    """

    WHOLE = "every keyword"
    SHAPE = "types, fields, bounds and choices"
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
"""The keywords that `Strictness.SHAPE` and `Strictness.TYPE` check."""
_CONDITIONAL: Final = frozenset(
    ("then", "else", "dependentSchemas", "dependentRequired", "dependencies", "patternProperties", "propertyNames")
)
"""The keywords whose subschemas apply only under a condition. Errors below them count only in a check of the whole."""
_UNAFFECTED_BY_CUTS: Final = frozenset(("type", "anyOf", "additionalProperties"))
"""The keywords whose errors are real even in a sample: losing items cannot make a list or an object violate them."""
_LAX: Final = {
    "integer": core_schema.int_schema,
    "number": core_schema.float_schema,
    "boolean": core_schema.bool_schema,
}
"""The pydantic schemas of the JSON types to which pydantic converts other values."""


def problems_from(
    errors: Iterable[Error], strictness: Strictness, cut_paths: Collection[str] = ()
) -> Iterator[tuple[str, str]]:
    """Yield a (path, message) pair for each error that counts. No message repeats the value, which may be secret.

    If the errors are those of a `Sample`, pass its `cut_paths`. Errors that the cuts may have caused are then left out.
    """
    mistyped_paths: set[str] = set()
    for error in errors:
        if strictness is not Strictness.WHOLE and not _is_about_shape(error):
            continue
        if strictness is Strictness.TYPE and _is_converted(error):
            continue
        path = path_of(tuple(error.instance_path))
        if _may_come_from_cut(error, path, cut_paths):
            continue
        # Once a part has the wrong type, its further errors are not reported.
        if path not in mistyped_paths:
            yield from _problems(error, path, strictness, cut_paths)
        if error.kind.name == "type":
            mistyped_paths.add(path)


def _may_come_from_cut(error: Error, path: str, cut_paths: Collection[str]) -> bool:
    """Return whether an error at `path` may exist only because the sample lacks some items of the value."""
    if not cut_paths:
        return False
    if not _CONDITIONAL.isdisjoint(error.evaluation_path):
        return True
    has_cut = any(cut == path or cut.startswith((f"{path}.", f"{path}[")) for cut in cut_paths)
    return has_cut and error.kind.name not in _UNAFFECTED_BY_CUTS


def _problems(error: Error, path: str, strictness: Strictness, cut_paths: Collection[str]) -> Iterator[tuple[str, str]]:
    """Yield the problems for one error. If no alternative of a union fits, report the one that comes closest."""
    keyword, details = error.kind.name, error.kind.as_dict()
    # For "anyOf" and "oneOf", the context has a list of errors for each alternative. A fitting one has an empty list.
    if "context" in details and all(options := error.kind.context):  # type: ignore[attr-defined]
        problems_by_option = [list(problems_from(option, strictness, cut_paths)) for option in options]
        # An alternative none of whose errors count fits after all, and the union then has no problem.
        if all(problems_by_option):
            closest = min(problems_by_option, key=lambda problems: _distance(problems, path))
            # The caller counts the problems of a sample, so it needs them all.
            yield from closest if cut_paths else closest[:1]
    # A value that fits several alternatives of "oneOf" is an error only in the strictest check.
    elif keyword != "oneOf" or strictness is Strictness.WHOLE:
        yield from _problems_of_keyword(error, path, details)


def _distance(problems: list[tuple[str, str]], path: str) -> tuple[bool, int]:
    """Return a sort key for how badly the part at `path` fits an alternative of a union, given the `problems` there.

    An alternative that fails only inside the part comes first, and then the one with the fewest problems.
    """
    first_path, _ = problems[0]
    return first_path == path, len(problems)


def _with_article(type_name: str) -> str:
    """Return the name of a JSON type with its article, as in "an integer"."""
    return f"an {type_name}" if type_name[0] in "aio" else f"a {type_name}"


def _problems_of_keyword(error: Error, path: str, details: dict[str, Any]) -> Iterator[tuple[str, str]]:
    """Yield the wording for the violation of one keyword. `details` are the validator's details of the error."""
    keyword = error.kind.name
    if keyword == "type":
        yield path, "must be " + " or ".join(map(_with_article, sorted(details["types"])))
    elif keyword == "enum":
        yield path, "must be one of " + ", ".join(map(repr, details["options"]))
    elif keyword == "required":
        yield f"{path}.{details['property']}", "is required"
    elif keyword in ("additionalProperties", "unevaluatedProperties"):
        yield from ((f"{path}.{field}", "is not a known field") for field in details["unexpected"])
    elif keyword == "propertyNames":
        yield f"{path}.{error.kind.error.instance}", "is not an allowed name"  # type: ignore[attr-defined]
    # These are our own keywords for patterns and formats, which word their errors themselves.
    elif keyword in (LINEAR_PATTERN, BACKTRACKING_PATTERN, TYPE_FORMAT):
        yield path, details["message"]
    elif keyword in _MESSAGES:
        yield path, _MESSAGES[keyword].format(*details.values())
    else:
        yield path, f"cannot be checked against {keyword!r} of its schema"


def _is_about_shape(error: Error) -> bool:
    """Return whether an error is about a keyword in `_SHAPE`, and is not below a conditional keyword."""
    path = error.evaluation_path
    # The step after "properties" is the name of a field, even if it is spelled like a keyword.
    keywords = (step for before, step in zip(["", *path], path, strict=False) if before != "properties")
    return error.kind.name in _SHAPE and _CONDITIONAL.isdisjoint(keywords)


def _is_converted(error: Error) -> bool:
    """Return whether pydantic accepts the value anyway: ``"5"`` is an `int`, and 0.1 + 0.2 is a multiple of 0.1."""
    keyword, details, value = error.kind.name, error.kind.as_dict(), error.instance
    if keyword == "type":
        return any(
            _converted_or_none(_lax(type_name), value) is not None
            for type_name in details["types"]
            if type_name in _LAX
        )
    if keyword in ("enum", "const"):
        options = details["options"] if keyword == "enum" else [details["expected_value"]]
        numbers = [option for option in options if isinstance(option, int | float)]
        return _converted_or_none(_lax("number"), value) in numbers
    # A larger integer cannot be converted to a float.
    if keyword == "multipleOf" and details["multiple_of"] <= sys.float_info.max:
        validator = SchemaValidator(core_schema.float_schema(multiple_of=float(details["multiple_of"])))
        return _converted_or_none(validator, value) is not None
    return False


@lru_cache
def _lax(name: str) -> SchemaValidator:
    """Return pydantic's converting validator for a JSON type in `_LAX`."""
    return SchemaValidator(_LAX[name]())  # type: ignore[operator]


def _converted_or_none(validator: SchemaValidator, value: Any) -> Any:
    """Return the value as a pydantic validator converts it; None if the validator rejects it."""
    try:
        return validator.validate_json(to_json(value))
    except ValidationError:
        return None
