"""Prints `logging` records to standard error while a command executes runs, without any logging configuration."""

from __future__ import annotations

import logging
from contextlib import suppress
from types import TracebackType
from typing import Self

from osprotocol.cli.output import clean, say


class _StderrHandler(logging.Handler):
    """Writes records to the current standard error, which a progress bar may have replaced."""

    def __init__(self, log_format: str) -> None:
        super().__init__(logging.WARNING)
        self.setFormatter(logging.Formatter(log_format))

    def emit(self, record: logging.LogRecord) -> None:
        """Write the record."""
        with suppress(OSError, ValueError):  # standard error is closed
            say(clean(self.format(record), lines=True))


def show_warnings() -> logging.Handler:
    """Print warnings and errors with a timestamp, unless the loaded program configured logging. Return the handler."""
    handler = _StderrHandler("%(asctime)s %(message)s")
    if not logging.getLogger().handlers:
        logging.getLogger().addHandler(handler)
    return handler


class BackgroundLogHandler(_StderrHandler):
    """Prints the records that are not about the followed run. The command displays that run's log itself.

    Use it as a context manager. Records are buffered until the run has an id, because they cannot be filtered before.
    """

    def __init__(self) -> None:
        super().__init__("%(message)s")
        self._run_id: str | None = None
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
        from osprotocol._engine.worker.log_capture import run_of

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
