"""Describes what is wrong with an invalid value, and where in the value.

A *problem* is a pair of a path and a message, such as ``("$.items[2].price", "is not a JSON number")``.
`InvalidValueError` carries a tuple of problems. They come from pydantic's errors, or from `find_problem` for values
that JSON cannot represent. A large value can have thousands of problems, so long lists are shortened.
"""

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
_LISTED_WHEN_SHORTENED = 10
"""If there are more than `MAX_LISTED` problems, only this many are listed, followed by the total count."""

NOT_A_NUMBER = "is not a JSON number"
TOO_DEEP = f"is nested deeper than JSON_DEPTH = {limits.JSON_DEPTH}"


def is_json_limit_problem(message: str) -> bool:
    """Return whether a problem's message is about NaN, infinity or depth, for which JSON text is rejected too."""
    return message.endswith((NOT_A_NUMBER, TOO_DEEP))


def problems_of(error: ValidationError) -> Problems:
    """Return pydantic's errors as problems. Of more than `MAX_LISTED`, return only the first few and a count."""
    count = error.error_count()
    if count <= MAX_LISTED:
        return tuple((path_of(item["loc"]), item["msg"]) for item in error.errors(include_url=False))
    return first_problems(error, count)


def first_problems(error: ValidationError, count: int) -> Problems:
    """Return the first few of pydantic's errors as problems, followed by a problem that states the total `count`."""
    # Pydantic returns only all errors at once, and writes them as JSON much faster than it builds their objects.
    items = _items_in(error.json(include_url=False, include_context=False, include_input=False))
    first = [(path_of(item["loc"]), item["msg"]) for item in islice(items, _LISTED_WHEN_SHORTENED)]
    # `problem_count` returns a further (path, message) pair, which `is_shortened` recognizes.
    return (*first, _wording.problem_count(count, is_exact=True))


def _items_in(array: str) -> Iterator[Any]:
    """Lazily parse the items of a JSON array, which must not be empty or have whitespace between its items.

    Each round starts at the opening bracket or at a comma, and decodes the item after it.
    """
    decoder = json.JSONDecoder()
    position = 0
    while array[position] != "]":
        item, position = decoder.raw_decode(array, position + 1)
        yield item


def shorten_problems(problems: Sequence[tuple[str, str]], *, is_complete: bool = True) -> Problems:
    """Return all problems, or the first few and a count if there are more than `MAX_LISTED`.

    Pass ``is_complete=False`` if the search for problems stopped early. The list is then always shortened, and its
    count says "or more".
    """
    if is_complete and len(problems) <= MAX_LISTED:
        return tuple(problems)
    return (*problems[:_LISTED_WHEN_SHORTENED], _wording.problem_count(len(problems), is_exact=is_complete))


def is_shortened(problems: Problems) -> bool:
    """Return whether a list of problems leaves some out."""
    return any(_wording.is_problem_count(message) for _, message in problems)


def has_only_unknown_fields(error: InvalidValueError) -> bool:
    """Return whether every problem of an error is an undeclared field, including those that the error does not list."""
    cause = error.__context__
    return isinstance(cause, ValidationError) and len(unknown_fields(error)) == cause.error_count()


def unknown_fields(error: InvalidValueError) -> set[str]:
    """Return the paths of the fields that a `Codec` rejected because their type does not declare them."""
    cause = error.__context__  # `raise ... from None` hides the context, but keeps it
    if not isinstance(cause, ValidationError):
        return set()
    return {path_of(item["loc"]) for item in cause.errors() if item["type"] == "extra_forbidden"}


def path_of(location: Sequence[int | str]) -> str:
    """Format pydantic's location of an error as a path: ``("items", 2, "price")`` becomes ``$.items[2].price``."""
    return "$" + "".join(f"[{part}]" if isinstance(part, int) else f".{part}" for part in location)


def path_to(path: str, key: object) -> str:
    """Return the path of an item or field, given the path of its container and its index or key."""
    return f"{path}[{key}]" if isinstance(key, int) else f"{path}.{key}"


def find_problem(value: Any, path: str = "$", depth: int = 0, *, allows_binary: bool = False) -> tuple[str, str] | None:
    """Return the problem of the first part of a Python value that cannot be stored as JSON, or None.

    This finds excessive depth, NaN and infinity, lone surrogates, secrets, and bytes that are not text. It does not
    check whether a class has a JSON form.

    Args:
        value: the value, or a part of a larger value.
        path: where `value` is; the problem's path begins with it.
        depth: how many containers enclose `value`.
        allows_binary: whether bytes will be encoded, for example as base64, so that they need not be UTF-8. Inside a
            model, the model's configuration decides instead.
    """
    # An empty list or dict adds a level of nesting, but has no child at which the first test would notice that.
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
    if isinstance(value, bytes) and not allows_binary and not is_utf8(value):
        advice = "set ser_json_bytes and val_json_bytes to 'base64' in the model_config of its model, or pass base64"
        return path, f"contains bytes that are not text; {advice}"
    if isinstance(value, BaseModel):
        allows_binary = value.model_config.get("ser_json_bytes", "utf8") != "utf8"
    for name, child in parts_of(value):
        problem = find_problem(child, path_to(path, name), depth + 1, allows_binary=allows_binary)
        if problem is not None:
            return problem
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
    """Return whether bytes are valid UTF-8."""
    try:
        data.decode()
    except UnicodeDecodeError:
        return False
    return True
