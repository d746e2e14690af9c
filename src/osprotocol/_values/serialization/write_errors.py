"""Explains why pydantic could not write a value: which part is to blame, and what to do about it."""

from __future__ import annotations

from typing import Any, Final, NamedTuple

from pydantic_core import PydanticSerializationError

from osprotocol._values.inspection.kinds import kind_of, parts_of
from osprotocol._values.problems import find_problem, path_to
from osprotocol._values.serialization.compiled_type import to_data
from osprotocol.errors import InvalidValueError, LimitExceededError

WRITE_ERRORS: Final = (PydanticSerializationError, ValueError, TypeError, RecursionError)
OR_CODEC: Final = "or pass a StepCodec to @step(codec=...)"


class _Unwritable(NamedTuple):
    """A part of a value that has no JSON form."""

    path: str
    message: str
    is_unknown_class: bool


def unwritable(
    what: str, value: Any, error: Exception, *, is_step_result: bool = False, met_unknown_class: bool = False
) -> Exception:
    """The error for a value that pydantic could not write.

    Args:
        what: how the error names the value.
        value: the value.
        error: what pydantic raised.
        is_step_result: whether a `StepCodec` could store it.
        met_unknown_class: whether `to_data` rejected a class. That may come from a serializer, not from the value.
    """
    cause: BaseException | None = error
    while cause is not None and not isinstance(cause, LimitExceededError):
        cause = cause.__cause__
    if cause is not None:
        return LimitExceededError(what, cause.size, cause.limit_name, cause.limit)
    why = str(error).splitlines()[0].removeprefix("Error serializing to JSON: ").removeprefix("ValueError: ")
    if problem := find_problem(value):
        return InvalidValueError(what, (problem,))
    part = _find_unwritable(value, "$") or _Unwritable("$", f"has no JSON form: {why}", met_unknown_class)
    advice = f"; convert it, {OR_CODEC}" if is_step_result and part.is_unknown_class else ""
    return InvalidValueError(what, ((part.path, part.message + advice),))


def _find_unwritable(value: Any, path: str) -> _Unwritable | None:
    if kind_of(value) in ("array", "object", "callable") or type(value) in (range, slice):
        unknown: list[type] = []
        try:
            to_data(value, unknown)
        except (ValueError, LimitExceededError) as error:
            return _Unwritable(path, str(error), bool(unknown))
    for key, part in parts_of(value):
        if found := _find_unwritable(part, path_to(path, key)):
            return found
    return None
