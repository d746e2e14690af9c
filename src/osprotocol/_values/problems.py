"""What is wrong with a value, and where in it."""

from __future__ import annotations

import math
from typing import Any

from pydantic import BaseModel, SecretBytes, SecretStr, ValidationError

from osprotocol._foundation import limits
from osprotocol._values.inspection.kinds import parts_of
from osprotocol.errors import InvalidValueError

Problems = tuple[tuple[str, str], ...]

NOT_A_NUMBER = "is not a JSON number"
TOO_DEEP = f"is nested deeper than JSON_DEPTH = {limits.JSON_DEPTH}"


def is_beyond_json(message: str) -> bool:
    """Whether a problem is one for which the same value would also be rejected as JSON text."""
    return message.endswith((NOT_A_NUMBER, TOO_DEEP))


def problems_of(error: ValidationError) -> Problems:
    """Pydantic's complaints as (path, message) pairs."""
    return tuple((path_of(item["loc"]), item["msg"]) for item in error.errors(include_url=False, include_context=False))


def unknown_fields(error: InvalidValueError) -> set[str]:
    """The paths of the fields that a `Codec` has rejected because their type does not declare them."""
    cause = error.__context__  # `raise ... from None` only hides it
    if not isinstance(cause, ValidationError):
        return set()
    return {path_of(item["loc"]) for item in cause.errors() if item["type"] == "extra_forbidden"}


def path_of(location: tuple[int | str, ...]) -> str:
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
