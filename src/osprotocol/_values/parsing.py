"""Reads JSON text that comes from outside."""

from __future__ import annotations

import json
import math
from typing import Any

from pydantic_core import from_json

from osprotocol._foundation import limits
from osprotocol._values.problems import find_problem, path_to
from osprotocol.errors import InvalidValueError, LimitExceededError


def parse(data: bytes | str, what: str, *, limit: int = limits.VALUE_BYTES, name: str = "VALUE_BYTES") -> Any:
    """JSON text from outside, strictly: no NaN, no key twice, bounded in size and depth.

    Raises:
        InvalidValueError: it is not JSON.
        LimitExceededError: it is larger than `limit`, whose name is `name`.
    """
    size = len(data) if isinstance(data, bytes) else len(data.encode("utf-8", "surrogatepass"))
    if size > limit:
        raise LimitExceededError(what, size, name, limit)
    try:
        value = from_json(data, allow_inf_nan=False)
    except (ValueError, TypeError) as error:  # a lone surrogate in a `str` is told as a wrong type
        raise InvalidValueError(what, (("$", f"is not JSON: {error}"),)) from None
    problem = (None if _is_shallow_and_finite(value) else find_problem(value)) or _find_repeated(data)
    if problem is not None:
        raise InvalidValueError(what, (problem,))
    return value


def _is_shallow_and_finite(value: Any) -> bool:
    """Parsed JSON can have no other problem. This builds no paths, and is several times as fast as `find_problem`."""
    level = [value]
    for _ in range(limits.JSON_DEPTH):
        below: list[Any] = []
        for one in level:
            kind = type(one)
            if kind is dict:
                below += one.values()
            elif kind is list:
                below += one
            elif kind is float and not math.isfinite(one):
                return False
        if not below:
            return True
        level = below
    return False


class _Pairs(list[tuple[str, Any]]):
    """An object as it is written."""


def _find_repeated(data: bytes | str) -> tuple[str, str] | None:
    """The first object of valid JSON that has a key twice, as (path, message): readers differ in which one counts."""
    repeated = False

    def look(pairs: list[tuple[str, Any]]) -> _Pairs:
        nonlocal repeated
        repeated = repeated or len({key for key, _ in pairs}) < len(pairs)
        return _Pairs(pairs)

    written = json.loads(data, object_pairs_hook=look, parse_int=len, parse_float=len)
    return _path_to_repeated(written, "$") if repeated else None


def _path_to_repeated(value: Any, path: str) -> tuple[str, str] | None:
    known: set[str | int] = set()
    children = value if isinstance(value, _Pairs) else enumerate(value) if isinstance(value, list) else ()
    for name, child in children:
        inner = path_to(path, name)
        if name in known:
            return inner, "appears twice"
        known.add(name)
        found = _path_to_repeated(child, inner)
        if found is not None:
            return found
    return None
