"""Checks JSON values against a JSON Schema, for processes that lack the Python type and for requests without one.

`problems_in` checks a value, and `problems_of_schema` a schema itself. A check has four stages:

1. `_compile` rewrites the schema for the library `jsonschema_rs`, which never fetches a reference. A schema that comes
   from a type is *loosened* to accept whatever pydantic would convert, since the worker's type has the last word.
2. The work is estimated (`schema_graph.py`), because schemas and values come from users. A check that would take too
   long is not made.
3. The validator says whether the value fits, which is fast.
4. If it does not, `_explain` lists the problems, which is slow. `schema_errors.py` words them, and drops those that do
   not count at the chosen strictness.

A *part* of a value is any item or field at any depth, or the value itself. The path ``$`` is the whole value.
`TYPE_FORMAT`, `LINEAR_PATTERN` and `BACKTRACKING_PATTERN` are our own keywords, which replace ``format`` and
``pattern``.
"""

from functools import lru_cache
from itertools import accumulate, islice
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from pydantic_core import from_json, to_json
lazy import jsonschema_rs

from osprotocol._lifecycle.schema_errors import Strictness as Strictness
from osprotocol._lifecycle.schema_errors import problems_from
from osprotocol._lifecycle.schema_formats import FORMATS, TYPE_FORMAT, TypeFormat
from osprotocol._lifecycle.schema_graph import Subschema, Workload, sizes_by_depth, subschemas
from osprotocol._lifecycle.schema_patterns import (
    BACKTRACKING_PATTERN,
    DECIMAL_PATTERN,
    LINEAR_PATTERN,
    Pattern,
    keyword_for,
)
from osprotocol._values.problems import MAX_LISTED, Problems, path_of, shorten_problems
from osprotocol._values.samples import SAMPLE_LENGTH, Sample
from osprotocol._values.schemas.reader import CONVERTED, DECIMAL, OTHER_NAMES, resolve_reference

if TYPE_CHECKING:
    from jsonschema_rs import Validator

FROM_TYPE: Final = "x-fromType"
"""The keyword that marks a stored schema whose values a Python type will read. It is hidden from people."""

_ANNOTATIONS: Final = (
    *("title", "description", "examples", "deprecated", "readOnly", "writeOnly", "format", "$comment"),
    *("contentEncoding", "contentMediaType", "contentSchema", "$id", "id", "$anchor", "$vocabulary"),
)
"""The keywords that are removed before compiling, because they are not checked."""
_DRAFTS: Final = ("draft-04", "draft-06", "draft-07", "draft/2019-09", "draft/2020-12")
_TIMES: Final = ("date-time", "date", "time", "duration")
_MAX_WORK: Final = 5_000_000
"""The most applications of a subschema to a part of a value in one check, plus `_MAX_WORK_PER_PART` for each part."""
_MAX_WORK_PER_PART: Final = 32
_MAX_WORK_TO_EXPLAIN: Final = 100_000
"""The limit on the work of listing what is wrong, which is much slower than finding that something is."""
_MAX_COUNTED_PROBLEMS: Final = 1_000
"""The most problems that are collected for one value."""
_MAX_REPAIRS: Final = 20
"""The most attempts to compile a schema, each of which removes one invalid keyword."""


class _Compiled(NamedTuple):
    """A compiled schema.

    Attributes:
        validator: None if the schema could not be repaired.
        workload: estimates the cost of a check.
        problems: the invalid keywords that had to be left out.
    """

    validator: Validator | None
    workload: Workload
    problems: Problems


def with_type_mark(schema: dict[str, Any]) -> dict[str, Any]:
    """Return the schema of a Python type with the `FROM_TYPE` mark."""
    return {**schema, FROM_TYPE: True}


def without_type_mark(schema: Any) -> Any:
    """Return a stored schema without the `FROM_TYPE` mark."""
    return {key: value for key, value in schema.items() if key != FROM_TYPE} if isinstance(schema, dict) else schema


def problems_in(value: Any, schema: Any, strictness: Strictness = Strictness.WHOLE) -> Problems:
    """Return what is wrong with a JSON value, as a shortened tuple of (path, message) pairs; empty if it fits.

    `strictness` is ``WHOLE`` for every keyword, ``SHAPE`` for types, fields, bounds and choices, or ``TYPE`` for the
    shape after pydantic's conversions. A schema with the `FROM_TYPE` mark is always checked with ``TYPE``. A value that
    is too costly to check is a problem only under ``WHOLE``; otherwise it passes.
    """
    # In JSON Schema, `false` allows no value, and `true` or an empty schema allows any.
    if schema is False:
        return (("$", "is not allowed"),)
    if not isinstance(schema, dict) or not schema.keys() - {FROM_TYPE}:
        return ()
    strictness = Strictness.TYPE if schema.get(FROM_TYPE) is True else strictness
    validator, workload, _ = _compile(to_json(schema), is_from_type=strictness is Strictness.TYPE)
    if validator is None:
        return ()  # A stored schema that is invalid must not make its request unanswerable.
    sizes = sizes_by_depth(value)
    counts = [workload.at_depth(depth) for depth in range(len(sizes))]
    if _total_work(counts, sizes) > _MAX_WORK + _MAX_WORK_PER_PART * sum(sizes):
        message = "takes too long to check against its schema; make the value or the schema simpler"
        return _problem_if_strict(message, strictness)
    if validator.is_valid(value):
        return ()
    return _explain(value, validator, workload, sizes, strictness)


def _problem_if_strict(message: str, strictness: Strictness) -> Problems:
    """Return a problem of the whole value under `Strictness.WHOLE`. The looser checks let the value pass."""
    return (("$", message),) if strictness is Strictness.WHOLE else ()


def _explain(
    value: Any, validator: Validator, workload: Workload, sizes: list[int], strictness: Strictness
) -> Problems:
    """Return the problems of a value that the validator rejects; empty if none of them counts at this strictness."""
    can_explain = _can_explain(workload, sizes)
    if not can_explain and strictness is Strictness.SHAPE:
        return ()  # A replay checks its stored payloads again, and they must not fail for their size.
    # The validator builds all errors before it yields one. So try a sample first: if every row of a long list has the
    # same mistake, the first rows show it.
    sample_problems = _problems_in_sample(value, validator, workload, strictness)
    # The sample is enough if it has more problems than a message lists, or if the whole value is too costly.
    if len(sample_problems) > MAX_LISTED or (sample_problems and not can_explain):
        return shorten_problems(sample_problems, is_complete=False)
    if not can_explain:
        return _problem_if_strict("does not fit its schema, and is too large to say where", strictness)
    problems = list(islice(problems_from(validator.iter_errors(value), strictness), _MAX_COUNTED_PROBLEMS))
    return shorten_problems(list(dict.fromkeys(problems)), is_complete=len(problems) < _MAX_COUNTED_PROBLEMS)


def _problems_in_sample(value: Any, validator: Validator, workload: Workload, strictness: Strictness) -> Problems:
    """Return the problems in the first items of a value's long lists and objects; empty if it has no long ones."""
    sample = Sample(value, SAMPLE_LENGTH)
    if not sample.truncated_paths or not _can_explain(workload, sizes_by_depth(sample.value)):
        return ()
    problems = problems_from(validator.iter_errors(sample.value), strictness, sample.truncated_paths)
    return tuple(dict.fromkeys(islice(problems, _MAX_COUNTED_PROBLEMS)))


def _can_explain(workload: Workload, sizes: list[int]) -> bool:
    """Return whether listing the errors is cheap enough for a value with these `sizes_by_depth`."""
    counts = [workload.at_depth(depth) for depth in range(len(sizes))]
    # Each error holds a copy of its part with everything inside it, so each depth also counts the parts below it.
    # For example, the sizes [1, 3, 6] become [10, 9, 6].
    sizes_with_contents = list(accumulate(reversed(sizes)))[::-1]
    return _total_work(counts, sizes_with_contents) <= _MAX_WORK_TO_EXPLAIN


def _total_work(counts: list[float], sizes: list[int]) -> float:
    """Return the estimated work: at each depth, the subschemas that apply to a part, times the number of parts."""
    return sum(count * size for count, size in zip(counts, sizes, strict=True))


def problems_of_schema(schema: Any) -> Problems:
    """Return what is wrong with a JSON Schema itself, as (path, message) pairs; empty if it can be enforced."""
    if isinstance(schema, bool):
        return ()
    if not isinstance(schema, dict):
        return (("$", "must be a schema (an object)"),)
    return _compile(to_json(schema), is_from_type=False).problems


@lru_cache(maxsize=128)
def _compile(text: bytes, *, is_from_type: bool) -> _Compiled:
    """Compile the JSON of a schema, leaving out the keywords that are invalid or refer outside the schema.

    With `is_from_type`, the schema is loosened to what pydantic accepts.
    """
    root: Subschema = from_json(text)
    problems = _prepare(root, is_from_type=is_from_type)
    validator = _build_validator(root, problems)
    return _Compiled(validator, Workload(root), tuple(problems))


def _prepare(root: Subschema, *, is_from_type: bool) -> list[tuple[str, str]]:
    """Rewrite a schema in place for the validator, and return a problem for each reference that was removed."""
    # Read these first, because the loops below may remove both keywords.
    draft_url = _official_draft_url(root.get("$schema"))
    is_marked = root.get(FROM_TYPE) is True
    all_subschemas = subschemas(root)
    problems: list[tuple[str, str]] = []
    for path, schema in all_subschemas:
        problems += _drop_foreign_references(schema, root, path)
    for _, schema in all_subschemas:
        # Our own keywords count only where this module sets them, so any that came with the schema are removed.
        schema.pop(TYPE_FORMAT, None)
        # Check formats only in a schema with the mark, since only that also says which parts the type converts in its
        # own way.
        if is_marked and isinstance(name := schema.get("format"), str) and name in FORMATS:
            schema[TYPE_FORMAT] = name
        if is_from_type:
            _loosen(schema)
        _adapt(schema)
    if draft_url is not None:
        root["$schema"] = draft_url
    return problems


def _official_draft_url(declared: object) -> str | None:
    """Return the official spelling of a value of ``$schema``; None if it names no known draft."""
    if not isinstance(declared, str):
        return None
    for draft in _DRAFTS:
        if draft in declared:
            scheme = "https" if draft.startswith("draft/") else "http"
            return f"{scheme}://json-schema.org/{draft}/schema"
    return None


def _build_validator(root: Subschema, problems: list[tuple[str, str]]) -> Validator | None:
    """Return a validator for a prepared schema; None if the schema cannot be repaired.

    Each keyword that the library rejects is removed from `root`, and reported by appending to `problems`.
    """
    for _ in range(_MAX_REPAIRS):
        try:
            return jsonschema_rs.validator_for(
                root,
                offline=True,
                validate_formats=False,
                pattern_options=jsonschema_rs.RegexOptions(),
                keywords={LINEAR_PATTERN: Pattern, BACKTRACKING_PATTERN: Pattern, TYPE_FORMAT: TypeFormat},
                mask="it",  # Messages say "it" instead of quoting the value.
            )
        except jsonschema_rs.ValidationError as error:
            dropped_path = _drop_keyword(root, error.instance_path)
            problems.append((path_of(tuple(dropped_path)), f"is not valid: {error.message}"))
            if not dropped_path:
                break
        except ValueError as error:
            problems.append(("$", f"is not valid: {error}"))
            break
    return None


def _drop_foreign_references(schema: Subschema, root: Subschema, path: str) -> list[tuple[str, str]]:
    """Remove dynamic references, and a ``$ref`` that does not point into `root`. Return a problem for each."""
    keywords: list[str] = [keyword for keyword in ("$dynamicRef", "$recursiveRef") if keyword in schema]
    if "$ref" in schema and not isinstance(resolve_reference(schema["$ref"], root), dict | bool):
        keywords.append("$ref")
    for keyword in keywords:
        del schema[keyword]
    return [
        (f"{path}.{keyword}", "must be a $ref to a part of this schema, such as '#/$defs/Name'") for keyword in keywords
    ]


def _drop_keyword(root: Subschema, steps: list[str | int]) -> list[str | int]:
    """Remove the innermost keyword or field on a path into the schema, and return its path; empty if there is none."""
    node: Any = root
    innermost_dict = root
    path_length = 0  # of the path up to and including the last key of a dict
    for count, step in enumerate(steps, 1):
        if isinstance(node, dict) and str(step) in node:
            innermost_dict = node
            path_length = count
            node = node[str(step)]
        elif isinstance(node, list) and isinstance(step, int) and step < len(node):
            node = node[step]
        else:
            break
    if path_length:
        del innermost_dict[str(steps[path_length - 1])]
    return steps[:path_length]


def _loosen(schema: Subschema) -> None:
    """Remove what pydantic writes into a schema but does not require of its input."""
    if schema.get(CONVERTED) is True:  # The type converts this part in its own way, so any value may do.
        for keyword in schema.keys() - {"$defs"}:
            del schema[keyword]
    if schema.get("uniqueItems") is True:
        schema.pop("maxItems", None)  # A set drops duplicates before pydantic counts its items.
    variants = schema.get("anyOf")
    # A Decimal is a number or a string, and the string must spell a number.
    if isinstance(variants, list) and any(isinstance(variant, dict) and DECIMAL in variant for variant in variants):
        schema.setdefault("pattern", DECIMAL_PATTERN)
    if schema.get("format") in _TIMES and schema.get("type") == "string":  # pydantic also reads numbers as times.
        schema.setdefault("anyOf", [{"type": schema.pop("type")}, {"type": "number"}])
    if schema.get("format") in ("binary", "base64url", "base64"):
        schema.pop("minLength", None)  # For binary data, these limits count bytes, not characters.
        schema.pop("maxLength", None)


def _adapt(schema: Subschema) -> None:
    """Prepare a subschema for the validator, in place.

    Annotations are removed, ``pattern`` is replaced by a keyword with bounded work, and each field also accepts its
    other names, such as aliases.
    """
    for keyword in (*_ANNOTATIONS, "$schema"):
        schema.pop(keyword, None)
    schema.pop(LINEAR_PATTERN, None)
    schema.pop(BACKTRACKING_PATTERN, None)
    if isinstance(pattern := schema.get("pattern"), str) and (stand_in := keyword_for(pattern)):
        schema[stand_in] = schema.pop("pattern")
    required = schema.get("required")
    if isinstance(required, list) and all(isinstance(name, str) for name in required):
        schema["required"] = list(dict.fromkeys(required))  # The validator rejects duplicates.
    _accept_aliases(schema)


def _accept_aliases(schema: Subschema) -> None:
    """Let each field of an object also appear under the other names that the keyword `OTHER_NAMES` lists."""
    required = schema.get("required")
    fields = schema.get("properties")
    name_by_alias = schema.get(OTHER_NAMES)
    if not (isinstance(fields, dict) and isinstance(name_by_alias, dict)):
        return
    keys_by_name: dict[str, list[str]] = {}
    for alias, name in name_by_alias.items():
        if isinstance(name, str) and name in fields:
            fields[alias] = fields[name]
            keys_by_name.setdefault(name, [name]).append(alias)
    # A required field may be present under any of its names.
    for name, keys in keys_by_name.items():
        if isinstance(required, list) and name in required and isinstance(schema.setdefault("allOf", []), list):
            schema["required"].remove(name)
            schema["allOf"].append({"anyOf": [{"required": [key]} for key in keys]})
