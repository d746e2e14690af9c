"""Parses untrusted JSON text, such as an HTTP body, more strictly than ordinary parsers do.

It rejects what could not be stored, and what different readers could understand differently. A *problem* is a pair of a
path and a message, such as ``("$.amount", "appears twice")``.
"""

import json
import math
from typing import Any

from pydantic_core import from_json

from osprotocol._foundation import limits
from osprotocol._foundation.encodings import decode_text
from osprotocol._values.problems import find_problem, path_to
from osprotocol.errors import InvalidOptionError, InvalidValueError, LimitExceededError


def parse(
    data: bytes | str, value_name: str, *, limit: int = limits.VALUE_BYTES, limit_name: str = "VALUE_BYTES"
) -> Any:
    """Parse untrusted JSON text, and return its data.

    Args:
        data: the text, or its UTF-8 bytes.
        value_name: how errors name the value, for example "body".
        limit: the maximum size in bytes.
        limit_name: how errors name that limit.

    Raises:
        InvalidValueError: the text is not JSON, has NaN, an infinity or a duplicate key, or is nested too deeply.
        LimitExceededError: the text is larger than `limit`.
    """
    size = len(data) if isinstance(data, bytes) else len(data.encode("utf-8", "surrogatepass"))
    if size > limit:
        raise LimitExceededError(value_name, size, limit_name, limit)
    try:
        value = from_json(data, allow_inf_nan=False)
    except (ValueError, TypeError) as error:  # pydantic raises TypeError for a lone surrogate in a `str`
        raise InvalidValueError(value_name, (("$", _problem_of(data, error)),)) from None
    # `from_json` rejects the literals NaN and Infinity, but a number such as 1e999 still becomes infinite. The fast
    # check only says whether there is a problem, and `find_problem` says where.
    problem = None if _is_shallow_and_finite(value) else find_problem(value)
    if problem is None:
        # `from_json` silently drops duplicates, so this parses the text again.
        problem = _find_duplicate_key(data)
    if problem is not None:
        raise InvalidValueError(value_name, (problem,))
    return value


def _is_shallow_and_finite(value: Any) -> bool:
    """Return whether parsed JSON is within ``JSON_DEPTH`` and has only finite numbers.

    `find_problem` can find nothing else in parsed JSON. This check builds no paths, and is several times as fast.
    """
    level = [value]
    for _ in range(limits.JSON_DEPTH):
        next_level: list[Any] = []
        for part in level:
            cls = type(part)
            if cls is dict:
                next_level += part.values()
            elif cls is list:
                next_level += part
            elif cls is float and not math.isfinite(part):
                return False
        if not next_level:
            return True
        level = next_level
    return False


class _Pairs(list[tuple[str, Any]]):
    """A JSON object as a list of (key, value) pairs, which preserves duplicate keys."""


def _find_duplicate_key(data: bytes | str) -> tuple[str, str] | None:
    """Return the problem for the first duplicate key in valid JSON text, or None if there is none.

    Duplicates are rejected because parsers differ in which of the values they use.
    """
    has_duplicate = False

    def check_object(pairs: list[tuple[str, Any]]) -> _Pairs:
        nonlocal has_duplicate
        has_duplicate = has_duplicate or len({key for key, _ in pairs}) < len(pairs)
        return _Pairs(pairs)

    # Only the keys matter. `len` avoids converting numbers, which can be slow or fail for long ones.
    parsed = json.loads(data, object_pairs_hook=check_object, parse_int=len, parse_float=len)
    return _locate_duplicate_key(parsed, "$") if has_duplicate else None


def _locate_duplicate_key(value: Any, path: str) -> tuple[str, str] | None:
    """Return the problem for the first duplicate key in data whose objects are `_Pairs`, or None."""
    # An object is a list too, because `_Pairs` derives from `list`.
    if not isinstance(value, list):
        return None
    seen_keys: set[str | int] = set()
    children = value if isinstance(value, _Pairs) else enumerate(value)
    for name, child in children:
        child_path = path_to(path, name)
        if name in seen_keys:
            return child_path, "appears twice"
        seen_keys.add(name)
        problem = _locate_duplicate_key(child, child_path)
        if problem is not None:
            return problem
    return None


def _problem_of(data: bytes | str, error: Exception) -> str:
    try:
        if isinstance(data, bytes):
            decode_text(data, "body")
    except InvalidOptionError:
        return "is not UTF-8 text; send it as UTF-8"
    return f"is not JSON: {error}"
