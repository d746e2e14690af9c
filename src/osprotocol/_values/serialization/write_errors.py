"""Explains why pydantic could not write a value as JSON.

pydantic's error says neither where the offending part is nor what to do about it. After a write has failed,
`explain_write_error` searches the value for that part, and builds an error with its path, such as
``$.items[2].client``.

`to_json_data` is our fallback, which pydantic calls for a part that it cannot write itself. The search calls it again
on each part that may have failed there: arrays, callables, objects of unknown classes, ranges and slices.
`inspection/kinds.py` defines these kinds.
"""

from typing import Any, Final, NamedTuple

from pydantic_core import PydanticSerializationError

from osprotocol._values.inspection.kinds import kind_of, parts_of
from osprotocol._values.problems import find_problem, path_to
from osprotocol._values.serialization.compiled_type import to_json_data
from osprotocol.errors import InvalidValueError, LimitExceededError

WRITE_ERRORS: Final = (PydanticSerializationError, ValueError, TypeError, RecursionError)
"""The exceptions that writing JSON with pydantic may raise."""
CODEC_ADVICE: Final = "or pass a StepCodec to @step(codec=...)"
"""The advice that ends an error about a step's result."""


class _UnwritablePart(NamedTuple):
    """A part of a value that has no JSON form.

    Attributes:
        is_unknown_class: whether the cause is a class that cannot be stored at all, so that a `StepCodec` would help.
    """

    path: str
    message: str
    is_unknown_class: bool


def explain_write_error(
    what: str, value: Any, error: Exception, *, is_step_result: bool = False, met_unknown_class: bool = False
) -> Exception:
    """Return the error to raise for a value that pydantic could not write.

    Args:
        what: how the error names the value, for example "result of step 'load'".
        value: the value that was being written.
        error: the exception that pydantic raised.
        is_step_result: whether to suggest a `StepCodec`, which only a step can have.
        met_unknown_class: whether `to_json_data` rejected a class during the write. A serializer may have returned the
            instance, in which case searching the value does not find it.
    """
    # pydantic wraps errors from our own callbacks. If the cause is an exceeded limit, report it as such.
    cause: BaseException | None = error
    while cause is not None and not isinstance(cause, LimitExceededError):
        cause = cause.__cause__
    if cause is not None:
        return LimitExceededError(what, cause.size, cause.limit_name, cause.limit)
    reason = str(error).splitlines()[0].removeprefix("Error serializing to JSON: ").removeprefix("ValueError: ")
    # First look for bad content, such as NaN or excessive depth, and then for a class without a JSON form. If neither
    # is found, report pydantic's own reason for the whole value, whose path is "$".
    if problem := find_problem(value):
        return InvalidValueError(what, (problem,))
    part = _find_unwritable(value, "$") or _UnwritablePart("$", f"has no JSON form: {reason}", met_unknown_class)
    advice = f"; convert it, {CODEC_ADVICE}" if is_step_result and part.is_unknown_class else ""
    return InvalidValueError(what, ((part.path, part.message + advice),))


def _find_unwritable(value: Any, path: str) -> _UnwritablePart | None:
    """Return the first part of a value that neither pydantic nor `to_json_data` can write; None if there is none."""
    if kind_of(value) in ("array", "object", "callable") or type(value) in (range, slice):
        unknown_classes: list[type] = []
        try:
            # Only the error matters. The call also appends the value's class to the list if it does not know that
            # class.
            to_json_data(value, unknown_classes)
        except (ValueError, LimitExceededError) as error:
            return _UnwritablePart(path, str(error), bool(unknown_classes))
    for key, part in parts_of(value):
        if culprit := _find_unwritable(part, path_to(path, key)):
            return culprit
    return None
