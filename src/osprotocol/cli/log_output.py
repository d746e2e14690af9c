"""Prints the `logging` records that no handler of the application gets, while a command executes runs.

`osp` has one handler. At first it is `logging.lastResort`, so that the application's ``basicConfig`` takes effect, at
import or in a lifespan. `keep_log_handler` then puts it on an empty root logger. Otherwise a step's
``logging.warning(...)`` would install Python's default handler there, which masks no secrets and writes no JSON.
"""

import logging
import sys
import threading
from collections import Counter
from contextlib import ExitStack, suppress
from enum import StrEnum
from types import TracebackType
from typing import Annotated, Any, Self

import typer

from osprotocol._foundation.exit import process_exit
from osprotocol._foundation.loggers import keep_enabled
from osprotocol._runtime.application_logging import HANDLED, has_other_handler
from osprotocol._terminal import text as terminal_text
from osprotocol._values.redaction import redact_text
from osprotocol.cli.output import clean
from osprotocol.protocol.events import LogLine
lazy from osprotocol._engine.worker.log_capture import run_of
lazy from osprotocol.cli.json_log import JsonFormatter, json_line


class LogFormatChoice(StrEnum):
    """The formats of the log."""

    TEXT = "text"
    JSON = "json"


def _use_format(context: typer.Context, log_format: LogFormatChoice) -> LogFormatChoice:
    """Switch to the JSON log if it was chosen.

    Typer calls this before it processes other options, because the option is eager. Their errors are then JSON too.
    """
    # Without a parent, the options are only being parsed.
    if log_format == LogFormatChoice.JSON and context.parent is not None:
        undo = _log_as_json()
        # When `osp` is called from another program, such as a test, restore that program's logging afterward.
        if not process_exit.is_ours:
            context.parent.call_on_close(undo.close)
    return log_format


LogFormat = Annotated[
    LogFormatChoice,
    typer.Option(
        "--log-format",
        metavar="FORMAT",
        case_sensitive=False,
        callback=_use_format,
        is_eager=True,
        help="Format of the log on standard error: text, or json for one object on each line.",
    ),
]


class _TextFormatter(logging.Formatter):
    """Redacts secrets, and escapes control characters."""

    def format(self, record: logging.LogRecord) -> str:
        return terminal_text.for_terminal(clean(redact_text(super().format(record), fully=True), lines=True))


class _StderrHandler(logging.Handler):
    """Writes the records that reach no other handler to standard error, which a progress bar may replace."""

    def __init__(self, formatter: logging.Formatter, level: int = logging.WARNING) -> None:
        super().__init__(level)
        self.setFormatter(formatter)

    def filter(self, record: logging.LogRecord) -> bool:
        return not (hasattr(record, HANDLED) or has_other_handler(record, self)) and bool(super().filter(record))

    def emit(self, record: logging.LogRecord) -> None:
        setattr(record, HANDLED, True)  # This handler may be on a logger and on its ancestor.
        try:
            _write_line(self.format(record))
        except Exception:  # noqa: BLE001 - logging never raises into the code that logs
            self.handleError(record)


def _write_line(line: str) -> None:
    if sys.stderr is not None:
        with suppress(OSError, ValueError):  # standard error is closed
            sys.stderr.write(f"{line}\n")
            sys.stderr.flush()


def show_warnings() -> logging.Handler:
    """Print warnings and errors in the chosen format, and return the handler. Call this after importing the program."""
    if terminal_text.log_line is None:
        logging.lastResort = _StderrHandler(_TextFormatter("%(asctime)s %(message)s"))
    _format_own_handlers()
    assert logging.lastResort is not None
    return logging.lastResort


def keep_log_handler() -> None:
    """Put the handler of `osp` on the root logger, unless the application has configured that by now."""
    _format_own_handlers()
    if isinstance(logging.lastResort, _StderrHandler) and not logging.root.handlers:
        logging.root.addHandler(logging.lastResort)


def _format_own_handlers() -> None:
    """Give the JSON format to the application's handlers for the console. In text, mask Python's default format.

    A call such as ``logging.info(...)`` at import or in a lifespan installs a handler in that format unasked.
    """
    # Only this list also has the handlers behind a `QueueListener`.
    for reference in logging._handlerList[:]:  # type: ignore[attr-defined]
        handler = reference()
        if not isinstance(handler, logging.StreamHandler) or handler.stream not in (sys.stdout, sys.stderr):
            continue
        if terminal_text.log_line is not None:
            handler.setFormatter(JsonFormatter())
        elif type(handler.formatter) is logging.Formatter and handler.formatter._fmt == logging.BASIC_FORMAT:
            handler.setFormatter(_TextFormatter(logging.BASIC_FORMAT))


def _log_as_json() -> ExitStack:
    """Switch the log to JSON, with warnings and uncaught exceptions. Closing the returned stack switches it back."""
    undo = ExitStack()

    def replace(owner: object, name: str, value: object) -> None:
        undo.callback(setattr, owner, name, getattr(owner, name))
        setattr(owner, name, value)

    handler = _StderrHandler(JsonFormatter(), logging.NOTSET)
    replace(logging, "lastResort", handler)
    undo.callback(logging.root.removeHandler, handler)
    replace(sys, "excepthook", lambda kind, error, stack: _log_uncaught("uncaught exception", kind, error, stack))
    replace(sys, "unraisablehook", _on_unraisable)
    replace(threading, "excepthook", _on_thread_error)
    # These two hooks cover our own output outside `logging`: `say`, and the last line before a forced exit.
    replace(terminal_text, "log_line", lambda text, level: _write_line(json_line(text, level)))
    replace(process_exit, "format_line", lambda text: json_line(text.strip(), logging.WARNING))
    # If the logger "py.warnings" had no handler, Python would add a `NullHandler`, and warnings would be lost.
    warnings_logger = logging.getLogger("py.warnings")
    warnings_logger.addHandler(handler)
    undo.callback(warnings_logger.removeHandler, handler)
    # In the text format these lines bypass `logging`, so the program's logging configuration must not disable them.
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


class BackgroundLogHandler(_StderrHandler):
    """Prints the records that are not about the followed run, whose log the command displays itself.

    Enter it as a context manager before connecting, and call `follow` once the run has an id. Until then records are
    buffered, because they cannot be filtered yet.
    """

    def __init__(self) -> None:
        super().__init__(_TextFormatter(), logging.NOTSET)
        self._run_id: str | None = None
        """The id of the followed run. It is None until `follow` is called, and "" if the command never got a run."""
        self._buffer: list[tuple[str | None, logging.LogRecord]] = []
        self._printed: Counter[tuple[str | None, object, str]] = Counter()
        """What the application's handlers have printed of runs' logs, by run, logger and first line."""

    def watch_application(self) -> None:
        """Join the application's handlers on the root logger, to learn which lines of a run they print."""
        logging.root.addHandler(self)

    def handle(self, record: logging.LogRecord) -> Any:
        """Note a line that the application prints, and then print it if nothing else does."""
        if hasattr(record, "run_id") and (hasattr(record, HANDLED) or has_other_handler(record, self)):
            with suppress(Exception):  # The message may not fit its arguments.
                self._printed[run_of(record), record.name, record.getMessage().partition("\n")[0]] += 1
        return super().handle(record) if record.levelno >= logging.WARNING else False

    def is_unprinted(self, line: LogLine) -> bool:
        """Return whether the command must show a line of the followed run. Each printed record hides one line."""
        key = self._run_id, line.fields.get("logger"), line.message.partition("\n")[0]
        if self._printed[key] == 0:
            return True
        self._printed[key] -= 1
        return False

    def follow(self, run_id: str | None) -> None:
        """Set the followed run, and print the buffered records that are not about it."""
        self._run_id = run_id or ""
        buffered, self._buffer = self._buffer, []
        for record_run_id, record in buffered:
            if record_run_id != run_id:
                super().emit(record)

    def emit(self, record: logging.LogRecord) -> None:
        """Write the record unless it is about the followed run, or buffer it if that run is not known yet."""
        record_run_id = run_of(record)
        if self._run_id is None:
            self._buffer.append((record_run_id, record))
        elif record_run_id != self._run_id:
            super().emit(record)

    def __enter__(self) -> Self:
        self._replaced, logging.lastResort = logging.lastResort, self
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        if self._run_id is None:
            self.follow(None)
        logging.root.removeHandler(self)
        logging.lastResort = self._replaced
