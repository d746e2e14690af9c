"""Where events, steps and requests hold the preview of a large value, and how the whole value replaces it."""

from __future__ import annotations

from typing import Any, TypeVar

from osprotocol._values.large import MAX_INLINE_BYTES
from osprotocol._values.redaction import MASK
from osprotocol.errors import CorruptDatabaseError
from osprotocol.protocol.events import Event, StepRecord
from osprotocol.protocol.request import Request
from osprotocol.protocol.snapshot import ErrorInfo

Holder = TypeVar("Holder", Event, StepRecord, Request)

VALUE_FIELDS = ("input", "result", "value")


def whole_bytes(holder: Holder) -> int:
    """The size of the large value that programs get whole; 0 if there is none, or if it stays a preview."""
    return holder.large.size if holder.large is not None and holder.large.size <= MAX_INLINE_BYTES else 0


def with_value(holder: Holder, value: Any) -> Holder:
    """A copy with the value in place of its preview."""
    if isinstance(holder, Event):
        data = value if holder.type == "patch.taken" else _replaced(holder.data, value)
        return holder.model_copy(update={"data": data})
    if isinstance(holder, StepRecord):
        result = _replaced(holder.result, value) if holder.kind == "request" else value
        return holder.model_copy(update={"result": result})
    return holder.model_copy(update={"answer": value})


def _replaced(record: dict[str, Any], value: Any) -> dict[str, Any]:
    """A record with its value. What was redacted as a whole stays redacted."""
    return {name: value if name in VALUE_FIELDS and shown != MASK else shown for name, shown in record.items()}


def with_damage(holder: Holder, damage: CorruptDatabaseError) -> Holder:
    """A copy that reports its value as unreadable, so that the preview is not taken for the value."""
    if isinstance(holder, Event):
        return holder.model_copy(update={"data": {"damaged": str(damage)}})
    if isinstance(holder, StepRecord):
        error = ErrorInfo(type=type(damage).__name__, message=str(damage))
        return holder.model_copy(update={"result": None, "error": error})
    return holder.model_copy(update={"answer": None, "damaged": str(damage)})
