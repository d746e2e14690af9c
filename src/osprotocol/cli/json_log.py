"""Implements ``--log-format json``: everything that the process logs or writes to `sys.stderr` becomes JSON lines.

A log collector needs every line to be a JSON object, including lines from the user's own handlers, ``print`` calls,
warnings and uncaught exceptions. `log_as_json`, which `log_output.py` calls, patches each of those sources.
`format_record` formats a record and redacts its secrets.
"""

import io
import json
import logging
import math
import sys
import threading
from collections.abc import Mapping
from contextlib import ExitStack, suppress
from types import TracebackType
from typing import Any, TextIO

from osprotocol._foundation.clock import US_PER_S, to_iso
from osprotocol._foundation.exit import process_exit
from osprotocol._foundation.loggers import keep_enabled
from osprotocol._runtime.failures import format_safely
from osprotocol._terminal import text as terminal_text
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


def _line_of(text: str, level: int, logger: str = "osprotocol") -> str:
    """Return plain text as a line of the JSON log."""
    return format_record(logging.LogRecord(logger, level, pathname="", lineno=0, msg=text, args=None, exc_info=None))


class _JsonStream(io.TextIOBase):
    """A replacement for `sys.stderr` that wraps the text written to it in JSON records, once a line is complete."""

    def __init__(self, stream: TextIO) -> None:
        self.stream = stream
        self._lock = threading.RLock()
        self._partial_line_by_thread: dict[int, str] = {}
        """The incomplete last line of each thread, by thread id. `print` writes a line in several pieces."""

    def write_line(self, line: str, stream: TextIO | None = None) -> None:
        """Write a line that is already JSON to `stream`, by default the original standard error."""
        stream = stream or self.stream
        if not line.isascii() and output.has_legacy_encoding(stream):
            # Write the other characters as JSON escapes. ``[1:-1]`` removes the quotes.
            line = "".join(character if character.isascii() else json.dumps(character)[1:-1] for character in line)
        with self._lock, suppress(OSError, ValueError):  # the stream is closed
            stream.write(line + "\n")
            stream.flush()

    def write(self, text: str) -> int:
        thread = threading.get_ident()
        lines, _, rest = (self._partial_line_by_thread.pop(thread, "") + text).rpartition("\n")
        if rest:
            self._partial_line_by_thread[thread] = rest
        if lines.strip():
            self.write_line(_line_of(lines, logging.WARNING, "stderr"))
        return len(text)

    def flush(self) -> None:
        if threading.get_ident() in self._partial_line_by_thread:
            self.write("\n")

    def writable(self) -> bool:
        return True

    def fileno(self) -> int:
        return self.stream.fileno()

    def close(self) -> None:
        self.flush()

    @property
    def encoding(self) -> str:  # type: ignore[override]
        return self.stream.encoding

    def __getattr__(self, name: str) -> Any:
        return getattr(self.stream, name)


def log_as_json() -> ExitStack:
    """Switch the process's log to JSON, and return a stack whose `close` switches it back.

    The program's own handlers for standard error and standard output keep their levels and filters, but write JSON too.
    The program may add handlers at any time, so this patches `logging.StreamHandler.emit` on the class.
    """
    stream = _JsonStream(sys.stderr)
    undo = ExitStack()
    original_emit = logging.StreamHandler.emit

    def emit(handler: logging.StreamHandler[Any], record: logging.LogRecord) -> None:
        is_stdout = handler.stream is sys.stdout
        # Standard error may be our replacement, the stream that it wraps, or the process's original stream.
        if not is_stdout and handler.stream not in (stream, stream.stream, sys.__stderr__):
            # Handlers that write elsewhere, such as to a file, keep their own format.
            original_emit(handler, record)
        elif not hasattr(record, "_osp_is_written"):  # Write a record once, even if several handlers get it.
            vars(record)["_osp_is_written"] = True
            try:
                stream.write_line(format_record(record), sys.stdout if is_stdout else None)
            except Exception:  # noqa: BLE001 - logging never raises into the code that logs
                handler.handleError(record)

    # Set an attribute until `undo` is closed.
    def replace(owner: object, name: str, value: object) -> None:
        undo.callback(setattr, owner, name, getattr(owner, name))
        setattr(owner, name, value)

    replace(logging.StreamHandler, "emit", emit)
    replace(sys, "stderr", stream)
    replace(sys, "excepthook", lambda kind, error, stack: _log_uncaught("uncaught exception", kind, error, stack))
    replace(sys, "unraisablehook", _on_unraisable)
    replace(threading, "excepthook", _on_thread_error)
    # These two hooks cover our own output outside `logging`: `say`, and the last line before a forced exit.
    replace(terminal_text, "log_line", lambda text, level: stream.write_line(_line_of(text, level)))
    replace(process_exit, "format_line", lambda text: _line_of(text.strip(), logging.WARNING))
    # If the logger "py.warnings" had no handler, Python would add a `NullHandler`, and warnings would be lost.
    warnings_logger = logging.getLogger("py.warnings")
    handler = logging.StreamHandler(stream)
    warnings_logger.addHandler(handler)
    undo.callback(warnings_logger.removeHandler, handler)
    # In the text format these lines bypass `logging`, so the program's logging configuration must not disable them
    # here.
    keep_enabled("py.warnings", "stderr")
    logging.captureWarnings(True)
    undo.callback(logging.captureWarnings, False)
    return undo


def _log_uncaught(
    message: str, kind: type[BaseException], error: BaseException | None, stack: TracebackType | None
) -> None:
    logging.getLogger("stderr").error("%s", message, exc_info=(kind, error or kind(), stack))


def _on_unraisable(raised: sys.UnraisableHookArgs) -> None:
    _log_uncaught(raised.err_msg or "ignored exception", raised.exc_type, raised.exc_value, raised.exc_traceback)


def _on_thread_error(raised: threading.ExceptHookArgs) -> None:
    if raised.exc_type is not SystemExit:
        message = f"exception in thread {getattr(raised.thread, 'name', '')}"
        _log_uncaught(message, raised.exc_type, raised.exc_value, raised.exc_traceback)
