"""What the standard `logging` module says while a command works on runs: on standard error, without configuration."""

from __future__ import annotations

import logging
from contextlib import suppress
from types import TracebackType
from typing import Self

from osprotocol.cli.output import clean, say


class _Terminal(logging.Handler):
    """Writes records to whatever standard error is at the moment; a progress bar puts something else there."""

    def __init__(self, form: str) -> None:
        super().__init__(logging.WARNING)
        self.setFormatter(logging.Formatter(form))

    def emit(self, record: logging.LogRecord) -> None:
        """Write it."""
        with suppress(OSError, ValueError):  # standard error is closed
            say(clean(self.format(record), lines=True))


def show_warnings() -> logging.Handler:
    """Write warnings and worse with their time, unless the program that was loaded has its own way of logging."""
    handler = _Terminal("%(asctime)s %(message)s")
    if not logging.getLogger().handlers:
        logging.getLogger().addHandler(handler)
    return handler


class Beside(_Terminal):
    """Writes what is said beside the run that a command follows; of that run the command tells itself.

    Used with ``with``. Before the run has an id nobody knows what is about it, so that waits.
    """

    def __init__(self) -> None:
        super().__init__("%(message)s")
        self._run_id: str | None = None
        self._waiting: list[tuple[str | None, logging.LogRecord]] = []

    def follow(self, run_id: str | None) -> None:
        """This is the run."""
        self._run_id = run_id or ""
        waiting, self._waiting = self._waiting, []
        for about, record in waiting:
            if about != run_id:
                super().emit(record)

    def emit(self, record: logging.LogRecord) -> None:
        """Write it if it is not about the run."""
        from osprotocol._engine.worker.log_capture import run_of

        about = run_of(record)
        if self._run_id is None:
            self._waiting.append((about, record))
        elif about != self._run_id:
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
