"""What is wrong with a value, and where in it."""

from __future__ import annotations

import json
import math
from collections.abc import Iterator, Sequence
from itertools import islice
from typing import Any

from pydantic import BaseModel, SecretBytes, SecretStr, ValidationError

from osprotocol._foundation import limits
from osprotocol._values.inspection.kinds import parts_of
from osprotocol.errors import InvalidValueError, _wording

Problems = tuple[tuple[str, str], ...]

MAX_LISTED = 100
"""Up to this many problems are all listed."""
_FIRST_LISTED = 10
"""Of more, this many are listed, followed by their count."""

NOT_A_NUMBER = "is not a JSON number"
TOO_DEEP = f"is nested deeper than JSON_DEPTH = {limits.JSON_DEPTH}"


def is_beyond_json(message: str) -> bool:
    """Whether a problem is one for which the same value would also be rejected as JSON text."""
    return message.endswith((NOT_A_NUMBER, TOO_DEEP))


def problems_of(error: ValidationError) -> Problems:
    """Return pydantic's errors as (path, message) pairs, `shortened`."""
    count = error.error_count()
    if count <= MAX_LISTED:
        return tuple((path_of(item["loc"]), item["msg"]) for item in error.errors(include_url=False))
    return first_problems(error, count)


def first_problems(error: ValidationError, count: int) -> Problems:
    """Return the first of pydantic's many errors, followed by a count."""
    # Pydantic returns only all errors at once, and writes them as JSON much faster than it builds their objects.
    items = _items_in(error.json(include_url=False, include_context=False, include_input=False))
    first = [(path_of(item["loc"]), item["msg"]) for item in islice(items, _FIRST_LISTED)]
    return (*first, _wording.problem_count(count, is_exact=True))


def _items_in(array: str) -> Iterator[Any]:
    """Parse the items of a JSON array one by one. It has at least one, and no whitespace between them."""
    decoder = json.JSONDecoder()
    position = 0
    while array[position] != "]":
        item, position = decoder.raw_decode(array, position + 1)
        yield item


def shortened(problems: Sequence[tuple[str, str]], *, is_complete: bool = True) -> Problems:
    """Return all problems, or the first ones and a count if there are many or the search has stopped early."""
    if is_complete and len(problems) <= MAX_LISTED:
        return tuple(problems)
    return (*problems[:_FIRST_LISTED], _wording.problem_count(len(problems), is_exact=is_complete))


def is_shortened(problems: Problems) -> bool:
    """Return whether a list of problems leaves some out."""
    return any(_wording.is_problem_count(message) for _, message in problems)


def has_only_unknown_fields(error: InvalidValueError) -> bool:
    """Return whether `unknown_fields` are all that is wrong, including the problems that the error leaves out."""
    cause = error.__context__
    return isinstance(cause, ValidationError) and len(unknown_fields(error)) == cause.error_count()


def unknown_fields(error: InvalidValueError) -> set[str]:
    """The paths of the fields that a `Codec` has rejected because their type does not declare them."""
    cause = error.__context__  # `raise ... from None` only hides it
    if not isinstance(cause, ValidationError):
        return set()
    return {path_of(item["loc"]) for item in cause.errors() if item["type"] == "extra_forbidden"}


def path_of(location: Sequence[int | str]) -> str:
    """``$.items[2].price`` for ("items", 2, "price")."""
    return "$" + "".join(f"[{part}]" if isinstance(part, int) else f".{part}" for part in location)


def path_to(path: str, key: object) -> str:
    """The path of a part, from that of what holds it."""
    return f"{path}[{key}]" if isinstance(key, int) else f"{path}.{key}"


def find_problem(value: Any, path: str = "$", depth: int = 0, *, any_bytes: bool = False) -> tuple[str, str] | None:
    """The first part of a value that JSON cannot carry, as (path, message). Encoded, it carries `any_bytes`."""
    if depth > limits.JSON_DEPTH or (depth == limits.JSON_DEPTH and isinstance(value, list | dict) and not value):
        return path, TOO_DEEP
    if isinstance(value, float) and not math.isfinite(value):
        return path, f"{value} {NOT_A_NUMBER}"
    if isinstance(value, str) and _has_surrogate(value):
        return path, "contains a lone surrogate, which is not valid text"
    if isinstance(value, dict) and any(isinstance(key, str) and _has_surrogate(key) for key in value):
        return path, "has a key with a lone surrogate, which is not valid text"
    if isinstance(value, SecretStr | SecretBytes):
        return path, "is a secret, and secrets are not stored; pass a reference instead"
    if isinstance(value, bytes) and not any_bytes and not is_utf8(value):
        advice = "set ser_json_bytes and val_json_bytes to 'base64' in the model_config of its model, or pass base64"
        return path, f"contains bytes that are not text; {advice}"
    if isinstance(value, BaseModel):
        any_bytes = value.model_config.get("ser_json_bytes", "utf8") != "utf8"
    for name, child in parts_of(value):
        found = find_problem(child, path_to(path, name), depth + 1, any_bytes=any_bytes)
        if found is not None:
            return found
    return None


def _has_surrogate(text: str) -> bool:
    if text.isascii():
        return False
    try:
        text.encode()
    except UnicodeEncodeError:
        return True
    return False


def is_utf8(data: bytes) -> bool:
    """Whether bytes are text."""
    try:
        data.decode()
    except UnicodeDecodeError:
        return False
    return True
