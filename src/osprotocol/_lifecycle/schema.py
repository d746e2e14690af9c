"""Checks values against a JSON Schema, for processes that do not have the type and for requests that have none.

`jsonschema_rs` does the checking. It is imported on first use and never fetches a reference.
"""

from __future__ import annotations

from functools import lru_cache
from itertools import accumulate, islice
from typing import TYPE_CHECKING, Any, Final, NamedTuple

from pydantic_core import from_json, to_json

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
from osprotocol._values.problems import MAX_LISTED, Problems, path_of, shortened
from osprotocol._values.samples import SAMPLE_LENGTH, Sample
from osprotocol._values.schemas.reader import CONVERTED, DECIMAL, OTHER_NAMES, resolve

if TYPE_CHECKING:
    from jsonschema_rs import Validator

FROM_TYPE: Final = "x-fromType"
"""Marks the stored schema of a request whose answer a Python type will read. People are not shown it."""

_ANNOTATIONS: Final = (
    *("title", "description", "examples", "deprecated", "readOnly", "writeOnly", "format", "$comment"),
    *("contentEncoding", "contentMediaType", "contentSchema", "$id", "id", "$anchor", "$vocabulary"),
)
_DRAFTS: Final = ("draft-04", "draft-06", "draft-07", "draft/2019-09", "draft/2020-12")
_TIMES: Final = ("date-time", "date", "time", "duration")
_WORK: Final = 5_000_000
"""How often a subschema may be applied to a part of a value, beyond `_WORK_PER_PART` times for each part."""
_WORK_PER_PART: Final = 32
_WORK_TO_EXPLAIN: Final = 100_000
"""The same for naming what is wrong, which is much slower than finding that something is."""
_MOST_COUNTED: Final = 1_000
_MOST_REPAIRS: Final = 20


class _Compiled(NamedTuple):
    """A schema that is ready for use. `problems` are the keywords that had to be left out."""

    validator: Validator | None
    workload: Workload
    problems: Problems


def from_type(schema: dict[str, Any]) -> dict[str, Any]:
    """The schema of a type, marked as such."""
    return {**schema, FROM_TYPE: True}


def as_shown(schema: Any) -> Any:
    """A stored schema without that mark."""
    return {key: value for key, value in schema.items() if key != FROM_TYPE} if isinstance(schema, dict) else schema


def problems_in(value: Any, schema: Any, strictness: Strictness = Strictness.WHOLE) -> Problems:
    """What of a JSON value does not fit, as `shortened` (path, message) pairs; empty when it fits."""
    if schema is False:
        return (("$", "is not allowed"),)
    if not isinstance(schema, dict) or not schema.keys() - {FROM_TYPE}:
        return ()
    strictness = Strictness.TYPE if schema.get(FROM_TYPE) is True else strictness
    validator, workload, _ = _compile(to_json(schema), strictness is Strictness.TYPE)
    if validator is None:
        return ()  # only a release can have stored such a schema, and it did not check this either
    sizes = sizes_by_depth(value)
    counts = [workload.at_depth(depth) for depth in range(len(sizes))]
    is_final = strictness is Strictness.WHOLE
    if _total(counts, sizes) > _WORK + _WORK_PER_PART * sum(sizes):
        return (("$", "takes too long to check against its schema; make the value or the schema simpler"),) * is_final
    if validator.is_valid(value):
        return ()
    can_explain = _can_explain(workload, sizes)
    if not can_explain and strictness is Strictness.SHAPE:
        return ()  # releases have accepted such a payload, and their runs check it again on replay
    # The validator builds all errors before it yields one. If a column is wrong, the first rows say enough.
    sampled = _problems_in_sample(value, validator, workload, strictness)
    if len(sampled) > MAX_LISTED or (sampled and not can_explain):
        return shortened(sampled, is_complete=False)
    if not can_explain:
        return (("$", "does not fit its schema, and is too large to say where"),) * is_final
    found = list(islice(problems_from(validator.iter_errors(value), strictness), _MOST_COUNTED))
    return shortened(list(dict.fromkeys(found)), is_complete=len(found) < _MOST_COUNTED)


def _problems_in_sample(value: Any, validator: Validator, workload: Workload, strictness: Strictness) -> Problems:
    """Return the problems in the first items of a value's long lists and objects; none if it has no long ones."""
    sample = Sample(value, SAMPLE_LENGTH)
    if not sample.cut_paths or not _can_explain(workload, sizes_by_depth(sample.value)):
        return ()
    problems = problems_from(validator.iter_errors(sample.value), strictness, sample.cut_paths)
    return tuple(dict.fromkeys(islice(problems, _MOST_COUNTED)))


def _can_explain(workload: Workload, sizes: list[int]) -> bool:
    counts = [workload.at_depth(depth) for depth in range(len(sizes))]
    # Each error holds a copy of its part, with everything inside it.
    return _total(counts, list(accumulate(reversed(sizes)))[::-1]) <= _WORK_TO_EXPLAIN


def _total(counts: list[float], sizes: list[int]) -> float:
    return sum(count * size for count, size in zip(counts, sizes, strict=True))


def problems_of(schema: Any) -> Problems:
    """What keeps a JSON Schema from being enforced, as (path, message) pairs."""
    if isinstance(schema, bool):
        return ()
    if not isinstance(schema, dict):
        return (("$", "must be a schema (an object)"),)
    return _compile(to_json(schema), False).problems


@lru_cache(maxsize=128)
def _compile(text: bytes, is_from_type: bool) -> _Compiled:
    import jsonschema_rs

    root: Subschema = from_json(text)
    draft, problems = root.get("$schema"), list[tuple[str, str]]()
    found, is_marked = subschemas(root), root.get(FROM_TYPE) is True
    for path, schema in found:
        problems += _drop_foreign_references(schema, root, path)
    for _, schema in found:
        schema.pop(TYPE_FORMAT, None)
        # Only the marked schema of a type also says which parts the type reads in a way of its own.
        if is_marked and isinstance(name := schema.get("format"), str) and name in FORMATS:
            schema[TYPE_FORMAT] = name
        if is_from_type:
            _loosen(schema)
        _adapt(schema)
    if isinstance(draft, str) and (name := next((one for one in _DRAFTS if one in draft), None)):
        root["$schema"] = f"{'https' if '/' in name else 'http'}://json-schema.org/{name}/schema"
    for _ in range(_MOST_REPAIRS):
        try:
            validator = jsonschema_rs.validator_for(
                root,
                offline=True,
                validate_formats=False,
                pattern_options=jsonschema_rs.RegexOptions(),
                keywords={LINEAR_PATTERN: Pattern, BACKTRACKING_PATTERN: Pattern, TYPE_FORMAT: TypeFormat},
                mask="it",
            )
        except jsonschema_rs.ValidationError as error:
            steps = _drop(root, error.instance_path)
            problems.append((path_of(tuple(steps)), f"is not valid: {error.message}"))
            if not steps:
                break
        except ValueError as error:
            problems.append(("$", f"is not valid: {error}"))
            break
        else:
            return _Compiled(validator, Workload(root), tuple(problems))
    return _Compiled(None, Workload(root), tuple(problems))


def _drop_foreign_references(schema: Subschema, root: Subschema, path: str) -> list[tuple[str, str]]:
    keywords: list[str] = [keyword for keyword in ("$dynamicRef", "$recursiveRef") if keyword in schema]
    if "$ref" in schema and not isinstance(resolve(schema["$ref"], root), dict | bool):
        keywords.append("$ref")
    for keyword in keywords:
        del schema[keyword]
    return [
        (f"{path}.{keyword}", "must be a $ref to a part of this schema, such as '#/$defs/Name'") for keyword in keywords
    ]


def _drop(root: Subschema, steps: list[str | int]) -> list[str | int]:
    """Remove the innermost keyword or field on a path, and return the path to it."""
    holder: Any = root
    last, length = root, 0
    for count, step in enumerate(steps, 1):
        if isinstance(holder, dict) and str(step) in holder:
            last, length, holder = holder, count, holder[str(step)]
        elif isinstance(holder, list) and isinstance(step, int) and step < len(holder):
            holder = holder[step]
        else:
            break
    if length:
        del last[str(steps[length - 1])]
    return steps[:length]


def _loosen(schema: Subschema) -> None:
    """Remove what pydantic writes into a schema but does not require of its input."""
    if schema.get(CONVERTED) is True:
        for keyword in schema.keys() - {"$defs"}:
            del schema[keyword]
    if schema.get("uniqueItems") is True:
        schema.pop("maxItems", None)  # a set drops duplicates before it counts
    variants = schema.get("anyOf")
    if isinstance(variants, list) and any(isinstance(one, dict) and DECIMAL in one for one in variants):
        schema.setdefault("pattern", DECIMAL_PATTERN)
    if schema.get("format") in _TIMES and schema.get("type") == "string":
        schema.setdefault("anyOf", [{"type": schema.pop("type")}, {"type": "number"}])
    if schema.get("format") in ("binary", "base64url", "base64"):
        schema.pop("minLength", None)  # these count bytes
        schema.pop("maxLength", None)


def _adapt(schema: Subschema) -> None:
    """Keep only what asserts something, and give fields their other names."""
    for keyword in (*_ANNOTATIONS, "$schema"):
        schema.pop(keyword, None)
    schema.pop(LINEAR_PATTERN, None)
    schema.pop(BACKTRACKING_PATTERN, None)
    if isinstance(pattern := schema.get("pattern"), str) and (stand_in := keyword_for(pattern)):
        schema[stand_in] = schema.pop("pattern")
    required, fields, others = schema.get("required"), schema.get("properties"), schema.get(OTHER_NAMES)
    if isinstance(required, list) and all(isinstance(name, str) for name in required):
        schema["required"] = list(dict.fromkeys(required))
    if not (isinstance(fields, dict) and isinstance(others, dict)):
        return
    names: dict[str, list[str]] = {}
    for other, name in others.items():
        if isinstance(name, str) and name in fields:
            fields[other] = fields[name]
            names.setdefault(name, [name]).append(other)
    for name, keys in names.items():
        if isinstance(required, list) and name in required and isinstance(schema.setdefault("allOf", []), list):
            schema["required"].remove(name)
            schema["allOf"].append({"anyOf": [{"required": [key]} for key in keys]})
