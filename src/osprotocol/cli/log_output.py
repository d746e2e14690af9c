"""Prints `logging` records to standard error while a command executes runs, without any logging configuration.

Commands such as `osp worker` call `show_warnings`. Commands that follow one run use `BackgroundLogHandler` instead. The
user's program may have handlers of its own, so the handlers here skip the records that those have printed
(`is_printed`, from `_foundation/root_handler.py`). The option ``--log-format`` is defined here too.
"""

import logging
from contextlib import suppress
from enum import StrEnum
from types import TracebackType
from typing import Annotated, Self, TextIO

import typer

from osprotocol._foundation.exit import process_exit
from osprotocol._foundation.root_handler import RootHandler, is_printed
from osprotocol._runtime.application_logging import propagation_chain
from osprotocol._terminal import text as terminal_text
from osprotocol._values.redaction import redact_text
from osprotocol.cli.output import clean, say
lazy from osprotocol._engine.worker.log_capture import run_of
lazy from osprotocol.cli.json_log import log_as_json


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
        undo = log_as_json()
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


class _JsonHandler(RootHandler, logging.StreamHandler[TextIO]):
    """Writes the records that no other handler has printed. `json_log` makes every stream handler write JSON."""

    def filter(self, record: logging.LogRecord) -> bool:
        return not is_printed(record) and bool(super().filter(record))


class _StderrHandler(RootHandler):
    """Writes records to the current standard error, which a progress bar may have replaced."""

    def __init__(self, log_format: str) -> None:
        super().__init__(logging.WARNING)
        self.setFormatter(logging.Formatter(log_format))

    def filter(self, record: logging.LogRecord) -> bool:
        """Return whether to print a record.

        A record that another handler has printed is skipped. Otherwise, a record about a run is always printed, and any
        other record only if it reaches no other handler, as with ``logging.lastResort``.
        """
        if is_printed(record) or not super().filter(record):
            return False
        if hasattr(record, "run_id"):
            return True
        loggers = propagation_chain(logging.getLogger(record.name))
        return all(handler is self for logger in loggers for handler in logger.handlers)

    def emit(self, record: logging.LogRecord) -> None:
        """Print the record with secrets redacted and control characters escaped."""
        try:
            text = redact_text(self.format(record), fully=True)
        except Exception:  # noqa: BLE001 - logging never raises into the code that logs
            self.handleError(record)
            return
        with suppress(OSError, ValueError):  # standard error is closed
            say(clean(text, lines=True))


def show_warnings() -> logging.Handler:
    """Install a root handler that prints warnings and errors with a timestamp, and return the handler.

    In the text format, the handler is not installed if the user's program has already configured the root logger.
    """
    is_json = terminal_text.log_line is not None
    handler = _JsonHandler() if is_json else _StderrHandler("%(asctime)s %(message)s")
    if is_json or not logging.getLogger().handlers:
        logging.getLogger().addHandler(handler)
    return handler


class BackgroundLogHandler(_StderrHandler):
    """Prints the records that are not about the followed run, whose log the command displays itself.

    Enter it as a context manager before connecting, and call `follow` once the run has an id. Until then records are
    buffered, because they cannot be filtered yet.
    """

    def __init__(self) -> None:
        super().__init__("%(message)s")
        self._run_id: str | None = None
        """The id of the followed run. It is None until `follow` is called, and "" if the command never got a run."""
        self._buffer: list[tuple[str | None, logging.LogRecord]] = []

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
        if not logging.getLogger().handlers:
            logging.getLogger().addHandler(self)
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        if self._run_id is None:
            self.follow(None)
        logging.getLogger().removeHandler(self)
