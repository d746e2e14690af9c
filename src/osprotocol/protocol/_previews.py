"""Replaces the preview of a large value in an event, step record or request with the whole value.

A value over 64 KiB is stored separately, and a model that is built from a stored record has only a short *preview* of
it, and a reference in `large`. Up to `MAX_INLINE_BYTES` (1 MiB), the API returns the whole value all the same. Callers
such as `_engine/views/snapshots.py` ask `bytes_to_inline` whether to load it, and then call `with_value`, or
`with_damage` if it is unreadable.
"""

from typing import Any

from osprotocol._values.large import MAX_INLINE_BYTES
from osprotocol._values.redaction import MASK
from osprotocol.errors import CorruptDatabaseError
from osprotocol.protocol.events import Event, StepRecord
from osprotocol.protocol.request import Request
from osprotocol.protocol.snapshot import ErrorInfo

VALUE_FIELDS = ("input", "result", "value")
"""The keys under which an event's data, or the result of a request's step record, has a user's value."""

type Holder = Event | StepRecord | Request
"""A model that can hold a large value."""


def bytes_to_inline(holder: Holder) -> int:
    """Return the size of the large value to load into the model; 0 if there is none, or if it is over 1 MiB."""
    return holder.large.size if holder.large is not None and holder.large.size <= MAX_INLINE_BYTES else 0


def with_value[H: Holder](holder: H, value: Any) -> H:
    """Return a copy of the model with the whole value in place of its preview."""
    if isinstance(holder, Event):
        # The data of a ``patch.taken`` event is the value itself. Other events have the value in a field.
        data = value if holder.type == "patch.taken" else _with_value_field(holder.data, value)
        return holder.model_copy(update={"data": data})
    if isinstance(holder, StepRecord):
        result = _with_value_field(holder.result, value) if holder.kind == "request" else value
        return holder.model_copy(update={"result": result})
    return holder.model_copy(update={"answer": value})


def _with_value_field(record: dict[str, Any], value: Any) -> dict[str, Any]:
    """Return a copy of the record with `value` in its value field, unless that field has been redacted as a whole."""
    return record | {name: value for name in VALUE_FIELDS if name in record and record[name] != MASK}


def with_damage[H: Holder](holder: H, damage: CorruptDatabaseError) -> H:
    """Return a copy of the model that reports its value as unreadable, so that the preview is not mistaken for it."""
    if isinstance(holder, Event):
        return holder.model_copy(update={"data": {"damaged": str(damage)}})
    if isinstance(holder, StepRecord):
        error = ErrorInfo(type=type(damage).__name__, message=str(damage))
        return holder.model_copy(update={"result": None, "error": error})
    return holder.model_copy(update={"answer": None, "damaged": str(damage)})
