"""Formats a log record as a line of JSON with its secrets redacted, for ``--log-format json``."""

import logging
import math
from collections.abc import Mapping
from contextlib import suppress
from typing import Any

from osprotocol._foundation.clock import US_PER_S, to_iso
from osprotocol._runtime.failures import format_safely
from osprotocol._tracing.provider import current_tracer
from osprotocol._values.redaction import MASK, is_secret_field, redact_text
from osprotocol.cli import output

_IGNORED_ATTRIBUTES = frozenset(vars(logging.makeLogRecord({}))) | {"message", "asctime", "color_message", "is_alert"}
"""Record attributes that are not copied to the JSON: the standard ones, and those that formatters, uvicorn and our
alerts add."""
_RESERVED_FIELDS = ("time", "level", "logger", "error_class", "stack")
"""Fields that `format_record` writes itself. A record attribute with such a name gets the prefix ``extra_``."""
_MAX_DEPTH = 10
_MAX_ITEMS = 1_000
_MAX_INT_BITS = 1_000
"""The size of the largest integer written as a number. Parsers reject larger ones, and Python cannot print huge
ones."""


def format_record(record: logging.LogRecord) -> str:
    """Return a record as one line of JSON, with secrets redacted. The record's ``extra`` values become fields."""
    message = _message_of(record)
    attributes = dict(vars(record))
    # structlog passes a dict as the message, with the text under "event".
    if type(record.msg) is dict and not record.args and "event" in record.msg:
        attributes |= {
            f"extra_{name}" if name in _IGNORED_ATTRIBUTES else name: value for name, value in record.msg.items()
        }
        message = format_safely(str, attributes.pop("event"))
    fields: dict[str, Any] = {
        "time": to_iso(int(record.created * US_PER_S)),
        "level": record.levelname,
        "logger": record.name,
        "message": message,
    }
    for name, value in attributes.items():
        if name not in _IGNORED_ATTRIBUTES and value is not None and not str(name).startswith("_"):
            fields[f"extra_{name}" if name in _RESERVED_FIELDS else name] = value
    # Link a run's own log lines to its trace. An alert (`_text/alerts.py`) is a line for operators about a run.
    if "run_id" in fields and not hasattr(record, "is_alert"):
        _add_trace_ids(fields)
    _add_error_fields(fields, record)
    return output.to_json(_to_redacted_json(fields, ancestor_ids=()))


def _add_error_fields(fields: dict[str, Any], record: logging.LogRecord) -> None:
    """Add ``error_class`` if the record has an exception, and ``stack`` if it has a traceback or a stack."""
    stack = record.exc_text
    if isinstance(record.exc_info, tuple) and record.exc_info[0] is not None:
        fields["error_class"] = record.exc_info[0].__name__
        stack = stack or logging.Formatter().formatException(record.exc_info)
    if stack or record.stack_info:
        fields["stack"] = "\n".join(text for text in (stack, record.stack_info) if text)


def _add_trace_ids(fields: dict[str, Any]) -> None:
    """Add the ids of the current trace and span, unless tracing is off or the record has its own ``trace_id``."""
    tracer = current_tracer()
    context = None if tracer is None else tracer.current_context()
    if context is not None and "trace_id" not in fields:
        # The context is a W3C traceparent: version-trace-span-flags.
        _, trace_id, span_id, *_ = context.split("-")
        fields.update(trace_id=trace_id, span_id=span_id)


def _message_of(record: logging.LogRecord) -> str:
    """Return a record's formatted message, or its template and arguments if they do not fit each other."""
    try:
        return record.getMessage()
    except Exception:  # noqa: BLE001 - a template that does not fit its arguments is still worth logging
        return f"{format_safely(str, record.msg)} {format_safely(str, record.args)}"


def _to_redacted_json(value: object, ancestor_ids: tuple[int, ...]) -> Any:
    """Convert any value to redacted JSON data. Unknown types and containers that are too large or deep become text.

    `ancestor_ids` has the ids of the containers around the value, to detect cycles and limit the depth.
    """
    if _needs_no_conversion(value):
        return value
    if id(value) in ancestor_ids:
        return "<recursion>"
    path_ids = *ancestor_ids, id(value)
    may_descend = len(ancestor_ids) < _MAX_DEPTH
    with suppress(Exception):  # A user's class may raise, or another thread may change the value.
        if may_descend and isinstance(value, Mapping) and len(value) <= _MAX_ITEMS:
            redacted = {}
            for name, member in value.items():
                key = redact_text(format_safely(str, name))
                redacted[key] = MASK if is_secret_field(name, member) else _to_redacted_json(member, path_ids)
            return redacted
        if may_descend and isinstance(value, list | tuple | set | frozenset) and len(value) <= _MAX_ITEMS:
            return [_to_redacted_json(member, path_ids) for member in value]
    # Strings end here too. `fully` masks the values after ``password=`` and the like, as well as tokens.
    return redact_text(format_safely(str, value), fully=True)


def _needs_no_conversion(value: object) -> bool:
    """Return whether a value is None, a boolean, or a number that can be written as JSON."""
    if value is None or (isinstance(value, float) and math.isfinite(value)):
        return True
    return isinstance(value, int) and value.bit_length() <= _MAX_INT_BITS


class JsonFormatter(logging.Formatter):
    """The formatter that calls `format_record`."""

    def format(self, record: logging.LogRecord) -> str:
        """Return the record as one line of JSON."""
        return format_record(record)


def json_line(text: str, level: int) -> str:
    """Return a message of `osp` as a line of the JSON log."""
    return format_record(
        logging.LogRecord("osprotocol", level, pathname="", lineno=0, msg=text, args=(), exc_info=None)
    )
